//! The levels of Kafka 3.9 to 4.4, and the objects that come with them.

use super::kafka::directory;
use super::*;
use crate::feature::ELR_VERSION;
use crate::security::{AclFault, acl, acls_allow, check_acl};
use crate::{
    Acl, AllocateProducerIds, Audience, Command, DelegationToken, Diff, METADATA_VERSION,
    ProducerId, RegisterProducer, RegisteredController, TokenPeriod, UpdateFeature,
};

impl Cluster {
    pub(super) fn set_levels(&mut self, levels: &[(&str, u16)]) -> Result<(), RejectionCode> {
        let updates = levels.iter().map(|&(name, level)| UpdateFeature {
            name: name.parse().unwrap(),
            level,
            allow_downgrade: level < self.state.feature_level(name),
        });
        self.extend(&Command::UpdateFeatures(updates.collect())).map(drop)
    }
}

#[test]
fn a_cluster_is_founded_with_the_levels_of_its_release() {
    for levels in [
        [0, 0, 1, 21, 0, 0, 0],
        [0, 1, 1, 25, 0, 0, 2],
        [1, 1, 1, 30, 1, 1, 2],
        [1, 1, 1, 33, 2, 1, 2],
    ] {
        let state = Cluster::founded(levels[3], &[1]).state;
        assert!(state.known_features().iter().map(|it| state.feature_level(it.name)).eq(levels));
        assert_eq!(state.configs().count(), 1 + usize::from(levels[0]));
        assert_eq!(state.kafka().unwrap().cluster_id_text(), "c");
    }
}

#[test]
fn no_downgrade_undoes_a_level_that_changed_the_records() {
    for level in 22..=33 {
        let lowered = Cluster::founded(level, &[1]).set_levels(&[(METADATA_VERSION, level - 1)]);
        assert_eq!(lowered.is_err(), [23, 30, 32, 33].contains(&level), "{level}");
    }
    let mut cluster = Cluster::founded(21, &[1]);
    assert_eq!(cluster.set_levels(&[(ELR_VERSION, 1)]), Err(RejectionCode::UnsupportedVersion));
    (1..=3).for_each(|broker| cluster.read_file(broker, 1));
    cluster.set_levels(&[(ELR_VERSION, 1), (METADATA_VERSION, 23)]).unwrap();
    assert_eq!(cluster.state.configs().count(), 2);
}

#[test]
fn a_cordoned_broker_gets_no_new_replica() {
    let mut cluster = Cluster::founded(30, &[1]);
    let broker = cluster.session(2);
    cluster.extend(&Command::Cordon { broker, directories: vec![directory(2, 0)] }).unwrap();
    cluster.run(Command::FenceBroker(broker)).unwrap();
    assert_eq!(cluster.reassign("t", Some(&[2])), Err(RejectionCode::InvalidAssignment));
    let all = || Layout::Counts { partitions: None, replication_factor: Some(3), seed: 0 };
    assert_eq!(cluster.create("u", all()), Err(RejectionCode::InvalidReplicationFactor));
    cluster.extend(&Command::Cordon { broker, directories: vec![] }).unwrap();
    cluster.create("u", all()).unwrap();
}

#[test]
fn a_registered_controller_limits_the_levels_until_it_is_unregistered() {
    let mut cluster = Cluster::founded(30, &[1]);
    let features = [(METADATA_VERSION.parse().unwrap(), FeatureRange::new(7, 33).unwrap())].into();
    cluster
        .extend(&Command::RegisterController(RegisteredController {
            id: id(9),
            incarnation: Uuid::max(),
            listeners: vec![],
            features,
        }))
        .unwrap();
    let unregister = Command::UnregisterController(id(9));
    assert_eq!(cluster.extend(&unregister), Err(RejectionCode::UnsupportedVersion));
    cluster.set_levels(&[(METADATA_VERSION, 33)]).unwrap();
    assert!(cluster.set_levels(&[("share.version", 2)]).is_err());
    cluster.extend(&unregister).unwrap();
    assert_eq!(cluster.extend(&unregister), Err(RejectionCode::UnknownController));
    cluster.set_levels(&[("share.version", 2)]).unwrap();
}

#[test]
fn a_range_of_hosts_needs_level_32_but_a_stored_denial_always_counts() {
    let rule = |host: &str, allows| Acl {
        resource_type: acl::TOPIC,
        name: "t".into(),
        is_prefix: false,
        principal: "User:*".into(),
        host: host.into(),
        operation: acl::ALL,
        allows,
    };
    for (level, verdict) in [(31, Err(AclFault::TooNew)), (32, Ok(()))] {
        let mut cluster = Cluster::founded(level, &[1]);
        let acls =
            vec![rule("127.0.0.0/8", false), rule("127.0.0.1", true), rule("10.0.0.0/8", true)];
        assert_eq!(check_acl(&cluster.state, &acls[0]), verdict);
        cluster.extend(&Command::AlterAcls { acls, exist: true }).unwrap();
        let may = |host| acls_allow(&cluster.state, "User:a", host, acl::DELETE, (acl::TOPIC, "t"));
        assert_eq!(["127.0.0.1", "10.1.1.1"].map(may), [Some(false), Some(level == 32)]);
    }
}

#[test]
fn only_renewers_prolong_a_token_and_only_within_its_life() {
    let mut cluster = Cluster::founded(25, &[1]);
    let token = DelegationToken {
        id: "t".into(),
        owner: "o".into(),
        requester: "q".into(),
        renewers: vec!["r".into()],
        issued_ms: 0,
        expires_ms: 10,
        expires_max_ms: 50,
    };
    cluster.extend(&Command::CreateToken(token.clone())).unwrap();
    let expiry =
        |it: &Cluster| it.state.kafka().unwrap().delegation_tokens().next().map(|it| it.expires_ms);
    for (caller, now_ms, change, expected) in [
        ("q", 5, TokenPeriod::Renew(9), Err(RejectionCode::NotTokenRenewer)),
        ("r", 10, TokenPeriod::Renew(99), Ok(Some(50))),
        ("o", 20, TokenPeriod::Expire(1), Ok(Some(21))),
        ("o", 22, TokenPeriod::Renew(9), Err(RejectionCode::ExpiredDelegationToken)),
        ("q", 22, TokenPeriod::Expire(-1), Err(RejectionCode::NotTokenRenewer)),
        ("r", 22, TokenPeriod::Expire(-1), Ok(None)),
        ("r", 22, TokenPeriod::Renew(1), Err(RejectionCode::UnknownDelegationToken)),
    ] {
        let change = Command::AlterToken { id: "t".into(), caller: caller.into(), now_ms, change };
        assert_eq!(cluster.extend(&change).map(|_| expiry(&cluster)), expected);
    }
    cluster.extend(&Command::CreateToken(token)).unwrap();
    for (now_ms, expected) in [(10, Some(10)), (11, None)] {
        cluster.extend(&Command::SweepTokens { now_ms }).unwrap();
        assert_eq!(expiry(&cluster), expected);
    }
}

#[test]
fn a_no_op_shows_in_no_diff_and_leaves_watchers_no_gap() {
    let mut cluster = Cluster::founded(25, &[1]);
    let (offset, time) = (cluster.state.next_offset(), cluster.state.last_change());
    cluster.extend(&Command::Idle).unwrap();
    let state = cluster.state;
    assert!(Diff::since(&state, state.last_change(), time, Audience::Broker).unwrap().is_empty());
    let batch = state.batches_from(offset).unwrap().next().unwrap();
    assert_eq!((batch.records().len(), batch.next_offset()), (1, state.next_offset()));
}

#[test]
fn chosen_producer_ids_do_not_exhaust_the_blocks_from_version_3() {
    let mut cluster = Cluster::of(1);
    for chosen in (1..=1_001).map(|it| it * 999).chain([ProducerId::MAX.get()]) {
        let producer = RegisterProducer {
            broker: id(1).into(),
            producer_id: Some(chosen.try_into().unwrap()),
        };
        cluster.clock += 1;
        cluster
            .state
            .apply(
                Timestamp::from_micros(cluster.clock),
                &Command::RegisterProducer(producer).into(),
            )
            .unwrap();
    }
    let change = Command::AllocateProducerIds(AllocateProducerIds { broker: cluster.session(1) });
    assert_eq!(
        cluster.clone().at_version(2).run(change.clone()),
        Err(RejectionCode::ProducerIdsExhausted)
    );
    cluster.run(change).unwrap();
    assert_eq!(
        cluster.state.producer_id_block().unwrap().fields.first_producer_id.get(),
        1_000_000
    );
}

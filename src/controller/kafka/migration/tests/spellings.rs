//! Inherited values have the meaning that they have in Kafka.

use yakt_metadata::{
    Command, ConfigChange, ConfigOperation, ConfigResource, Incarnation, KafkaResource,
};

use super::*;

const MINIMUM: &str = "min.insync.replicas";

/// A leader of `version` with eligible leader replicas, a default minimum of 2, and these configs of `t`.
fn leader(version: u32, configs: &[(&str, &str)]) -> Shadow {
    let mut shadow = Shadow::new();
    shadow.activate(version);
    let own: Vec<_> = configs.iter().map(|(name, value)| config(2, "t", name, value)).collect();
    shadow
        .commit(&[level("eligible.leader.replicas.version", 1), config(4, "", MINIMUM, "2")])
        .unwrap();
    shadow.commit(&own).unwrap();
    shadow.take_over();
    assert!(own.iter().all(|it| shadow.image().contains(it)), "brokers get the original text");
    shadow
}

fn tell(leader: &mut Shadow, change: fn(Incarnation) -> Command, brokers: &[u32]) {
    for id in brokers.iter().copied() {
        let (broker_id, broker_epoch) = (id.try_into().unwrap(), u64::from(id).try_into().unwrap());
        leader
            .submit(&Submission::trusted(change(Incarnation { broker_id, broker_epoch })))
            .unwrap();
    }
}

#[test]
fn an_outdated_replica_is_not_eligible_under_a_padded_minimum() {
    for (version, elected) in [(3, 2), (4, -1)] {
        let mut leader = leader(version, &[(MINIMUM, "1 ")]);
        tell(&mut leader, Command::FenceBroker, &[3, 2, 1]);
        tell(&mut leader, Command::UnfenceBroker, &[2]);
        assert_eq!(leader.partition().leader, elected);
    }
}

#[test]
fn an_upgrade_ends_only_the_claims_from_a_minimum_that_was_read_too_high() {
    for (minimum, fenced, eligible, below) in [
        ("1 ", &[3, 2][..], None, 0),
        ("１", &[3, 2], None, 0),
        ("1 ", &[3, 2, 1], Some(vec![1]), 0),
        ("3\0", &[3, 2], Some(vec![2]), 1),
        ("2", &[3, 2, 1], Some(vec![1, 2]), 0),
    ] {
        let mut leader = leader(3, &[(MINIMUM, minimum)]);
        tell(&mut leader, Command::FenceBroker, fenced);
        let (before, end) = (leader.partition(), leader.state.next_offset());
        assert!(before.elr.as_ref().is_some_and(|it| it.contains(&2)));
        leader.activate(4);
        assert_eq!(leader.partition(), records::PartitionRecord { elr: eligible, ..before });
        assert_eq!(leader.state.min_isr().below_count(), below);
        assert_eq!(leader.state.next_offset(), end);
    }
}

#[test]
fn remote_storage_in_any_spelling_keeps_its_guards() {
    for (name, value) in [("remote.storage.enable", "false"), ("local.retention.ms", "11")] {
        let operation = ConfigOperation::Set(value.parse().unwrap());
        let change = Command::AlterKafkaConfigs {
            resource: KafkaResource::Cluster(ConfigResource::Topic("t".parse().unwrap())),
            changes: vec![ConfigChange { name: name.parse().unwrap(), operation }],
            is_whole: false,
        };
        let configs = [("remote.storage.enable", "True"), ("retention.ms", " 10")];
        assert_eq!([3, 4].map(|it| leader(it, &configs).run(&change).is_ok()), [true, false]);
    }
}

#[test]
fn the_settings_of_the_controller_count_in_any_spelling() {
    let mut shadow = Shadow::new();
    shadow
        .commit(&[
            config(4, "", "delete.topic.enable", "False"),
            config(4, "", "num.partitions", "3 "),
        ])
        .unwrap();
    let configs = shadow.state.configs_in_force();
    assert_eq!((configs.deletes_topics(), configs.default_count("num.partitions")), (false, 3));
}

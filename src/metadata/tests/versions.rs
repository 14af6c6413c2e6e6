//! The rules for brokers, moves, features and offsets that differ between versions 1 and 2.

use super::snapshots::restored;
use super::*;
use crate::BrokerStatus::{Alive, Closed, Fenced, Unfenced};
use crate::{
    AlterConfigs, ConfigChange, ConfigOperation, ConfigResource, DeleteTopic, RegisterBrokerRecord,
    UpdateFeature, Vacancy,
};

fn broker(cluster: &Cluster, number: u32) -> RegisterBrokerRecord {
    cluster.state.broker(&id(number).into()).unwrap().fields.clone()
}

/// A partition on brokers 3, 1 and 2 that moves to 4, 5 and 6.
fn moving(version: u32) -> Cluster {
    let mut cluster = Cluster::of(9).at_version(version);
    cluster.topic("t", &[&[3, 1, 2]]);
    cluster.reassign("t", Some(&[4, 5, 6])).unwrap();
    cluster
}

#[test]
fn a_cancel_restores_the_replicas_and_their_order() {
    for (version, expected) in [(1, vec![1, 2, 3, 4, 5, 6]), (2, vec![3, 1, 2])] {
        let mut cluster = moving(version);
        cluster.alter("t", &[3, 1, 2, 4]).unwrap();
        cluster.reassign("t", Some(&[7, 8, 9])).unwrap();
        cluster.state = restored(&cluster.state, cluster.state.last_change()).unwrap();
        cluster.reassign("t", None).unwrap();
        let partition = cluster.first("t");
        assert_eq!(numbers(&partition.replicas), expected);
        assert_eq!(partition.isr.contains(&id(4)), version == 1);
    }
}

#[test]
fn a_replica_of_an_earlier_target_must_catch_up_when_it_returns() {
    let mut cluster = moving(2);
    cluster.reassign("t", Some(&[7, 8, 9])).unwrap();
    cluster.reassign("t", Some(&[3, 1, 4])).unwrap();
    assert_eq!(numbers(&cluster.first("t").adding), [4]);
}

#[test]
fn a_move_of_version_1_is_cancelled_to_the_replicas_that_it_does_not_add() {
    let mut cluster = moving(1).at_version(2);
    cluster.reassign("t", Some(&[7, 8, 9])).unwrap();
    cluster.reassign("t", None).unwrap();
    assert_eq!(numbers(&cluster.first("t").replicas), [1, 2, 3]);
}

#[test]
fn an_origin_ends_with_its_move_or_its_topic() {
    let mut cluster = moving(2);
    cluster.alter("t", &[3, 4, 5, 6]).unwrap();
    cluster.reassign("t", Some(&[7])).unwrap();
    cluster.reassign("t", None).unwrap();
    assert_eq!(numbers(&cluster.first("t").replicas), [4, 5, 6]);
    cluster.reassign("t", Some(&[7])).unwrap();
    cluster.run(Command::DeleteTopic(DeleteTopic { topic: topic("t") })).unwrap();
    cluster.topic("u", &[&[9, 8]]);
    cluster.reassign("u", Some(&[1])).unwrap();
    cluster.reassign("u", None).unwrap();
    assert_eq!(numbers(&cluster.first("u").replicas), [9, 8]);
}

#[test]
fn a_new_incarnation_makes_a_pending_isr_change_stale() {
    for (version, expected) in [(1, Ok(())), (2, Err(RejectionCode::StalePartitionEpoch))] {
        let mut cluster = Cluster::of(2).at_version(version);
        cluster.topic("other", &[&[1_u32] as &[u32]; 40]);
        cluster.topic("t", &[&[1, 2]]);
        cluster.topic("alone", &[&[2]]);
        cluster.alter("t", &[1]).unwrap();
        let late = cluster.alteration("t", &[1, 2]);
        cluster.set(2, Closed);
        cluster.register(2, 22);
        assert_eq!(cluster.seen("t"), (vec![1], Some(1), [version, 0]));
        assert_eq!(cluster.seen("other"), (vec![1], Some(1), [0, 0]));
        assert_eq!(cluster.seen("alone"), (vec![2], Some(2), [2, 2]));
        assert_eq!(cluster.run(Command::AlterPartition(late)).map(drop), expected);
    }
}

#[test]
fn a_repeated_registration_updates_the_broker() {
    let mut cluster = Cluster::default();
    let session = cluster.register_session(1, 7).unwrap();
    cluster.run(Command::UnfenceBroker(session)).unwrap();
    let (before, offset) = (broker(&cluster, 1), cluster.state.next_offset());
    cluster.register_session(1, 7).unwrap();
    assert_eq!(cluster.state.next_offset(), offset, "the same values change nothing");

    let moved = |log_dirs| {
        let (timeout, listeners) = (5_000_u32.try_into().unwrap(), vec![]);
        let session =
            Session { timeout, listeners, log_dirs, features: features(), replaces: None };
        let (host, rack_id) = ("moved".parse().unwrap(), "r2".parse().unwrap());
        let session = Some(session);
        Command::RegisterBroker(RegisterBroker { host, rack_id, session, ..registration(1, 7) })
    };
    let log_dirs = vec![Session::default_log_dir(before.uuid)];
    let mut old = cluster.clone().at_version(1);
    old.run(moved(log_dirs.clone())).unwrap();
    assert_eq!(broker(&old, 1), before);

    assert_eq!(cluster.run(moved(vec![])), Err(RejectionCode::InvalidRegistration));
    cluster.run(moved(log_dirs.clone())).unwrap();
    let expected = RegisterBrokerRecord {
        broker_host: "moved".parse().unwrap(),
        rack_id: "r2".parse().unwrap(),
        session_timeout_ms: Some(5_000_u32.try_into().unwrap()),
        epoch: before.epoch.next(),
        log_dirs,
        ..before
    };
    assert_eq!(broker(&cluster, 1), expected);
    assert_eq!(cluster.state.next_offset().get(), offset.get() + 2);
}

/// Broker 1, which was fenced during its controlled shutdown.
fn fenced_in_shutdown(version: u32) -> Cluster {
    let mut cluster = Cluster::default().at_version(version);
    let session = cluster.register_session(1, 7).unwrap();
    for change in [Command::UnfenceBroker, Command::BeginShutdown, Command::FenceBroker] {
        cluster.run(change(session)).unwrap();
    }
    cluster
}

#[test]
fn a_controlled_shutdown_outlasts_a_fencing() {
    for (version, expected) in [(1, (Alive, false)), (2, (Unfenced, true))] {
        let mut cluster = fenced_in_shutdown(version);
        cluster.run(Command::UnfenceBroker(cluster.session(1))).unwrap();
        assert_eq!((cluster.status(1), broker(&cluster, 1).in_controlled_shutdown), expected);
    }
}

#[test]
fn an_operator_or_a_new_incarnation_ends_a_controlled_shutdown() {
    for (status, lasts) in [(Fenced, true), (Unfenced, true), (Alive, false), (Closed, false)] {
        let mut cluster = fenced_in_shutdown(2);
        cluster.set(1, status);
        assert_eq!(broker(&cluster, 1).in_controlled_shutdown, lasts, "{status}");
    }
    let mut cluster = fenced_in_shutdown(2);
    cluster.register_session(1, 8).unwrap();
    assert!(cluster.state.all_brokers().all(|broker| !broker.fields.in_controlled_shutdown));
}

#[test]
fn only_a_new_cluster_lowers_a_level_that_could_lose_data() {
    let lower = |mut cluster: Cluster, allow_downgrade| {
        let name = "metadata.version".parse().unwrap();
        cluster.run(Command::UpdateFeature(UpdateFeature { name, level: 20, allow_downgrade }))?;
        Ok(cluster.state.feature_level("metadata.version"))
    };
    assert_eq!(lower(Cluster::default(), true), Ok(20));
    assert_eq!(lower(Cluster::default(), false), Err(RejectionCode::LossyDowngrade));
    let (mut had_broker, mut has_topic) = (Cluster::of(1), Cluster::default());
    had_broker.set(1, Closed);
    let empty = CreateTopic::empty(topic("t"), "t".parse().unwrap());
    has_topic.run(Command::CreateTopic(empty)).unwrap();
    for cluster in [had_broker, has_topic, Cluster::default().at_version(1)] {
        assert_eq!(lower(cluster, true), Err(RejectionCode::LossyDowngrade));
    }
}

#[test]
fn no_broker_epoch_is_used_again_after_a_loss() {
    for (version, expected) in [(1, 2), (2, 5_000_000)] {
        let mut cluster = Cluster::of(2).at_version(version);
        let before = cluster.state.next_offset();
        cluster.clock = 5_000_000;
        cluster.state.resume_after_loss(Timestamp::from_micros(cluster.clock));
        let epoch = cluster.register_session(3, 3).unwrap().broker_epoch;
        assert_eq!(epoch.get(), expected);
        assert_eq!(cluster.state.batches_from(epoch).unwrap().count(), 1);
        assert_eq!(cluster.state.batches_from(before).is_some(), version == 1);
    }
}

#[test]
fn elections_are_counted_by_their_kind() {
    for (version, expected) in [(1, [0, 0]), (2, [1, 1])] {
        let mut cluster = Cluster::of(2).at_version(version);
        cluster.topic("t", &[&[1, 2]]);
        cluster.set(1, Fenced);
        cluster.set(1, Alive);
        cluster.alter("t", &[1, 2]).unwrap();
        cluster.elect("t", Election::Preferred).unwrap();
        // The last in-sync replica leaves and returns. That is neither kind of election.
        cluster.alter("t", &[1]).unwrap();
        for status in [Fenced, Alive, Fenced] {
            cluster.set(1, status);
        }
        cluster.elect("t", Election::Unclean).unwrap();
        cluster.alter("t", &[2]).unwrap();
        let state = restored(&cluster.state, cluster.state.last_change()).unwrap();
        assert_eq!([state.election_counts().unclean, state.election_counts().preferred], expected);
    }
}

#[test]
fn a_leaderless_partition_is_a_candidate_once_its_topic_allows_it() {
    let mut cluster = Cluster::of(3);
    for name in ["t", "u"] {
        cluster.topic(name, &[&[1, 2, 3], &[2, 1, 3]]);
        cluster.alter(name, &[1]).unwrap();
    }
    cluster.set(1, Fenced);
    let found = |cluster: &Cluster| {
        Vacancy::unclean_candidates(&cluster.state).flatten().collect::<Vec<_>>()
    };
    assert_eq!(found(&cluster), []);
    let name = "unclean.leader.election.enable".parse().unwrap();
    let changes =
        vec![ConfigChange { name, operation: ConfigOperation::Set("true".parse().unwrap()) }];
    let resource = ConfigResource::Topic("t".parse().unwrap());
    cluster.run(Command::AlterConfigs(AlterConfigs { resource, changes })).unwrap();
    assert_eq!(found(&cluster), [(topic("t"), nth(0))]);
}

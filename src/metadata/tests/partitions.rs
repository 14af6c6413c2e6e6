//! Leaders, ISRs and reassignments.

use super::*;
use crate::BrokerStatus::{Alive, Closed, Fenced};
use crate::{
    AlterConfigs, ConfigChange, ConfigOperation, ConfigResource, CreatePartition, CreatePartitions,
    LeaderChoice, LeaderEpoch, ListedPartition, PartitionHealth,
};

#[test]
fn a_fenced_broker_leads_nothing_and_returns_to_the_isr_through_the_leader() {
    let mut cluster = Cluster::of(2);
    cluster.topic("t", &[&[2, 1]]);
    assert_eq!(cluster.seen("t"), (vec![2, 1], Some(2), [0, 0]));
    cluster.set(2, Fenced);
    assert_eq!(cluster.seen("t"), (vec![1], Some(1), [1, 1]));
    cluster.set(2, Alive);
    assert_eq!(cluster.seen("t"), (vec![1], Some(1), [1, 1]));
    cluster.alter("t", &[1, 2]).unwrap();
    assert_eq!(cluster.seen("t"), (vec![2, 1], Some(1), [2, 1]));
}

#[test]
fn the_last_member_of_an_isr_stays_in_it_and_leads_again() {
    let mut cluster = Cluster::of(2);
    cluster.topic("t", &[&[2, 1]]);
    cluster.set(2, Fenced);
    cluster.set(1, Fenced);
    assert_eq!(cluster.seen("t"), (vec![1], None, [2, 2]));
    cluster.set(2, Alive);
    assert_eq!(cluster.seen("t"), (vec![1], None, [2, 2]));
    cluster.set(1, Closed);
    assert_eq!(cluster.seen("t"), (vec![1], None, [2, 2]));
    cluster.register(1, 11);
    assert_eq!(cluster.seen("t"), (vec![1], Some(1), [3, 3]));
}

#[test]
fn a_partition_without_active_replicas_waits_for_its_first_replica() {
    let mut cluster = Cluster::of(2);
    cluster.topic("t", &[&[2, 1]]);
    cluster.set(1, Fenced);
    cluster.set(2, Fenced);
    let change = CreatePartition {
        topic: topic("t"),
        partition_id: nth(1),
        replicas: refs(&[2, 1]),
        isr: None,
        removing: vec![],
        adding: vec![],
        leader: LeaderChoice::Preferred,
    };
    cluster.run(Command::CreatePartition(change)).unwrap();
    let seen = |cluster: &Cluster| {
        let partition = cluster.state.partition(&topic("t"), nth(1)).unwrap().fields;
        (partition.isr, partition.leader)
    };
    assert_eq!(seen(&cluster), (vec![id(2)], None));
    cluster.set(1, Alive);
    assert_eq!(seen(&cluster), (vec![id(2)], None));
    cluster.set(2, Alive);
    assert_eq!(seen(&cluster), (vec![id(2)], Some(Uuid::from_u128(2))));
}

#[test]
fn an_isr_change_is_refused_with_kafkas_reason() {
    let mut cluster = Cluster::of(4);
    cluster.topic("t", &[&[1, 2, 3]]);
    cluster.set(3, Fenced);
    cluster.set(1, Fenced);
    cluster.set(1, Alive);
    let right = cluster.alteration("t", &[1, 2]);
    assert_eq!((right.leader, right.leader_epoch.get()), (id(2), 1));
    let epoch = right.partition_epoch;
    let isr = |ids| cluster.alteration("t", ids).isr;
    let mut other_incarnation = right.clone();
    other_incarnation.isr[1].broker_epoch = Some(cluster.session(1).broker_epoch);
    let wrong = |change: fn(&mut AlterPartition)| {
        let mut wrong = right.clone();
        change(&mut wrong);
        wrong
    };
    for (wrong, code) in [
        (wrong(|c| c.topic = Uuid::nil()), RejectionCode::UnknownTopic),
        (wrong(|c| c.partition_id = nth(1)), RejectionCode::UnknownPartition),
        (wrong(|c| c.broker_epoch = c.broker_epoch.next()), RejectionCode::StaleBrokerEpoch),
        (wrong(|c| c.leader_epoch = c.leader_epoch.next()), RejectionCode::FutureEpoch),
        (wrong(|c| c.leader_epoch = LeaderEpoch::ZERO), RejectionCode::FencedLeaderEpoch),
        (wrong(|c| c.recovering = true), RejectionCode::InvalidIsr),
        (AlterPartition { isr: isr(&[1]), ..right.clone() }, RejectionCode::InvalidIsr),
        (AlterPartition { isr: isr(&[2, 2]), ..right.clone() }, RejectionCode::InvalidIsr),
        (AlterPartition { isr: isr(&[2, 4]), ..right.clone() }, RejectionCode::InvalidIsr),
        (AlterPartition { isr: isr(&[2, 3]), ..right.clone() }, RejectionCode::IneligibleReplica),
        (
            AlterPartition { partition_epoch: epoch.next(), ..right.clone() },
            RejectionCode::FutureEpoch,
        ),
        (other_incarnation, RejectionCode::IneligibleReplica),
    ] {
        assert_eq!(cluster.run(Command::AlterPartition(wrong)), Err(code));
    }
    cluster.run(Command::AlterPartition(right.clone())).unwrap();
    let late = cluster.run(Command::AlterPartition(right));
    assert_eq!(late, Err(RejectionCode::StalePartitionEpoch));
}

#[test]
fn the_preferred_leader_can_be_elected_when_it_is_in_sync() {
    let mut cluster = Cluster::of(2);
    cluster.topic("t", &[&[1, 2]]);
    assert_eq!(cluster.elect("t", Election::Preferred), Err(RejectionCode::ElectionNotNeeded));
    cluster.set(1, Fenced);
    cluster.set(1, Alive);
    let unavailable = Err(RejectionCode::PreferredLeaderUnavailable);
    assert_eq!(cluster.elect("t", Election::Preferred), unavailable);
    assert_eq!(cluster.state.unbalanced_partitions().flatten().count(), 0);
    cluster.alter("t", &[1, 2]).unwrap();
    assert!(cluster.state.unbalanced_partitions().flatten().eq([(topic("t"), nth(0))]));
    cluster.elect("t", Election::Preferred).unwrap();
    assert_eq!(cluster.seen("t"), (vec![1, 2], Some(1), [3, 2]));
}

#[test]
fn an_unclean_leader_is_elected_only_on_demand_or_by_config() {
    let mut cluster = Cluster::of(2);
    cluster.topic("t", &[&[1, 2]]);
    cluster.set(2, Fenced);
    assert_eq!(cluster.elect("t", Election::Unclean), Err(RejectionCode::ElectionNotNeeded));
    cluster.set(1, Fenced);
    let unavailable = Err(RejectionCode::EligibleLeaderUnavailable);
    assert_eq!(cluster.elect("t", Election::Unclean), unavailable);
    cluster.set(2, Alive);
    assert_eq!(cluster.seen("t"), (vec![1], None, [2, 1]));
    assert_eq!(cluster.state.leaderless_partitions().count(), 1);
    cluster.elect("t", Election::Unclean).unwrap();
    assert_eq!(cluster.seen("t"), (vec![2], Some(2), [3, 2]));
    assert!(cluster.first("t").recovering);
    cluster.alter("t", &[2]).unwrap();
    assert!(!cluster.first("t").recovering);

    let enable = ConfigChange {
        name: "unclean.leader.election.enable".parse().unwrap(),
        operation: ConfigOperation::Set("true".parse().unwrap()),
    };
    let resource = ConfigResource::Topic("t".parse().unwrap());
    let change = AlterConfigs { resource, changes: vec![enable] };
    cluster.run(Command::AlterConfigs(change)).unwrap();
    cluster.set(2, Fenced);
    assert_eq!(cluster.seen("t"), (vec![2], None, [5, 3]));
    cluster.set(1, Alive);
    assert_eq!(cluster.seen("t"), (vec![1], Some(1), [6, 4]));
}

#[test]
fn a_reassignment_ends_when_the_new_replicas_are_in_sync() {
    let mut cluster = Cluster::of(4);
    cluster.topic("t", &[&[1, 2]]);
    cluster.reassign("t", Some(&[3, 4])).unwrap();
    let partition = cluster.first("t");
    assert_eq!(partition.replicas, [3, 4, 1, 2].map(id));
    assert_eq!(
        (partition.adding, partition.removing),
        ([3, 4].map(id).into(), [1, 2].map(id).into())
    );
    assert_eq!(cluster.state.reassigned_partitions().count(), 1);
    cluster.alter("t", &[1, 2, 3]).unwrap();
    assert_eq!(cluster.seen("t"), (vec![3, 1, 2], Some(1), [2, 0]));
    // Replica 4 completes the reassignment, so leader 1 is removed.
    cluster.alter("t", &[1, 2, 3, 4]).unwrap();
    assert_eq!(cluster.seen("t"), (vec![3, 4], Some(3), [3, 1]));
    let partition = cluster.first("t");
    assert_eq!(partition.replicas, [3, 4].map(id));
    assert!(partition.adding.is_empty() && partition.removing.is_empty());
}

#[test]
fn a_reassignment_can_be_cancelled_or_changed() {
    let mut cluster = Cluster::of(4);
    cluster.topic("t", &[&[1, 2]]);
    assert_eq!(cluster.reassign("t", None), Err(RejectionCode::NoReassignment));
    cluster.reassign("t", Some(&[1, 3])).unwrap();
    cluster.reassign("t", Some(&[1, 4])).unwrap();
    assert_eq!(cluster.first("t").replicas, [1, 4, 2, 3].map(id));
    cluster.reassign("t", None).unwrap();
    assert_eq!(cluster.first("t").replicas, [1, 2].map(id));
    for bad in [&[][..], &[1, 1], &[1, 9]] {
        assert_eq!(cluster.reassign("t", Some(bad)), Err(RejectionCode::InvalidAssignment));
    }
}

/// The bug was: a client repeated its request after a timeout. The retry completed the reassignment
/// although the new replica had no data yet.
#[test]
fn a_repeated_reassignment_changes_nothing() {
    for target in [&[1, 2][..], &[2]] {
        let mut cluster = Cluster::of(2);
        cluster.topic("t", &[&[1]]);
        cluster.reassign("t", Some(target)).unwrap();
        let (offset, begun) = (cluster.state.next_offset(), cluster.first("t"));
        assert_eq!(begun.adding, [id(2)]);
        cluster.reassign("t", Some(target)).unwrap();
        assert_eq!((cluster.state.next_offset(), cluster.first("t")), (offset, begun));
        cluster.reassign("t", None).unwrap();
        assert_eq!(cluster.first("t").replicas, [id(1)]);
    }
}

#[test]
fn partitions_created_during_a_reassignment_have_the_number_of_replicas_of_its_target() {
    let mut cluster = Cluster::of(4);
    cluster.topic("t", &[&[1, 2]]);
    cluster.reassign("t", Some(&[3, 4])).unwrap();
    let (topic, assignments) = (topic("t"), Some(vec![refs(&[1, 2])]));
    let change = CreatePartitions { topic, count: 2, assignments, seed: 0 };
    cluster.run(Command::CreatePartitions(change)).unwrap();
}

#[test]
fn a_list_of_partitions_continues_after_any_of_them() {
    let mut cluster = Cluster::of(4);
    for name in ["b", "a", "a2", "c"] {
        cluster.topic(name, &[&[1, 2], &[3, 4], &[2, 3]]);
    }
    cluster.set(3, Fenced);
    cluster.set(4, Fenced);
    let list = |after: Option<(&str, u32)>, prefix: &str, health| -> Vec<String> {
        let after = after.map(|(name, number)| (name, nth(number)));
        let listed = ListedPartition::after(&cluster.state, after, prefix, health, false);
        let wanted = listed.filter(|partition| partition.record.is_some());
        wanted.map(|p| format!("{}{}", p.topic.fields.name, p.id.get())).collect()
    };
    let all = list(None, "", None);
    assert_eq!(all, ["a0", "a1", "a2", "a20", "a21", "a22", "b0", "b1", "b2", "c0", "c1", "c2"]);
    assert_eq!(list(Some(("a2", 1)), "", None), all[5..]);
    assert_eq!(list(Some(("a2", 1)), "a", None), ["a22"]);
    assert_eq!(list(None, "b", None), ["b0", "b1", "b2"]);
    // The topic named in `after` may have been deleted since the previous page.
    assert_eq!(list(Some(("a9", 7)), "", None), all[6..]);
    assert_eq!(list(None, "a", Some(PartitionHealth::Leaderless)), ["a1", "a21"]);
    assert_eq!(list(None, "a", Some(PartitionHealth::UnderReplicated)), ["a2", "a22"]);
    assert_eq!(list(None, "a", Some(PartitionHealth::Healthy)), ["a0", "a20"]);
    let in_sync = |broker| cluster.state.partitions_in_sync_on(id(broker));
    assert_eq!([1, 2, 3, 4].map(in_sync), [4, 8, 0, 4]);
}

#[test]
fn a_reader_may_begin_after_any_moment() {
    let mut cluster = Cluster::of(2);
    cluster.topic("t", &[&[1], &[2]]);
    let offset = |stamp| cluster.state.offset_after(Timestamp::from_micros(stamp)).get();
    // Two commands have one record each, and the third one has three.
    assert_eq!([0, 1, 2, 3, 9].map(offset), [0, 1, 2, 5, 5]);
}

//! Creation and deletion of topics.

use super::*;
use crate::{
    Audience, Changes, CreatePartitions, DeleteTopic, Deleted, DeletedPartition, DeletedTopic,
    limits,
};

fn counts(partitions: u32, replication_factor: u16) -> Layout {
    let (partitions, replication_factor) = (Some(partitions), Some(replication_factor));
    Layout::Counts { partitions, replication_factor, seed: 7 }
}

#[test]
fn a_topic_is_created_with_partitions_on_active_brokers() {
    let mut cluster = Cluster::of(5);
    cluster.set(5, BrokerStatus::Fenced);
    cluster.create("t", counts(8, 3)).unwrap();
    let partitions: Vec<_> = cluster.state.partitions_of(&topic("t"), nth(0)).collect();
    assert_eq!(partitions.len(), 8);
    for partition in &partitions {
        let PartitionRecord { replicas, isr, leader, .. } = &partition.fields;
        assert!(replicas.len() == 3 && replicas == isr && !replicas.contains(&id(5)));
        assert_eq!(*leader, Some(Uuid::from_u128(replicas[0].get().into())));
    }
    assert!(cluster.state.partitions_of(&topic("t"), nth(6)).eq(partitions[6..].iter().cloned()));
    let defaults = Layout::Counts { partitions: None, replication_factor: None, seed: 7 };
    cluster.create("one", defaults).unwrap();
    assert_eq!(cluster.first("one").replicas.len(), 1);
}

#[test]
fn an_invalid_layout_is_refused_with_kafkas_reason() {
    let mut cluster = Cluster::of(3);
    cluster.set(3, BrokerStatus::Fenced);
    let assignments =
        |lists: &[&[u32]]| Layout::Assignments(lists.iter().map(|l| refs(l)).collect());
    for (layout, code) in [
        (counts(0, 1), RejectionCode::InvalidPartitionCount),
        (counts(10_001, 1), RejectionCode::TooManyPartitions),
        (counts(1, 0), RejectionCode::InvalidReplicationFactor),
        (counts(1, 4), RejectionCode::InvalidReplicationFactor),
        (assignments(&[]), RejectionCode::InvalidPartitionCount),
        (assignments(&[&[]]), RejectionCode::InvalidAssignment),
        (assignments(&[&[1, 1]]), RejectionCode::InvalidAssignment),
        (assignments(&[&[1, 9]]), RejectionCode::InvalidAssignment),
        (assignments(&[&[1, 2], &[1]]), RejectionCode::InvalidAssignment),
        (assignments(&[&[3]]), RejectionCode::InvalidAssignment),
    ] {
        assert_eq!(cluster.create("t", layout), Err(code));
    }
    (1..=2).for_each(|broker| cluster.set(broker, BrokerStatus::Fenced));
    let all_fenced = cluster.create("t", counts(1, 1));
    assert_eq!(all_fenced, Err(RejectionCode::InvalidReplicationFactor));
}

#[test]
fn names_that_differ_only_in_dots_and_underscores_collide() {
    let mut cluster = Cluster::of(1);
    cluster.create("a.b", counts(1, 1)).unwrap();
    assert_eq!(cluster.create("a_b", counts(1, 1)), Err(RejectionCode::CollidingTopicName));
    cluster.create("ab", counts(1, 1)).unwrap();
    cluster.run(Command::DeleteTopic(DeleteTopic { topic: topic("a.b") })).unwrap();
    cluster.create("a_b", counts(1, 1)).unwrap();
}

#[test]
fn new_partitions_are_added_after_the_last_one() {
    let mut cluster = Cluster::of(3);
    cluster.topic("t", &[&[1, 2], &[2, 3]]);
    let mut grow = |count, assignments: Option<&[&[u32]]>| {
        let assignments = assignments.map(|lists| lists.iter().map(|list| refs(list)).collect());
        let change = CreatePartitions { topic: topic("t"), count, assignments, seed: 7 };
        cluster.run(Command::CreatePartitions(change)).map(drop)
    };
    assert_eq!(grow(2, None), Err(RejectionCode::InvalidPartitionCount));
    assert_eq!(grow(3, Some(&[])), Err(RejectionCode::InvalidAssignment));
    assert_eq!(grow(3, Some(&[&[1]])), Err(RejectionCode::InvalidAssignment));
    assert_eq!(grow(3, Some(&[&[3, 1]])), Ok(()));
    assert_eq!(grow(6, None), Ok(()));
    let topic = topic("t");
    let partitions = cluster.state.partitions_of(&topic, nth(0));
    let partitions: Vec<_> = partitions.map(|partition| partition.fields).collect();
    assert!(partitions.iter().map(|partition| partition.partition_id).eq((0..6).map(nth)));
    assert_eq!(partitions[2].replicas, [3, 1].map(id));
    assert!(partitions.iter().all(|partition| partition.replicas.len() == 2));
}

#[test]
fn a_deleted_topic_loses_its_partitions_and_stays_in_diffs_for_ten_minutes() {
    let mut cluster = Cluster::of(1);
    cluster.create("t", counts(2, 1)).unwrap();
    cluster.create("u", counts(1, 1)).unwrap();
    let before = cluster.state.last_change();
    cluster.run(Command::DeleteTopic(DeleteTopic { topic: topic("t") })).unwrap();
    let twice = cluster.run(Command::DeleteTopic(DeleteTopic { topic: topic("t") }));
    assert_eq!(twice, Err(RejectionCode::UnknownTopic));
    assert_eq!((cluster.state.topic_count(), cluster.state.partition_count()), (1, 1));

    let now = cluster.state.last_change();
    let changes = Changes::since(&cluster.state, now, before, Audience::Client).unwrap();
    let partition =
        |n| Deleted::Partition(DeletedPartition { topic: topic("t"), partition_id: nth(n) });
    let deleted = Deleted::Topic(DeletedTopic { uuid: topic("t"), name: "t".parse().unwrap() });
    assert_eq!(changes.deleted, [deleted, partition(0), partition(1)]);
    assert!(changes.upserted.is_empty());

    // The new topic `v` gets the number of the deleted topic, and the slots of its partitions.
    cluster.create("v", counts(3, 1)).unwrap();
    let changes = Changes::since(&cluster.state, now, before, Audience::Client).unwrap();
    assert_eq!((changes.deleted.len(), changes.upserted.len()), (3, 4));

    cluster.clock += u64::try_from(limits::HISTORY_WINDOW.as_micros()).unwrap();
    let late = cluster.state.last_change();
    (0..2).for_each(|n| drop(cluster.create(&format!("w{n}"), counts(1, 1)).unwrap()));
    let now = cluster.state.last_change();
    assert!(Changes::since(&cluster.state, now, late, Audience::Client).is_none());
    let recent = Timestamp::from_micros(now.micros() - 1);
    let changes = Changes::since(&cluster.state, now, recent, Audience::Client).unwrap();
    assert!(changes.deleted.is_empty());
}

//! Commands that are applied in parts, because they change many partitions.

use yakt_base::machine::Progress;

use super::replay::bytes;
use super::*;
use crate::{CreatePartitions, DeleteTopic, RecordOffset};

/// Applies `change` in parts. Returns the number of parts.
fn parts(cluster: &mut Cluster, change: &Command) -> usize {
    cluster.clock += 1;
    let now = Timestamp::from_micros(cluster.clock);
    let mut parts = 1;
    match cluster.state.begin(now, &change.clone().into()) {
        Progress::Done(outcome) => drop(outcome.unwrap()),
        Progress::More(mut work) => {
            parts = (2..100).find(|_| work(&mut cluster.state).is_some()).expect("it never ends");
        }
    }
    cluster.state.check_invariants(now).unwrap();
    parts
}

fn create(partitions: u32) -> Command {
    let layout =
        Layout::Counts { partitions: Some(partitions), replication_factor: Some(3), seed: 1 };
    let create = CreateTopic::empty(topic("t"), "t".parse().unwrap());
    Command::CreateTopic(CreateTopic { layout: Some(layout), ..create })
}

fn fence(broker: u32) -> Command {
    Command::UpdateBroker(UpdateBroker {
        broker: id(broker).into(),
        host: None,
        port: None,
        security_protocol: None,
        status: Some(BrokerStatus::Fenced),
        epoch: None,
    })
}

/// Large changes use `replay_row`. Replaying their records with `replay` must give the same state.
///
/// Each broker is in every ISR. The last broker stays in its ISRs when it is fenced, so each part
/// must remember where it ended.
#[test]
fn no_partition_is_skipped_or_repeated_between_parts() {
    for (partitions, expected_parts) in [(999, 1), (1_000, 1), (1_001, 2), (2_000, 2), (2_001, 3)] {
        let mut cluster = Cluster::of(3);
        let mut replayed = cluster.state.clone();
        for change in [create(partitions), fence(1), fence(2), fence(3)] {
            assert_eq!(parts(&mut cluster, &change), expected_parts, "{partitions} partitions");
            let batch = cluster.state.batches_from(replayed.next_offset()).unwrap().next().unwrap();
            let changed = batch.records().filter(|record| matches!(record, Record::Partition(_)));
            assert_eq!(changed.count(), partitions as usize);
            batch.records().for_each(|record| replayed.replay(record));
            assert!(bytes(&replayed) == bytes(&cluster.state), "{partitions} partitions");
        }
    }
}

#[test]
fn records_that_are_not_kept_still_get_offsets() {
    let mut cluster = Cluster::of(3);
    let (topic, count) = (topic("t"), 12_000);
    let grow = CreatePartitions { topic, count, assignments: None, seed: 2 };
    cluster.run(create(6_000)).unwrap();
    cluster.run(Command::CreatePartitions(grow)).unwrap();
    let before = cluster.state.next_offset();
    assert_eq!(parts(&mut cluster, &fence(1)), 12);
    // The broker's own change takes two more records.
    assert_eq!(cluster.state.next_offset().get() - before.get(), u64::from(count) + 2);
    assert!(cluster.state.batches_from(before).is_none());
    assert_eq!(cluster.state.partitions_led_by(id(1)), 0);
}

#[test]
fn a_large_command_is_applied_in_parts_and_ends_in_the_same_state() {
    const PARTITIONS: u32 = 10_000;
    let mut cluster = Cluster::of(3);
    let delete = Command::DeleteTopic(DeleteTopic { topic: topic("t") });
    let mut whole = cluster.clone();
    for (change, parts_min, partitions) in
        [(create(PARTITIONS), 3, PARTITIONS), (fence(1), 2, PARTITIONS), (delete, 3, 0)]
    {
        assert!(parts(&mut cluster, &change) >= parts_min);
        assert_eq!(cluster.state.partition_count(), partitions as usize);
        whole.run(change).unwrap();
        assert_eq!(whole.state.next_offset(), cluster.state.next_offset());
        assert_eq!(whole.state.partitions_led_by(id(2)), cluster.state.partitions_led_by(id(2)));
    }
    let reader = cluster.state.batches_from(RecordOffset::default());
    assert!(reader.is_none(), "a batch of {PARTITIONS} records was kept");
}

#[test]
fn each_partition_of_a_command_counts_as_work() {
    let mut cluster = Cluster::of(3);
    let delete = Command::DeleteTopic(DeleteTopic { topic: topic("t") });
    for change in [create(2_500), fence(1), delete] {
        let before = cluster.state.work_done();
        parts(&mut cluster, &change);
        let work = cluster.state.work_done() - before;
        assert!((2_500..2_510).contains(&work), "{work} for {change:?}");
    }
}

/// The bug was: each watcher copied the whole batch. A topic with 5,000 partitions then took a
/// megabyte for each of 10,000 watchers.
#[test]
fn watchers_share_the_records_of_a_batch() {
    let mut cluster = Cluster::of(3);
    let offset = cluster.state.next_offset();
    cluster.run(create(500)).unwrap();
    let watch = || cluster.state.batches_from(offset).unwrap().next().unwrap();
    let (one, other) = (watch(), watch());
    assert_eq!(one.records().len(), 501);
    assert!(one.entries().zip(other.entries()).all(|(a, b)| std::ptr::eq(a, b)));
}

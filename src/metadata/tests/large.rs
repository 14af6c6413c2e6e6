//! Commands that are applied in parts, because they change many partitions.

use super::*;
use crate::machine::Progress;
use crate::metadata::{DeleteTopic, RecordOffset};

/// Applies `change` in parts. Returns the number of parts.
fn parts(cluster: &mut Cluster, change: &Change) -> usize {
    cluster.clock += 1;
    let now = Timestamp::from_micros(cluster.clock);
    let mut work = match cluster.state.begin(now, change) {
        Progress::Done(outcome) => return outcome.map(|_| 1).unwrap(),
        Progress::More(work) => work,
    };
    let mut parts = 2;
    while work(&mut cluster.state).is_none() {
        parts += 1;
    }
    cluster.state.check_invariants(now).unwrap();
    parts
}

#[test]
fn a_large_command_is_applied_in_parts_and_ends_in_the_same_state() {
    const PARTITIONS: u32 = 10_000;
    let mut cluster = Cluster::of(3);
    let layout =
        Layout::Counts { partitions: Some(PARTITIONS), replication_factor: Some(2), seed: 1 };
    let create = CreateTopic::empty(topic("t"), "t".parse().unwrap());
    let create = Change::CreateTopic(CreateTopic { layout: Some(layout), ..create });
    let status = Some(BrokerStatus::Fenced);
    let fence = Change::UpdateBroker(UpdateBroker {
        broker: id(1).into(),
        host: None,
        port: None,
        security_protocol: None,
        status,
        epoch: None,
    });
    let delete = Change::DeleteTopic(DeleteTopic { topic: topic("t") });
    let mut whole = cluster.clone();
    for (change, parts_min, partitions) in
        [(create, 3, PARTITIONS), (fence, 2, PARTITIONS), (delete, 3, 0)]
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

/// The bug was: each watcher copied the whole batch. A topic with 5,000 partitions then took a
/// megabyte for each of 10,000 watchers.
#[test]
fn watchers_share_the_records_of_a_batch() {
    let mut cluster = Cluster::of(3);
    let offset = cluster.state.next_offset();
    let layout = Layout::Counts { partitions: Some(500), replication_factor: Some(2), seed: 1 };
    let create = CreateTopic::empty(topic("t"), "t".parse().unwrap());
    cluster.run(Change::CreateTopic(CreateTopic { layout: Some(layout), ..create })).unwrap();
    let watch = || cluster.state.batches_from(offset).unwrap().next().unwrap();
    let (one, other) = (watch(), watch());
    assert_eq!(one.records().len(), 501);
    assert!(one.records().zip(other.records()).all(|(a, b)| std::ptr::eq(a, b)));
}

//! Records describe every change of the state, so replaying the same records leads to the same
//! bytes.

use proptest::prelude::*;
use yakt_base::codec::encode_versioned;
use yakt_base::machine::Snapshot;

use super::snapshots::restored;
use super::*;
use crate::{CreatePartitions, DeleteTopic, RecordOffset, RegisterProducer, UnregisterBroker};

/// A random command. There are few broker ids and topic names, so that commands often concern the
/// same object.
fn change() -> impl Strategy<Value = Command> {
    let broker = 1..5_u32;
    let status = prop::sample::select(vec![
        BrokerStatus::Fenced,
        BrokerStatus::Alive,
        BrokerStatus::Unfenced,
    ]);
    let name = prop::sample::select(vec!["a", "b", "c.d", "c_d"]);
    let counts = (1..4_u32, 1..4_u16, any::<u64>()).prop_map(|(partitions, factor, seed)| {
        let (partitions, replication_factor) = (Some(partitions), Some(factor));
        Layout::Counts { partitions, replication_factor, seed }
    });
    let replicas = prop::sample::subsequence(vec![1, 2, 3, 4], 1..4).prop_shuffle();
    prop_oneof![
        3 => (broker.clone(), any::<u128>())
            .prop_map(|(broker, uuid)| Command::RegisterBroker(registration(broker, uuid))),
        6 => (broker.clone(), status).prop_map(|(broker, status)| {
            Command::UpdateBroker(UpdateBroker {
                broker: id(broker).into(),
                host: None,
                port: None,
                security_protocol: None,
                status: Some(status),
                epoch: None,
            })
        }),
        1 => broker.clone().prop_map(|broker| {
            Command::UnregisterBroker(UnregisterBroker { broker: id(broker).into(), epoch: None })
        }),
        3 => (name.clone(), counts).prop_map(|(name, layout)| {
            let change = CreateTopic::empty(topic(name), name.parse().unwrap());
            Command::CreateTopic(CreateTopic { layout: Some(layout), ..change })
        }),
        1 => name.clone()
            .prop_map(|name| Command::DeleteTopic(DeleteTopic { topic: topic(name) })),
        1 => (name.clone(), 1..9_u32, any::<u64>()).prop_map(|(name, count, seed)| {
            let topic = topic(name);
            Command::CreatePartitions(CreatePartitions { topic, count, assignments: None, seed })
        }),
        3 => (name, replicas).prop_map(|(name, replicas)| {
            let replicas = Some(refs(&replicas));
            let (topic, partition_id) = (topic(name), nth(0));
            Command::ReassignPartition(ReassignPartition { topic, partition_id, replicas })
        }),
        1 => broker.prop_map(|broker| {
            let broker = id(broker).into();
            Command::RegisterProducer(RegisterProducer { broker, producer_id: None })
        }),
    ]
}

/// The snapshot without the history, which no record describes.
pub(super) fn bytes(state: &State) -> Vec<u8> {
    encode_versioned(&state.without_history().written())
}

proptest! {
    #[test]
    fn a_replay_from_the_start_or_from_a_snapshot_leads_to_the_same_bytes(
        changes in prop::collection::vec(change(), 1..60),
        minutes in prop::collection::vec(0..5_u64, 60),
        cut: prop::sample::Index,
    ) {
        let mut cluster = Cluster::of(3);
        let mut snapshot = None;
        let cut = cut.index(changes.len());
        for (n, (change, minutes)) in changes.into_iter().zip(minutes).enumerate() {
            if n == cut {
                let last = cluster.state.last_change();
                let state = restored(&cluster.state, last).unwrap();
                snapshot = Some((state.next_offset(), state));
            }
            cluster.clock += minutes * 60_000_000;
            drop(cluster.run(change));
        }
        let expected = bytes(&cluster.state);
        let (offset, state) = snapshot.unwrap();
        for (offset, mut state) in [(offset, state), (RecordOffset::default(), State::new())] {
            let mut next = offset;
            for batch in cluster.state.batches_from(offset).unwrap() {
                prop_assert_eq!(batch.offset, next);
                next = batch.next_offset();
                batch.records().for_each(|record| state.replay(record));
            }
            prop_assert_eq!(next, cluster.state.next_offset());
            state.check_invariants(cluster.state.last_change()).unwrap();
            prop_assert!(bytes(&state) == expected);
        }
    }
}

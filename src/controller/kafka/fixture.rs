//! A state in Kafka mode, for tests.

use yakt_base::machine::{Machine, Timestamp};
use yakt_metadata::{
    Command, KafkaClusterId, LeaderEpoch, PartitionEpoch, PartitionRecord, Stamped, State,
    TopicRecord, Uuid,
};

pub(super) fn empty() -> State {
    let mut state = State::new();
    let cluster_id = KafkaClusterId::of(Uuid::from_u128(7)).to_string();
    let enable = Command::Found { cluster_id, level: None, only_if_unused: true };
    state.apply(Timestamp::from_micros(1), &enable.into()).unwrap();
    state
}

/// Writes partitions of many shapes as one command, and first their topic if it is new.
pub(super) fn write(state: &mut State, topic: u128, partitions: u32) {
    let (uuid, name) = (Uuid::from_u128(topic), format!("t{topic}").parse().unwrap());
    let timestamp = Timestamp::from_micros(state.last_change().micros() + 1);
    if state.topic(&uuid).is_none() {
        state.replay(&Stamped { timestamp, fields: TopicRecord { uuid, name } }.into());
    }
    for id in 0..partitions {
        let replicas: Vec<_> = (0..=id % 7).map(|it| it.try_into().unwrap()).collect();
        let fields = PartitionRecord {
            partition_id: id.try_into().unwrap(),
            topic: uuid,
            isr: replicas[..1].to_vec(),
            removing: Vec::new(),
            adding: replicas.iter().copied().skip(5).collect(),
            replicas,
            leader: None,
            partition_epoch: PartitionEpoch::MAX,
            leader_epoch: LeaderEpoch::ZERO,
            recovering: id % 100 == 9,
            eligible_leader_replicas: Vec::new(),
            last_known_leader: None,
            below_min_isr: false,
        };
        state.replay(&Stamped { timestamp, fields }.into());
    }
}

//! Hand-made metadata, partly invalid, to test the checkers.

use yakt_base::machine::Timestamp;
use yakt_metadata::{
    BrokerId, BrokerStatus, Epoch, LeaderEpoch, PartitionEpoch, PartitionId, PartitionRecord,
    RackId, Record, RecordOffset, RegisterBrokerRecord, SecurityProtocol, Stamped, State,
    TopicRecord, Uuid,
};

use super::session::name;
use super::wire::Key;

/// The key of [`partition`].
pub(super) const KEY: Key = (Uuid::from_u128(9), 0);

/// A partition whose only replica is broker 1. `leader` is the leader's UUID, as a number.
pub(super) fn partition(leader: Option<u128>) -> PartitionRecord {
    let one = BrokerId::try_from(1).unwrap();
    PartitionRecord {
        partition_id: PartitionId::MIN,
        topic: KEY.0,
        replicas: vec![one],
        isr: vec![one],
        removing: vec![],
        adding: vec![],
        leader: leader.map(Uuid::from_u128),
        partition_epoch: PartitionEpoch::ZERO,
        leader_epoch: LeaderEpoch::ZERO,
        recovering: false,
        eligible_leader_replicas: Vec::new(),
        last_known_leader: None,
        below_min_isr: false,
    }
}

/// A state with broker 1, the topic number 1, and its [`partition`].
pub(super) fn state(broker_status: BrokerStatus, leader: Option<u128>) -> State {
    let broker = RegisterBrokerRecord {
        uuid: Uuid::from_u128(1),
        broker_id: BrokerId::try_from(1).unwrap(),
        broker_host: "b1".parse().unwrap(),
        broker_port: "9092".parse().unwrap(),
        security_protocol: SecurityProtocol::default(),
        broker_status,
        rack_id: RackId::default(),
        epoch: Epoch::ZERO,
        broker_epoch: RecordOffset::ZERO,
        session_timeout_ms: None,
        in_controlled_shutdown: false,
        listeners: vec![],
        log_dirs: vec![],
        features: [].into(),
        cordoned_log_dirs: Vec::new(),
    };
    let timestamp = Timestamp::from_micros(1);
    let mut state = State::new();
    for record in [
        Record::from(Stamped { timestamp, fields: broker }),
        Record::from(Stamped { timestamp, fields: TopicRecord { uuid: KEY.0, name: name(1) } }),
        Record::from(Stamped { timestamp, fields: partition(leader) }),
    ] {
        state.replay(&record);
    }
    state
}

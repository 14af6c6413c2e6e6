//! Writes a state of release 0.1.0 in format 4. Every stamp, id and epoch stays.
//!
//! | new or changed | value |
//! |---|---|
//! | a broker's `brokerEpoch` | the rank of its record by stamp |
//! | a broker's session, listeners, directories and features | none |
//! | a partition's `leaderEpoch` | 0 |
//! | an ISR that became empty | its last member, which leads again when it returns |

use std::collections::BTreeMap;

use yakt_base::codec::encode_versioned;
use yakt_base::machine::Timestamp;
use yakt_base::machine::predecessor::Converted;

use super::LegacyState;
use super::layout::{self, Broker, Code, Partition, Producer, Remembered};
use crate::{
    Epoch, LeaderEpoch, PartitionEpoch, PartitionRecord, ProducerId, ProducerIdsRecord, Record,
    RecordOffset, RegisterBrokerRecord, RejectionCode, Reply, Stamped, Uuid,
};

/// An empty list, or an absent value. postcard writes both as one zero.
const NONE: u8 = 0;

/// The broker epoch of each incarnation.
struct BrokerEpochs(BTreeMap<Uuid, RecordOffset>);

pub(super) fn convert(state: &LegacyState) -> Converted {
    let mut brokers: Vec<_> = state.brokers.values().chain(state.former_brokers.values()).collect();
    brokers.sort_by_key(|(stamp, _)| *stamp);
    let offsets = std::iter::successors(Some(RecordOffset::ZERO), |offset| Some(offset.next()));
    let epochs = BrokerEpochs(brokers.iter().map(|(_, broker)| broker.uuid).zip(offsets).collect());
    let output = |Remembered { stamp, key, outcome }: &Remembered| {
        let outcome = match outcome {
            Ok(record) => Ok(Reply::Record(epochs.record(record.clone()?))),
            Err((code, message)) => Err((code_of(*code)?, message)),
        };
        Some((*stamp, key.clone(), encode_versioned(&outcome).into()))
    };
    Converted {
        last_stamp: state.last_stamp,
        outputs: state.outcomes.values().filter_map(output).collect(),
        machine: written(state, &epochs),
    }
}

/// The fields of a snapshot of format 4, in their order.
fn written(state: &LegacyState, epochs: &BrokerEpochs) -> Vec<u8> {
    let broker = |(stamp, broker): &(Timestamp, Broker)| (*stamp, epochs.broker(broker.clone()));
    let brokers: Vec<_> = state.brokers.values().map(broker).collect();
    let former: Vec<_> = state.former_brokers.values().map(broker).collect();
    let topics: Vec<_> = state.topics.iter().map(Some).collect();
    let producers: Vec<_> = state.producers.values().map(|(at, it)| (*at, producer(it))).collect();
    let awaited: BTreeMap<_, _> = state.awaited.iter().map(|(id, key)| (*key, *id)).collect();
    let partition = |it: &Partition| {
        let mut lists = it.lists.clone();
        lists.isr.extend(awaited.get(&(state.topics[it.topic].1.uuid, it.id)));
        let epochs = (partition_epoch(it.epoch), LeaderEpoch::ZERO);
        Some((it.stamp, it.topic, it.id, epochs, lists, it.leader, false))
    };
    let partitions: Vec<_> = state.partitions.iter().map(partition).collect();

    let stamps = (brokers.iter().chain(&former).map(|it| it.0))
        .chain(state.registration_changes.iter().map(|it| it.0))
        .chain(state.topics.iter().map(|it| it.0))
        .chain(state.partitions.iter().map(|it| it.stamp))
        .chain(producers.iter().map(|it| it.0));
    let (last_change, records) =
        stamps.fold((Timestamp::ZERO, 0_u64), |(last, count), stamp| (last.max(stamp), count + 1));
    let (removed_topics, removed_since) = (NONE, Timestamp::ZERO);
    let (producer_id_block, configs, features) = (NONE, NONE, NONE);
    encode_versioned(&(
        (last_change, records, brokers, former, &state.registration_changes),
        (topics, removed_topics, removed_since),
        (producers, producer_id_block, configs, features, partitions),
    ))
}

impl BrokerEpochs {
    fn broker(&self, broker: Broker) -> RegisterBrokerRecord {
        RegisterBrokerRecord {
            uuid: broker.uuid,
            broker_id: broker.id,
            broker_host: broker.host,
            broker_port: broker.port,
            security_protocol: broker.protocol,
            broker_status: broker.status,
            rack_id: broker.rack,
            epoch: broker.epoch,
            broker_epoch: self.0.get(&broker.uuid).copied().unwrap_or_default(),
            session_timeout_ms: None,
            in_controlled_shutdown: false,
            listeners: Vec::new(),
            log_dirs: Vec::new(),
            features: BTreeMap::new(),
            cordoned_log_dirs: Vec::new(),
        }
    }

    fn record(&self, record: layout::Record) -> Record {
        use layout::Record as Old;
        match record {
            Old::Broker(timestamp, it) => Stamped { timestamp, fields: self.broker(it) }.into(),
            Old::Topic(timestamp, fields) => Stamped { timestamp, fields }.into(),
            Old::Partition(timestamp, it) => Stamped { timestamp, fields: partition(it) }.into(),
            Old::Producer(timestamp, it) => Stamped { timestamp, fields: producer(&it) }.into(),
            Old::RegistrationChange(timestamp, fields) => Stamped { timestamp, fields }.into(),
        }
    }
}

fn partition(record: layout::PartitionRecord) -> PartitionRecord {
    PartitionRecord {
        partition_id: record.id,
        topic: record.topic,
        replicas: record.lists.replicas,
        isr: record.lists.isr,
        removing: record.lists.removing,
        adding: record.lists.adding,
        leader: record.leader,
        partition_epoch: partition_epoch(record.epoch),
        leader_epoch: LeaderEpoch::ZERO,
        recovering: false,
        eligible_leader_replicas: Vec::new(),
        last_known_leader: None,
        below_min_isr: false,
    }
}

fn partition_epoch(epoch: Epoch) -> PartitionEpoch {
    let small = u32::try_from(epoch.get()).ok().and_then(|epoch| epoch.try_into().ok());
    small.unwrap_or(PartitionEpoch::MAX)
}

fn producer(producer: &Producer) -> ProducerIdsRecord {
    let producer_id = u64::from(producer.id).try_into().unwrap_or(ProducerId::MAX);
    ProducerIdsRecord { broker: producer.broker, broker_epoch: producer.broker_epoch, producer_id }
}

/// `None` for the code that was never remembered.
const fn code_of(code: Code) -> Option<RejectionCode> {
    Some(match code {
        Code::UnknownBroker => RejectionCode::UnknownBroker,
        Code::UnknownTopic => RejectionCode::UnknownTopic,
        Code::DuplicateBroker => RejectionCode::DuplicateBroker,
        Code::DuplicateUuid => RejectionCode::DuplicateUuid,
        Code::DuplicateTopic => RejectionCode::DuplicateTopic,
        Code::DuplicatePartition => RejectionCode::DuplicatePartition,
        Code::DuplicateProducer => RejectionCode::DuplicateProducer,
        Code::ProducerIdsExhausted => RejectionCode::ProducerIdsExhausted,
        Code::BrokerClosed => RejectionCode::BrokerClosed,
        Code::BrokerFenced => RejectionCode::BrokerFenced,
        Code::StaleEpoch => RejectionCode::StaleEpoch,
        Code::IllegalStatus => RejectionCode::IllegalStatus,
        Code::IdempotencyKeyReused => return None,
        Code::InvalidReplicas => RejectionCode::InvalidReplicas,
        Code::InvalidIsr => RejectionCode::InvalidIsr,
        Code::InvalidLeader => RejectionCode::InvalidLeader,
        Code::InvalidReassignment => RejectionCode::InvalidReassignment,
    })
}

//! The stored types of release 0.1.0. postcard encodes only the order of fields and variants.

use serde::{Deserialize, Serialize};
use yakt_base::machine::{IdempotencyKey, Timestamp};

use crate::{
    BrokerId, BrokerRef, BrokerStatus, Epoch, Host, LeaderChoice, PartitionId, Port, RackId,
    SecurityProtocol, Uuid,
};

#[derive(Debug, Deserialize)]
pub(super) enum Change {
    Tick,
    RegisterBroker(Registration),
    UpdateBroker(Update),
    UnregisterBroker(BrokerRef, Option<Epoch>),
    CreateTopic(Topic),
    CreatePartition(NewPartition),
    RegisterProducer(BrokerRef, Option<u32>),
}

#[derive(Debug, Deserialize)]
pub(super) struct Registration {
    pub(super) uuid: Uuid,
    pub(super) id: BrokerId,
    pub(super) host: Host,
    pub(super) port: Port,
    pub(super) protocol: SecurityProtocol,
    pub(super) rack: RackId,
}

#[derive(Debug, Deserialize)]
pub(super) struct Update {
    pub(super) broker: BrokerRef,
    pub(super) host: Option<Host>,
    pub(super) port: Option<Port>,
    pub(super) protocol: Option<SecurityProtocol>,
    pub(super) status: Option<BrokerStatus>,
    pub(super) epoch: Option<Epoch>,
}

#[derive(Debug, Deserialize)]
pub(super) struct NewPartition {
    pub(super) topic: Uuid,
    pub(super) id: PartitionId,
    pub(super) replicas: Vec<BrokerRef>,
    pub(super) isr: Option<Vec<BrokerRef>>,
    pub(super) removing: Vec<BrokerRef>,
    pub(super) adding: Vec<BrokerRef>,
    pub(super) leader: LeaderChoice,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Broker {
    pub(super) uuid: Uuid,
    pub(super) id: BrokerId,
    pub(super) host: Host,
    pub(super) port: Port,
    pub(super) protocol: SecurityProtocol,
    pub(super) status: BrokerStatus,
    pub(super) rack: RackId,
    pub(super) epoch: Epoch,
}

/// These two records have not changed.
pub(super) use crate::{
    RegistrationChangeBrokerRecord as RegistrationChange, TopicRecord as Topic,
};

/// A partition in the state. `topic` is the position of its topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Partition {
    pub(super) stamp: Timestamp,
    pub(super) topic: usize,
    pub(super) id: PartitionId,
    pub(super) epoch: Epoch,
    pub(super) lists: Lists,
    pub(super) leader: Option<BrokerId>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Lists {
    pub(super) replicas: Vec<BrokerId>,
    pub(super) isr: Vec<BrokerId>,
    pub(super) removing: Vec<BrokerId>,
    pub(super) adding: Vec<BrokerId>,
}

/// A partition in an answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct PartitionRecord {
    pub(super) id: PartitionId,
    pub(super) topic: Uuid,
    pub(super) lists: Lists,
    pub(super) leader: Option<Uuid>,
    pub(super) epoch: Epoch,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Producer {
    pub(super) broker: Uuid,
    pub(super) broker_epoch: Epoch,
    pub(super) id: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Record {
    Broker(Timestamp, Broker),
    Topic(Timestamp, Topic),
    Partition(Timestamp, PartitionRecord),
    Producer(Timestamp, Producer),
    RegistrationChange(Timestamp, RegistrationChange),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Code {
    UnknownBroker,
    UnknownTopic,
    DuplicateBroker,
    DuplicateUuid,
    DuplicateTopic,
    DuplicatePartition,
    DuplicateProducer,
    ProducerIdsExhausted,
    BrokerClosed,
    BrokerFenced,
    StaleEpoch,
    IllegalStatus,
    IdempotencyKeyReused,
    InvalidReplicas,
    InvalidIsr,
    InvalidLeader,
    InvalidReassignment,
}

/// A code and a message.
pub(super) type Rejection = (Code, String);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Remembered {
    pub(super) stamp: Timestamp,
    pub(super) key: IdempotencyKey,
    pub(super) outcome: Result<Option<Record>, Rejection>,
}

/// A snapshot.
#[derive(Serialize, Deserialize)]
pub(super) struct Written {
    pub(super) last_stamp: Timestamp,
    pub(super) brokers: Vec<(Timestamp, Broker)>,
    pub(super) former_brokers: Vec<(Timestamp, Broker)>,
    pub(super) registration_changes: Vec<(Timestamp, RegistrationChange)>,
    pub(super) topics: Vec<(Timestamp, Topic)>,
    pub(super) partitions: Vec<Partition>,
    pub(super) awaited: Vec<(BrokerId, (Uuid, PartitionId))>,
    pub(super) producers: Vec<(Timestamp, Producer)>,
    pub(super) producer_id_next: u32,
    pub(super) outcomes: Vec<Remembered>,
}

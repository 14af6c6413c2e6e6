//! The records of Kafka's own controllers, as a shadow stores them in its commands. Version 3.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use yakt_base::access::Secret;
use yakt_base::codec::{decode_versioned, encode_versioned};

use crate::{
    BrokerId, ClientConfig, ConfigRecord, DelegationToken, FeatureLevelRecord, Host, LeaderEpoch,
    ListenerName, PartitionEpoch, PartitionId, Port, ProducerId, RecordOffset,
    RegisterBrokerRecord, RegisteredController, SecurityRecord, TopicRecord, Uuid,
};

/// One of Kafka's controllers, as a voter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KafkaVoter {
    pub id: BrokerId,
    /// Nil in a static quorum.
    pub directory: Uuid,
    pub listener_name: ListenerName,
    pub host: Host,
    pub port: Port,
}

impl KafkaVoter {
    /// Its `HOST:PORT`.
    pub fn addr(&self) -> String {
        self.host.with_port(self.port)
    }
}

/// Encoded records that fit into one command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece(Secret<Bytes>);

impl Piece {
    pub fn of(records: &[Inherited]) -> Self {
        Self(Secret::new(encode_versioned(records).into()))
    }

    pub fn records(&self) -> Result<Vec<Inherited>, String> {
        decode_versioned(self.0.expose()).map_err(|error| error.to_string())
    }
}

/// One record.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Inherited {
    pub fact: Fact,
    /// `None` in a snapshot, where a record has no offset.
    pub original: Option<Original>,
}

/// A record as Kafka wrote it. Brokers get this form.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Original {
    pub epoch: i32,
    /// The type, if it is a control record.
    pub control: Option<i16>,
    pub value: Secret<Bytes>,
    pub ends_batch: bool,
}

/// The meaning of a record.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Fact {
    Nothing,
    Voters(Vec<KafkaVoter>),
    /// A registration, and its cordoned directories. The state chooses its `epoch`.
    Broker(Box<RegisterBrokerRecord>, Option<Vec<Uuid>>),
    BrokerChange(BrokerChange),
    Topic(TopicRecord),
    RemoveTopic(Uuid),
    Partition(PartitionChange),
    /// Empties the eligible leaders of the topic with this name. The empty name means all topics.
    ClearEligible(String),
    Config(ConfigRecord),
    ClientConfig(ClientConfig),
    Feature(FeatureLevelRecord),
    ProducerIds {
        broker: Option<BrokerId>,
        broker_epoch: RecordOffset,
        next: ProducerId,
    },
    Security(SecurityRecord),
    RemoveAcl(Uuid),
    Token(DelegationToken),
    RemoveToken(String),
    Controller(RegisteredController),
    RemoveController(BrokerId),
    /// The state of the migration from `ZooKeeper`.
    ZkState(i8),
}

/// A change of a registered broker. `None` keeps a value.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BrokerChange {
    pub id: BrokerId,
    pub is_fenced: Option<bool>,
    pub begins_shutdown: bool,
    pub is_closed: bool,
    pub log_dirs: Option<Vec<Uuid>>,
    pub cordoned: Option<Vec<Uuid>>,
}

/// A whole partition, or a change of one. `None` keeps a value.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PartitionChange {
    pub topic: Uuid,
    pub id: PartitionId,
    /// Only a whole partition names its epochs.
    pub epochs: Option<(PartitionEpoch, LeaderEpoch)>,
    pub leader: Option<Option<BrokerId>>,
    pub recovering: Option<bool>,
    pub replicas: Option<Vec<BrokerId>>,
    pub isr: Option<Vec<BrokerId>>,
    pub removing: Option<Vec<BrokerId>>,
    pub adding: Option<Vec<BrokerId>>,
    pub elr: Option<Vec<BrokerId>>,
    pub last_known_elr: Option<Vec<BrokerId>>,
    pub directories: Option<Vec<Uuid>>,
}

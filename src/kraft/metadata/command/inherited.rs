//! The records of Kafka's own controllers, as a shadow stores them in its commands. Version 3.

#![allow(missing_docs, unreachable_pub, reason = "only the feature `inspect` exports them")]

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::access::Secret;
use crate::codec::{decode_versioned, encode_versioned};
use crate::kraft::metadata::{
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
    pub(crate) fn of(records: &[Inherited]) -> Self {
        Self(Secret::new(encode_versioned(records).into()))
    }

    pub(crate) fn records(&self) -> Result<Vec<Inherited>, String> {
        decode_versioned(self.0.expose()).map_err(|error| error.to_string())
    }
}

/// One record.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Inherited {
    pub(crate) fact: Fact,
    /// `None` in a snapshot, where a record has no offset.
    pub(crate) original: Option<Original>,
}

/// A record as Kafka wrote it. Brokers get this form.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Original {
    pub(crate) epoch: i32,
    /// The type, if it is a control record.
    pub(crate) control: Option<i16>,
    pub(crate) value: Secret<Bytes>,
    pub(crate) ends_batch: bool,
}

/// The meaning of a record.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Fact {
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
pub(crate) struct BrokerChange {
    pub(crate) id: BrokerId,
    pub(crate) is_fenced: Option<bool>,
    pub(crate) begins_shutdown: bool,
    pub(crate) is_closed: bool,
    pub(crate) log_dirs: Option<Vec<Uuid>>,
    pub(crate) cordoned: Option<Vec<Uuid>>,
}

/// A whole partition, or a change of one. `None` keeps a value.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PartitionChange {
    pub(crate) topic: Uuid,
    pub(crate) id: PartitionId,
    /// Only a whole partition names its epochs.
    pub(crate) epochs: Option<(PartitionEpoch, LeaderEpoch)>,
    #[expect(clippy::option_option, reason = "a change may leave no leader")]
    pub(crate) leader: Option<Option<BrokerId>>,
    pub(crate) recovering: Option<bool>,
    pub(crate) replicas: Option<Vec<BrokerId>>,
    pub(crate) isr: Option<Vec<BrokerId>>,
    pub(crate) removing: Option<Vec<BrokerId>>,
    pub(crate) adding: Option<Vec<BrokerId>>,
    pub(crate) elr: Option<Vec<BrokerId>>,
    pub(crate) last_known_elr: Option<Vec<BrokerId>>,
    pub(crate) directories: Option<Vec<Uuid>>,
}

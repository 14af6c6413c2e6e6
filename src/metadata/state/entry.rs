//! The content of one offset. Every change of the state is an entry.
//!
//! A reader gets its own form of an entry: a [`Record`], or Kafka's bytes. Some entries of Kafka mode
//! have no `Record`. Watchers then get that of `kraft.version`, which changes nothing for them.

use std::sync::Arc;

use yakt_base::machine::Timestamp;

use super::brokers::BrokerEntry;
use super::partitions::Row;
use super::topics::TopicEntry;
use crate::record::Controllers;
use crate::{
    ClientConfig, DelegationToken, FeatureLevelRecord, KRAFT_VERSION, KafkaVoter, Original, Record,
    RegisterBrokerRecord, RegisteredController, SecurityRecord, Stamped, Uuid,
};

/// The memory of an entry without its long texts and lists, roughly.
const FIELDS_BYTES: usize = 128;

/// The whole new value of one object.
#[derive(Clone, Debug)]
pub enum Entry {
    /// An object that consists of its record.
    Plain(Record),
    /// A broker, and its cordoned directories if it has reported them.
    Broker(BrokerEntry, Option<Arc<[Uuid]>>),
    Partition(PartitionEntry),
    Controllers(Controllers),
    ClientConfig(Arc<ClientConfig>),
    Security(Arc<SecurityRecord>),
    /// A delegation token, and whether it exists.
    Token(Arc<DelegationToken>, bool),
    /// One of Kafka's controllers, and whether it is registered.
    Registration(Arc<RegisteredController>, bool),
    /// Changes no object.
    Idle,
    /// Begins an empty transaction (KIP-868). A broker first applies all earlier records.
    Begin,
    /// Ends it.
    End,
    /// Makes Kafka's controllers the voters.
    Voters(Arc<[KafkaVoter]>),
    /// An entry with the record of Kafka from which it was made. Only the log has this form.
    Inherited(Arc<(Self, Original)>),
}

/// A partition, with the objects to which it referred at its time.
#[derive(Clone, Debug)]
pub struct PartitionEntry {
    pub row: Row,
    pub topic: TopicEntry,
    pub(super) leader: Option<BrokerEntry>,
    /// The directories of the replicas, unless all are in their brokers' homes.
    pub moved: Option<Arc<[Uuid]>>,
    /// Whether the level of that time had these fields. A later level must not change Kafka's bytes.
    pub has_elr_fields: bool,
}

impl<T: Into<Record>> From<T> for Entry {
    fn from(record: T) -> Self {
        match record.into() {
            Record::RegisterBroker(broker) => Self::Broker(broker, None),
            record => Self::Plain(record),
        }
    }
}

impl Entry {
    /// This entry without its original record.
    pub(crate) fn content(&self) -> &Self {
        if let Self::Inherited(it) = self { &it.0 } else { self }
    }

    /// The record of this entry, if its kind has one.
    pub(crate) fn record(&self) -> Option<Record> {
        Some(match self.content() {
            Self::Plain(record) => record.clone(),
            Self::Broker(broker, _) => broker.clone().into(),
            Self::Partition(PartitionEntry { row, topic, leader, .. }) => {
                row.to_record(topic.fields.uuid, leader.as_ref().map(|it| it.fields.uuid)).into()
            }
            _ => return None,
        })
    }

    /// The record that watchers get for this entry, which the command with `stamp` wrote.
    pub fn to_record(&self, stamp: Timestamp) -> Record {
        self.record().unwrap_or_else(|| kraft_version(stamp).into())
    }

    /// A rough estimate of its memory. Partitions do not count, because their number is limited.
    pub(super) fn weight(&self) -> usize {
        FIELDS_BYTES
            + match self {
                Self::Partition(_) => return 0,
                Self::Plain(Record::Config(it)) => {
                    it.fields.value.as_ref().map_or(0, |it| it.as_str().len())
                }
                Self::Broker(broker, _) => {
                    let RegisterBrokerRecord { listeners, log_dirs, features, .. } = &broker.fields;
                    (listeners.len() + log_dirs.len() + features.len()) * FIELDS_BYTES
                }
                Self::Plain(Record::RemoveTopic(it)) => {
                    size_of_val(it.fields.partitions.as_slice())
                }
                Self::ClientConfig(config) => config.bytes(),
                Self::Security(record) => SecurityRecord::bytes_of(record),
                Self::Token(token, _) => SecurityRecord::bytes_of(token),
                Self::Registration(controller, _) => SecurityRecord::bytes_of(controller),
                Self::Inherited(it) => FIELDS_BYTES + it.0.weight() + it.1.value.expose().len(),
                Self::Plain(_)
                | Self::Controllers(_)
                | Self::Voters(_)
                | Self::Idle
                | Self::Begin
                | Self::End => 0,
            }
    }
}

/// The record of `kraft.version`, whose level never changes in Kafka mode.
pub(crate) fn kraft_version(now: Timestamp) -> Stamped<FeatureLevelRecord> {
    let name = KRAFT_VERSION.parse().expect("a legal name");
    Stamped { timestamp: now, fields: FeatureLevelRecord { name, feature_level: 1 } }
}

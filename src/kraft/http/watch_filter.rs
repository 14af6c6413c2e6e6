//! The query of `/watch/{offset}`: the records that a watcher wants, and where its stream begins.

use std::collections::BTreeSet;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use utoipa::openapi::schema::{ObjectBuilder, Schema, Type};

use super::mgmt::history;
use crate::kraft::api::uuids;
use crate::kraft::metadata::{
    Audience, ConfigResource, Fields, PartitionId, PartitionRecord, Record, SnapshotKind,
    State as Metadata, Timestamp, Uuid,
};
use crate::machine::HistoryId;
use crate::quote::quoted;

/// The records that a watcher wants. Other records are skipped, but counted in the offsets.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Filter {
    /// The names of records, separated by commas, such as `PartitionRecord,TopicRecord`. By
    /// default, all records.
    #[param(schema_with = names_schema)]
    #[serde(default, deserialize_with = "names")]
    kinds: Option<BTreeSet<&'static str>>,
    /// Only records of the topic with this `topicUUID`.
    #[param(value_type = Option<Uuid>)]
    #[serde(default, rename = "topicUUID", deserialize_with = "uuids::option")]
    topic: Option<Uuid>,
    /// Begins with the first record after this time, given in seconds like the `offset` of a poll.
    /// The offset in the path is then ignored. If the node no longer has all records since that
    /// time, it begins with the oldest one that it has.
    #[param(value_type = Option<f64>)]
    #[serde(default, deserialize_with = "since")]
    pub(super) since: Option<Timestamp>,
    /// The last `history` that the watcher received. If its offset comes from another cluster, or
    /// from before a backup was restored, it gets a snapshot.
    #[param(value_type = Option<String>, pattern = "^[0-9a-fA-F]{16}$")]
    #[serde(default, deserialize_with = "history")]
    pub(super) history: Option<HistoryId>,
}

fn since<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Timestamp>, D::Error> {
    let text = String::deserialize(deserializer)?;
    let stamp = text.parse().ok().and_then(Timestamp::from_seconds_f64);
    stamp.map(Some).ok_or_else(|| {
        D::Error::custom(format!("{} is not a poll offset (seconds)", quoted(&text)))
    })
}

/// Reads names of records, separated by commas.
fn names<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<BTreeSet<&'static str>>, D::Error> {
    let text = String::deserialize(deserializer)?;
    let known = |name: &str| {
        let known = Record::NAMES.iter().find(|known| **known == name);
        known.copied().ok_or_else(|| D::Error::unknown_variant(name, Record::NAMES))
    };
    text.split(',').map(|name| known(name.trim())).collect::<Result<_, _>>().map(Some)
}

fn names_schema() -> Schema {
    let name = format!("({})", Record::NAMES.join("|"));
    let pattern = format!("^{name}(,{name})*$");
    ObjectBuilder::new().schema_type(Type::String).pattern(Some(pattern)).build().into()
}

impl Filter {
    /// Whether `record` matches the filter.
    pub(super) fn wants(&self, state: &Metadata, record: &Record) -> bool {
        self.wants_kind(record.name())
            && self.topic.as_ref().is_none_or(|topic| belongs_to(state, record, topic))
    }

    /// The current objects that may match the filter. Skips unwanted kinds and the partitions of
    /// other topics. After a large change, all watchers need a snapshot, and each would otherwise
    /// examine every partition.
    pub(super) fn candidates<'a>(
        &self,
        state: &'a Metadata,
    ) -> impl Iterator<Item = Record> + use<'a> {
        let mut lists: Vec<Box<dyn Iterator<Item = Record> + Send + 'a>> = Vec::new();
        let all = state.image(SnapshotKind::Current, Audience::Broker).lists().into_iter();
        for (kind, list) in all.filter(|(kind, _)| self.wants_kind(kind)) {
            lists.push(match &self.topic {
                Some(topic) if kind == PartitionRecord::NAME => {
                    Box::new(state.partitions_of(topic, PartitionId::MIN).map(Record::from))
                }
                _ => list,
            });
        }
        lists.into_iter().flatten()
    }

    fn wants_kind(&self, kind: &str) -> bool {
        self.kinds.as_ref().is_none_or(|kinds| kinds.contains(kind))
    }
}

/// Whether `record` is about the topic with this UUID.
fn belongs_to(state: &Metadata, record: &Record, uuid: &Uuid) -> bool {
    match record {
        Record::Topic(topic) => topic.fields.uuid == *uuid,
        Record::Partition(partition) => partition.fields.topic == *uuid,
        Record::RemoveTopic(topic) => topic.fields.uuid == *uuid,
        Record::Config(config) => match &config.fields.resource {
            // An earlier topic may have had the same name. Its configs are older than this topic.
            ConfigResource::Topic(name) => state.topic(uuid).is_some_and(|topic| {
                topic.fields.name == *name && topic.timestamp <= config.timestamp
            }),
            ConfigResource::Broker(_) => false,
        },
        _ => false,
    }
}

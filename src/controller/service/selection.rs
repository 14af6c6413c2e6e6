//! The records that a watcher wants.

use std::collections::BTreeSet;

use yakt_metadata::{
    Audience, ConfigResource, Entry, Fields, PartitionRecord, Record, SnapshotKind, State, Uuid,
};

/// A filter for records.
pub(crate) struct Selection {
    /// Only records with these names: see [`Record::NAMES`].
    pub kinds: Option<BTreeSet<&'static str>>,
    /// Only records of the topic with this UUID.
    pub topic: Option<Uuid>,
}

impl Selection {
    /// Whether `record` is selected.
    pub(crate) fn wants(&self, state: &State, record: &Record) -> bool {
        self.wants_kind(record.name())
            && self.topic.as_ref().is_none_or(|topic| belongs_to(state, record, topic))
    }

    /// Like [`wants`](Self::wants), but makes no record. An entry of a later kind counts as `later`.
    pub(crate) fn wants_entry(&self, state: &State, entry: &Entry, later: &str) -> bool {
        match entry {
            Entry::Plain(record) => self.wants(state, record),
            Entry::Broker(broker, _) => self.wants(state, &broker.clone().into()),
            Entry::Partition(it) => {
                self.wants_kind(PartitionRecord::NAME)
                    && self.topic.is_none_or(|topic| topic == it.topic.fields.uuid)
            }
            _ => self.wants_kind(later) && self.topic.is_none(),
        }
    }

    /// The current objects that may be selected. Skips unwanted kinds and the partitions of
    /// other topics. After a large change, all watchers need a snapshot, and each would otherwise
    /// examine every partition.
    pub(crate) fn candidates<'a>(
        &self,
        state: &'a State,
    ) -> impl Iterator<Item = Record> + use<'a> {
        let mut lists: Vec<Box<dyn Iterator<Item = Record> + Send + 'a>> = Vec::new();
        let all = state.image(SnapshotKind::Current, Audience::Broker).lists().into_iter();
        for (kind, list) in all.filter(|(kind, _)| self.wants_kind(kind)) {
            lists.push(match &self.topic {
                Some(topic) if kind == PartitionRecord::NAME => {
                    Box::new(state.polled_partitions_of(topic))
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
fn belongs_to(state: &State, record: &Record, uuid: &Uuid) -> bool {
    match record {
        Record::Topic(topic) => topic.fields.uuid == *uuid,
        Record::Partition(partition) => partition.fields.topic == *uuid,
        Record::RemoveTopic(topic) => topic.fields.uuid == *uuid,
        Record::Config(config) => match &config.fields.resource {
            ConfigResource::Topic(name) => state.had_name(uuid, name, config.timestamp),
            ConfigResource::Broker(_) => false,
        },
        _ => false,
    }
}

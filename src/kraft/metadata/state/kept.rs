//! The records of the latest commands, for watchers: readers that follow the metadata.
//!
//! These records are kept in memory only, and are not part of snapshots and digests. A watcher that
//! needs older records continues with a diff or a snapshot. A restarted node has no such records
//! yet.

use imbl::OrdMap;

use super::State;
use super::chunked::ChunkedList;
use super::topics::TopicEntry;
use crate::kraft::metadata::limits::{
    BATCH_KEPT_BYTES_MAX, BATCH_KEPT_MAX, KEPT_BYTES_MAX, RECORDS_KEPT_MAX,
};
use crate::kraft::metadata::{Record, RegisterBrokerRecord, Timestamp, TopicName, Uuid};

/// The latest records, oldest first and without gaps. The records of one command, a *batch*, have
/// the same stamp. All records of a batch are kept or forgotten together.
#[derive(Clone, Debug, Default)]
pub(in crate::kraft::metadata) struct KeptRecords {
    records: ChunkedList<Record>,
    /// The estimated size of all records, in bytes: see [`weight`].
    bytes: usize,
    /// The stamp of the latest batch that is kept.
    latest: Option<Timestamp>,
    /// The number of records in the latest batch.
    latest_len: usize,
    /// The estimated size of the latest batch, in bytes.
    latest_bytes: usize,
    /// The stamp of the latest batch if it is too long to be kept.
    skipped: Option<Timestamp>,
    /// The topics whose removal is among the records, by UUID and the stamp of the removal.
    removed: OrdMap<(Uuid, Timestamp), TopicEntry>,
}

impl KeptRecords {
    pub(in crate::kraft::metadata) const fn records(&self) -> &ChunkedList<Record> {
        &self.records
    }

    /// Whether the batch with this stamp has already become too long to be kept.
    pub(super) fn skips(&self, stamp: Timestamp) -> bool {
        self.skipped == Some(stamp)
    }

    /// Remembers `topic` for as long as its removal at `stamp`, which is the next record.
    pub(super) fn note_removal(&mut self, topic: TopicEntry, stamp: Timestamp) {
        if !self.skips(stamp) {
            self.removed.insert((topic.fields.uuid, stamp), topic);
        }
    }

    pub(super) fn push(&mut self, record: Record) {
        let stamp = record.timestamp();
        if self.skips(stamp) {
            return;
        }
        if self.latest.replace(stamp) != Some(stamp) {
            (self.latest_len, self.latest_bytes) = (0, 0);
        }
        let bytes = weight(&record);
        self.latest_len += 1;
        self.latest_bytes += bytes;
        if self.latest_len > BATCH_KEPT_MAX || self.latest_bytes > BATCH_KEPT_BYTES_MAX {
            // The earlier records are useless now, because a watcher needs records without gaps.
            *self = Self { skipped: Some(stamp), ..Self::default() };
            return;
        }
        self.skipped = None;
        self.bytes += bytes;
        self.records.push_back(record);
        while self.records.len() > RECORDS_KEPT_MAX || self.bytes > KEPT_BYTES_MAX {
            self.forget_batch();
        }
    }

    fn forget_batch(&mut self) {
        let stamp = self.records.get(0).map(Record::timestamp);
        while let Some(first) = self.records.get(0).filter(|first| Some(first.timestamp()) == stamp)
        {
            self.bytes -= weight(first);
            if let Record::RemoveTopic(removal) = first {
                self.removed.remove(&(removal.fields.uuid, removal.timestamp));
            }
            self.records.remove_first();
        }
    }
}

impl State {
    /// Whether `name` meant the topic `uuid` at the `stamp` of a kept or current record. Earlier
    /// and later topics may have the same name.
    pub(crate) fn had_name(&self, uuid: &Uuid, name: &TopicName, stamp: Timestamp) -> bool {
        let removed = self.kept.removed.get_next(&(*uuid, stamp));
        let removed = removed.filter(|(key, _)| key.0 == *uuid).map(|(_, topic)| topic);
        let topic = removed.or_else(|| self.topics.get(self.topics.number(uuid)?));
        topic.is_some_and(|topic| topic.fields.name == *name && topic.timestamp <= stamp)
    }
}

/// A rough estimate of the memory that a record takes, in bytes. Most records are small. Only a few
/// kinds contain long texts or lists.
pub(super) fn weight(record: &Record) -> usize {
    const FIELDS: usize = 128;
    FIELDS
        + match record {
            Record::Config(config) => config.fields.value.as_ref().map_or(0, |v| v.as_str().len()),
            Record::RegisterBroker(broker) => {
                let RegisterBrokerRecord { listeners, log_dirs, features, .. } = &broker.fields;
                (listeners.len() + log_dirs.len() + features.len()) * FIELDS
            }
            Record::RemoveTopic(topic) => size_of_val(topic.fields.partitions.as_slice()),
            _ => 0,
        }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kraft::metadata::{RemoveTopicRecord, Stamped, TopicRecord};

    /// Adds a command that writes `count` records.
    fn push(kept: &mut KeptRecords, stamp: u64, count: usize) {
        let fields = TopicRecord { uuid: Uuid::nil(), name: "t".parse().unwrap() };
        let record = Record::from(Stamped { timestamp: Timestamp::from_micros(stamp), fields });
        (0..count).for_each(|_| kept.push(record.clone()));
    }

    #[test]
    fn a_deleted_topic_is_forgotten_with_its_removal() {
        let (mut state, at) = (State::new(), Timestamp::from_micros);
        let (uuid, name): (_, TopicName) = (Uuid::max(), "t".parse().unwrap());
        let fields = TopicRecord { uuid, name: name.clone() };
        state.replay(&Stamped { timestamp: at(2), fields }.into());
        let fields = RemoveTopicRecord { uuid, name: name.clone(), partitions: Vec::new() };
        state.replay(&Stamped { timestamp: at(4), fields }.into());
        let named = [1, 2, 3, 5].map(|stamp| state.had_name(&uuid, &name, at(stamp)));
        assert_eq!(named, [false, true, true, false]);
        push(&mut state.kept, 6, BATCH_KEPT_MAX);
        push(&mut state.kept, 7, RECORDS_KEPT_MAX - BATCH_KEPT_MAX);
        assert!(state.kept.removed.is_empty());
    }

    #[test]
    fn batches_are_kept_whole_or_not_at_all() {
        let mut kept = KeptRecords::default();
        push(&mut kept, 1, 3);
        push(&mut kept, 2, BATCH_KEPT_MAX);
        push(&mut kept, 3, RECORDS_KEPT_MAX - BATCH_KEPT_MAX - 3);
        assert_eq!(kept.records.len(), RECORDS_KEPT_MAX);
        push(&mut kept, 4, 1);
        assert_eq!(kept.records.len(), RECORDS_KEPT_MAX - 2);
        push(&mut kept, 5, BATCH_KEPT_MAX + 7);
        assert_eq!(kept.records.len(), 0);
        push(&mut kept, 6, 2);
        assert_eq!(kept.records.len(), 2);
    }
}

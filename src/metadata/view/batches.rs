//! The latest records, grouped by command, for watchers: readers that follow the metadata.

use std::ops::Range;
use std::sync::OnceLock;

use yakt_base::machine::Timestamp;

use crate::state::{Entries, Entry, State};
use crate::{Record, RecordOffset, TopicName, Uuid};

/// The records of one command. There is at least one.
///
/// A batch shares its content with the state, because thousands of watchers may hold it.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The offset of the first record. The offsets of the other records follow without gaps.
    pub offset: RecordOffset,
    /// The stamp of the command. `Replicated::term_at` finds
    /// its Raft term.
    pub stamp: Timestamp,
    /// All entries that the state keeps.
    kept: Entries,
    /// The indexes of this batch's records in `kept`.
    places: Range<usize>,
    /// Made at the first call of [`records`](Self::records).
    records: OnceLock<Vec<Record>>,
}

impl Batch {
    /// The records, in order.
    pub fn records(&self) -> impl ExactSizeIterator<Item = &Record> {
        let made = || self.entries().map(|entry| entry.to_record(self.stamp)).collect();
        self.records.get_or_init(made).iter()
    }

    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.places.clone().map(|place| self.kept[place].1.content())
    }

    /// The number of records.
    pub fn record_count(&self) -> usize {
        self.places.len()
    }

    /// Copies of the records, which are made one at a time.
    pub fn into_records(self) -> impl Iterator<Item = Record> {
        self.places.map(move |place| self.kept[place].1.to_record(self.stamp))
    }

    /// The offset after the last record, from which a reader continues.
    pub fn next_offset(&self) -> RecordOffset {
        let next = self.offset.get() + self.places.len() as u64;
        RecordOffset::try_from(next).unwrap_or(RecordOffset::MAX)
    }
}

impl State {
    /// The batches from `offset` on. `offset` must be 0 or a [`Batch::next_offset`]. `None` if the
    /// records were forgotten, or if `offset` is ahead of this state. The reader then needs a diff
    /// or a snapshot, and continues from [`next_offset`](Self::next_offset).
    pub fn batches_from(
        &self,
        offset: RecordOffset,
    ) -> Option<impl Iterator<Item = Batch> + use<>> {
        let start = self.place_of(offset.get(), self.log.watched())?;
        let kept = self.log.entries().clone();
        let (mut offset, mut start) = (offset, start);
        Some(std::iter::from_fn(move || {
            let stamp = kept.get(start)?.0;
            let end = count_until(&kept, stamp);
            let (places, records) = (start..end, OnceLock::new());
            let batch = Batch { offset, stamp, kept: kept.clone(), places, records };
            start = end;
            offset = batch.next_offset();
            Some(batch)
        }))
    }

    /// The stamp of the last record before `offset`, if it is known.
    pub fn stamp_before(&self, offset: RecordOffset) -> Option<Timestamp> {
        if offset == self.next_offset() && offset != RecordOffset::ZERO {
            return Some(self.last_change());
        }
        let place = self.place_of(offset.get().checked_sub(1)?, self.log.watched())?;
        self.log.entries().get(place).map(|(stamp, _)| *stamp)
    }

    /// The offset of the first kept record whose stamp is after `stamp`. Returns the next record's
    /// offset if there is no such record. The result is always a batch boundary.
    pub fn offset_after(&self, stamp: Timestamp) -> RecordOffset {
        let later = self.log.entries().len() - count_until(self.log.entries(), stamp);
        let offset = self.next_offset().get() - later.min(self.log.watched()) as u64;
        RecordOffset::try_from(offset).unwrap_or(RecordOffset::MAX)
    }

    /// The index of `offset` in the log, if it is the next offset or one of the `last` ones.
    pub(super) fn place_of(&self, offset: u64, last: usize) -> Option<usize> {
        let count = usize::try_from(self.next_offset().get().checked_sub(offset)?).ok()?;
        (count <= last).then(|| self.log.entries().len() - count)
    }

    /// Whether `name` meant the topic `uuid` at the `stamp` of a kept or current record. Earlier
    /// and later topics may have the same name.
    pub fn had_name(&self, uuid: &Uuid, name: &TopicName, stamp: Timestamp) -> bool {
        let topic = self.log.removed(*uuid, stamp).or_else(|| self.topic(uuid));
        topic.is_some_and(|topic| topic.fields.name == *name && topic.timestamp <= stamp)
    }
}

/// The number of entries whose stamp is at most `stamp`.
fn count_until(entries: &Entries, stamp: Timestamp) -> usize {
    entries.partition_point(|entry| entry.0 <= stamp)
}

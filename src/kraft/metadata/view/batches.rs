//! The latest records, grouped by command, for watchers: readers that follow the metadata.

use std::ops::Range;

use crate::kraft::metadata::state::{ChunkedList, State};
use crate::kraft::metadata::{Record, RecordOffset, Timestamp};

/// The records of one command. There is at least one.
///
/// A batch shares its records with the state, because thousands of watchers may hold it.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The offset of the first record. The offsets of the other records follow without gaps.
    pub offset: RecordOffset,
    /// The stamp of the command. [`Replicated::term_at`](crate::machine::Replicated::term_at) finds
    /// its Raft term.
    pub stamp: Timestamp,
    /// All records that the state keeps.
    kept: ChunkedList<Record>,
    /// The indexes of this batch's records in `kept`.
    places: Range<usize>,
}

impl Batch {
    /// The records, in order.
    pub fn records(&self) -> impl ExactSizeIterator<Item = &Record> {
        self.places.clone().map(|place| &self.kept[place])
    }

    /// The number of records.
    pub fn record_count(&self) -> usize {
        self.places.len()
    }

    /// Copies of the records, which are made one at a time.
    pub fn into_records(self) -> impl Iterator<Item = Record> {
        self.places.map(move |place| self.kept[place].clone())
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
        let (first, records) = self.kept_records();
        let start = usize::try_from(offset.get().checked_sub(first.get())?).ok()?;
        let kept = (start <= records.len()).then(|| records.clone())?;
        let (mut offset, mut start) = (offset, start);
        Some(std::iter::from_fn(move || {
            let stamp = kept.get(start)?.timestamp();
            let end = count_until(&kept, stamp);
            let batch = Batch { offset, stamp, kept: kept.clone(), places: start..end };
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
        let (first, records) = self.kept_records();
        let place = offset.get().checked_sub(first.get())?.checked_sub(1)?;
        records.get(usize::try_from(place).ok()?).map(Record::timestamp)
    }

    /// The offset of the first kept record whose stamp is after `stamp`. Returns the next record's
    /// offset if there is no such record. The result is always a batch boundary.
    pub fn offset_after(&self, stamp: Timestamp) -> RecordOffset {
        let (first, records) = self.kept_records();
        let offset = first.get() + count_until(records, stamp) as u64;
        RecordOffset::try_from(offset).unwrap_or(RecordOffset::MAX)
    }
}

/// The number of records whose stamp is at most `stamp`.
fn count_until(records: &ChunkedList<Record>, stamp: Timestamp) -> usize {
    records.partition_point(|record| record.timestamp() <= stamp)
}

//! The entries of the log, in memory.

use std::collections::VecDeque;
use std::io;
use std::ops::{Bound, RangeBounds};

use yakt_base::codec;

use crate::raft::types::{EntryId, LogEntry};
use crate::raft::wire::Wired;

/// A read preallocates space for at most this many entries.
const USUAL_ENTRIES: usize = 64;

/// Log entries without gaps.
///
/// Raft reads a new entry a few times: once for each follower, and once to apply it. It seldom
/// reads older entries, but the log can contain more than a hundred thousand of them. So all
/// entries are kept in encoded form, and only the last ones also in decoded form. Both forms
/// contain the command, so keeping both takes more than twice the memory.
#[derive(Debug)]
pub(super) struct Entries {
    /// Largest total size of the encodings of all decoded entries. A single entry may be larger.
    decoded_bytes_max: usize,
    /// The index of the first entry. It has no meaning while there are no entries.
    first: u64,
    /// All entries.
    encoded: VecDeque<Box<[u8]>>,
    /// The last entries. Empty only if there are no entries at all.
    decoded: VecDeque<LogEntry>,
    /// The total size of the encodings of all decoded entries.
    decoded_bytes: usize,
}

impl Entries {
    /// An empty log. It keeps its last entries decoded: at least one, and up to `decoded_bytes_max`
    /// encoded bytes.
    pub(super) fn new(decoded_bytes_max: usize) -> Self {
        let (encoded, decoded) = (VecDeque::new(), VecDeque::new());
        Self { decoded_bytes_max, first: 0, encoded, decoded, decoded_bytes: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.encoded.len()
    }

    pub(super) fn first_index(&self) -> Option<u64> {
        (self.len() > 0).then_some(self.first)
    }

    pub(super) fn last(&self) -> Option<EntryId> {
        self.decoded.back().map(|entry| entry.log_id)
    }

    /// The id of the entry at `index`, if there is such an entry.
    pub(super) fn id_at(&self, index: u64) -> io::Result<Option<EntryId>> {
        let Some(position) =
            self.positions(&(index..=index)).next().filter(|_| index >= self.first)
        else {
            return Ok(None);
        };
        Ok(Some(match position.checked_sub(self.first_decoded()) {
            None => decode(&self.encoded[position])?.log_id,
            Some(position) => self.decoded[position].log_id,
        }))
    }

    /// The encoded size of each entry.
    pub(super) fn lengths(&self) -> impl Iterator<Item = usize> {
        self.encoded.iter().map(|bytes| bytes.len())
    }

    /// Adds `entry`, whose encoding is `bytes`. It must follow the last entry.
    pub(super) fn push(&mut self, entry: LogEntry, bytes: Box<[u8]>) {
        if self.len() == 0 {
            self.first = entry.log_id.index();
        }
        self.decoded_bytes += bytes.len();
        self.encoded.push_back(bytes);
        self.decoded.push_back(entry);
        while self.decoded_bytes > self.decoded_bytes_max && self.decoded.len() > 1 {
            self.forget_oldest_decoded();
        }
    }

    /// The entries in `range`, up to `bytes_max` encoded bytes, but at least one.
    pub(super) fn read(
        &self,
        range: &impl RangeBounds<u64>,
        bytes_max: usize,
    ) -> io::Result<Vec<LogEntry>> {
        let positions = self.positions(range);
        let mut read = Vec::with_capacity(positions.len().min(USUAL_ENTRIES));
        let mut bytes_left = bytes_max;
        for position in positions {
            let length = self.encoded[position].len();
            if length > bytes_left && !read.is_empty() {
                break;
            }
            bytes_left = bytes_left.saturating_sub(length);
            read.push(match position.checked_sub(self.first_decoded()) {
                None => decode(&self.encoded[position])?,
                Some(position) => self.decoded[position].clone(),
            });
        }
        Ok(read)
    }

    /// Removes the entries with an index below `first`.
    pub(super) fn forget_below(&mut self, first: u64) {
        let forgotten = self.positions(&(..first)).len();
        while self.first_decoded() < forgotten {
            self.forget_oldest_decoded();
        }
        self.encoded.drain(..forgotten);
        self.first += forgotten as u64;
    }

    /// Removes the entries from `index` on.
    pub(super) fn truncate_from(&mut self, index: u64) -> io::Result<()> {
        let kept = self.positions(&(..index)).len();
        for bytes in self.encoded.drain(kept..).rev() {
            if self.decoded.pop_back().is_some() {
                self.decoded_bytes -= bytes.len();
            }
        }
        if self.decoded.is_empty()
            && let Some(bytes) = self.encoded.back()
        {
            self.decoded.push_back(decode(bytes)?);
            self.decoded_bytes = bytes.len();
        }
        Ok(())
    }

    /// The position of the oldest decoded entry.
    fn first_decoded(&self) -> usize {
        self.encoded.len() - self.decoded.len()
    }

    /// Keeps only the encoding of the oldest decoded entry. There must be such an entry.
    fn forget_oldest_decoded(&mut self) {
        self.decoded_bytes -= self.encoded[self.first_decoded()].len();
        self.decoded.pop_front();
    }

    /// Converts a range of log indexes into positions in `self`, clamped to the existing entries.
    fn positions(&self, range: &impl RangeBounds<u64>) -> std::ops::Range<usize> {
        let start = match range.start_bound() {
            Bound::Included(&index) => index,
            Bound::Excluded(&index) => index.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(&index) => index.saturating_add(1),
            Bound::Excluded(&index) => index,
            Bound::Unbounded => u64::MAX,
        };
        let position = |index: u64| {
            usize::try_from(index.saturating_sub(self.first))
                .map_or(self.len(), |n| n.min(self.len()))
        };
        let (start, end) = (position(start), position(end));
        start..end.max(start)
    }
}

fn decode(bytes: &[u8]) -> io::Result<LogEntry> {
    codec::decode_versioned(bytes)
        .map(|Wired(entry)| entry)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use openraft::vote::RaftLeaderId;
    use proptest::prelude::*;

    use super::*;
    use crate::raft::types::Leader;

    fn entry(index: u64) -> LogEntry {
        let leader = Leader { term: 7, voted_for: 1 }.to_committed();
        LogEntry { log_id: EntryId::new(leader, index), payload: EntryPayload::Blank }
    }

    fn encoded(entry: &LogEntry) -> Box<[u8]> {
        crate::raft::wire::encode(entry).into()
    }

    #[derive(Clone, Debug)]
    enum Step {
        Push(u64),
        Forget(u64),
        Truncate(u64),
        /// Removes all entries, and continues at a higher index, as after the installation of a
        /// snapshot.
        Jump(u64),
        Read(u64, u64, usize),
    }

    /// The indexes in a step are relative: 0 is the index of the first entry minus 10.
    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            (0..50_u64).prop_map(Step::Push),
            (0..60_u64).prop_map(Step::Forget),
            (0..60_u64).prop_map(Step::Truncate),
            (0..60_u64).prop_map(Step::Jump),
            (0..60_u64, 0..60_u64, 0..200_usize)
                .prop_map(|(start, end, bytes)| Step::Read(start, end, bytes)),
        ]
    }

    proptest! {
        #[test]
        fn entries_are_those_that_were_pushed_and_not_removed(
            decoded_bytes_max in 0..100_usize,
            begin in 10..300_u64,
            steps in proptest::collection::vec(step(), 1..40),
        ) {
            let mut entries = Entries::new(decoded_bytes_max);
            let mut expected: VecDeque<LogEntry> = VecDeque::new();
            let mut next = begin;
            for step in steps {
                let first = expected.front().map_or(next, |entry| entry.log_id.index());
                let before = first - 10;
                match step {
                    Step::Push(count) => for _ in 0..count {
                        entries.push(entry(next), encoded(&entry(next)));
                        expected.push_back(entry(next));
                        next += 1;
                    },
                    Step::Forget(below) => {
                        entries.forget_below(before + below);
                        expected.retain(|entry| entry.log_id.index() >= before + below);
                    }
                    Step::Truncate(from) => {
                        entries.truncate_from(before + from)?;
                        expected.retain(|entry| entry.log_id.index() < before + from);
                        next = next.min(first.max(before + from));
                    }
                    Step::Jump(further) => {
                        next += further;
                        entries.forget_below(next);
                        expected.clear();
                    }
                    Step::Read(start, end, bytes_max) => {
                        let (start, end) = (before + start, before + end);
                        let mut bytes = 0;
                        let within = expected
                            .iter()
                            .filter(|entry| (start..end).contains(&entry.log_id.index()))
                            .take_while(|entry| {
                                let none = bytes == 0;
                                bytes += encoded(entry).len();
                                none || bytes <= bytes_max
                            });
                        let within: Vec<_> = within.cloned().collect();
                        prop_assert_eq!(entries.read(&(start..end), bytes_max)?, within.clone());
                        if end > start {
                            prop_assert_eq!(entries.read(&(start..=end - 1), bytes_max)?, within);
                        }
                    }
                }
                prop_assert_eq!(entries.len(), expected.len());
                prop_assert_eq!(entries.last(), expected.back().map(|entry| entry.log_id));
                let first = expected.front().map(|entry| entry.log_id.index());
                prop_assert_eq!(entries.first_index(), first);
                for index in before..next + 2 {
                    let id = expected.iter().map(|entry| entry.log_id).find(|id| id.index == index);
                    prop_assert_eq!(entries.id_at(index)?, id);
                }
                let lengths: Vec<_> = expected.iter().map(|entry| encoded(entry).len()).collect();
                prop_assert_eq!(entries.lengths().collect::<Vec<_>>(), lengths);
                prop_assert_eq!(Vec::from(expected.clone()), entries.read(&.., usize::MAX)?);
                let decoded: usize = entries.decoded.iter().map(|entry| encoded(entry).len()).sum();
                prop_assert_eq!(entries.decoded_bytes, decoded);
                prop_assert!(decoded <= decoded_bytes_max || entries.decoded.len() == 1);
            }
        }
    }
}

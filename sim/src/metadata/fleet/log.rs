//! A partition's log, in a broker's memory.

use serde::{Deserialize, Serialize};

/// A record, and the leader epoch in which it was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Entry {
    /// The leader epoch.
    pub(super) epoch: u32,
    /// The record's payload, a number that identifies it.
    pub(super) value: u64,
}

/// The records of a partition on one broker. An offset is an index into this list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Log(Vec<Entry>);

/// The end of a leader epoch in a log. If the log lacks the requested epoch, this is the end of the
/// latest earlier epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EpochEnd {
    /// The epoch. `None` if the log has no record in or before the requested epoch.
    pub(super) epoch: Option<u32>,
    /// The offset after the epoch's last record.
    pub(super) offset: usize,
}

impl Log {
    /// The offset of the next record.
    pub(super) fn end(&self) -> usize {
        self.0.len()
    }

    /// The epoch of the last record.
    pub(super) fn last_epoch(&self) -> Option<u32> {
        self.0.last().map(|entry| entry.epoch)
    }

    /// The record at `offset`.
    pub(super) fn get(&self, offset: usize) -> Option<Entry> {
        self.0.get(offset).copied()
    }

    /// The records from `offset` to `end`, at most `max`.
    pub(super) fn read(&self, offset: usize, end: usize, max: usize) -> Vec<Entry> {
        let end = end.min(self.end()).min(offset.saturating_add(max));
        self.0.get(offset..end).map(<[_]>::to_vec).unwrap_or_default()
    }

    /// Appends records.
    pub(super) fn append(&mut self, entries: impl IntoIterator<Item = Entry>) {
        self.0.extend(entries);
    }

    /// The end of `epoch`, or of the last epoch before it.
    pub(super) fn epoch_end(&self, epoch: Option<u32>) -> EpochEnd {
        let offset = self.0.partition_point(|entry| Some(entry.epoch) <= epoch);
        EpochEnd { epoch: self.0[..offset].last().map(|entry| entry.epoch), offset }
    }

    /// Removes the records that diverge from the leader's log (KIP-101). `leader` is the epoch end
    /// that the leader reported.
    pub(super) fn truncate(&mut self, leader: EpochEnd) {
        let own = self.epoch_end(leader.epoch);
        self.0.truncate(own.offset.min(leader.offset));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(epochs: &[u32]) -> Log {
        let mut log = Log::default();
        log.append((0..).zip(epochs).map(|(value, epoch)| Entry { epoch: *epoch, value }));
        log
    }

    #[test]
    fn a_follower_removes_exactly_the_records_that_the_leader_lacks() {
        for (leader, follower, common) in [
            (&[1, 1, 3][..], &[1, 1, 2, 2][..], 2),
            (&[1, 1, 3], &[1, 1, 1], 2),
            (&[1, 1, 1, 3], &[1, 1], 2),
            (&[3], &[1, 2], 0),
            (&[], &[1], 0),
        ] {
            let (leader, mut follower) = (log(leader), log(follower));
            // After each answer of the leader, another request may be necessary.
            loop {
                let end = leader.epoch_end(follower.last_epoch());
                if end.epoch == follower.last_epoch() && end.offset >= follower.end() {
                    break;
                }
                follower.truncate(end);
            }
            assert_eq!(follower.end(), common);
        }
    }
}

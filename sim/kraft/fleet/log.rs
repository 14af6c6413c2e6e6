//! A partition's log, in a broker's memory.

use serde::{Deserialize, Serialize};

/// A record, and the leader epoch in which it was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The leader epoch.
    pub(crate) epoch: u32,
    /// The record's payload, a number that identifies it.
    pub(crate) value: u64,
}

/// The records of a partition on one broker. An offset is an index into this list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Log(Vec<Entry>);

/// The end of a leader epoch in a log. If the log lacks the requested epoch, this is the end of the
/// latest earlier epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EpochEnd {
    /// The epoch. `None` if the log has no record in or before the requested epoch.
    pub(crate) epoch: Option<u32>,
    /// The offset after the epoch's last record.
    pub(crate) offset: usize,
}

impl Log {
    /// The offset of the next record.
    pub(crate) fn end(&self) -> usize {
        self.0.len()
    }

    /// The epoch of the last record.
    pub(crate) fn last_epoch(&self) -> Option<u32> {
        self.0.last().map(|entry| entry.epoch)
    }

    /// The record at `offset`.
    pub(crate) fn get(&self, offset: usize) -> Option<Entry> {
        self.0.get(offset).copied()
    }

    /// The records from `offset` to `end`, at most `max`.
    pub(crate) fn read(&self, offset: usize, end: usize, max: usize) -> Vec<Entry> {
        let end = end.min(self.end()).min(offset.saturating_add(max));
        self.0.get(offset..end).map(<[_]>::to_vec).unwrap_or_default()
    }

    /// Appends records.
    pub(crate) fn append(&mut self, entries: impl IntoIterator<Item = Entry>) {
        self.0.extend(entries);
    }

    /// Loses the records from `offset` on.
    pub(crate) fn cut(&mut self, offset: usize) {
        self.0.truncate(offset);
    }

    /// Deletes the payloads below `bound`: they become 0, and keep their offsets and epochs. Returns
    /// the largest one.
    pub(crate) fn erase_below(&mut self, bound: u64) -> Option<u64> {
        let due = self.0.iter_mut().filter(|entry| (1..bound).contains(&entry.value));
        due.map(|entry| std::mem::take(&mut entry.value)).max()
    }

    /// The end of `epoch`, or of the last epoch before it.
    pub(crate) fn epoch_end(&self, epoch: Option<u32>) -> EpochEnd {
        let offset = self.0.partition_point(|entry| Some(entry.epoch) <= epoch);
        EpochEnd { epoch: self.0[..offset].last().map(|entry| entry.epoch), offset }
    }

    /// Removes the records that diverge from the leader's log (KIP-101). `leader` is the epoch end
    /// that the leader reported.
    pub(crate) fn truncate(&mut self, leader: EpochEnd) {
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

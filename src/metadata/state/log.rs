//! The entries of the latest commands, for watchers and for Kafka's brokers.
//!
//! The log is in memory only, and ends at the state's next offset. It is not part of snapshots and
//! digests. The entries of one command, a *batch*, have the same stamp.
//!
//! Watchers see only the newest whole batches. A watcher that needs older ones continues with a diff
//! or a snapshot. In Kafka mode, the log also has room for a change of every partition. Only long
//! batches extend it beyond [`BURST_RECORDS`]. It always has the whole latest batch then, because the
//! archive of records copies it from here.

use imbl::OrdMap;
use yakt_base::machine::Timestamp;
use yakt_base::probe::buggify;

use super::chunked::ChunkedList;
use super::entry::Entry;
use super::topics::TopicEntry;
use crate::limits::{
    BATCH_KEPT_BYTES_MAX, BATCH_KEPT_MAX, BURST_RECORDS, KEPT_BYTES_MAX, RECORDS_KEPT_MAX,
};
use crate::{Record, Uuid};

/// The number of entries that a simulated node sometimes keeps for brokers.
const FEW_ENTRIES: usize = 8;

/// A batch with more entries is long.
const BRIEF_BATCH: usize = 2_000;

/// Entries with the stamps of their commands, oldest first and without gaps.
pub(crate) type Entries = ChunkedList<(Timestamp, Entry)>;

/// The latest entries.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    entries: Entries,
    /// The sum of the entries' weights.
    bytes: usize,
    /// The number of last entries that watchers see.
    watched: usize,
    /// The number of last entries that brokers see.
    fetched: usize,
    /// The stamp, the length and the weight of the latest batch.
    latest: (Timestamp, usize, usize),
    /// The entries that batches have had beyond their first [`BRIEF_BATCH`]. The outage of a rack
    /// writes such batches faster than brokers read them.
    excess: usize,
    /// The stamp of the last command that changed more than its entries say.
    hidden: Option<Timestamp>,
    /// The topics whose removal is among the entries, by UUID and the stamp of the removal.
    removed: OrdMap<(Uuid, Timestamp), TopicEntry>,
}

impl Log {
    pub(crate) const fn entries(&self) -> &Entries {
        &self.entries
    }

    pub(crate) const fn watched(&self) -> usize {
        self.watched
    }

    pub(crate) const fn fetched(&self) -> usize {
        self.fetched
    }

    /// Remembers `topic` for as long as its removal at `stamp`, which is the next entry.
    pub(super) fn note_removal(&mut self, topic: TopicEntry, stamp: Timestamp) {
        self.removed.insert((topic.fields.uuid, stamp), topic);
    }

    /// The topic `uuid`, if an entry from `stamp` on removes it.
    pub(crate) fn removed(&self, uuid: Uuid, stamp: Timestamp) -> Option<&TopicEntry> {
        let next = self.removed.get_next(&(uuid, stamp));
        next.filter(|(key, _)| key.0 == uuid).map(|(_, topic)| topic)
    }

    /// Takes all batches up to the one with `stamp` from the watchers.
    pub(super) const fn hide(&mut self, stamp: Timestamp) {
        (self.hidden, self.watched) = (Some(stamp), 0);
    }

    /// Appends an entry. In Kafka mode, `partitions` is the number of partitions.
    pub(super) fn push(&mut self, stamp: Timestamp, entry: Entry, partitions: Option<usize>) {
        let (_, len, bytes) = Some(self.latest).filter(|it| it.0 == stamp).unwrap_or_default();
        let weight = entry.weight();
        self.latest = (stamp, len + 1, bytes + weight);
        self.excess += usize::from(len >= BRIEF_BATCH);
        let is_too_long = len >= BATCH_KEPT_MAX || bytes + weight > BATCH_KEPT_BYTES_MAX;
        // Earlier batches are then useless too, because a watcher needs records without gaps.
        self.watched = if is_too_long || self.hidden == Some(stamp) { 0 } else { self.watched + 1 };
        self.fetched = partitions.map_or(0, |partitions| {
            let is_short = buggify!("the log for Kafka's brokers is short");
            let room = partitions.min(BURST_RECORDS + 2 * self.excess);
            let max = if is_short { FEW_ENTRIES } else { RECORDS_KEPT_MAX + room };
            (self.fetched + 1).min(max.max(len + 1))
        });
        if self.watched + self.fetched == 0 {
            if self.entries.len() > 0 || !self.removed.is_empty() {
                *self = Self { latest: self.latest, ..Self::default() };
            }
            return;
        }
        self.bytes += weight;
        self.entries.push_back((stamp, entry));
        if self.watched > RECORDS_KEPT_MAX {
            self.hide_batch();
        }
        while self.entries.len() > self.watched.max(self.fetched)
            || (self.bytes > KEPT_BYTES_MAX && self.entries.len() > len + 1)
        {
            self.forget_first();
        }
    }

    /// Takes the oldest batch from the watchers.
    fn hide_batch(&mut self) {
        let mut stamps = self.entries.iter_from(self.entries.len() - self.watched).map(|it| it.0);
        if let Some(first) = stamps.next() {
            self.watched -= 1 + stamps.take_while(|stamp| *stamp == first).count();
        }
    }

    fn forget_first(&mut self) {
        if self.watched == self.entries.len() {
            self.hide_batch();
        }
        let (stamp, first) = &self.entries[0];
        self.bytes -= first.weight();
        if let Entry::Plain(Record::RemoveTopic(removal)) = first.content() {
            self.removed.remove(&(removal.fields.uuid, *stamp));
        }
        self.entries.remove_first();
        self.fetched = self.fetched.min(self.entries.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RemoveTopicRecord, Stamped, State, TopicName, TopicRecord};

    /// Adds a command that writes `count` records.
    fn push(kept: &mut Log, stamp: u64, count: usize) {
        let fields = TopicRecord { uuid: Uuid::nil(), name: "t".parse().unwrap() };
        let record = Record::from(Stamped { timestamp: Timestamp::from_micros(stamp), fields });
        (0..count).for_each(|_| kept.push(record.timestamp(), record.clone().into(), None));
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
        push(&mut state.log, 6, BATCH_KEPT_MAX);
        push(&mut state.log, 7, RECORDS_KEPT_MAX - BATCH_KEPT_MAX);
        assert!(state.log.removed.is_empty());
    }

    #[test]
    fn batches_are_kept_whole_or_not_at_all() {
        let mut kept = Log::default();
        push(&mut kept, 1, 3);
        push(&mut kept, 2, BATCH_KEPT_MAX);
        push(&mut kept, 3, RECORDS_KEPT_MAX - BATCH_KEPT_MAX - 3);
        assert_eq!(kept.entries.len(), RECORDS_KEPT_MAX);
        push(&mut kept, 4, 1);
        assert_eq!(kept.entries.len(), RECORDS_KEPT_MAX - 2);
        push(&mut kept, 5, BATCH_KEPT_MAX + 7);
        assert_eq!(kept.entries.len(), 0);
        push(&mut kept, 6, 2);
        assert_eq!(kept.entries.len(), 2);
    }
}

//! The topics, and the deleted topics that diffs still show.
//!
//! Each topic has a number in addition to its UUID. Partitions refer to their topic by this number,
//! which is small and cheap to copy. A new topic gets the smallest free number, so every node
//! chooses the same one.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet, Vector};
use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;
use yakt_base::probe::buggify;

use super::bulk_load;
use super::chunked::ChunkedList;
use super::recent::{RecentChange, RecentChanges};
use crate::limits::{HISTORY_WINDOW, REMOVED_TOPICS_MAX};
use crate::{RemoveTopicRecord, Stamped, TopicName, TopicRecord, Uuid};

pub type TopicEntry = Arc<Stamped<TopicRecord>>;
pub(crate) type RemovedTopicEntry = Arc<Stamped<RemoveTopicRecord>>;

/// Replaying a record drops at most this many expired deletions (ten minutes or older).
const FORGOTTEN_PER_RECORD: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct TopicNumber(u32);

impl TopicNumber {
    fn new(index: usize) -> Self {
        Self(u32::try_from(index).expect("four billion topics do not fit into memory"))
    }

    pub(super) const fn index(self) -> usize {
        self.0 as usize
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Topics {
    /// By number. `None` stands for a free number.
    entries: ChunkedList<Option<TopicEntry>>,
    /// The topics deleted in the last ten minutes, in the order of the log.
    removed: Vector<RemovedTopicEntry>,
    /// The stamp of the last deletion that was dropped because `removed` was full. Later deletions
    /// are kept for the full ten minutes.
    removed_since: Timestamp,
    index: Index,
}

/// An index that is derived from the topics. Snapshots do not contain it.
#[derive(Clone, Debug, Default)]
struct Index {
    free: OrdSet<TopicNumber>,
    by_uuid: OrdMap<Uuid, TopicNumber>,
    by_name: OrdMap<TopicName, TopicNumber>,
    /// See [`TopicName::collision_key`].
    by_collision_key: OrdSet<(TopicName, TopicNumber)>,
    recent: RecentChanges<TopicNumber>,
}

impl Topics {
    /// The number of the first topic.
    #[cfg(test)]
    pub(super) const FIRST: TopicNumber = TopicNumber(0);

    /// Restores the topics of a snapshot whose last change was at `now`. If two topics have the
    /// same UUID or name, [`are_distinct`](Self::are_distinct) returns false.
    pub(super) fn restore(
        now: Timestamp,
        entries: Vec<Option<TopicEntry>>,
        removed: Vec<RemovedTopicEntry>,
        removed_since: Timestamp,
    ) -> Self {
        let (entries, removed) = (entries.into(), removed.into());
        let mut topics = Self { entries, removed, removed_since, index: Index::default() };
        topics.index = topics.indexed(now);
        topics
    }

    fn indexed(&self, now: Timestamp) -> Index {
        let numbered = || self.entries.iter().enumerate().map(|(n, t)| (TopicNumber::new(n), t));
        let topics = || numbered().filter_map(|(n, t)| t.as_ref().map(|topic| (n, topic)));
        let keys = |(n, topic): (_, &TopicEntry)| Some((topic.fields.name.collision_key()?, n));
        let mut by_uuid: Vec<_> = topics().map(|(n, topic)| (topic.fields.uuid, n)).collect();
        by_uuid.sort_unstable();
        let mut by_name: Vec<_> =
            topics().map(|(n, topic)| (topic.fields.name.clone(), n)).collect();
        by_name.sort_unstable();
        Index {
            free: bulk_load::set(numbered().filter(|(_, topic)| topic.is_none()).map(|(n, _)| n)),
            by_uuid: bulk_load::map(by_uuid.into_iter()),
            by_name: bulk_load::map(by_name.into_iter()),
            by_collision_key: bulk_load::set(topics().filter_map(keys)),
            recent: RecentChanges::of(now, topics().map(|(n, topic)| (topic.timestamp, n))),
        }
    }

    /// Adds a topic. Its UUID and its name must be new.
    pub(super) fn replay(&mut self, topic: TopicEntry) {
        let TopicRecord { uuid, name } = &topic.fields;
        let Index { free, by_uuid, by_name, by_collision_key, recent } = &mut self.index;
        let reused = free.remove_min();
        let number = reused.unwrap_or_else(|| TopicNumber::new(self.entries.len()));
        assert!(by_uuid.insert(*uuid, number).is_none(), "two topics have the UUID {uuid}");
        assert!(by_name.insert(name.clone(), number).is_none(), "two topics have the name {name}");
        by_collision_key.extend(name.collision_key().map(|key| (key, number)));
        let stamp = topic.timestamp;
        match reused {
            Some(number) => self.entries.set(number.index(), Some(topic)),
            None => self.entries.push_back(Some(topic)),
        }
        let entries = &self.entries;
        recent.push((stamp, number), entries.len(), |change| is_latest(entries, change));
    }

    /// Removes a topic, and remembers the deletion for ten minutes. The caller has already removed
    /// the topic's partitions.
    pub(super) fn replay_removal(&mut self, removed: RemovedTopicEntry) {
        let RemoveTopicRecord { uuid, name, .. } = &removed.fields;
        let Index { free, by_uuid, by_name, by_collision_key, .. } = &mut self.index;
        let Some(number) = by_uuid.remove(uuid) else { panic!("there is no topic {uuid}") };
        by_name.remove(name);
        if let Some(key) = name.collision_key() {
            by_collision_key.remove(&(key, number));
        }
        free.insert(number);
        self.entries.set(number.index(), None);
        self.removed.push_back(removed);
        let removed_max = if buggify!("always: one deleted topic is remembered") {
            1
        } else {
            REMOVED_TOPICS_MAX
        };
        if self.removed.len() > removed_max
            && let Some(oldest) = self.removed.pop_front()
        {
            self.removed_since = oldest.timestamp;
        }
    }

    /// Forgets a few deletions that are too old for any diff from `now` on. This runs once per
    /// replayed record, so the same records always lead to the same state.
    pub(super) fn forget_removed(&mut self, now: Timestamp) {
        let count = if buggify!("always: a record forgets one deletion") {
            1
        } else {
            FORGOTTEN_PER_RECORD
        };
        for _ in 0..count {
            let oldest = self.removed.front().map(|removed| removed.timestamp);
            if oldest.is_none_or(|oldest| now.saturating_since(oldest) < HISTORY_WINDOW) {
                return;
            }
            self.removed.pop_front();
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.index.by_uuid.len()
    }

    /// Whether no two topics have the same UUID or the same name.
    pub(super) fn are_distinct(&self) -> bool {
        let topics = self.entries.len() - self.index.free.len();
        [self.index.by_uuid.len(), self.index.by_name.len()] == [topics; 2]
    }

    /// All numbers that were ever used, with their topics. `None` is a free number.
    pub(super) const fn entries(&self) -> &ChunkedList<Option<TopicEntry>> {
        &self.entries
    }

    /// The deleted topics that are remembered, in the order of the log.
    pub(crate) const fn removed(&self) -> &Vector<RemovedTopicEntry> {
        &self.removed
    }

    /// Every deletion after this stamp is remembered for ten minutes.
    pub(crate) const fn removed_since(&self) -> Timestamp {
        self.removed_since
    }

    pub(crate) fn number(&self, uuid: &Uuid) -> Option<TopicNumber> {
        self.index.by_uuid.get(uuid).copied()
    }

    pub(crate) fn get(&self, number: TopicNumber) -> Option<&TopicEntry> {
        self.entries.get(number.index())?.as_ref()
    }

    pub(crate) fn named(&self, name: &str) -> Option<&TopicEntry> {
        self.get(*self.index.by_name.get(name)?)
    }

    /// A topic whose name differs from `name` only in `.` and `_`.
    pub(crate) fn colliding(&self, name: &TopicName) -> Option<&TopicEntry> {
        let key = name.collision_key()?;
        let mut same_key = self.index.by_collision_key.range((key.clone(), TopicNumber(0))..);
        let (_, number) = same_key.next().filter(|(other, _)| *other == key)?;
        self.get(*number)
    }

    /// The numbers of all topics, by UUID.
    pub(crate) const fn by_uuid(&self) -> &OrdMap<Uuid, TopicNumber> {
        &self.index.by_uuid
    }

    /// The numbers of all topics, by name.
    pub(crate) const fn by_name(&self) -> &OrdMap<TopicName, TopicNumber> {
        &self.index.by_name
    }

    /// The topics created after `offset` that still exist, in the order of their creation.
    pub(crate) fn created_since(&self, offset: Timestamp) -> impl Iterator<Item = &TopicEntry> {
        let changes = self.index.recent.since(offset).into_iter();
        changes
            .filter_map(|(stamp, number)| self.get(number).filter(|topic| topic.timestamp == stamp))
    }

    /// Whether rebuilding the index at the time `now` would produce the same index.
    pub(super) fn is_indexed(&self, now: Timestamp) -> bool {
        let Index { free, by_uuid, by_name, by_collision_key, recent } = &self.index;
        let derived = self.indexed(now);
        let is_latest = |change: &RecentChange<TopicNumber>| is_latest(&self.entries, change);
        *free == derived.free
            && *by_uuid == derived.by_uuid
            && *by_name == derived.by_name
            && *by_collision_key == derived.by_collision_key
            && recent.latest(now, is_latest) == derived.recent.latest(now, is_latest)
    }
}

fn is_latest(
    entries: &ChunkedList<Option<TopicEntry>>,
    change: &RecentChange<TopicNumber>,
) -> bool {
    let topic = entries.get(change.1.index()).and_then(Option::as_ref);
    topic.is_some_and(|topic| topic.timestamp == change.0)
}

/// Looks up a topic by number. Panics if the number is not in use.
impl std::ops::Index<TopicNumber> for Topics {
    type Output = TopicEntry;

    fn index(&self, number: TopicNumber) -> &TopicEntry {
        self.get(number).unwrap_or_else(|| panic!("there is no topic {number:?}"))
    }
}

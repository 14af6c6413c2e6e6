//! The partitions of all topics.
//!
//! The partitions are rows of a [`Table`]. A table saves memory because its leaf nodes are
//! full. A map that is filled in key order has half-empty leaf nodes. A partition's position in the
//! table is its *slot*. The lookup indexes refer to a partition by its slot, which takes four
//! bytes. A new partition gets the smallest free slot, so every node chooses the same one.

use std::iter::Map;
use std::ops::Range;

use imbl::{OrdSet, Vector};
use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;

use self::roles::Roles;
use self::slot_map::{Key, SlotMap};
use super::bulk_load;
use super::recent::{RecentChange, RecentChanges};
use super::topics::TopicNumber;
use crate::migrate::rules::{Rule, Rules};
use crate::{BrokerId, PartitionId};

mod counts;
mod marks;
mod origins;
mod roles;
mod row;
mod shortfalls;
mod slot_map;
mod slot_set;
mod standings;
mod table;

pub(crate) use self::counts::{ElectionCounts, PartitionTroubles};
pub(crate) use self::marks::{LeadClaim, Mark};
pub(super) use self::marks::{Marks, WrittenMarks};
pub(super) use self::origins::{Origins, WrittenOrigins};
pub use self::row::Row;
pub(crate) use self::row::{Lists, Replicas};
pub(super) use self::shortfalls::{Minimum, Shortfalls, shortfall};
pub use self::standings::Standing;
pub(super) use self::standings::{Standings, WrittenStandings};
pub(super) use self::table::Table;

/// The index of a partition in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Slot(u32);

/// Consecutive slots, which may be free.
pub(crate) type Slots = Map<Range<usize>, fn(usize) -> Slot>;

impl Slot {
    pub(crate) const MIN: Self = Self(0);
    const MAX: Self = Self(u32::MAX);

    fn new(index: usize) -> Self {
        Self(u32::try_from(index).expect("four billion partitions do not fit into memory"))
    }

    const fn index(self) -> usize {
        self.0 as usize
    }
}

/// The eligible leader replicas and the last known leader of each partition that has any.
pub(super) type WrittenEligible = Vec<(Slot, Vec<BrokerId>, Option<BrokerId>)>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Partitions {
    /// By slot. `None` stands for a free slot.
    rows: Table<Option<Row>>,
    origins: Origins,
    elections: ElectionCounts,
    pub(crate) marks: Marks,
    pub(crate) full_isrs: Standings,
    index: Index,
    /// It also depends on the configs, so the state restores it.
    pub(super) shortfalls: Shortfalls,
}

/// An index that is derived from the rows. Snapshots do not contain it.
#[derive(Clone, Debug, Default)]
struct Index {
    free: OrdSet<Slot>,
    slots: SlotMap,
    roles: Roles,
    recent: RecentChanges<Slot>,
}

impl Partitions {
    /// Restores the partitions of a snapshot whose last change was at `now`.
    ///
    /// # Errors
    ///
    /// When two partitions of a topic have the same number.
    pub(super) fn restore(
        now: Timestamp,
        mut rows: Table<Option<Row>>,
        origins: Origins,
        elections: ElectionCounts,
        eligible: WrittenEligible,
    ) -> Result<Self, String> {
        for (slot, elr, last_leader) in eligible {
            let row =
                if slot.index() < rows.len() { rows.entry(slot.index()).as_mut() } else { None };
            row.ok_or("an unknown partition has eligible leaders")?.set_eligible(elr, last_leader);
        }
        let mut partitions = Self { rows, origins, elections, ..Self::default() };
        let free = partitions.rows.iter().enumerate().filter(|(_, row)| row.is_none());
        partitions.index.free = bulk_load::set(free.map(|(index, _)| Slot::new(index)));
        partitions.index.slots =
            partitions.slots().ok_or("a topic has two partitions with the same number")?;
        partitions.index.roles = Roles::of(partitions.iter());
        partitions.index.recent = partitions.recent(now);
        Ok(partitions)
    }

    fn slots(&self) -> Option<SlotMap> {
        SlotMap::of(self.iter().map(|(slot, row)| (key(row), slot)))
    }

    fn recent(&self, now: Timestamp) -> RecentChanges<Slot> {
        RecentChanges::of(now, self.iter().map(|(slot, row)| (row.stamp(), slot)))
    }

    /// Stores the new value of a partition. The partition may be new. An inherited move has no origin.
    pub(super) fn replay(&mut self, row: Row, rules: Rules, is_inherited: bool) {
        let (key, stamp) = (key(&row), row.stamp());
        let slot = self.slot(key.0, key.1).unwrap_or_else(|| self.add(key));
        let Index { roles, recent, .. } = &mut self.index;
        let stored = self.rows.entry(slot.index());
        match stored {
            Some(before) => {
                let epochs = (before.partition_epoch(), before.leader_epoch());
                let grown = epochs.0 <= row.partition_epoch() && epochs.1 <= row.leader_epoch();
                assert!(
                    grown && before.stamp() <= stamp,
                    "an epoch of {key:?} fell below {epochs:?}, or its stamp fell"
                );
                let (before, after) = (before.lists(), row.lists());
                roles.change(slot, &before, &after);
                self.marks.change(slot, &after);
                self.shortfalls.change(key.0, &before, &after);
                if after.is_reassigned() && rules.has(Rule::RestoringCancel) && !is_inherited {
                    self.origins.remember(slot, &before);
                } else if before.is_reassigned() {
                    self.origins.forget(slot);
                }
                if rules.has(Rule::CountedElections) {
                    self.elections.count(&before, &after, rules);
                }
            }
            None => {
                let lists = row.lists();
                roles.change(slot, &Lists::NONE, &lists);
                self.shortfalls.change(key.0, &Lists::NONE, &lists);
            }
        }
        *stored = Some(row);
        let rows = &self.rows;
        recent.push((stamp, slot), rows.len(), |change| is_latest(rows, change));
    }

    /// A slot for a new partition.
    fn add(&mut self, key: Key) -> Slot {
        let slot = self.index.free.remove_min().unwrap_or_else(|| Slot::new(self.rows.len()));
        self.index.slots.insert(key, slot);
        slot
    }

    /// Removes up to `max` partitions of a topic, highest id first. Returns the number of removed
    /// partitions.
    pub(crate) fn remove_some(&mut self, topic: TopicNumber, max: usize) -> usize {
        let mut removed = 0;
        while removed < max
            && let Some(slot) = self.index.slots.pop(topic)
        {
            self.remove(slot);
            removed += 1;
        }
        removed
    }

    fn remove(&mut self, slot: Slot) {
        let removed = self.rows.entry(slot.index()).take();
        if let Some(row) = removed {
            self.index.roles.change(slot, &row.lists(), &Lists::NONE);
            self.shortfalls.change(row.topic(), &row.lists(), &Lists::NONE);
            if row.lists().is_reassigned() {
                self.origins.forget(slot);
            }
            row.lists().all.iter().for_each(|id| self.full_isrs.set(slot, *id, None));
        }
        self.marks.change(slot, &Lists::NONE);
        self.index.free.insert(slot);
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len() - self.index.free.len()
    }

    /// All slots that were ever used, with their partitions. `None` is a free slot.
    pub(super) const fn rows(&self) -> &Table<Option<Row>> {
        &self.rows
    }

    /// All slots that were ever used.
    pub(crate) fn all_slots(&self) -> Slots {
        (0..self.rows.len()).map(Slot::new)
    }

    pub(crate) const fn origins(&self) -> &Origins {
        &self.origins
    }

    pub(crate) const fn elections(&self) -> ElectionCounts {
        self.elections
    }

    pub(crate) const fn troubles(&self) -> PartitionTroubles {
        self.index.roles.troubles
    }

    /// All partitions, in the order of their slots.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Slot, &Row)> {
        let rows = self.rows.iter().enumerate();
        rows.filter_map(|(index, row)| Some((Slot::new(index), row.as_ref()?)))
    }

    /// The partition in a slot, if there is one.
    #[inline]
    pub(crate) fn get(&self, slot: Slot) -> Option<&Row> {
        self.rows.get(slot.index())?.as_ref()
    }

    /// The partition in a slot that is in use.
    #[inline]
    pub(crate) fn row(&self, slot: Slot) -> &Row {
        self.get(slot).unwrap_or_else(|| panic!("there is no partition in {slot:?}"))
    }

    pub(crate) fn slot(&self, topic: TopicNumber, id: PartitionId) -> Option<Slot> {
        self.index.slots.get((topic, id))
    }

    /// The numbers and slots of a topic's partitions, in order, beginning with the number `from`.
    pub(crate) fn of_topic(
        &self,
        topic: TopicNumber,
        from: PartitionId,
    ) -> impl Iterator<Item = (PartitionId, Slot)> {
        self.index.slots.of_topic(topic, from)
    }

    /// The partitions whose ISR contains `broker`, ordered by slot and beginning at `from`.
    pub(crate) fn in_sync(&self, broker: BrokerId, from: Slot) -> impl Iterator<Item = Slot> {
        self.index.roles.in_sync(broker, from)
    }

    /// The number of partitions that a broker leads.
    pub(crate) fn led_by(&self, broker: BrokerId) -> usize {
        self.index.roles.led_by(broker)
    }

    /// The number of partitions whose ISR contains `broker`.
    pub(crate) fn in_sync_count(&self, broker: BrokerId) -> usize {
        self.index.roles.in_sync_count(broker)
    }

    /// The leaderless partitions with a replica on `broker`, ordered by slot.
    pub(crate) fn leaderless_of(&self, broker: BrokerId) -> impl Iterator<Item = Slot> {
        self.index.roles.leaderless_of(broker)
    }

    /// The partitions that have replicas, but no leader.
    pub(crate) fn leaderless(&self) -> impl Iterator<Item = Slot> {
        let is_first = |(id, slot): &(BrokerId, Slot)| {
            (self.row(*slot).lists().all.first() == Some(id)).then_some(*slot)
        };
        self.index.roles.leaderless().iter().filter_map(is_first)
    }

    /// The partitions with eligible leader replicas or a last known leader.
    pub(crate) fn with_eligible(&self) -> impl Iterator<Item = Slot> {
        self.index.roles.eligible.iter().copied()
    }

    pub(super) fn written_eligible(&self) -> WrittenEligible {
        let all = self.with_eligible().map(|slot| (slot, self.row(slot).lists()));
        all.map(|(slot, lists)| (slot, lists.elr.to_vec(), lists.last_leader)).collect()
    }

    /// The partitions with a reassignment in progress.
    pub(crate) fn reassigned(&self) -> impl Iterator<Item = Slot> {
        self.index.roles.reassigned().iter().copied()
    }

    /// The changes after `offset`. The caller must skip those for which
    /// [`is_latest`](Self::is_latest) is false.
    pub(crate) fn changes_since(&self, offset: Timestamp) -> Vector<RecentChange<Slot>> {
        self.index.recent.since(offset)
    }

    /// Whether a change is the latest change of an existing partition.
    pub(crate) fn is_latest(&self, change: &RecentChange<Slot>) -> bool {
        is_latest(&self.rows, change)
    }

    /// Whether rebuilding the index at the time `now` would produce the same index.
    pub(super) fn is_indexed(&self, now: Timestamp) -> bool {
        let Index { free, slots, roles, recent } = &self.index;
        let is_found =
            |(slot, row): (Slot, &Row)| self.slot(row.topic(), row.partition_id()) == Some(slot);
        let is_latest = |change: &RecentChange<Slot>| self.is_latest(change);
        free.iter().all(|slot| self.get(*slot).is_none())
            && self.iter().count() == self.len()
            && slots.len() == self.len()
            && self.iter().all(is_found)
            && *roles == Roles::of(self.iter())
            && recent.latest(now, is_latest) == self.recent(now).latest(now, is_latest)
    }
}

const fn key(row: &Row) -> Key {
    (row.topic(), row.partition_id())
}

fn is_latest(rows: &Table<Option<Row>>, (stamp, slot): &RecentChange<Slot>) -> bool {
    let row = rows.get(slot.index()).and_then(Option::as_ref);
    row.is_some_and(|row| row.stamp() == *stamp)
}

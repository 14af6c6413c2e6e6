//! An index of partitions by their replicas and the roles of these replicas.
//!
//! The index is derived from the rows. Snapshots do not contain it.

use std::collections::BTreeMap;

use imbl::{OrdMap, OrdSet};

use super::Slot;
use super::counts::PartitionTroubles;
use super::row::{Lists, Row};
use super::slot_set::SlotSet;
use crate::BrokerId;
use crate::state::bulk_load;

/// Finds partitions by their replicas.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Roles {
    in_sync: OrdMap<BrokerId, InSync>,
    /// Partitions without a leader, with one entry for each of their replicas.
    leaderless: OrdSet<(BrokerId, Slot)>,
    /// Partitions with a reassignment in progress.
    reassigned: OrdSet<Slot>,
    /// Partitions with eligible leader replicas or a last known leader.
    pub(super) eligible: OrdSet<Slot>,
    pub(super) troubles: PartitionTroubles,
}

/// The partitions whose ISR contains one particular broker.
#[derive(Clone, Debug, Default, PartialEq)]
struct InSync {
    slots: SlotSet,
    /// The number of partitions that the broker leads.
    led: u32,
}

/// The role of a broker in the ISR of one partition.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    Outside,
    Follower,
    Leader,
}

impl Role {
    fn of(id: BrokerId, lists: &Lists<'_>) -> Self {
        match (lists.isr.contains(&id), lists.leader == Some(id)) {
            (false, _) => Self::Outside,
            (true, false) => Self::Follower,
            (true, true) => Self::Leader,
        }
    }
}

impl Roles {
    pub(super) fn of<'a>(rows: impl Iterator<Item = (Slot, &'a Row)>) -> Self {
        let mut in_sync = BTreeMap::<BrokerId, (Vec<Slot>, u32)>::new();
        let (mut leaderless, mut reassigned, mut eligible) = (Vec::new(), Vec::new(), Vec::new());
        let mut troubles = PartitionTroubles::default();
        for (slot, row) in rows {
            let lists = row.lists();
            troubles.change(&Lists::NONE, &lists);
            for id in &*lists.isr {
                let (slots, led) = in_sync.entry(*id).or_default();
                slots.push(slot);
                *led += u32::from(lists.leader == Some(*id));
            }
            if lists.leader.is_none() {
                leaderless.extend(lists.all.iter().map(|id| (*id, slot)));
            }
            if lists.is_reassigned() {
                reassigned.push(slot);
            }
            eligible.extend(lists.has_eligible().then_some(slot));
        }
        let in_sync = in_sync
            .into_iter()
            .map(|(broker, (slots, led))| (broker, InSync { slots: SlotSet::of(&slots), led }));
        Self {
            in_sync: in_sync.collect(),
            leaderless: bulk_load::set(leaderless.into_iter()),
            reassigned: bulk_load::set(reassigned.into_iter()),
            eligible: bulk_load::set(eligible.into_iter()),
            troubles,
        }
    }

    /// Records that the lists of a partition changed from `before` to `after`.
    pub(super) fn change(&mut self, slot: Slot, before: &Lists<'_>, after: &Lists<'_>) {
        self.troubles.change(before, after);
        let joined = after.isr.iter().filter(|id| !before.isr.contains(id));
        for id in before.isr.iter().chain(joined) {
            self.change_role(*id, slot, Role::of(*id, before), Role::of(*id, after));
        }
        if (before.leader, before.all) != (after.leader, after.all) {
            self.change_leaderless(slot, before, after);
        }
        if after.is_reassigned() {
            self.reassigned.insert(slot);
        } else if before.is_reassigned() {
            self.reassigned.remove(&slot);
        }
        if after.has_eligible() {
            self.eligible.insert(slot);
        } else if before.has_eligible() {
            self.eligible.remove(&slot);
        }
    }

    /// Updates a broker's entry for its new role in one partition.
    fn change_role(&mut self, id: BrokerId, slot: Slot, before: Role, after: Role) {
        if before == after {
            return;
        }
        // Lookups dominate the time of a large change. `entry` needs two, and `get_mut` only one.
        let broker = match self.in_sync.get_mut(&id) {
            Some(broker) => broker,
            None => self.in_sync.entry(id).or_default(),
        };
        broker.led += u32::from(after == Role::Leader);
        broker.led -= u32::from(before == Role::Leader);
        if before == Role::Outside {
            broker.slots.insert(slot);
        } else if after == Role::Outside {
            broker.slots.remove(slot);
            if broker.slots.is_empty() {
                self.in_sync.remove(&id);
            }
        }
    }

    fn change_leaderless(&mut self, slot: Slot, before: &Lists<'_>, after: &Lists<'_>) {
        if before.leader.is_none() {
            for id in before.all {
                self.leaderless.remove(&(*id, slot));
            }
        }
        if after.leader.is_none() {
            self.leaderless.extend(after.all.iter().map(|id| (*id, slot)));
        }
    }

    /// The partitions whose ISR contains `broker`, ordered by slot and beginning at `from`.
    pub(super) fn in_sync(&self, broker: BrokerId, from: Slot) -> impl Iterator<Item = Slot> {
        self.in_sync.get(&broker).into_iter().flat_map(move |broker| broker.slots.iter_from(from))
    }

    /// The number of partitions that a broker leads.
    pub(super) fn led_by(&self, broker: BrokerId) -> usize {
        self.in_sync.get(&broker).map_or(0, |broker| broker.led as usize)
    }

    /// The number of partitions whose ISR contains `broker`.
    pub(super) fn in_sync_count(&self, broker: BrokerId) -> usize {
        self.in_sync.get(&broker).map_or(0, |broker| broker.slots.len())
    }

    /// The leaderless partitions with a replica on `broker`, ordered by slot.
    pub(super) fn leaderless_of(&self, broker: BrokerId) -> impl Iterator<Item = Slot> {
        let all = (broker, Slot::MIN)..=(broker, Slot::MAX);
        self.leaderless.range(all).map(|(_, slot)| *slot)
    }

    /// The partitions without a leader, with one entry for each of their replicas.
    pub(super) const fn leaderless(&self) -> &OrdSet<(BrokerId, Slot)> {
        &self.leaderless
    }

    /// The partitions with a reassignment in progress.
    pub(super) const fn reassigned(&self) -> &OrdSet<Slot> {
        &self.reassigned
    }
}

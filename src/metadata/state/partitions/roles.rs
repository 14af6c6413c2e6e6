//! An index of partitions by their replicas and the roles of these replicas.
//!
//! The index is derived from the rows. Snapshots do not contain it.

use std::collections::BTreeMap;

use imbl::{OrdMap, OrdSet};

use super::Slot;
use super::row::{Lists, Row};
use super::slot_set::SlotSet;
use crate::metadata::BrokerId;
use crate::metadata::state::bulk_load;

/// Finds partitions by their replicas.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Roles {
    in_sync: OrdMap<BrokerId, InSync>,
    /// Partitions without a leader, with one entry for each of their replicas.
    leaderless: OrdSet<(BrokerId, Slot)>,
    /// Partitions with a reassignment in progress.
    reassigned: OrdSet<Slot>,
}

/// The partitions whose ISR contains one particular broker.
#[derive(Clone, Debug, Default, PartialEq)]
struct InSync {
    slots: SlotSet,
    /// The number of partitions that the broker leads.
    led: u32,
}

impl Roles {
    pub(super) fn of<'a>(rows: impl Iterator<Item = (Slot, &'a Row)>) -> Self {
        let mut in_sync = BTreeMap::<BrokerId, (Vec<Slot>, u32)>::new();
        let (mut leaderless, mut reassigned) = (Vec::new(), Vec::new());
        for (slot, row) in rows {
            let lists = row.lists();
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
        }
        let in_sync = in_sync
            .into_iter()
            .map(|(broker, (slots, led))| (broker, InSync { slots: SlotSet::of(&slots), led }));
        Self {
            in_sync: in_sync.collect(),
            leaderless: bulk_load::set(leaderless.into_iter()),
            reassigned: bulk_load::set(reassigned.into_iter()),
        }
    }

    /// Records that the lists of a partition changed from `before` to `after`.
    pub(super) fn change(&mut self, slot: Slot, before: &Lists<'_>, after: &Lists<'_>) {
        for id in after.isr.iter().filter(|id| !before.isr.contains(id)) {
            self.in_sync.entry(*id).or_default().slots.insert(slot);
        }
        if before.leader != after.leader {
            if let Some(leader) = before.leader {
                self.in_sync.entry(leader).or_default().led -= 1;
            }
            if let Some(leader) = after.leader {
                self.in_sync.entry(leader).or_default().led += 1;
            }
        }
        for id in before.isr.iter().filter(|id| !after.isr.contains(id)) {
            if let Some(broker) = self.in_sync.get_mut(id) {
                broker.slots.remove(slot);
                if broker.slots.is_empty() {
                    self.in_sync.remove(id);
                }
            }
        }
        if (before.leader, before.all) != (after.leader, after.all) {
            self.change_leaderless(slot, before, after);
        }
        if after.is_reassigned() {
            self.reassigned.insert(slot);
        } else if before.is_reassigned() {
            self.reassigned.remove(&slot);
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

    /// The partitions whose ISR contains `broker`, ordered by slot.
    pub(super) fn in_sync(&self, broker: BrokerId) -> impl Iterator<Item = Slot> {
        self.in_sync.get(&broker).into_iter().flat_map(|broker| broker.slots.iter())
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

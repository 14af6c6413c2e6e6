//! The replicas whose directories were lost, and the elections that wait for a comparison of logs:
//! `docs/kafka/elections.md`.

use yakt_metadata::Standing;

use super::Model;
use super::partitions::Partition;

/// The place that a replica had when its directory was lost, while no other one has led.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FormerPlace {
    Behind,
    LastLeader,
    Complete,
}

impl Model {
    pub(crate) const fn compares_logs(&self) -> bool {
        self.kafka.is_some()
    }

    pub(super) fn former_place(&self, it: &Partition, id: u32) -> Option<FormerPlace> {
        self.marks.get(&(it.key(), id)).copied()
    }

    /// Notes that the replica on broker `id` has lost its directory.
    pub(super) fn mark(&mut self, it: &Partition, id: u32, is_clean: bool) {
        let place = match it.leader {
            None if self.kafka.is_none() => FormerPlace::Behind,
            None if it.isr.contains(&id) || (is_clean && it.elr.contains(&id)) => {
                FormerPlace::Complete
            }
            None if it.last_leader == Some(id) || self.standing(it, id) == Some(Standing::Last) => {
                FormerPlace::LastLeader
            }
            _ => FormerPlace::Behind,
        };
        if it.replicas.contains(&id) && it.replicas.len() > 1 {
            let known = self.marks.entry((it.key(), id)).or_insert(place);
            *known = place.max(*known);
        }
    }

    /// Whether the replica on broker `id` has lost its directory, and has not been in sync since.
    pub fn is_displaced(&self, key: (yakt_metadata::Uuid, u32), id: u32) -> bool {
        self.marks.contains_key(&(key, id))
    }

    pub(super) fn update_marks(&mut self, it: &Partition) {
        self.rescue.witnesses.retain(|(key, id)| {
            *key != it.key() || (it.leader.is_none() && it.replicas.contains(id))
        });
        self.marks.retain(|(key, id), place| {
            let is_led = *key == it.key() && it.leader.is_some();
            if is_led {
                *place = FormerPlace::Behind;
            }
            *key != it.key() || (it.replicas.contains(id) && !(is_led && it.isr.contains(id)))
        });
    }

    /// The best guess among `ids`: an intact replica, or otherwise the one with the oldest loss.
    pub(super) fn least_harmed(
        &self,
        it: &Partition,
        ids: impl Iterator<Item = u32>,
    ) -> Option<u32> {
        ids.min_by_key(|id| {
            let loss = self.losses.iter().position(|other| other == id);
            let is_harmed = self.former_place(it, *id).is_some() || !self.is_online(it, *id);
            (is_harmed.then_some(loss), it.adding.contains(id))
        })
    }
}

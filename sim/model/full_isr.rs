//! The elections after crashes in the model: `docs/kafka/elections.md`.
//!
//! The model takes the members of each last full ISR from the nodes. `kafka::site::members` derives
//! them from the brokers' true minimums instead, and judges each election by their true logs.

use std::collections::BTreeMap;
use std::sync::Arc;

use yakt_metadata::{Standing, State, Unrecorded, Uuid};

use super::Model;
use super::marks::FormerPlace;
use super::partitions::Partition;

/// The members that are in neither the ISR nor the ELR, by partition and broker.
pub type Members = Arc<BTreeMap<((Uuid, u32), u32), Standing>>;

impl Model {
    /// Takes the members from the nodes' `state` after the last command.
    pub fn load_members(&mut self, state: &State) {
        let all = Unrecorded::members(state).collect();
        if *self.members != all {
            self.members = Arc::new(all);
        }
    }

    pub(super) fn standing(&self, it: &Partition, id: u32) -> Option<Standing> {
        self.members.get(&(it.key(), id)).copied()
    }

    /// Whether a replica outside the ISR has had every committed message, so that no move drops it.
    pub(super) fn has_left_complete(&self, it: &Partition, id: u32) -> bool {
        let is_member = self.standing(it, id).is_some_and(|it| it != Standing::Doubtful);
        self.keeps_findings() && self.is_live(id) && (is_member || it.elr.contains(&id))
    }

    /// The standing of a replica whose directory was not lost.
    fn undisturbed_standing(&self, it: &Partition, id: u32) -> Option<Standing> {
        self.standing(it, id).filter(|_| self.former_place(it, id).is_none())
    }

    /// Whether a replica could become the leader of an offline partition.
    pub(super) fn runs(&self, it: &Partition, id: u32) -> bool {
        self.is_electable(id) && self.is_online(it, id) && !self.is_awaited(id) && !self.is_held(it)
    }

    /// Whether a running replica outside the ISR and the ELR has every committed message.
    pub(super) fn is_intact(&self, it: &Partition, id: u32) -> bool {
        let complete = if it.isr.is_empty() { &it.elr } else { &it.isr };
        self.runs(it, id)
            && self.undisturbed_standing(it, id) == Some(Standing::Intact)
            && !complete.iter().any(|id| self.runs(it, *id))
    }

    pub(super) fn is_disputed(&self, it: &Partition) -> bool {
        it.replicas.iter().any(|id| self.rescue.witnesses.contains(&(it.key(), *id)))
    }

    /// Whether an undisputed partition is offline, although one of its replicas runs.
    pub(super) fn waits(&self, it: &Partition) -> bool {
        it.leader.is_none()
            && !self.is_disputed(it)
            && it.replicas.iter().any(|id| self.runs(it, *id))
    }

    /// Whether the nodes elect by themselves, at the latest when all running replicas have answered.
    pub fn is_election_due(&self, key: (Uuid, u32)) -> bool {
        let found = self.partitions.iter().find(|it| it.key() == key);
        let Some(it) = found.filter(|it| self.waits(it)) else { return false };
        let (all, runs) = (|| it.replicas.iter().copied(), |id| self.runs(it, id));
        let has = |id, wanted| self.undisturbed_standing(it, id) == Some(wanted);
        let last = it.last_leader.or_else(|| all().find(|id| has(*id, Standing::Last)));
        let last = last.filter(|_| it.isr.is_empty() && it.elr.is_empty());
        let is_member = |id| {
            (self.standing(it, id).is_some() || last == Some(id))
                && self.is_live(id)
                && self.is_online(it, id)
                && self.former_place(it, id) != Some(FormerPlace::Behind)
        };
        let has_crashed = |id| {
            it.last_leader == Some(id) || has(id, Standing::Last) || has(id, Standing::Crashed)
        };
        let is_complete = all().filter(|id| is_member(*id)).all(runs)
            && all().filter(|id| runs(*id)).any(has_crashed);
        let is_safe = self.keeps_findings()
            && !it.isr.iter().chain(&it.elr).any(|id| self.is_live(*id))
            && (is_complete || all().any(|id| self.is_intact(it, id)));
        is_safe || self.elects_uncleanly(it) || (!self.has_safe_rule() && last.is_some_and(runs))
    }
}

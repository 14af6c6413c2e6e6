//! The brokers that have not arrived since a takeover: see `docs/kafka/interrupted.md`.

use std::collections::BTreeSet;

use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{Command, ElectLeaders, Election, JobChange, Switch, Uuid};

use super::super::Model;

#[derive(Clone, Debug, Default)]
pub(super) struct Arrivals {
    /// The incarnations that were active at the takeover, and have sent no heartbeat.
    pub(super) unheard: BTreeSet<Uuid>,
    /// Whether the nodes still wait for them.
    pub(super) are_awaited: bool,
    /// The stamp of the last step that ended the wait for a broker.
    pub(super) last: u64,
}

impl Model {
    fn is_unheard(&self, id: u32) -> bool {
        let known = self.kafka.as_ref().zip(self.latest(id));
        known.is_some_and(|(kafka, it)| {
            kafka.arrivals.unheard.contains(&it.uuid) && self.is_live(id)
        })
    }

    pub(super) fn unheard_brokers(&self) -> BTreeSet<u32> {
        self.brokers.iter().map(|it| it.id).filter(|id| self.is_unheard(*id)).collect()
    }

    fn is_absent(&self, id: u32) -> bool {
        self.kafka.as_ref().is_some_and(|it| it.arrivals.are_awaited)
            && self.is_unheard(id)
            && self.is_active(id)
    }

    pub fn absent_brokers(&self) -> BTreeSet<u32> {
        self.brokers.iter().map(|it| it.id).filter(|id| self.is_absent(*id)).collect()
    }

    /// Whether broker `id` may run without getting records. It neither gains nor loses a leadership.
    pub(crate) fn misses_records(&self, id: u32) -> bool {
        self.has_diverged(id) || self.is_absent(id)
    }

    pub(crate) fn last_arrival(&self) -> u64 {
        self.kafka.as_ref().map_or(0, |it| it.arrivals.last)
    }

    /// Whether `content` must wait for a broker.
    pub(super) fn awaits_arrival(&self, content: &Proposed) -> bool {
        let needs_all = matches!(
            content.command(),
            Some(
                Command::ElectLeaders(ElectLeaders { election: Election::Unclean, .. })
                    | Command::Job(JobChange::Start { .. })
                    | Command::UpdateFeature(_)
                    | Command::UpdateFeatures(_)
                    | Command::TurnOnEligible
                    | Command::Repair(_)
                    | Command::InstallLeaders(_)
            )
        );
        needs_all && !self.absent_brokers().is_empty()
    }

    /// Follows a `step` whose brokers are loaded.
    pub(super) fn follow_arrivals(&mut self, step: &Switch) {
        let (before, mut own) = (self.absent_brokers().len(), self.mode().arrivals.clone());
        let mut hear = |id: u32| self.latest(id).map(|it| own.unheard.remove(&it.uuid));
        match step {
            Switch::Arrive(id) => _ = hear(id.get()),
            Switch::ConfirmStopped(ids) => ids.iter().for_each(|id| _ = hear(id.get())),
            Switch::Lead => {
                own.unheard =
                    self.brokers.iter().filter(|it| it.is_active()).map(|it| it.uuid).collect();
                own.are_awaited = true;
            }
            Switch::StopWaiting => own.are_awaited = false,
            Switch::Yield { .. } | Switch::Retreat { .. } | Switch::Release { .. } => {
                own.unheard.clear();
            }
            _ => {}
        }
        self.mode().arrivals = own;
        if self.absent_brokers().len() < before {
            self.mode().arrivals.last = self.now;
        }
    }
}

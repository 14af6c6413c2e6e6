//! Healing in the model. The leader's decisions arrive as commands.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use yakt_metadata::{BrokerId, HealChange, HealSettings, JobGoal, JobPace, JobScope, ScopedGoal};

use super::super::Model;
use super::{Accepted, Job, Rows, numbers, require};

/// A scope, and a broker unless the scope is that of racks.
pub type Harm = (JobScope, Option<u32>);

#[derive(Clone, Debug, PartialEq)]
pub struct Healing {
    pub is_on: bool,
    pub is_suspended: bool,
    pub after_ms: u32,
    pub(super) throttle: u64,
    pub(super) max_moves: u16,
    pub(super) max_down: u16,
    pub maintenance: BTreeSet<u32>,
    pub cancelled: BTreeSet<Harm>,
}

impl Default for Healing {
    fn default() -> Self {
        let (is_on, is_suspended, max_down, maintenance, cancelled) = Default::default();
        let (after_ms, throttle, max_moves) = (900_000, 50_000_000, 10);
        Self {
            is_on,
            is_suspended,
            after_ms,
            throttle,
            max_moves,
            max_down,
            maintenance,
            cancelled,
        }
    }
}

impl Healing {
    /// The settings in the form of the API.
    pub fn describe(&self) -> Value {
        json!({
            "enabled": self.is_on, "afterMs": self.after_ms, "maxMoves": self.max_moves,
            "throttle": Some(self.throttle).filter(|it| *it > 0),
            "maxDown": Some(self.max_down).filter(|it| *it > 0), "maintenance": self.maintenance,
        })
    }
}

/// Whether a job with `goal` would mend `harm`.
pub fn covers(goal: &JobGoal, (scope, broker): Harm) -> bool {
    match (goal, broker) {
        (JobGoal::Rebalance, None) => true,
        (JobGoal::Drain(all), Some(id)) => numbers(all).contains(&id),
        (JobGoal::Scoped(it), None) => it.scope == scope,
        (JobGoal::Scoped(it), Some(id)) => it.scope == scope && numbers(&it.brokers).contains(&id),
        _ => false,
    }
}

impl Job {
    #[doc(hidden)]
    pub const fn is_automatic(&self) -> bool {
        matches!(self.goal, JobGoal::Scoped(ScopedGoal { is_automatic: true, .. }))
    }
}

impl Model {
    fn harms_of(&self, goal: &JobGoal) -> Vec<Harm> {
        let scopes = [JobScope::DownBroker, JobScope::FailedDirectory, JobScope::FullDisk];
        let of_brokers =
            self.brokers.iter().flat_map(|it| scopes.map(|scope| (scope, Some(it.id))));
        of_brokers.chain([(JobScope::Racks, None)]).filter(|it| covers(goal, *it)).collect()
    }

    /// Whether healing must begin no move.
    pub fn holds_healing(&self) -> bool {
        let live = || self.brokers.iter().filter(|it| it.status != "CLOSED");
        let down = live().filter(|it| !it.is_active()).count();
        let are_many = match self.jobs.healing.max_down {
            0 => down > 1 && 4 * down >= live().count(),
            limit => down > limit.into(),
        };
        are_many
            || self.jobs.healing.is_suspended
            || self.is_passive()
            || !self.absent_brokers().is_empty()
            || !self.rescue.witnesses.is_empty()
            || live().any(|it| self.is_awaited(it.id) || self.has_diverged(it.id))
    }

    pub(super) fn note_cancel(&mut self, goal: &JobGoal) {
        if self.jobs.healing.is_on {
            self.jobs.healing.cancelled.extend(self.harms_of(goal));
        }
    }

    /// Whether `job` may begin this move, if healing has started it.
    pub(super) fn allows_healing(&self, job: &Job, from: &[u32], to: &[u32]) -> bool {
        let JobGoal::Scoped(ScopedGoal { scope, is_automatic: true, .. }) = job.goal else {
            return true;
        };
        let is_marked = |id: &u32| from.contains(id) != to.contains(id);
        let has_returned = |id: &u32| !to.contains(id) && self.is_active(*id);
        self.jobs.healing.is_on
            && !self.holds_healing()
            && from.len() == to.len()
            && !self.jobs.healing.maintenance.iter().any(is_marked)
            && !(scope == JobScope::DownBroker && from.iter().any(has_returned))
    }

    pub(super) fn heal(&mut self, change: &HealChange, rows: &mut Rows) -> Accepted {
        match change {
            HealChange::Alter(settings) => self.alter_healing(settings, rows),
            HealChange::Start { scope, brokers, .. } => {
                require(self.jobs.healing.is_on && !self.holds_healing())?;
                let goal = JobGoal::Scoped(ScopedGoal {
                    scope: *scope,
                    brokers: brokers.clone(),
                    is_automatic: true,
                });
                self.known(brokers)?;
                let Healing { throttle, max_moves, maintenance, cancelled, .. } =
                    &self.jobs.healing;
                for harm in self.harms_of(&goal) {
                    let is_taken = |job: &Job| !job.has_ended() && covers(&job.goal, harm);
                    require(!cancelled.contains(&harm) && !self.jobs.all.values().any(is_taken))?;
                    require(harm.1.is_none_or(|id| !maintenance.contains(&id)))?;
                }
                let pace = JobPace {
                    max_moves: Some(*max_moves),
                    throttle: Some(*throttle),
                    replan_after_ms: None,
                };
                let (id, now) = (self.job_for(&goal)?, self.now);
                self.alter_job(id, None, pace, rows)?;
                self.job(id).map(|job| job.enter("running", now, false))
            }
            HealChange::Note { gone, .. } => {
                require(self.jobs.healing.is_on)?;
                for (scope, broker) in gone {
                    self.jobs.healing.cancelled.remove(&(*scope, broker.map(BrokerId::get)));
                }
                Ok(())
            }
        }
    }

    fn alter_healing(&mut self, settings: &HealSettings, rows: &mut Rows) -> Accepted {
        let (begun, ended) =
            (self.known(&settings.begin_maintenance)?, self.known(&settings.end_maintenance)?);
        let own = &mut self.jobs.healing;
        own.is_suspended &= settings.is_on.is_none();
        own.is_on = settings.is_on.unwrap_or(own.is_on);
        own.after_ms = settings.after_ms.unwrap_or(own.after_ms);
        own.throttle = settings.throttle.unwrap_or(own.throttle);
        own.max_moves = settings.max_moves.unwrap_or(own.max_moves);
        own.max_down = settings.max_down.unwrap_or(own.max_down);
        own.maintenance.retain(|id| !ended.contains(id));
        own.maintenance.extend(begun);
        own.cancelled.retain(|_| !settings.forgets_cancels);
        for (id, job) in self.jobs.all.clone() {
            if !self.jobs.healing.is_on && job.is_automatic() && !job.has_ended() {
                let now = self.now;
                self.job(id)?.enter("cancelled", now, false);
                self.undo_moves(id, rows);
            }
        }
        Ok(())
    }
}

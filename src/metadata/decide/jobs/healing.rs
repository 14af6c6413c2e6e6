//! The rules for healing.
//!
//! The leader decides when a harm is due. These rules check the operator's word again, because it may
//! have changed since: no automatic move begins after `heal off`, a cancel or a mark of maintenance.

use std::collections::BTreeSet;

use super::{Draft, conflict};
use crate::decide::Decider;
use crate::{
    BrokerId, HealChange, HealSettings, JobGoal, JobMove, JobPace, JobScope, JobState, Rejection,
    ScopedGoal,
};

impl Decider<'_> {
    fn check_healing(&self) -> Result<(), Rejection> {
        let healing = self.state.healing();
        match healing.reason_to_hold(self.state) {
            _ if !healing.is_on => Err(conflict("healing is off")),
            Some(reason) => Err(conflict(format!("healing holds back: {reason}"))),
            None => Ok(()),
        }
    }

    pub(super) fn check_automatic_move(
        &self,
        scope: JobScope,
        JobMove { from, to, .. }: &JobMove,
    ) -> Result<(), Rejection> {
        self.check_healing()?;
        let (from, to) = (BTreeSet::from_iter(from), BTreeSet::from_iter(to));
        let marked = &self.state.healing().maintenance;
        if let Some(id) = from.symmetric_difference(&to).find(|id| marked.contains(id)) {
            return Err(conflict(format!("broker {id} is in maintenance")));
        }
        if from.len() != to.len() {
            return Err(conflict("healing keeps the number of replicas"));
        }
        let returned = from.difference(&to).find(|id| self.brokers().is_active(***id));
        match returned.filter(|_| scope == JobScope::DownBroker) {
            Some(id) => Err(conflict(format!("broker {id} has returned"))),
            None => Ok(()),
        }
    }
}

impl Draft<'_> {
    pub(super) fn heal(&mut self, change: &HealChange) -> Result<(), Rejection> {
        match change {
            HealChange::Alter(settings) => self.alter_healing(settings),
            HealChange::Start { scope, brokers, reason } => {
                let goal =
                    ScopedGoal { scope: *scope, brokers: brokers.clone(), is_automatic: true };
                self.start_healing(&JobGoal::Scoped(goal), reason)
            }
            HealChange::Note { hold, obstacles, gone } => {
                let healing = &mut self.jobs.healing;
                if !healing.is_on {
                    return Err(conflict("healing is off"));
                }
                if healing.hold.is_some() && hold.is_none() {
                    healing.calm_since = self.decider.now;
                }
                (healing.hold, healing.obstacles) = (hold.clone(), obstacles.clone());
                healing.cancelled.retain(|harm| !gone.contains(harm));
                Ok(())
            }
        }
    }

    fn alter_healing(&mut self, settings: &HealSettings) -> Result<(), Rejection> {
        let named: BTreeSet<BrokerId> = &settings.begin_maintenance | &settings.end_maintenance;
        self.decider.check_known(&named)?;
        let now = self.decider.now;
        self.jobs.healing.alter(settings, now);
        if self.jobs.healing.is_on {
            return Ok(());
        }
        let own = self.jobs.all.iter().filter(|(_, job)| job.goal.is_automatic());
        let unfinished: Vec<_> = own.filter(|it| !it.1.state.has_ended()).map(|it| *it.0).collect();
        for id in unfinished {
            let reason = Some("healing was turned off".to_owned());
            self.job(id)?.enter(JobState::Cancelled, now, reason);
            self.undo_moves(id)?;
        }
        Ok(())
    }

    fn start_healing(&mut self, goal: &JobGoal, reason: &str) -> Result<(), Rejection> {
        self.decider.check_healing()?;
        self.decider.check_goal(goal)?;
        if goal.harms().into_iter().any(|harm| self.jobs.restraint(harm).is_some()) {
            return Err(conflict("a job, a cancel or a maintenance has come first"));
        }
        let healing = &self.jobs.healing;
        let (max_moves, throttle) = (Some(healing.max_moves), Some(healing.throttle));
        let (id, now) = (self.add(goal, None)?, self.decider.now);
        self.alter(id, None, JobPace { max_moves, throttle, replan_after_ms: None })?;
        let job = self.job(id)?;
        job.enter(JobState::Running, now, None);
        job.cause = Some(reason.to_owned());
        Ok(())
    }
}

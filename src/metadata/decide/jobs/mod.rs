//! The rules for jobs and cordons.
//!
//! Except for those about [`manual`] moves, every command works on a [`Draft`], in three steps:
//!
//! 1. It counts the moves that have ended since the last command.
//! 2. It makes its own change.
//! 3. It derives the throttles from the moves that are in flight now.
//!
//! So a throttle is written before its move, and no way of ending a job can forget one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use yakt_base::machine::Timestamp;

use super::step::Step;
use super::{Decider, Decision};
use crate::limits::{ENDED_JOBS_MAX, HISTORY_WINDOW, OPEN_JOBS_MAX, REPLICAS_MAX};
use crate::state::{Entry, Jobs};
use crate::{
    BrokerId, JobAction, JobChange, JobGoal, JobOutlook, JobPace, JobState, PartitionId,
    PartitionKey, Rejection, RejectionCode, ScopedGoal, StoredJob, TopicName,
};

mod flights;
mod healing;
mod manual;
mod throttles;

pub use self::throttles::throttle_of_copy;

fn conflict(message: impl Into<String>) -> Rejection {
    Rejection::new(RejectionCode::JobConflict, message)
}

/// The result of a command so far.
struct Draft<'a> {
    decider: Decider<'a>,
    jobs: Jobs,
    rows: BTreeMap<PartitionKey, Entry>,
    /// The number of moves in the cluster.
    moving: usize,
}

impl Decision {
    fn with_jobs(mut self, jobs: Jobs) -> Self {
        self.steps.push_back(Step::Jobs(Arc::new(jobs)));
        self
    }
}

impl Decider<'_> {
    pub(super) fn change_jobs(&self, change: &JobChange) -> Result<Decision, Rejection> {
        match change {
            JobChange::CancelMove { topic, partition_id, broker, reason } => {
                self.cancel_move((*topic, *partition_id), *broker, reason)
            }
            JobChange::ForceMove(change) => self.force_move(change),
            JobChange::RefuseMove { reason, .. } => {
                Err(Rejection::new(RejectionCode::InvalidAssignment, reason))
            }
            _ => {
                let (jobs, entries) = self.draft(change)?;
                Ok(Decision::steps(entries.into_iter().map(Step::Replay)).with_jobs(jobs))
            }
        }
    }

    pub(super) fn draft(&self, change: &JobChange) -> Result<(Jobs, Vec<Entry>), Rejection> {
        let (jobs, moving) = (self.state.jobs().clone(), self.state.partition_troubles().moving);
        let mut draft = Draft { decider: *self, jobs, rows: BTreeMap::new(), moving };
        draft.count_ended_moves();
        match change {
            JobChange::Start { goal, pace, cordon } => {
                self.check_no_witness(RejectionCode::JobConflict, "jobs")?;
                draft.start(goal, *pace, *cordon)?;
            }
            JobChange::Alter { id, action, pace } => draft.alter(*id, *action, *pace)?,
            JobChange::Cordon { brokers, is_cordoned } => draft.cordon(brokers, *is_cordoned)?,
            JobChange::Advance { id, moves, outlook } => draft.advance(*id, moves, outlook)?,
            JobChange::End { id, failure, planned } => draft.end(*id, failure.clone(), *planned)?,
            JobChange::Settle => draft.complete_held_moves(),
            JobChange::Heal(change) => draft.heal(change)?,
            JobChange::CancelMove { .. }
            | JobChange::ForceMove(_)
            | JobChange::RefuseMove { .. } => {}
        }
        let mut entries = draft.write_throttles();
        entries.extend(draft.rows.into_values());
        Ok((draft.jobs, entries))
    }

    /// Whether a partition may contradict `goal`, although none did at the time `planned`.
    fn has_strayed(&self, goal: &JobGoal, planned: Timestamp) -> bool {
        let (partitions, topics) = (self.partitions(), self.topics());
        let factor = match goal {
            JobGoal::Rebalance | JobGoal::Scoped(_) => return false,
            JobGoal::Drain(_) => None,
            JobGoal::Replicate { factor, .. } => Some(usize::from(*factor)),
        };
        let changes = partitions.changes_since(planned).into_iter();
        let mut rows = changes.filter(|it| partitions.is_latest(it)).map(|it| partitions.row(it.1));
        self.now.saturating_since(planned) >= HISTORY_WINDOW
            || self.state.moves().concerning(goal).is_some()
            || rows.any(|row| {
                let replicas = row.lists().all;
                goal.concerns(topics[row.topic()].fields.uuid, replicas)
                    && Some(replicas.len()) != factor
            })
    }

    /// An unregistered broker counts, because it may still have replicas.
    fn check_known(&self, brokers: &BTreeSet<BrokerId>) -> Result<(), Rejection> {
        let unknown = brokers.iter().find(|id| self.brokers().latest(**id).is_none());
        unknown.map_or(Ok(()), |id| {
            Err(Rejection::new(RejectionCode::UnknownBroker, format!("there is no broker {id}")))
        })
    }

    /// Refuses a goal that cannot be reached. Returns the name of its topic.
    pub(super) fn check_goal(&self, goal: &JobGoal) -> Result<Option<TopicName>, Rejection> {
        let (topic, factor) = match goal {
            JobGoal::Drain(brokers) | JobGoal::Scoped(ScopedGoal { brokers, .. }) => {
                return self.check_known(brokers).map(|()| None);
            }
            JobGoal::Rebalance => return Ok(None),
            JobGoal::Replicate { topic, factor } => (topic, usize::from(*factor)),
        };
        let state = self.state;
        let number = self.topic_number(topic)?;
        let name = &state.topic_table()[number].fields.name;
        let present = state
            .partition(topic, PartitionId::MIN)
            .map_or(0, |it| it.fields.replicas.len() - it.fields.adding.len());
        state.guard_rails().check_move(name, present, factor)?;
        let min =
            state.min_isr().of_topic(number).unwrap_or_else(|| state.min_isr().cluster_default());
        let max = state.brokers().count().min(REPLICAS_MAX);
        let message = if factor == 0 || factor > max {
            format!("the replication factor must be 1 to {max}, not {factor}")
        } else if factor < min {
            format!(
                "the replication factor {factor} is below min.insync.replicas of topic {name}, \
                 which is {min}; lower that config first"
            )
        } else {
            return Ok(Some(name.clone()));
        };
        Err(Rejection::new(RejectionCode::InvalidReplicationFactor, message))
    }
}

impl Draft<'_> {
    fn job(&mut self, id: u64) -> Result<&mut StoredJob, Rejection> {
        let unknown = || Rejection::new(RejectionCode::UnknownJob, format!("there is no job {id}"));
        self.jobs.all.get_mut(&id).ok_or_else(unknown)
    }

    fn start(&mut self, goal: &JobGoal, pace: JobPace, cordon: bool) -> Result<(), Rejection> {
        let topic = self.decider.check_goal(goal)?;
        let is_rival =
            |job: &StoredJob| job.goal == *goal || (topic.is_some() && job.topic == topic);
        for job in self.jobs.all.values_mut().filter(|job| is_rival(job)) {
            job.outlook.is_blocked = false;
        }
        let id = match self.jobs.all.iter().find(|(_, it)| !it.state.has_ended() && is_rival(it)) {
            Some((id, job)) if job.goal == *goal => *id,
            Some((id, _)) => {
                return Err(conflict(format!(
                    "job {id} gives this topic another replication factor; wait for it, or run \
                     `yakt jobs cancel {id}`"
                )));
            }
            None => self.add(goal, topic)?,
        };
        if let (JobGoal::Drain(brokers), true) = (goal, cordon) {
            self.jobs.cordons.extend(brokers);
        }
        self.alter(id, Some(JobAction::Resume), pace)
    }

    /// Adds a paused job, and forgets those that ended first.
    fn add(&mut self, goal: &JobGoal, topic: Option<TopicName>) -> Result<u64, Rejection> {
        let (all, now) = (&mut self.jobs.all, self.decider.now);
        let id = all.last_key_value().map_or(1, |(last, _)| last + 1);
        let ended = all.iter().filter(|(_, job)| !job.is_open()).map(|(id, job)| (job.since, *id));
        let ended: BTreeSet<_> = ended.collect();
        if all.len() - ended.len() >= OPEN_JOBS_MAX {
            return Err(conflict(format!(
                "{OPEN_JOBS_MAX} jobs are unfinished, which is the limit; see `yakt jobs list`, and \
                 cancel one"
            )));
        }
        for (_, old) in ended.iter().rev().skip(ENDED_JOBS_MAX) {
            all.remove(old);
        }
        let job = StoredJob {
            goal: goal.clone(),
            topic,
            state: JobState::Paused,
            max_moves: JobPace::MAX_MOVES,
            throttle: None,
            replan_after_ms: JobPace::REPLAN_AFTER_MS,
            started: now,
            since: now,
            flights: BTreeMap::new(),
            watched: BTreeMap::new(),
            done: 0,
            bytes_done: 0,
            outlook: JobOutlook::default(),
            cause: None,
        };
        all.insert(id, job);
        Ok(id)
    }

    fn alter(
        &mut self,
        id: u64,
        action: Option<JobAction>,
        pace: JobPace,
    ) -> Result<(), Rejection> {
        let Decider { state, now } = self.decider;
        let job = self.job(id)?;
        if (job.state.has_ended() && action == Some(JobAction::Resume))
            || (!job.is_open() && pace != JobPace::default())
        {
            return Err(conflict(format!("job {id} has ended as {}", job.state.as_str())));
        }
        let gets_throttle = job.throttle.is_none() && pace.throttle.is_some_and(|rate| rate > 0);
        job.max_moves = pace.max_moves.unwrap_or(job.max_moves);
        job.throttle = pace.throttle.or(job.throttle).filter(|rate| *rate > 0);
        job.replan_after_ms = pace.replan_after_ms.unwrap_or(job.replan_after_ms);
        if matches!(action, Some(JobAction::Resume | JobAction::Cancel)) {
            for flight in job.flights.values_mut() {
                let mut brokers = flight.origin.iter().chain(&flight.target);
                flight.is_restored &= brokers.any(|id| state.is_awaited(*id));
            }
        }
        match action {
            None => {}
            Some(_) if job.state.has_ended() => job.outlook.is_blocked = false,
            Some(JobAction::Pause) => job.enter(JobState::Paused, now, None),
            Some(JobAction::Cancel) => {
                job.enter(JobState::Cancelled, now, None);
                let harms = job.goal.harms().into_iter().filter(|_| state.healing().is_on);
                self.jobs.healing.cancelled.extend(harms);
            }
            Some(JobAction::Resume) => {
                job.enter(JobState::Running, now, None);
                self.watch_running_moves(id)?;
            }
        }
        if action == Some(JobAction::Cancel) {
            self.undo_moves(id)?;
        }
        if gets_throttle { self.check_room_for_job(id) } else { Ok(()) }
    }

    fn cordon(&mut self, brokers: &BTreeSet<BrokerId>, is_cordoned: bool) -> Result<(), Rejection> {
        self.decider.check_known(brokers)?;
        let cordons = &self.jobs.cordons;
        self.jobs.cordons = if is_cordoned { cordons | brokers } else { cordons - brokers };
        Ok(())
    }

    fn end(
        &mut self,
        id: u64,
        failure: Option<String>,
        planned: Timestamp,
    ) -> Result<(), Rejection> {
        let decider @ Decider { now, .. } = self.decider;
        let job = self.job(id)?;
        if !job.is_running() || !job.flights.is_empty() {
            return Err(conflict(format!("job {id} is not running, or has moves in flight")));
        }
        if failure.is_none() && decider.has_strayed(&job.goal, planned) {
            return Err(conflict("partitions have changed since the plan"));
        }
        job.enter(if failure.is_some() { JobState::Failed } else { JobState::Done }, now, failure);
        Ok(())
    }
}

//! The operations on jobs and cordons. `drive` has the leader's work, `status` the answers, and
//! `admission` the check of manual moves.

use std::collections::BTreeSet;
use std::time::Duration;

use yakt_cluster::env::Env;
use yakt_cluster::node::{Consistency, ProposeError, ReadError};
use yakt_metadata::limits::EPOCH_MAX;
use yakt_metadata::{
    BrokerId, Command, JobChange, JobGoal, JobPace, JobScope, Rejection, RejectionCode, ScopedGoal,
    State, StoredJob,
};

use super::deadline::Deadline;
use super::plans::BRIEF_PATIENCE;
use super::{Service, ServiceError, WriteOptions};
use crate::api::{
    AlterJobRequest, CordonBrokersRequest, Job, JobKind, JobList, MovePlan, REPLAN_AFTER_MS_MAX,
    StartJobRequest, THROTTLE_MIN,
};

mod admission;
pub(super) mod drive;
mod facts;
pub(super) mod status;

/// Largest number of brokers in a request.
const BROKERS_MAX: usize = 1_000;

/// Number of moves of each job in a list of all jobs.
const LISTED_MOVES_MAX: usize = 20;

fn invalid<T>(text: impl Into<String>) -> Result<T, ServiceError> {
    Err(ServiceError::Invalid(text.into()))
}

fn broker_set(brokers: &[BrokerId]) -> Result<BTreeSet<BrokerId>, ServiceError> {
    if !(1..=BROKERS_MAX).contains(&brokers.len()) {
        return invalid(format!("brokers: expected 1 to {BROKERS_MAX} ids"));
    }
    Ok(brokers.iter().copied().collect())
}

pub(super) fn checked(pace: JobPace) -> Result<JobPace, ServiceError> {
    if pace.max_moves == Some(0) {
        invalid("maxMoves: expected at least 1")
    } else if pace.throttle.is_some_and(|it| it != 0 && !(THROTTLE_MIN..=EPOCH_MAX).contains(&it)) {
        invalid(format!("throttle: expected {THROTTLE_MIN} to {EPOCH_MAX} bytes per second, or 0"))
    } else if pace.replan_after_ms > Some(REPLAN_AFTER_MS_MAX) {
        invalid(format!("replanAfterMs: expected at most {REPLAN_AFTER_MS_MAX}"))
    } else {
        Ok(pace)
    }
}

/// An operator's goal with a scope.
fn scoped_goal(scope: JobScope, brokers: &[BrokerId]) -> Result<JobGoal, ServiceError> {
    let brokers = match scope {
        JobScope::Racks if brokers.is_empty() => BTreeSet::new(),
        JobScope::Racks => {
            return invalid("scope: racks belongs to a rebalance, which takes no brokers");
        }
        _ if brokers.is_empty() => {
            return invalid(format!("scope: {} needs brokers to drain", scope.as_str()));
        }
        _ => broker_set(brokers)?,
    };
    Ok(JobGoal::Scoped(ScopedGoal { scope, brokers, is_automatic: false }))
}

fn goal_of(state: &State, request: &StartJobRequest) -> Result<JobGoal, ServiceError> {
    let StartJobRequest { kind, brokers, cordon, topic, replication_factor, .. } = request;
    let brokers = brokers.as_deref().unwrap_or_default();
    if *kind != JobKind::Drain && (!brokers.is_empty() || *cordon == Some(true)) {
        return invalid("kind: only a drain takes brokers and cordon");
    }
    if let Some(scope) = request.scope {
        let kind_of_scope =
            if scope == JobScope::Racks { JobKind::Rebalance } else { JobKind::Drain };
        if *kind != kind_of_scope
            || topic.is_some()
            || replication_factor.is_some()
            || *cordon == Some(true)
        {
            return invalid(
                "scope: racks belongs to a rebalance, and the others to a drain without cordon",
            );
        }
        return scoped_goal(scope, brokers);
    }
    match (kind, topic, *replication_factor) {
        (JobKind::Drain, None, None) => broker_set(brokers).map(JobGoal::Drain),
        (JobKind::Rebalance, None, None) => Ok(JobGoal::Rebalance),
        (JobKind::Replicate, Some(name), Some(factor)) => {
            // The machine refuses an unknown topic, so that a retry gets the answer of its first attempt.
            let topic =
                state.topic_by_name(name.as_str()).map(|it| it.fields.uuid).unwrap_or_default();
            Ok(JobGoal::Replicate { topic, factor })
        }
        _ => invalid("kind: replicate needs topic and replicationFactor, and no other takes them"),
    }
}

impl<E: Env> Service<E> {
    /// Plans the moves of the replicas that `scope` names.
    pub(crate) async fn plan_scoped(
        &self,
        scope: JobScope,
        brokers: &[BrokerId],
        consistency: Consistency,
    ) -> Result<MovePlan, ServiceError> {
        self.planner()
            .plan(self.node(), scoped_goal(scope, brokers)?, consistency, BRIEF_PATIENCE)
            .await
    }

    /// The cordons, and all jobs or only the job `id`.
    pub(crate) async fn jobs(
        &self,
        id: Option<u64>,
        consistency: Consistency,
    ) -> Result<JobList, ReadError> {
        let state = &self.read(consistency).await?.state;
        let mut jobs = Vec::new();
        for (number, stored) in state.jobs().all.range(id.unwrap_or(0)..=id.unwrap_or(u64::MAX)) {
            let mut job = self.describe_job(state, *number, stored).await;
            job.moves.truncate(id.map_or(LISTED_MOVES_MAX, |_| usize::MAX));
            jobs.push(job);
        }
        let cordoned_brokers = state.jobs().cordoned_brokers().collect();
        Ok(JobList {
            available: true,
            jobs,
            cordoned_brokers,
            healing: Some(state.healing().is_on),
            maintenance_brokers: state.healing().maintenance.iter().copied().collect(),
        })
    }

    /// Starts a job, or resumes the unfinished one with the same goal.
    pub(crate) async fn start_job(
        &self,
        request: StartJobRequest,
        options: WriteOptions,
    ) -> Result<Job, ServiceError> {
        let StartJobRequest { max_moves, throttle, replan_after_ms, cordon, .. } = request;
        let pace = checked(JobPace { max_moves, throttle, replan_after_ms })?;
        let deadline = Deadline::from_now();
        let goal = goal_of(&self.read_with_time(Consistency::Linearizable).await?.state, &request)?;
        let change = JobChange::Start { goal: goal.clone(), pace, cordon: cordon == Some(true) };
        let is_meant = |_, job: &StoredJob| {
            job.topic == request.topic && (job.topic.is_some() || job.goal == goal)
        };
        match (self.change_job(change, options, &deadline, is_meant).await, &request.topic) {
            (Err(ServiceError::Rejected(it)), Some(name))
                if it.code == RejectionCode::UnknownTopic =>
            {
                Err(Rejection::new(it.code, format!("there is no topic {name}")).into())
            }
            (answer, _) => answer,
        }
    }

    /// Pauses, resumes or cancels a job, or changes its pace.
    pub(crate) async fn alter_job(
        &self,
        request: AlterJobRequest,
        options: WriteOptions,
    ) -> Result<Job, ServiceError> {
        let AlterJobRequest { id, action, max_moves, throttle, replan_after_ms } = request;
        let pace = checked(JobPace { max_moves, throttle, replan_after_ms })?;
        if action.is_none() && pace == JobPace::default() {
            return invalid("action: send an action, maxMoves, throttle or replanAfterMs");
        }
        let change = JobChange::Alter { id, action, pace };
        self.change_job(change, options, &Deadline::from_now(), |number, _| number == id).await
    }

    /// Keeps new replicas away from brokers, or allows them again.
    pub(crate) async fn cordon_brokers(
        &self,
        request: CordonBrokersRequest,
        options: WriteOptions,
    ) -> Result<(), ServiceError> {
        let (brokers, is_cordoned) = (broker_set(&request.brokers)?, request.cordoned);
        let change = Command::Job(JobChange::Cordon { brokers, is_cordoned });
        self.write(change, options).await.map(drop)
    }

    /// Makes `change`, and describes the newest job at that time that `is_meant`.
    async fn change_job(
        &self,
        change: JobChange,
        options: WriteOptions,
        deadline: &Deadline<E>,
        is_meant: impl Fn(u64, &StoredJob) -> bool,
    ) -> Result<Job, ServiceError> {
        let (view, stamp, previewed) = if options.validate_only {
            let view = self.read_with_time(Consistency::Linearizable).await?;
            let stamp = view.state.last_stamp();
            let jobs = view.state.dry_run().jobs_after(stamp, &change)?;
            (view, stamp, Some(jobs))
        } else {
            let stamp = self.write(Command::Job(change), options).await?.timestamp();
            let view = self.node().read(Consistency::Linearizable, deadline.left()).await;
            (view.map_err(|_| ProposeError::Unknown)?, stamp, None)
        };
        let all = &previewed.as_ref().unwrap_or_else(|| view.state.jobs()).all;
        let found = all.iter().rfind(|(id, job)| job.started <= stamp && is_meant(**id, job));
        let (id, job) = found.ok_or(ProposeError::Unknown)?;
        Ok(self.describe_job(&view.state, *id, job).await)
    }

    async fn describe_job(&self, state: &State, id: u64, stored: &StoredJob) -> Job {
        let mut job = status::described(state, id, stored);
        if let Some(done) = job.bytes_done.as_mut().filter(|_| !stored.flights.is_empty()) {
            let sizes = self.planner().sizes(self.node(), Duration::ZERO).await;
            for ((topic, number), flight) in &stored.flights {
                let left = state.partition(topic, *number).and_then(|it| sizes.left_to_copy(&it));
                *done = done.saturating_add(left.map_or(0, |it| flight.bytes.saturating_sub(it)));
            }
        }
        job
    }
}

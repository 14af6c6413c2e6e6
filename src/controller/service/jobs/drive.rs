//! The leader's work on moves: it drives one [`Mover`] for each job, and cancels the manual moves that
//! would fill a disk.
//!
//! Every command is bound to the leader's term, and the machine checks it again. A lost or refused
//! command needs no repair, because the next round starts from the state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_base::machine::Timestamp;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{Consistency, Term};
use yakt_cluster::quiet::Quiet;
use yakt_metadata::{Command, JobChange, JobGoal, JobMove, PartitionKey, State, StoredJob};

use super::facts::facts;
use crate::api::PlannedMove;
use crate::leader::{CHANGE_LIMIT, elect_preferred_leaders};
use crate::mover::{Copies, JobFacts, Mover, Step};
use crate::service::plans::{BRIEF_PATIENCE, FULL_PATIENCE, Planner, Shortage};
use crate::service::{Node, ServiceError, holds};

/// Pause after a round in which no job could take a step.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// Shortest pause between two looks at the disks during copies.
const WATCH_PAUSE: Duration = Duration::from_millis(500);

/// That pause also lasts this many times as long as the look took, because it reads all partitions.
const WATCH_PAUSE_FACTOR: u32 = 10;

/// Largest number of manual moves that one round cancels. The jobs wait meanwhile.
const CANCELS_MAX: usize = 100;

pub(in crate::service) async fn propose<E: Env>(
    node: &Node<E>,
    term: Term,
    change: JobChange,
) -> Result<(), ServiceError> {
    node.propose_in(term, &Command::Job(change).into(), CHANGE_LIMIT).await??;
    Ok(())
}

/// Works on all jobs, the oldest first. Never returns.
pub(in crate::service) async fn lead<E: Env>(
    node: &Node<E>,
    term: Term,
    planner: &Arc<Planner<E>>,
) {
    let (leader, mut drivers) =
        (Leader { node, term, planner, watch: Mutex::default() }, BTreeMap::new());
    loop {
        if Box::pin(leader.round(&mut drivers)).await {
            rt::yield_now().await;
        } else {
            rt::sleep::<E>(ROUND_PAUSE).await;
        }
    }
}

struct Leader<'a, E: Env> {
    node: &'a Node<E>,
    term: Term,
    planner: &'a Arc<Planner<E>>,
    /// The last look, and the time at which it expires.
    watch: Mutex<Option<(Arc<Look>, rt::Instant<E>)>>,
}

/// The copies in flight, by the latest reports of the brokers.
#[derive(Default)]
struct Look {
    of_jobs: Copies,
    /// The manual moves that do not fit.
    overflows: BTreeMap<PartitionKey, Shortage>,
}

/// The leader's memory of one job, until the job's state changes.
struct Driver<'a, E: Env> {
    leader: &'a Leader<'a, E>,
    id: u64,
    mover: Mover,
    /// [`StoredJob::since`] at its creation.
    since: Timestamp,
    created: rt::Instant<E>,
    /// Whether an earlier driver has finished moves, which `moved` lacks.
    is_successor: bool,
    moved: BTreeSet<PartitionKey>,
    /// One restart of a broker changes the reason of every waiting job several times.
    reasons: Mutex<Quiet<Duration>>,
}

impl<'a, E: Env> Leader<'a, E> {
    /// Returns whether a job has taken a step.
    async fn round(&'a self, drivers: &mut BTreeMap<u64, Driver<'a, E>>) -> bool {
        let Some(view) = self.node.image().filter(|it| it.state.check_control().is_ok()) else {
            return false;
        };
        let is_held = holds::has_witness(&view.state);
        let mut has_worked = !is_held
            && view.state.dry_run().has_unsettled_jobs()
            && self.propose(JobChange::Settle).await.is_ok();
        if view.state.moves().has_manual_copies() {
            match self.cancel_overflows(&view.state).await {
                Ok(is_taken) => has_worked |= is_taken,
                Err(error) => tracing::debug!(%error, "the cancel of a move did not succeed"),
            }
        }
        let jobs = &view.state.jobs().all;
        drivers.retain(|id, it| {
            jobs.get(id).is_some_and(|job| job.is_busy() && job.since == it.since)
        });
        for (&id, job) in jobs.iter().filter(|(_, job)| job.is_busy() && !is_held) {
            let driver = drivers.entry(id).or_insert_with(|| Driver {
                leader: self,
                id,
                mover: Mover::default(),
                since: job.since,
                created: rt::now::<E>(),
                is_successor: job.done > 0,
                moved: job.flights.keys().chain(job.watched.keys()).copied().collect(),
                reasons: Mutex::default(),
            });
            match driver.step().await {
                Ok(is_taken) => has_worked |= is_taken,
                Err(error) => tracing::debug!(job = id, %error, "a step of a job did not succeed"),
            }
        }
        has_worked
    }

    async fn propose(&self, change: JobChange) -> Result<(), ServiceError> {
        let outcome = propose(self.node, self.term, change).await;
        // The command may have begun or ended a copy.
        *self.watch.lock() = None;
        outcome
    }

    /// Returns whether a move was cancelled.
    async fn cancel_overflows(&self, state: &State) -> Result<bool, ServiceError> {
        let cancel = |(&(topic, partition_id), it): (&PartitionKey, &Shortage)| {
            let (broker, reason) = (it.broker, it.to_string());
            let change = JobChange::CancelMove { topic, partition_id, broker, reason };
            let command = Command::Job(change.clone());
            (state.knows(&command) && state.preview(state.last_change(), &command.into()).is_ok())
                .then_some(change)
        };
        if self.look().await?.overflows.iter().find_map(cancel).is_none() {
            return Ok(false);
        }
        // The first look after a pause has old reports. An operator may have freed a disk since.
        let overflows = self.planner.room(self.node, BRIEF_PATIENCE).await?.overflows();
        *self.watch.lock() = None;
        let all = overflows.iter().filter_map(|it| Some((it, cancel(it)?))).take(CANCELS_MAX);
        let all: Vec<_> = all.collect();
        let has_any = !all.is_empty();
        for ((key, reason), change) in all {
            self.propose(change).await?;
            let partition = state.partition_name(key);
            tracing::warn!(partition, %reason, "cancelled a move that would fill a disk");
        }
        Ok(has_any)
    }

    /// Waits for no broker.
    async fn look(&self) -> Result<Arc<Look>, ServiceError> {
        let begun = rt::now::<E>();
        if let Some((look, _)) = self.watch.lock().clone().filter(|(_, end)| begun < *end) {
            return Ok(look);
        }
        let room = self.planner.room(self.node, Duration::ZERO).await?;
        let look = Arc::new(Look { of_jobs: room.copies(), overflows: room.overflows() });
        let pause = WATCH_PAUSE.max((rt::now::<E>() - begun) * WATCH_PAUSE_FACTOR);
        *self.watch.lock() = Some((Arc::clone(&look), begun + pause));
        Ok(look)
    }
}

impl<E: Env> Driver<'_, E> {
    fn now(&self) -> Duration {
        rt::now::<E>() - self.created
    }

    /// Returns whether the next step may follow immediately.
    async fn step(&mut self) -> Result<bool, ServiceError> {
        let is_copying =
            self.leader.node.image().is_some_and(|it| it.state.jobs().flight_count() > 0);
        let look = if is_copying { self.leader.look().await? } else { Arc::default() };
        let Some(view) = self.leader.node.image() else { return Ok(false) };
        let state: &State = &view.state;
        let job = state.jobs().all.get(&self.id).filter(|job| job.since == self.since);
        let Some(job) = job else { return Ok(false) };
        let facts = facts(state, job, &look.of_jobs, self.now());
        match self.mover.next(&facts) {
            Step::Plan => self.plan(job, &facts).await?,
            Step::Begin(moves) => {
                if !self.begin(job, &facts, moves).await? {
                    // A refused command stores no outlook.
                    return self.advance(job, &facts, &[]).await.map(|()| false);
                }
            }
            Step::Redirect(moves) => {
                self.advance(job, &facts, &moves).await?;
                let moves = moves.len();
                tracing::warn!(
                    job = self.id,
                    moves,
                    "gave up new replicas that stayed down, or would fill a disk"
                );
            }
            Step::Elect => return Ok(self.elect(state, job).await),
            Step::End(failure) => {
                self.advance(job, &facts, &[]).await?;
                self.end(failure).await?;
            }
            Step::Wait => return self.advance(job, &facts, &[]).await.map(|()| false),
        }
        Ok(true)
    }

    async fn plan(&mut self, job: &StoredJob, facts: &JobFacts) -> Result<(), ServiceError> {
        let goal = job.goal.clone();
        let Leader { node, planner, .. } = self.leader;
        match planner.plan(node, goal, Consistency::Linearizable, FULL_PATIENCE).await {
            Ok(plan) => self.mover.adopt(plan, facts, self.now()),
            Err(ServiceError::Rejected(refusal)) if job.flights.is_empty() => {
                self.end(Some(refusal.message)).await?;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Returns whether a move has begun.
    async fn begin(
        &mut self,
        job: &StoredJob,
        facts: &JobFacts,
        mut moves: Vec<PlannedMove>,
    ) -> Result<bool, ServiceError> {
        // After a long move, the last reports have expired.
        let patience =
            if moves.iter().any(|it| it.bytes.is_some()) { FULL_PATIENCE } else { Duration::ZERO };
        let mut room = self.leader.planner.room(self.leader.node, patience).await?;
        let Some(view) = self.leader.node.image() else { return Ok(false) };
        let mut full = None;
        moves.retain(|it| room.admit(&view.state, it).map_err(|id| full = Some(id)).is_ok());
        self.moved.extend(moves.iter().map(PlannedMove::key));
        let outcome = match full.filter(|_| moves.is_empty()) {
            Some(id) => Err(format!("waits for room on broker {id}")),
            None => self.advance(job, facts, &moves).await.map_err(|error| error.to_string()),
        };
        let has_begun = outcome.is_ok();
        let crowded = moves.iter().filter(|it| it.fewer_racks).count();
        if has_begun && crowded > 0 {
            tracing::warn!(
                job = self.id,
                moves = crowded,
                "a job moves partitions into fewer racks"
            );
        }
        self.mover.note_outcome(outcome, self.now());
        Ok(has_begun)
    }

    /// Proposes `moves` and the mover's outlook, unless there is no news.
    async fn advance(
        &self,
        job: &StoredJob,
        facts: &JobFacts,
        moves: &[PlannedMove],
    ) -> Result<(), ServiceError> {
        let mut outlook = self.mover.outlook(facts).unwrap_or_else(|| job.outlook.clone());
        if let Some(hold) = facts.hold.as_ref().filter(|_| facts.flights.is_empty()) {
            (outlook.reason, outlook.is_blocked) =
                (Some(format!("healing holds back: {hold}")), false);
        }
        let crowded = moves.iter().filter(|it| it.fewer_racks).count();
        outlook.fewer_racks = job.outlook.fewer_racks + crowded as u64;
        // The machine keeps the outlook only of a running job.
        if moves.is_empty() && (outlook == job.outlook || !job.is_running()) {
            return Ok(());
        }
        if let Some(reason) =
            outlook.reason.as_ref().filter(|_| outlook.reason != job.outlook.reason)
            && let Some(omitted_lines) = self.reasons.lock().note(self.now())
        {
            tracing::info!(job = self.id, reason, omitted_lines, "a job waits");
        }
        let moves = moves.iter().map(|it| JobMove {
            topic: it.topic_uuid,
            partition_id: it.partition_id,
            from: it.replicas.clone(),
            to: it.target.clone(),
            bytes: it.bytes.unwrap_or(0),
        });
        let change = JobChange::Advance { id: self.id, moves: moves.collect(), outlook };
        self.leader.propose(change).await
    }

    /// Elects the preferred leaders: all after a rebalance, and otherwise those of the partitions
    /// that the job may have moved. Returns whether that is done.
    async fn elect(&mut self, state: &State, job: &StoredJob) -> bool {
        let has_changed = |(topic, id): &PartitionKey| {
            state.partition(topic, *id).is_some_and(|it| it.timestamp > job.started)
        };
        let is_meant = |key: &PartitionKey| {
            job.goal == JobGoal::Rebalance
                || self.moved.contains(key)
                || (self.is_successor && has_changed(key))
        };
        let Leader { node, term, .. } = self.leader;
        let is_on = || {
            node.image().is_some_and(|now| {
                now.state.jobs().all.get(&self.id).is_some_and(StoredJob::is_running)
            })
        };
        let is_done = elect_preferred_leaders(node, *term, state, is_meant, is_on).await;
        if is_done {
            self.mover.note_elections();
        }
        is_done
    }

    async fn end(&self, failure: Option<String>) -> Result<(), ServiceError> {
        let (id, planned) = (self.id, self.mover.plan().map_or(self.since, |plan| plan.offset));
        self.leader.propose(JobChange::End { id, failure: failure.clone(), planned }).await?;
        if let Some(reason) = failure {
            tracing::warn!(job = id, reason, "a job has failed");
        } else {
            tracing::info!(job = id, "a job is done");
        }
        Ok(())
    }
}

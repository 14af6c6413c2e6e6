//! The leader's work on jobs: it drives one [`Mover`] for each.
//!
//! Every command is bound to the leader's term, and the machine checks it again. A lost or refused
//! command needs no repair, because the next round starts from the state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::env::{Env, rt};
use crate::kraft::api::PlannedMove;
use crate::kraft::controller::{CHANGE_LIMIT, elect_preferred_leaders};
use crate::kraft::metadata::limits::JOB_MOVES_MAX;
use crate::kraft::metadata::{
    BrokerId, JobChange, JobGoal, JobMove, KafkaChange, PartitionKey, PartitionRecord, State,
    StoredJob, Timestamp,
};
use crate::kraft::mover::{Mover, Moving, Sight, Step};
use crate::kraft::service::plans::{FULL_PATIENCE, Planner};
use crate::kraft::service::{Node, ServiceError};
use crate::node::Consistency;
use crate::raft::Term;

/// Pause after a round in which no job could take a step.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// Works on all jobs, the oldest first. Never returns.
pub(in crate::kraft::service) async fn lead<E: Env>(
    node: &Node<E>,
    term: Term,
    planner: &Arc<Planner<E>>,
) {
    let (leader, mut drivers) = (Leader { node, term, planner }, BTreeMap::new());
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
}

impl<'a, E: Env> Leader<'a, E> {
    /// Returns whether a job has taken a step.
    async fn round(&'a self, drivers: &mut BTreeMap<u64, Driver<'a, E>>) -> bool {
        let Some(view) = self.node.image().filter(|it| it.state.check_control().is_ok()) else {
            return false;
        };
        let mut has_worked =
            view.state.has_unsettled_jobs() && self.propose(JobChange::Settle).await.is_ok();
        let jobs = &view.state.jobs().all;
        drivers.retain(|id, it| {
            jobs.get(id).is_some_and(|job| job.is_busy() && job.since == it.since)
        });
        for (&id, job) in jobs.iter().filter(|(_, job)| job.is_busy()) {
            let driver = drivers.entry(id).or_insert_with(|| Driver {
                leader: self,
                id,
                mover: Mover::default(),
                since: job.since,
                created: rt::now::<E>(),
                is_successor: job.done > 0,
                moved: job.flights.keys().chain(job.watched.keys()).copied().collect(),
            });
            match driver.step().await {
                Ok(is_taken) => has_worked |= is_taken,
                Err(error) => tracing::debug!(job = id, %error, "a step of a job did not succeed"),
            }
        }
        has_worked
    }

    async fn propose(&self, change: JobChange) -> Result<(), ServiceError> {
        self.node
            .propose_extension_in(self.term, &KafkaChange::Job(change), CHANGE_LIMIT)
            .await??;
        Ok(())
    }
}

impl<E: Env> Driver<'_, E> {
    fn now(&self) -> Duration {
        rt::now::<E>() - self.created
    }

    /// Returns whether the next step may follow immediately.
    async fn step(&mut self) -> Result<bool, ServiceError> {
        let Some(view) = self.leader.node.image() else { return Ok(false) };
        let state: &State = &view.state;
        let job = state.jobs().all.get(&self.id).filter(|job| job.since == self.since);
        let Some(job) = job else { return Ok(false) };
        let sight = sight(state, job, self.now());
        match self.mover.next(&sight) {
            Step::Plan => self.plan(job, &sight).await?,
            Step::Begin(moves) => {
                if !self.begin(state, job, &sight, moves).await {
                    // A refused command stores no outlook.
                    return self.advance(job, &sight, &[]).await.map(|()| false);
                }
            }
            Step::Redirect(moves) => {
                self.advance(job, &sight, &moves).await?;
                let moves = moves.len();
                tracing::warn!(job = self.id, moves, "gave up new replicas that stayed down");
            }
            Step::Elect => return Ok(self.elect(state, job).await),
            Step::End(failure) => {
                self.advance(job, &sight, &[]).await?;
                self.end(failure).await?;
            }
            Step::Wait => return self.advance(job, &sight, &[]).await.map(|()| false),
        }
        Ok(true)
    }

    async fn plan(&mut self, job: &StoredJob, sight: &Sight) -> Result<(), ServiceError> {
        let goal = job.goal.clone();
        let Leader { node, planner, .. } = self.leader;
        match planner.plan(node, goal, Consistency::Linearizable, FULL_PATIENCE).await {
            Ok(plan) => self.mover.adopt(plan, sight, self.now()),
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
        state: &State,
        job: &StoredJob,
        sight: &Sight,
        mut moves: Vec<PlannedMove>,
    ) -> bool {
        // After a long move, the last reports have expired.
        let patience =
            if moves.iter().any(|it| it.bytes.is_some()) { FULL_PATIENCE } else { Duration::ZERO };
        let sizes = self.leader.planner.sizes(self.leader.node, patience).await;
        let mut full = None;
        for planned in std::mem::take(&mut moves) {
            match sizes.lacks_room(state, &planned) {
                None => moves.push(planned),
                broker => full = broker,
            }
            // Each check reads all moves in flight.
            rt::yield_now().await;
        }
        self.moved.extend(moves.iter().map(|it| (it.topic_uuid, it.partition_id)));
        let outcome = match full.filter(|_| moves.is_empty()) {
            Some(id) => Err(format!("waits for room on broker {id}")),
            None => self.advance(job, sight, &moves).await.map_err(|error| error.to_string()),
        };
        let has_begun = outcome.is_ok();
        self.mover.note_outcome(outcome, self.now());
        has_begun
    }

    /// Proposes `moves` and the mover's outlook, unless there is no news.
    async fn advance(
        &self,
        job: &StoredJob,
        sight: &Sight,
        moves: &[PlannedMove],
    ) -> Result<(), ServiceError> {
        let outlook = self.mover.outlook(sight).unwrap_or_else(|| job.outlook.clone());
        if moves.is_empty() && outlook == job.outlook {
            return Ok(());
        }
        if let Some(reason) =
            outlook.reason.as_ref().filter(|_| outlook.reason != job.outlook.reason)
        {
            tracing::info!(job = self.id, reason, "a job waits");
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

/// Costs O(brokers + moves in flight).
fn sight(state: &State, job: &StoredJob, now: Duration) -> Sight {
    let moving = |partition: PartitionRecord, origin| {
        let key = (partition.topic, partition.partition_id);
        let down =
            partition.replicas.iter().copied().filter(|id| !state.can_copy(&key, *id)).collect();
        Some(Moving { topic: state.topic(&key.0)?.fields.name.clone(), partition, origin, down })
    };
    let flights = job.flights.iter().filter_map(|((topic, id), flight)| {
        let origin = (!flight.is_restored).then(|| flight.origin.clone());
        moving(state.partition(topic, *id)?.fields, origin)
    });
    let other = job.flights.is_empty().then(|| state.move_concerning(&job.goal)).flatten();
    let live: BTreeSet<_> = state.brokers().map(|it| it.fields.broker_id).collect();
    let is_absent = |id: &BrokerId| {
        state.is_awaited(*id)
            || state.has_diverged(*id)
            || state.broker(&(*id).into()).is_some_and(|it| !it.fields.is_active())
    };
    let free = usize::from(job.max_moves).saturating_sub(state.partition_troubles().moving);
    Sight {
        now,
        is_running: job.is_running(),
        bytes: job.outlook.bytes,
        is_rebalance: job.goal == JobGoal::Rebalance,
        free: free.min(JOB_MOVES_MAX.saturating_sub(state.jobs().flight_count())),
        replan_after: Duration::from_millis(job.replan_after_ms.into()),
        flights: flights.collect(),
        other: other.and_then(|it| moving(it, None)),
        open: live.iter().copied().filter(|id| state.is_move_target(*id)).collect(),
        absent: live.iter().copied().filter(is_absent).collect(),
        live,
    }
}

//! Jobs and cordons in the model. The leader's plans arrive as commands, so the model plans nothing.
//!
//! | module | content |
//! |---|---|
//! | `moves` | the begin and the end of a job's moves |
//! | `throttles` | the configs that slow them down |
//! | `healing` | the jobs that the leader starts by itself |
//! | `manual` | the moves that belong to no job |
//! | `promises` | the guarantees that these rules must give |

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use yakt_metadata::{BrokerId, JobAction, JobChange, JobGoal, JobOutlook, JobPace, JobScope, Uuid};

use self::healing::Healing;
pub use self::promises::Promises;
use self::throttles::Throttles;
pub use self::throttles::{LISTS, RATES};
use super::ballot::Ballot;
use super::partitions::Partition;
use super::{Answer, Model, RETENTION};

pub mod healing;
mod manual;
mod moves;
mod promises;
mod start;
mod throttles;

const CONFLICT: &str = "job_conflict";
const OPEN_MAX: usize = 16;
const ENDED_MAX: usize = 32;

/// A topic, and the number of a partition.
type Key = (Uuid, u32);

/// The partitions that a command is about to write, by their places in the model.
type Rows = BTreeMap<usize, Partition>;

type Accepted = Result<(), &'static str>;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Jobs {
    pub all: BTreeMap<u64, Job>,
    pub cordons: BTreeSet<u32>,
    throttles: Throttles,
    pub healing: Healing,
    /// The new replicas of forced moves.
    forced: BTreeSet<(Key, u32)>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Job {
    #[doc(hidden)]
    pub goal: JobGoal,
    /// The name of the goal's topic.
    topic: Option<String>,
    #[doc(hidden)]
    pub state: &'static str,
    /// The stamp of the last change of `state`.
    since: u64,
    max_moves: u16,
    throttle: Option<u64>,
    replan_after_ms: u32,
    /// The moves whose end it has not counted yet.
    #[doc(hidden)]
    pub moves: BTreeMap<Key, Move>,
    /// The targets of the operators' moves that served its goal when it was resumed.
    watched: BTreeMap<Key, Vec<u32>>,
    done: u64,
    #[doc(hidden)]
    pub outlook: JobOutlook,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Move {
    pub origin: Vec<u32>,
    pub target: Vec<u32>,
    /// Whether it began before a restore.
    pub is_restored: bool,
}

fn numbers<'a>(brokers: impl IntoIterator<Item = &'a BrokerId>) -> Vec<u32> {
    brokers.into_iter().map(|id| id.get()).collect()
}

fn require(holds: bool) -> Accepted {
    holds.then_some(()).ok_or(CONFLICT)
}

impl Move {
    /// The brokers that get a copy.
    pub fn added(&self) -> impl Iterator<Item = u32> {
        self.target.iter().copied().filter(|id| !self.origin.contains(id))
    }
}

impl Job {
    fn runs(&self) -> bool {
        self.state == "running"
    }

    fn has_ended(&self) -> bool {
        !self.runs() && self.state != "paused"
    }

    /// Whether it is unfinished, or still has moves.
    #[doc(hidden)]
    pub fn is_open(&self) -> bool {
        !self.has_ended() || !self.moves.is_empty()
    }

    /// Its throttle, while brokers may copy for it.
    fn rate(&self) -> Option<u64> {
        self.throttle.filter(|_| self.runs() || !self.moves.is_empty())
    }

    fn drained(&self) -> Vec<u32> {
        if let JobGoal::Drain(brokers) = &self.goal { numbers(brokers) } else { vec![] }
    }

    /// Whether the goal is about these replicas of a partition of topic `of`.
    fn concerns(&self, of: Uuid, replicas: &[u32]) -> bool {
        match self.goal {
            JobGoal::Drain(_) => self.drained().iter().any(|id| replicas.contains(id)),
            JobGoal::Rebalance => true,
            JobGoal::Scoped(ref it) => {
                it.scope == JobScope::Racks
                    || numbers(&it.brokers).iter().any(|id| replicas.contains(id))
            }
            JobGoal::Replicate { topic, .. } => topic == of,
        }
    }

    fn enter(&mut self, state: &'static str, now: u64, is_blocked: bool) {
        (self.state, self.since, self.outlook.is_blocked) = (state, now, is_blocked);
        self.watched.clear();
    }

    /// The fields of the API that follow from the commands.
    #[doc(hidden)]
    pub fn describe(&self, id: u64) -> Value {
        let scoped = if let JobGoal::Scoped(it) = &self.goal { Some(it) } else { None };
        let brokers = scoped.map_or_else(|| self.drained(), |it| numbers(&it.brokers));
        let (kind, factor) = match self.goal {
            JobGoal::Replicate { factor, .. } => ("replicate", Some(factor)),
            _ if brokers.is_empty() => ("rebalance", None),
            _ => ("drain", None),
        };
        json!({
            "id": id, "kind": kind, "brokers": brokers, "topic": self.topic,
            "scope": scoped.map(|it| it.scope),
            "replicationFactor": factor, "state": self.state, "maxMoves": self.max_moves,
            "throttle": self.throttle, "replanAfterMs": self.replan_after_ms, "done": self.done,
            "moving": self.moves.len(), "blocked": self.outlook.is_blocked,
        })
    }
}

impl Model {
    /// Brokers must know a throttle before its move, so the partitions are written last.
    pub(super) fn change_jobs(&mut self, change: &JobChange) -> Answer {
        match change {
            JobChange::CancelMove { topic, partition_id, broker, .. } => {
                return self.cancel_move(*topic, *partition_id, broker.get());
            }
            JobChange::ForceMove(change) => return self.force_move(change),
            JobChange::RefuseMove { .. } => return Err("invalid_assignment"),
            _ => {}
        }
        let (before, mut rows) = (self.jobs.clone(), Rows::new());
        self.count_ended_moves();
        self.forget_forced_copies();
        self.decide_for_jobs(change, &before, &mut rows).inspect_err(|_| self.jobs = before)?;
        self.write_throttles();
        // The minimum for eligible replicas depends on partition 0 as it was before the command.
        let (firsts, others): (Rows, Rows) = rows.into_iter().partition(|(_, it)| it.id == 0);
        for (at, next) in others.into_iter().chain(firsts) {
            self.hold(at, next, Ballot::CLEAN);
        }
        Ok(None)
    }

    fn decide_for_jobs(&mut self, change: &JobChange, before: &Jobs, rows: &mut Rows) -> Accepted {
        match change {
            JobChange::Start { goal, pace, cordon } => {
                require(!self.has_witness())?;
                let id = self.job_for(goal)?;
                let drained = self.job(id)?.drained();
                self.jobs.cordons.extend(drained.iter().filter(|_| *cordon));
                self.alter_job(id, Some(JobAction::Resume), *pace, rows)?;
            }
            JobChange::Alter { id, action, pace } => self.alter_job(*id, *action, *pace, rows)?,
            JobChange::Cordon { brokers, is_cordoned } => {
                let brokers = self.known(brokers)?;
                self.jobs.cordons.retain(|id| !brokers.contains(id));
                self.jobs.cordons.extend(brokers.iter().filter(|_| *is_cordoned));
            }
            JobChange::Advance { id, moves, outlook } => {
                if self.job(*id)?.runs() {
                    self.job(*id)?.outlook = outlook.clone();
                }
                let taken: Vec<_> =
                    moves.iter().map(|it| self.take_move(*id, it, before, rows)).collect();
                taken.into_iter().filter(|_| rows.is_empty()).collect::<Accepted>()?;
            }
            JobChange::End { id, failure, planned } => {
                self.end_job(*id, failure.is_some(), planned.micros())?;
            }
            JobChange::Settle => self.complete_held_moves(rows),
            JobChange::Heal(change) => self.heal(change, rows)?,
            JobChange::CancelMove { .. }
            | JobChange::ForceMove(_)
            | JobChange::RefuseMove { .. } => {}
        }
        Ok(())
    }

    fn job(&mut self, id: u64) -> Result<&mut Job, &'static str> {
        self.jobs.all.get_mut(&id).ok_or("unknown_job")
    }

    fn known(&self, brokers: &BTreeSet<BrokerId>) -> Result<Vec<u32>, &'static str> {
        brokers.iter().map(|id| Ok(self.latest(id.get()).ok_or("unknown_broker")?.id)).collect()
    }

    /// The name of the topic of a legal goal, if it has one.
    fn check_goal(&self, goal: &JobGoal) -> Result<Option<String>, &'static str> {
        match goal {
            JobGoal::Drain(brokers) => self.known(brokers).map(|_| None),
            JobGoal::Scoped(it) => self.known(&it.brokers).map(|_| None),
            JobGoal::Rebalance => Ok(None),
            JobGoal::Replicate { topic, factor } => {
                let name = self.topic_name(*topic).ok_or("unknown_topic")?;
                let first = self.partitions.iter().find(|it| it.key() == (*topic, 0));
                let present = first.map_or(0, |it| it.replicas.len() - it.adding.len());
                self.allow_move(present, usize::from(*factor))?;
                let legal = self.wanted_isr(*topic)..=self.live_brokers().len();
                let is_legal = legal.contains(&usize::from(*factor));
                is_legal.then_some(Some(name)).ok_or("invalid_replication_factor")
            }
        }
    }

    /// The id of the unfinished job with this goal, or of a new one.
    fn job_for(&mut self, goal: &JobGoal) -> Result<u64, &'static str> {
        let (topic, all) = (self.check_goal(goal)?, &mut self.jobs.all);
        let is_rival = |job: &Job| job.goal == *goal || (topic.is_some() && job.topic == topic);
        all.values_mut().filter(|it| is_rival(it)).for_each(|it| it.outlook.is_blocked = false);
        if let Some((id, job)) = all.iter().find(|(_, it)| is_rival(it) && !it.has_ended()) {
            return require(job.goal == *goal).map(|()| *id);
        }
        let id = all.keys().max().map_or(1, |last| last + 1);
        let ended = all.iter().filter(|(_, it)| !it.is_open()).map(|(id, it)| (it.since, *id));
        let ended: BTreeSet<_> = ended.collect();
        require(all.len() - ended.len() < OPEN_MAX)?;
        all.retain(|id, _| ended.iter().rev().skip(ENDED_MAX).all(|it| it.1 != *id));
        let job = Job {
            goal: goal.clone(),
            topic,
            state: "paused",
            since: self.now,
            max_moves: 10,
            throttle: None,
            replan_after_ms: 60_000,
            moves: BTreeMap::new(),
            watched: BTreeMap::new(),
            done: 0,
            outlook: JobOutlook::default(),
        };
        all.insert(id, job);
        Ok(id)
    }

    fn alter_job(
        &mut self,
        id: u64,
        action: Option<JobAction>,
        pace: JobPace,
        rows: &mut Rows,
    ) -> Accepted {
        if matches!(action, Some(JobAction::Resume | JobAction::Cancel)) {
            self.release_moves(id)?;
        }
        let (now, job) = (self.now, self.job(id)?);
        require(job.is_open() || pace == JobPace::default())?;
        job.max_moves = pace.max_moves.unwrap_or(job.max_moves);
        job.throttle = pace.throttle.or(job.throttle).filter(|rate| *rate > 0);
        job.replan_after_ms = pace.replan_after_ms.unwrap_or(job.replan_after_ms);
        match action {
            None => {}
            Some(JobAction::Resume) => {
                require(!job.has_ended())?;
                job.enter("running", now, false);
                self.watch_moves(id)?;
            }
            Some(_) if job.has_ended() => job.outlook.is_blocked = false,
            Some(JobAction::Pause) => job.enter("paused", now, false),
            Some(_) => {
                job.enter("cancelled", now, false);
                let goal = job.goal.clone();
                self.note_cancel(&goal);
            }
        }
        if action == Some(JobAction::Cancel) {
            self.undo_moves(id, rows);
        }
        Ok(())
    }

    fn end_job(&mut self, id: u64, has_failed: bool, planned: u64) -> Accepted {
        let (now, job) = (self.now, self.job(id)?.clone());
        require(job.runs() && job.moves.is_empty())?;
        if !has_failed && !matches!(job.goal, JobGoal::Rebalance | JobGoal::Scoped(_)) {
            let has_strayed = |it: &Partition| match job.goal {
                JobGoal::Replicate { factor, .. } if it.replicas.len() == usize::from(factor) => {
                    it.moves()
                }
                _ => it.moves() || it.stamp > planned,
            };
            let mut own = self.partitions.iter().filter(|it| job.concerns(it.topic, &it.replicas));
            require(now < planned + RETENTION && !own.any(has_strayed))?;
        }
        let is_blocked = has_failed && !job.is_automatic();
        self.job(id)?.enter(if has_failed { "failed" } else { "done" }, now, is_blocked);
        Ok(())
    }

    /// The commands that a restore has lost may have cancelled any job.
    pub(super) fn pause_jobs(&mut self) {
        self.jobs.healing.is_suspended = self.jobs.healing.is_on;
        for job in self.jobs.all.values_mut() {
            job.moves.values_mut().for_each(|it| it.is_restored = true);
            if job.runs() {
                job.enter("paused", self.now, true);
            }
        }
    }

    /// Kafka's controllers know neither jobs nor their cordons.
    pub(super) fn give_up_jobs(&mut self) {
        (self.jobs.cordons, self.jobs.forced, self.promises) = Default::default();
        for job in self.jobs.all.values_mut() {
            (job.moves, job.outlook.is_blocked) = Default::default();
            if !job.has_ended() {
                job.enter("cancelled", self.now, false);
            }
        }
    }

    /// Whether neither its directories nor an operator keep new replicas from broker `id`.
    pub(super) fn takes_replicas(&self, id: u32) -> bool {
        !self.is_cordoned(id) && !self.jobs.cordons.contains(&id)
    }
}

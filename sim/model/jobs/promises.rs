//! The guarantees of jobs, as rules for the states before and after each accepted command.
//!
//! The model has the same design as the service, so their comparison cannot find a flaw of that
//! design. These rules take only a job's goal, state and options from the model. They learn of its
//! moves and throttles from the partitions and configs, as a broker does.

use std::collections::{BTreeMap, BTreeSet};

use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{Command, ConfigResource, JobChange, JobGoal};

use super::super::Model;
use super::super::partitions::Partition;
use super::super::settings::items;
use super::throttles::{LISTS, RATES, of_broker};
use super::{Job, Key};

type Checked = Result<(), String>;

/// A rate, or one item of a list, with its resource and the name of its config.
type Setting = (ConfigResource, String, String);

#[derive(Clone, Debug, Default)]
pub struct Promises {
    /// The job that began each running move, and the number of replicas before it.
    pub(super) moves: BTreeMap<Key, (u64, usize)>,
    /// The throttles that operators have set, and have not removed.
    pub(super) of_operators: BTreeSet<Setting>,
    /// The throttles that jobs have set since the last time without a throttled job.
    pub(super) of_jobs: BTreeSet<Setting>,
    /// The throttles that an operator has set after a job. Either may own them.
    pub(super) shared: BTreeSet<Setting>,
    /// The rare events of the last command.
    pub events: Vec<&'static str>,
}

fn throttles(model: &Model) -> BTreeSet<Setting> {
    let configs = model.configs.iter().filter(|it| it.name.contains(".replication.throttled."));
    let settings = configs.flat_map(|it| {
        let all = items(it.value.as_deref().unwrap_or_default()).into_iter();
        all.map(|item| (it.resource.clone(), it.name.clone(), item.to_owned()))
    });
    settings.collect()
}

/// The command of a job in `content`. A manual move is none.
fn job_change_in(content: &Proposed) -> Option<&JobChange> {
    let change = super::super::job_change_in(content);
    change.filter(|it| !matches!(it, JobChange::CancelMove { .. } | JobChange::ForceMove(_)))
}

fn find(model: &Model, key: Key) -> Option<&Partition> {
    model.partitions.iter().find(|it| it.key() == key)
}

fn ensure(holds: bool, broken: &str) -> Checked {
    holds.then_some(()).ok_or_else(|| broken.to_owned())
}

impl Promises {
    /// The event after which the leader plans.
    pub const START: &str = "a job starts";

    /// The rare events that a sweep must reach.
    pub const EVENTS: [&str; 8] = [
        Self::START,
        "a job's move is held for the minimum ISR",
        "a job gives up a target",
        "a cancel undoes a job's move",
        "an operator changes a job's move",
        "a topic is deleted during a job's move",
        "an operator's throttle returns after a job",
        "a job reaches its goal",
    ];

    /// The promises for a cluster before its first job.
    pub(crate) fn new(model: &Model) -> Self {
        Self { of_operators: throttles(model), ..Self::default() }
    }

    /// Judges the accepted command `content`.
    pub fn check(&mut self, before: &Model, content: &Proposed, after: &Model) -> Checked {
        self.note_events(before, content, after);
        self.moves.retain(|key, _| find(after, *key).is_some());
        for new in &after.partitions {
            let old = find(before, new.key());
            if old != Some(new) {
                self.check_partition(before, content, old.unwrap_or(&Partition::default()), new)
                    .map_err(|broken| format!("{broken}\nfrom {old:?}\nto {new:?}"))?;
            }
        }
        let (old, new) = (throttles(before), throttles(after));
        match job_change_in(content) {
            None => {
                self.note_operator(&old, &new);
                return Ok(());
            }
            Some(JobChange::Advance { id, .. }) => check_pace(before, *id, after)?,
            Some(JobChange::End { id, failure: None, .. }) => {
                check_goal(&after.jobs.all[id], after)?;
            }
            Some(JobChange::End { id, .. }) => check_failure(&before.jobs.all[id])?,
            Some(_) => {}
        }
        self.of_jobs.extend(&(&new - &old) - &self.of_operators);
        self.check_throttled(after, &new)?;
        self.check_leftovers(after, &new)
    }

    fn check_partition(
        &mut self,
        before: &Model,
        content: &Proposed,
        old: &Partition,
        new: &Partition,
    ) -> Checked {
        let mut added = new.replicas.iter().filter(|id| !old.replicas.contains(id));
        let is_open = added.all(|id| !before.jobs.cordons.contains(id));
        ensure(is_open, "a cordoned broker gets a replica")?;
        if let Some(JobChange::CancelMove { .. }) = super::super::job_change_in(content) {
            let origin = old.origin();
            let members = old.replicas.iter().filter(|id| before.has_left_complete(old, **id));
            let mut needed = origin.iter().chain(&old.isr).chain(members);
            let is_whole = needed.all(|id| new.replicas.contains(id));
            let is_led = old.leader.is_some() && new.leader == old.leader;
            ensure(is_whole && is_led, "the cancel of a move drops a replica that may be needed")?;
        }
        let by_job = job_change_in(content);
        if let Some(change) = by_job {
            let is_clean = new.leader.is_some() && new.isr.iter().all(|id| old.isr.contains(id));
            ensure(is_clean, "a job leaves a partition without a clean leader")?;
            if !old.moves() || new.replicas.iter().any(|id| !old.replicas.contains(id)) {
                let id = match change {
                    JobChange::Advance { id, .. } if before.jobs.all[id].runs() => *id,
                    _ => return Err("a move begins without a running job".to_owned()),
                };
                self.moves.insert(new.key(), (id, old.replicas.len()));
            }
        }
        // A leader's report may complete a move. The members that it drops itself do not count.
        let in_sync = match content.command() {
            Some(Command::AlterPartition(report)) => Some(report.isr.len()),
            _ => by_job.map(|_| old.isr.len()),
        };
        if let Some((in_sync, (_, factor))) = in_sync.zip(self.moves.get(&new.key())) {
            let least = before
                .strictest_minimum(new.topic, new.leader.as_slice())
                .min(*factor)
                .min(in_sync);
            ensure(new.isr.len() >= least, "a job takes the ISR below its minimum")?;
        }
        let job = self.moves.get(&new.key()).and_then(|(id, _)| before.jobs.all.get(id));
        if in_sync.is_some() && job.is_some_and(Job::is_automatic) {
            let origin = old.origin();
            let dropped = origin.iter().filter(|id| !new.replicas.contains(id)).count();
            let replaced = new.isr.iter().filter(|id| !origin.contains(id)).count();
            ensure(
                dropped <= replaced,
                "healing drops a replica before its replacement is in sync",
            )?;
        }
        if !new.moves() || (by_job.is_none() && new.target() != old.target()) {
            self.moves.remove(&new.key());
        }
        Ok(())
    }

    /// A rate replaces the operator's earlier one, even if a job has hidden that.
    fn note_operator(&mut self, old: &BTreeSet<Setting>, new: &BTreeSet<Setting>) {
        for changed @ (resource, name, _) in old.symmetric_difference(new) {
            let is_rate = RATES.contains(&name.as_str());
            let is_replaced = |it: &Setting| is_rate && (&it.0, &it.1) == (resource, name);
            self.of_operators.retain(|it| it != changed && !is_replaced(it));
        }
        self.shared.extend(&(new - old) & &self.of_jobs);
        self.of_operators.extend(new - old);
    }

    /// Every replica may have to send, and the new ones receive.
    fn check_throttled(&self, model: &Model, set: &BTreeSet<Setting>) -> Checked {
        for it in &model.partitions {
            let job = self.moves.get(&it.key()).and_then(|(id, _)| model.jobs.all.get(id));
            let Some(limit) = job.and_then(|job| job.throttle) else { continue };
            let topic = model.topic_resource(it.topic);
            for (side, brokers) in [&it.replicas, &it.adding].into_iter().enumerate() {
                let lists = |id: u32, (resource, name, item): &Setting| {
                    (Some(resource), name.as_str()) == (topic.as_ref(), LISTS[side])
                        && (item == "*" || *item == format!("{}:{id}", it.id))
                };
                let limits = |id: u32, setting @ (resource, name, rate): &Setting| {
                    (resource, name.as_str()) == (&of_broker(id), RATES[side])
                        && (rate.parse().is_ok_and(|rate: u64| rate <= limit)
                            || self.of_operators.contains(setting))
                };
                let is_throttled = |id: u32| {
                    set.iter().any(|it| lists(id, it)) && set.iter().any(|it| limits(id, it))
                };
                let free = brokers.iter().find(|id| model.is_live(**id) && !is_throttled(**id));
                if let Some(id) = free {
                    return Err(format!("broker {id} copies without a throttle\n{it:?}\n{set:?}"));
                }
            }
        }
        Ok(())
    }

    fn check_leftovers(&mut self, model: &Model, set: &BTreeSet<Setting>) -> Checked {
        let is_copying = |job: &Job| {
            job.runs()
                || job.moves.keys().any(|key| find(model, *key).is_some_and(Partition::moves))
        };
        if model.jobs.all.values().any(|job| job.throttle.is_some() && is_copying(job)) {
            return Ok(());
        }
        if let Some(left) = set.difference(&self.of_operators).next() {
            return Err(format!("a throttle is left behind\n{left:?}"));
        }
        if let Some(lost) = self.of_operators.difference(set).find(|it| !self.shared.contains(it)) {
            return Err(format!("an operator's throttle is lost\n{lost:?}"));
        }
        self.of_operators.clone_from(set);
        (self.of_jobs, self.shared) = Default::default();
        Ok(())
    }

    fn note_events(&mut self, before: &Model, content: &Proposed, after: &Model) {
        let change = job_change_in(content);
        let mut pairs = self.moves.keys().filter_map(|it| find(before, *it).zip(find(after, *it)));
        let is_turned = pairs.clone().any(|(old, new)| old.target() != new.target());
        let is_held = pairs.any(|(old, new)| {
            let mut settled = new.clone();
            settled.settle();
            old != new && settled != *new
        });
        let written = || &throttles(after) - &throttles(before);
        let happened = [
            matches!(change, Some(JobChange::Start { .. })),
            is_held,
            is_turned && matches!(change, Some(JobChange::Advance { .. })),
            is_turned && matches!(change, Some(JobChange::Alter { .. })),
            is_turned && change.is_none(),
            self.moves.keys().any(|key| find(after, *key).is_none()),
            change.is_some() && !written().is_disjoint(&self.of_operators),
            matches!(change, Some(JobChange::End { failure: None, .. })),
        ];
        self.events =
            Self::EVENTS.into_iter().zip(happened).filter(|it| it.1).map(|it| it.0).collect();
    }
}

fn check_pace(before: &Model, id: u64, after: &Model) -> Checked {
    let moving = |model: &Model| -> BTreeSet<Key> {
        model.partitions.iter().filter(|it| it.moves()).map(Partition::key).collect()
    };
    let (now, limit) = (moving(after), before.jobs.all[&id].max_moves);
    ensure(now.is_subset(&moving(before)) || now.len() <= limit.into(), "a job exceeds maxMoves")
}

/// A balance may be gone with the next command, so only a quiet cluster can show it.
fn check_goal(job: &Job, model: &Model) -> Checked {
    let missed = model.partitions.iter().find(|it| match job.goal {
        JobGoal::Replicate { topic, factor } => {
            it.topic == topic && it.replicas.len() != usize::from(factor)
        }
        _ => job.drained().iter().any(|id| it.replicas.contains(id)),
    });
    missed.map_or(Ok(()), |it| Err(format!("a job is done before its goal\n{job:?}\n{it:?}")))
}

/// A job fails only if partitions cannot move. A rebalance may also lack a broker's report, and a new
/// factor may have become illegal.
fn check_failure(job: &Job) -> Checked {
    let needs_obstacle = matches!(job.goal, JobGoal::Drain(_) | JobGoal::Scoped(_));
    ensure(job.outlook.stuck > 0 || !needs_obstacle, "a job fails, but no partition is stuck")
}

//! The parts of the state that no record shows, and that no import brings along.

#![allow(missing_docs, reason = "the fields have the names of those in the state")]

use std::collections::{BTreeMap, BTreeSet};

use super::{Side, State};
use crate::{
    BrokerFile, BrokerId, ElectionRule, Fallbacks, Harm, JobGoal, JobOutlook, JobState, Uuid,
};

/// A topic, and the number of a partition.
type Key = (Uuid, u32);

/// The simulator's model reads this and [`Unrecorded`](super::unrecorded::Unrecorded), when it starts
/// from the state of a report or a backup. A throttle has the side 0 for leaders, and 1 for followers.
#[derive(Debug, Default)]
pub struct Bookkeeping {
    /// The replicas of each moving partition before its move.
    pub origins: BTreeMap<Key, Vec<u32>>,
    pub jobs: BTreeMap<u64, KeptJob>,
    pub cordons: BTreeSet<u32>,
    pub listed: BTreeMap<(Uuid, usize), BTreeSet<String>>,
    /// The rate that jobs have set, and the value before it.
    pub rates: BTreeMap<(u32, usize), (String, Option<String>)>,
    pub forced: BTreeSet<(Key, u32)>,
    pub healing: KeptHealing,
    pub rule: ElectionRule,
    pub wants_eligible: bool,
    pub files: BTreeMap<u32, BrokerFile>,
    /// These two have the epochs of their brokers.
    pub unreadable: BTreeMap<u32, u64>,
    pub lagging: BTreeMap<u32, u64>,
    pub witnesses: BTreeMap<u32, bool>,
    pub epoch_base: u64,
    pub outdated: BTreeSet<Uuid>,
    pub awaited: BTreeSet<u32>,
    pub repeats_users: bool,
    /// `None` if the cluster has written all its records itself.
    pub fallbacks: Option<BTreeMap<String, String>>,
    /// The incarnations that have not arrived since a takeover.
    pub unheard: BTreeSet<Uuid>,
    pub awaits_arrivals: bool,
    pub last_arrival: u64,
}

#[derive(Debug)]
pub struct KeptJob {
    pub goal: JobGoal,
    pub topic: Option<String>,
    pub state: JobState,
    pub since: u64,
    pub max_moves: u16,
    pub throttle: Option<u64>,
    pub replan_after_ms: u32,
    /// The origin and the target of each move, and whether it is restored.
    pub flights: BTreeMap<Key, (Vec<u32>, Vec<u32>, bool)>,
    pub watched: BTreeMap<Key, Vec<u32>>,
    pub done: u64,
    pub outlook: JobOutlook,
}

#[derive(Debug, Default)]
pub struct KeptHealing {
    pub is_on: bool,
    pub is_suspended: bool,
    pub after_ms: u32,
    pub throttle: u64,
    pub max_moves: u16,
    pub max_down: Option<u16>,
    pub maintenance: BTreeSet<u32>,
    pub cancelled: BTreeSet<Harm>,
}

fn numbers<'a, T: FromIterator<u32>>(brokers: impl IntoIterator<Item = &'a BrokerId>) -> T {
    brokers.into_iter().map(|id| id.get()).collect()
}

impl Bookkeeping {
    pub fn of(state: &State) -> Self {
        let mut all = Self::default();
        for (slot, row) in state.partitions.iter() {
            let lists = row.lists();
            if lists.is_reassigned() {
                let key = (state.topics[row.topic()].fields.uuid, row.partition_id().get());
                all.origins.insert(key, numbers(&state.partitions.origins().of(slot, &lists)));
            }
        }
        all.read_jobs(state);
        all.read_findings(state);
        if let Some(kafka) = state.kafka() {
            all.epoch_base = kafka.epochs.of_term(0).map_or(0, |it| it.unsigned_abs().into());
            all.outdated = state.notes.outdated.values().copied().collect();
            all.awaited = numbers(&kafka.awaited);
            all.repeats_users = kafka.security.repeats_users;
            let Fallbacks { given, adopted } = state.fallbacks().clone();
            let has_heritage = state.has_inherited() || !given.is_empty();
            all.fallbacks = has_heritage.then(|| adopted.into_iter().chain(given).collect());
            let takeover = &kafka.succession.takeover;
            let unheard = takeover.absent.iter().chain(&takeover.missing);
            all.unheard =
                unheard.filter_map(|id| Some(state.brokers.latest(*id)?.fields.uuid)).collect();
            all.awaits_arrivals = !takeover.absent.is_empty();
            all.last_arrival =
                takeover.last_arrival.map_or(0, yakt_base::machine::Timestamp::micros);
        }
        all
    }

    fn read_jobs(&mut self, state: &State) {
        let (jobs, side) = (state.jobs(), |side: &Side| usize::from(*side == Side::Follower));
        let key = |(topic, id): &super::PartitionKey| (*topic, id.get());
        for (id, job) in &jobs.all {
            let flights = job.flights.iter().map(|(of, it)| {
                (key(of), (numbers(&it.origin), numbers(&it.target), it.is_restored))
            });
            let kept = KeptJob {
                goal: job.goal.clone(),
                topic: job.topic.as_ref().map(ToString::to_string),
                state: job.state,
                since: job.since.micros(),
                max_moves: job.max_moves,
                throttle: job.throttle,
                replan_after_ms: job.replan_after_ms,
                flights: flights.collect(),
                watched: job.watched.iter().map(|(of, it)| (key(of), numbers(it))).collect(),
                done: job.done,
                outlook: job.outlook.clone(),
            };
            self.jobs.insert(*id, kept);
        }
        self.cordons = numbers(&jobs.cordons);
        self.listed =
            jobs.listed.iter().map(|((of, it), all)| ((*of, side(it)), all.clone())).collect();
        for ((id, of), rate) in &jobs.rates {
            let before = rate.before.as_ref().map(|it| it.as_str().to_owned());
            self.rates.insert((id.get(), side(of)), (rate.set.to_string(), before));
        }
        self.forced = jobs.forced.iter().map(|(of, id)| (key(of), id.get())).collect();
        let healing = &jobs.healing;
        self.healing = KeptHealing {
            is_on: healing.is_on,
            is_suspended: healing.is_suspended,
            after_ms: healing.after_ms,
            throttle: healing.throttle,
            max_moves: healing.max_moves,
            max_down: healing.max_down,
            maintenance: numbers(&healing.maintenance),
            cancelled: healing.cancelled.clone(),
        };
    }

    fn read_findings(&mut self, state: &State) {
        let findings = state.findings();
        (self.rule, self.wants_eligible) = (findings.rule, findings.wants_eligible);
        self.witnesses = findings.witnesses.iter().map(|(id, it)| (id.get(), *it)).collect();
        for broker in state.brokers().map(|it| &it.fields) {
            let (id, noted) =
                (broker.broker_id, (broker.broker_id.get(), broker.broker_epoch.get()));
            self.files.extend(state.broker_file(id).map(|file| (id.get(), file)));
            self.unreadable.extend(matches!(state.log_access(id), Some(Err(_))).then_some(noted));
            self.lagging.extend(state.lag_of(id).map(|_| noted));
        }
    }
}

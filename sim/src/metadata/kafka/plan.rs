//! The faults of brokers and the work on topics with messages, generated from the seed.
//!
//! Independent faults seldom endanger a message. So most steps belong to *stories*: orders of events
//! in which a wrong decision of the controller loses one. Each story has a topic of its own.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};
use serde_json::json;
use yakt::raft::NodeId;

use super::configs::{DEFAULT_RETENTION, ISR_MIN, REMOTE, RETENTION, THREADS, UNCLEAN};
use super::site::BROKERS;
use crate::faults::later::{FullSchedule, LaterFault, LaterPlanned, Step};
use crate::faults::{self, Loss, Target};
use crate::load::Demand;
use crate::load::operation::{LEADER, Operation};
use crate::metadata::jobs;
use crate::world::rng::{SeededRng, spread};

/// The number of topics that belong to no story.
const TOPICS: u32 = 3;

/// Longest time that an independent fault lasts, in milliseconds.
const FAULT_MILLIS_MAX: u64 = 8_000;

/// One run in this many has a restore.
const RESTORE_EVERY: u32 = 3;

/// The time between the beginnings of two stories, in milliseconds.
const STORY_MILLIS: std::ops::Range<u64> = 5_000..10_000;

/// A step. Numbers stand for names: topic 7 is `data-7`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Action {
    /// Writes `count` messages to each partition.
    Produce {
        topic: u32,
        count: u32,
    },
    /// The fault lasts for this time, or until [`Mend`](Self::Mend).
    Break {
        broker: i32,
        fault: Fault,
        #[serde(skip_serializing_if = "Option::is_none")]
        millis: Option<u64>,
    },
    /// Ends a fault. After its last one, the broker runs again.
    Mend {
        broker: i32,
    },
    Create {
        topic: u32,
        replicas: Vec<Vec<i32>>,
        configs: BTreeMap<String, String>,
    },
    Delete {
        topic: u32,
    },
    /// Moves a partition, or cancels its move.
    Move {
        topic: u32,
        partition: i32,
        replicas: Option<Vec<i32>>,
    },
    /// Sets a config of a topic, or a default of the cluster.
    Configure {
        topic: Option<u32>,
        name: String,
        value: String,
    },
    /// Restarts old brokers with the newest release, and then asks for that release's levels.
    RaiseLevels,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Fault {
    Kill,
    /// The broker dies, and returns without its copy of the metadata.
    Wipe,
    /// A controlled shutdown.
    Stop,
    Pause,
    /// The broker is cut off from the nodes.
    Cut,
    /// The broker is cut off from the other brokers.
    Isolate,
    /// Its second directory fails, until its next start.
    FailDirectory,
    /// Some or all of its directories are cordoned.
    Cordon,
    /// It loses unsynced messages.
    LosePower,
    /// It dies, and its last directory is replaced.
    LoseDirectory,
    /// It dies, and all its directories are replaced.
    LoseDisk,
}

impl From<Action> for Step {
    fn from(action: Action) -> Self {
        Self::Service(json!(action))
    }
}

pub(super) fn pick<T: Copy>(rng: &mut SeededRng, all: &[T]) -> T {
    all[rng.random_range(0..all.len())]
}

/// All brokers, in random order.
fn shuffled(rng: &mut SeededRng) -> Vec<i32> {
    let mut brokers: Vec<_> = (1..=BROKERS).collect();
    brokers.shuffle(rng);
    brokers
}

fn some_brokers(rng: &mut SeededRng) -> Vec<i32> {
    shuffled(rng)[..pick(rng, &[1, 2, 2, 3, 3, 3])].to_vec()
}

/// The plans of a producer, and of a client that breaks brokers.
pub(super) fn draw_clients(rng: &mut SeededRng, demand: &Demand<'_>) -> [Vec<Operation>; 2] {
    use Fault::{
        Cordon, Cut, FailDirectory, Isolate, Kill, LoseDirectory, LoseDisk, LosePower, Pause, Stop,
        Wipe,
    };
    let all = [
        Kill,
        Wipe,
        Stop,
        Pause,
        Cut,
        Isolate,
        FailDirectory,
        Cordon,
        LosePower,
        LoseDirectory,
        LoseDisk,
    ];
    let messages = (0..demand.duration / 500).map(|_| {
        let action = Action::Produce { topic: rng.random_range(0..TOPICS), count: 1 };
        Operation::new(rng.random_range(0..600_000), LEADER, &action)
    });
    let (messages, gap) = (messages.collect(), spread(rng, 1_500, 15_000));
    let faults = (0..demand.duration / gap).map(|_| {
        let (broker, millis) =
            (rng.random_range(1..=BROKERS), Some(spread(rng, 10, FAULT_MILLIS_MAX)));
        let action = Action::Break { broker, fault: pick(rng, &all), millis };
        Operation::new(rng.random_range(0..2_000 * gap), LEADER, &action)
    });
    [messages, faults.collect()]
}

/// Adds the topics, their changes, the stories, and jobs.
pub(super) fn extend(schedule: &mut FullSchedule) {
    let rng = &mut SeededRng::new(schedule.released.seed ^ 0x5702_1e50_0000_0000);
    let faults::Settings { nodes, duration_millis: end, .. } = schedule.released.settings;
    let mut add = |at, fault| schedule.later_faults.push(LaterPlanned { at, fault });
    add(0, LaterFault::Steps((0..TOPICS).map(|topic| draw_topic(rng, topic)).collect()));
    for _ in 0..end / 4_000 {
        add(rng.random_range(0..end), LaterFault::Steps(vec![draw_change(rng)]));
    }
    let upgrades = schedule.upgrade.is_some();
    let mut restore =
        (!upgrades && rng.random_ratio(1, RESTORE_EVERY)).then(|| rng.random_range(0..end / 2));
    let (mut at, mut topic) = (1_000, TOPICS);
    while at + STORY_MILLIS.start < end {
        let restores = restore.take_if(|due| *due < at + STORY_MILLIS.start).is_some();
        let story = match rng.random_range(0..7) {
            _ if restores => backup(rng, topic),
            0 | 1 => missed_move(rng, topic, nodes),
            // Version 2 accepts these configs.
            2 | 3 if !upgrades => misread_configs(rng, topic),
            _ => last_replica(rng, topic),
        };
        add(at, LaterFault::Steps(story));
        (at, topic) = (at + rng.random_range(STORY_MILLIS), topic + 1);
        if restores {
            add(at, LaterFault::Restore);
        }
    }
    if let Some(steps) = &mut schedule.upgrade {
        steps.push(Action::RaiseLevels.into());
    }
    jobs::extend(schedule);
}

fn create(topic: u32, replicas: Vec<Vec<i32>>, configs: &[(&str, &str)]) -> Step {
    let configs = configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Action::Create { topic, replicas, configs: configs.collect() }.into()
}

fn configure(topic: Option<u32>, name: &str, value: &str) -> Step {
    Action::Configure { topic, name: name.to_owned(), value: value.to_owned() }.into()
}

fn produce(topic: u32) -> Step {
    Action::Produce { topic, count: 2 }.into()
}

fn begin(broker: i32, fault: Fault) -> Step {
    Action::Break { broker, fault, millis: None }.into()
}

fn mend(broker: i32) -> Step {
    Action::Mend { broker }.into()
}

fn draw_topic(rng: &mut SeededRng, topic: u32) -> Step {
    let first = some_brokers(rng);
    let second = shuffled(rng)[..first.len()].to_vec();
    let unclean = (UNCLEAN, pick(rng, &["false", "false", "true"]));
    let configs = [(RETENTION, "-1"), unclean, (ISR_MIN, pick(rng, &["1", "2", "2", "3"]))];
    // Some topics follow the cluster's minimum.
    create(topic, vec![first, second], &configs[..pick(rng, &[2, 3, 3])])
}

fn draw_change(rng: &mut SeededRng) -> Step {
    let (topic, partition) = (rng.random_range(0..TOPICS), rng.random_range(0..2));
    match rng.random_range(0..10) {
        0 => draw_topic(rng, topic),
        1 => configure(Some(topic), RETENTION, pick(rng, &["-1", "8000"])),
        2 | 3 => configure(Some(topic), ISR_MIN, pick(rng, &["1", "2", "3"])),
        4 => Action::Move { topic, partition, replicas: None }.into(),
        _ => Action::Move { topic, partition, replicas: Some(some_brokers(rng)) }.into(),
    }
}

/// The followers leave the ISR. Then the leader loses data, and all return in any order.
fn last_replica(rng: &mut SeededRng, topic: u32) -> Vec<Step> {
    let mut brokers = shuffled(rng)[..pick(rng, &[2, 2, 3])].to_vec();
    let configs =
        [(RETENTION, "-1"), (UNCLEAN, "false"), (ISR_MIN, pick(rng, &["1", "2", "2", "3"]))];
    let mut steps = vec![create(topic, vec![brokers.clone()], &configs), produce(topic)];
    for follower in &brokers[1..] {
        let fault =
            pick(rng, &[Fault::Stop, Fault::Stop, Fault::Stop, Fault::Cut, Fault::LosePower]);
        // Only a controlled shutdown need not wait for the end of the session.
        let wait = Step::Wait(if fault == Fault::Stop { 600 } else { 3_500 });
        steps.extend([begin(*follower, fault), wait, produce(topic)]);
    }
    let (leader, loss) =
        (brokers[0], pick(rng, &[Fault::LoseDisk, Fault::LoseDirectory, Fault::LosePower]));
    if loss != Fault::LosePower && rng.random() {
        steps.extend([
            begin(leader, pick(rng, &[Fault::Stop, Fault::FailDirectory])),
            Step::Wait(1_000),
        ]);
        brokers.push(leader);
    }
    steps.push(begin(leader, loss));
    brokers.shuffle(rng);
    for broker in brokers {
        steps.extend([mend(broker), Step::Wait(pick(rng, &[0, 500, 4_000]))]);
    }
    steps.push(produce(topic));
    steps
}

/// A paused leader loses its replica. Before it continues, the nodes take snapshots and restart.
fn missed_move(rng: &mut SeededRng, topic: u32, nodes: NodeId) -> Vec<Step> {
    let brokers = shuffled(rng)[..2].to_vec();
    let (leader, replicas) = (brokers[0], Some(vec![brokers[1]]));
    let mut steps = vec![
        create(topic, vec![brokers], &[(RETENTION, "-1")]),
        produce(topic),
        begin(leader, Fault::Pause),
        // Its last fetch must end first. The longer wait also ends its session.
        Step::Wait(pick(rng, &[600, 3_500])),
        Action::Move { topic, partition: 0, replicas }.into(),
    ];
    let snapshots = (1..=nodes).map(|id| faults::Fault::Snapshot { target: Target::Node(id) });
    let loss = pick(rng, &[Loss::Nothing, Loss::Unsynced, Loss::Torn]);
    let restart = faults::Fault::CrashMany { first: 1, count: nodes, loss, down: 100 };
    // The story does not wait for the clients that write during the power loss.
    steps.extend(snapshots.chain([faults::Fault::Meanwhile(Box::new(restart))]).map(Step::Nodes));
    steps.extend([Step::Wait(1_500), mend(leader), Step::Wait(2_500), produce(topic)]);
    steps
}

/// A topic is to keep its messages, but a broker could misread that after its restart.
fn misread_configs(rng: &mut SeededRng, topic: u32) -> Vec<Step> {
    let broker = rng.random_range(1..=BROKERS);
    let create = |configs| create(topic, vec![vec![broker]], configs);
    let mut steps = match rng.random_range(0..3) {
        0 => vec![create(&[(RETENTION, "1000")]), Action::Delete { topic }.into(), create(&[])],
        1 => vec![
            create(&[]),
            configure(None, DEFAULT_RETENTION, "-1"),
            configure(None, THREADS, "32"),
        ],
        _ => vec![
            create(&[]),
            configure(Some(topic), REMOTE, "true"),
            configure(Some(topic), RETENTION, "-1"),
        ],
    };
    steps.extend([
        produce(topic),
        begin(broker, Fault::Stop),
        mend(broker),
        Step::Wait(3_000),
        produce(topic),
    ]);
    steps
}

/// A replica falls behind, before or after a backup. A restore follows.
fn backup(rng: &mut SeededRng, topic: u32) -> Vec<Step> {
    let brokers = shuffled(rng)[..pick(rng, &[2, 3])].to_vec();
    let behind = pick(rng, &brokers);
    // With the highest minimum, the backup may have an eligible leader replica.
    let isr_min = (ISR_MIN, pick(rng, &["1", "2", "3"][..brokers.len()]));
    let configs = [(RETENTION, "-1"), (UNCLEAN, pick(rng, &["true", "true", "false"])), isr_min];
    let mut steps = vec![
        create(topic, vec![brokers], &configs),
        produce(topic),
        begin(behind, Fault::Stop),
        Step::Wait(1_000),
        produce(topic),
    ];
    steps.insert(rng.random_range(2..=steps.len()), Step::Backup);
    steps
}

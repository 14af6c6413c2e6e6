//! The faults of brokers and the work on topics with messages, generated from the seed.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};
use serde_json::json;
use yakt_sim_engine::faults::{Schedule, Step};
use yakt_sim_engine::load::Demand;
use yakt_sim_engine::load::operation::{LEADER, Operation};
use yakt_sim_engine::world::rng::{SeededRng, spread};

use super::configs::{ISR_MIN, RETENTION, UNCLEAN};
use super::site::BROKERS;
use crate::participants::Participants;

/// The number of topics that belong to no story.
pub(super) const TOPICS: u32 = 3;

/// The topics with [old data](super::space).
pub(super) const HEAVY_TOPICS: std::ops::Range<u32> = 100..103;

/// The time in which Kafka's controllers start and the shadow catches up, in milliseconds.
pub(super) const START_MILLIS: u64 = 4_000;

/// Longest time that an independent fault lasts, in milliseconds.
const FAULT_MILLIS_MAX: u64 = 8_000;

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
    /// Ends the oldest fault. After its last one, the broker runs again.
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
    /// `yakt brokers repair`, with every loss confirmed.
    Repair {
        broker: i32,
    },
    /// An unclean election in the first partition: by `yakt partitions elect` for an odd topic, and
    /// otherwise by Kafka's tool.
    Elect {
        topic: u32,
    },
    /// `yakt elections set --rule kafka`.
    KafkaRule,
    /// Turns eligible leader replicas off, as in a cluster of Kafka 3.9.
    DropEligible,
    /// Starts a job that gives a topic a replica on every broker.
    Replicate {
        topic: u32,
    },
    /// Cancels the newest job.
    CancelJob,
    /// `yakt brokers can-stop`.
    CanStop {
        broker: i32,
    },
    Drain {
        broker: i32,
    },
    /// For this time, the Kafka address of a node leads to a host without that port.
    Misroute {
        node: u64,
        millis: u64,
    },
    /// Fills the brokers' disks to these percentages, lets them grow, and turns healing on.
    Stock {
        percents: Vec<u64>,
        /// These brokers have their second directory on a volume of its own, with this percentage.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        second_volumes: Vec<(i32, u64)>,
    },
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
    /// It receives nothing from the nodes.
    Deaf,
    /// The nodes refuse its connections, but can call it.
    Refused,
    /// It refuses the nodes' connections, but can call them.
    Refusing,
    /// Its ACLs refuse the nodes' questions about its logs.
    Forbid,
    /// It sends heartbeats, but fetches no metadata.
    Blind,
    /// It is cut off from Kafka's controllers only.
    Split,
    /// All its links are slow.
    Slow,
    /// It is cut off from the other brokers, and from Kafka's controllers.
    Isolate,
    /// Its second directory fails, until its next start.
    FailDirectory,
    /// Some or all of its directories are cordoned.
    Cordon,
    /// A broker loses unsynced messages, and its last batches of the metadata.
    LosePower,
    /// It dies, and its last directory is replaced.
    LoseDirectory,
    /// It dies, and all its directories are replaced.
    LoseDisk,
    /// It dies, and the folders of its replicas move to its other disk.
    MoveFolders,
    /// A controller loses power, and stays down after the faults.
    Bury,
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
pub(super) fn shuffled(rng: &mut SeededRng) -> Vec<i32> {
    let mut brokers: Vec<_> = (1..=BROKERS).collect();
    brokers.shuffle(rng);
    brokers
}

fn some_brokers(rng: &mut SeededRng) -> Vec<i32> {
    shuffled(rng)[..pick(rng, &[1, 2, 2, 3, 3, 3])].to_vec()
}

pub(crate) fn draw_producer(rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Operation> {
    let messages = (0..demand.duration / 500).map(|_| {
        let action = Action::Produce { topic: rng.random_range(0..TOPICS), count: 1 };
        Operation::new(rng.random_range(0..600_000), LEADER, &action)
    });
    messages.collect()
}

pub(crate) fn draw_faults(rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Operation> {
    use Fault as F;
    let all = [
        [F::Kill, F::Wipe, F::Stop, F::Pause, F::Deaf, F::Isolate, F::Blind],
        [
            F::FailDirectory,
            F::Cordon,
            F::LosePower,
            F::LoseDirectory,
            F::LoseDisk,
            F::MoveFolders,
            F::Forbid,
        ],
    ];
    let gap = spread(rng, 1_500, 15_000);
    let faults = (0..demand.duration / gap).map(|_| {
        let (broker, millis) =
            (rng.random_range(1..=BROKERS), Some(spread(rng, 10, FAULT_MILLIS_MAX)));
        let action = Action::Break { broker, fault: pick(rng, all.as_flattened()), millis };
        Operation::new(rng.random_range(0..2_000 * gap), LEADER, &action)
    });
    faults.collect()
}

/// The time from which a quorum takes changes.
pub(super) fn start_millis(participants: Participants) -> u64 {
    if participants.has_controllers { START_MILLIS } else { 0 }
}

/// Adds the topics that belong to no story, and their changes.
pub(crate) fn add_topics(schedule: &mut Schedule, participants: Participants) {
    let (rng, end) = &mut schedule.planner(0x5702_1e50);
    schedule
        .add(start_millis(participants), (0..TOPICS).map(|topic| draw_topic(rng, topic)).collect());
    for _ in 0..*end / 4_000 {
        schedule.add(rng.random_range(0..*end), vec![draw_change(rng)]);
    }
    if rng.random_ratio(1, 5) && !participants.has_upgrader {
        schedule.add(start_millis(participants) + 1_000, vec![Action::KafkaRule.into()]);
    }
    if rng.random_ratio(1, 3) && !participants.has_controllers && !participants.has_upgrader {
        schedule.add(2_000, vec![Action::DropEligible.into()]);
    }
}

/// In one run of four, a node has a wrong address for some sessions, and gets the lead.
pub(crate) fn add_wrong_address(schedule: &mut Schedule) {
    let (rng, end) = &mut schedule.planner(0x5702_1e5a);
    if rng.random_ratio(1, 4) {
        let (at, node) = (rng.random_range(0..*end), rng.random_range(1..=schedule.settings.nodes));
        let transfer = yakt_sim_engine::faults::Fault::Transfer {
            to: yakt_sim_engine::faults::Target::Node(node),
        };
        schedule.add(
            at,
            vec![
                Action::Misroute { node, millis: rng.random_range(3_000..30_000) }.into(),
                Step::Nodes(transfer),
            ],
        );
    }
}

/// Adds topics that fill the disks, and faults that last until healing has acted.
pub(crate) fn add_disks(schedule: &mut Schedule) {
    let (rng, end) = &mut schedule.planner(0x5702_1e5b);
    let heavy = HEAVY_TOPICS.map(|topic| {
        let factor = pick(rng, &[1, 2, 2, 2, 3]);
        let replicas =
            (0..rng.random_range(2..=4)).map(|_| shuffled(rng)[..factor].to_vec()).collect();
        create(topic, replicas, &[(RETENTION, "-1"), (UNCLEAN, "false"), (ISR_MIN, "1")])
    });
    let mut steps: Vec<_> = heavy.collect();
    let percent = |rng: &mut SeededRng| pick(rng, &[30, 50, 60, 70, 83, 90]);
    let percents = (1..=BROKERS).map(|_| percent(rng)).collect();
    let second = [2, 4].map(|id| rng.random_ratio(2, 3).then(|| (id, percent(rng))));
    let second_volumes = second.into_iter().flatten().collect();
    steps.push(Action::Stock { percents, second_volumes }.into());
    schedule.add(0, steps);
    for _ in 0..*end / 15_000 {
        let fault = pick(rng, &[Fault::Kill, Fault::Kill, Fault::FailDirectory, Fault::Refusing]);
        let (broker, millis) =
            (rng.random_range(1..=BROKERS), Some(rng.random_range(5_000..20_000)));
        schedule.add(
            rng.random_range(3_000..*end),
            vec![Action::Break { broker, fault, millis }.into()],
        );
    }
}

pub(crate) fn add_levels(schedule: &mut Schedule) {
    schedule.upgrade.get_or_insert_default().push(Action::RaiseLevels.into());
}

pub(super) fn create(topic: u32, replicas: Vec<Vec<i32>>, configs: &[(&str, &str)]) -> Step {
    let configs = configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Action::Create { topic, replicas, configs: configs.collect() }.into()
}

pub(super) fn configure(topic: Option<u32>, name: &str, value: &str) -> Step {
    Action::Configure { topic, name: name.to_owned(), value: value.to_owned() }.into()
}

pub(super) fn produce(topic: u32) -> Step {
    Action::Produce { topic, count: 2 }.into()
}

pub(super) fn begin(broker: i32, fault: Fault) -> Step {
    Action::Break { broker, fault, millis: None }.into()
}

pub(super) fn mend(broker: i32) -> Step {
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

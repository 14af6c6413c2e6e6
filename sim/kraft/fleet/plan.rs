//! The operations of a fleet's clients, generated from the seed.

use rand::RngExt;
use serde::{Deserialize, Serialize};
use yakt_sim_engine::load::Demand;
use yakt_sim_engine::load::operation::Operation;
use yakt_sim_engine::world::rng::{SeededRng, spread};

use super::BROKERS;

/// The number of topics that exist at the same time.
const TOPICS: u32 = 3;

/// The number of partitions of a topic.
pub(super) const PARTITIONS: u32 = 2;

/// The name prefix of topics without producers. These topics may get unclean leaders.
pub(super) const SCRATCH: &str = "scratch-";

/// Whether a topic with this name has no producers.
pub(super) fn is_scratch(topic: &str) -> bool {
    topic.starts_with(SCRATCH)
}

/// Maximum number of clients that inject faults. Each targets a separate set of brokers, so several
/// brokers can fail at the same time.
const DISTURBERS_MAX: u32 = 3;

/// Longest time that a fault of a broker lasts, in milliseconds.
const FAULT_MILLIS_MAX: u64 = 15_000;

/// Largest error of a broker's wall clock, in seconds. It exceeds every timeout of a broker.
const SHIFT_SECONDS_MAX: i32 = 3_600;

/// An operation. Numbers stand for names: topic 7 is `fleet-7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Action {
    /// A producer writes a record.
    Produce { topic: u32, partition: u32 },
    /// A consumer reads committed records, starting shortly before the last record that any client
    /// saw.
    Consume { topic: u32, partition: u32 },
    /// An operator creates a topic.
    Create { topic: u32 },
    /// An operator deletes a topic.
    Delete { topic: u32 },
    /// An operator moves a partition to three consecutive brokers, starting at `first`.
    Move { topic: u32, partition: u32, first: u32 },
    /// An operator cancels such a move.
    Cancel { topic: u32, partition: u32 },
    /// An operator restores the preferred leaders of a topic.
    Elect { topic: u32 },
    /// An operator sets the retention time of a topic.
    Configure { topic: u32, millis: u32 },
    /// A tool sends one of the requests of [`calls`](super::calls).
    Call { number: u32 },
    /// A tool reads the records of a topic.
    Watch { topic: u32 },
    /// A tool watches the records with a filter that `number` selects.
    Follow { number: u32 },
    /// A tool creates a topic with a unique name, to test the statements of the library's client.
    Mark { number: u32 },
    /// A broker dies, and starts again.
    Kill { broker: u32, millis: u64 },
    /// A broker loses its power and its disk, and starts again with an empty one.
    LoseDisk { broker: u32, millis: u64 },
    /// A broker is suspended.
    Pause { broker: u32, millis: u64 },
    /// A broker is cut off from the nodes.
    CutFromNodes { broker: u32, millis: u64 },
    /// A broker is cut off from the other brokers.
    CutFromBrokers { broker: u32, millis: u64 },
    /// The wall clock of a broker is wrong by this many seconds.
    ShiftClock { broker: u32, seconds: i32 },
    /// A broker makes a controlled shutdown, and starts again.
    Stop { broker: u32, millis: u64 },
}

/// The serialized form of an operation in a schedule.
#[derive(Serialize, Deserialize)]
pub(super) struct Planned {
    /// The operation.
    pub(super) fleet: Action,
}

/// Generates each client's operations. One client acts as an operator, and one as a tool. The
/// others produce and consume, or inject faults.
pub(crate) fn draw(rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>> {
    let micros = demand.duration * 1_000;
    let mut plans = vec![
        draw_client(rng, micros, (300_000, 5_000_000), demand, operate),
        draw_client(rng, micros, (100_000, 2_000_000), demand, explore),
    ];
    // The first topics exist as soon as enough brokers are active.
    let create = |topic| Operation::new(0, 1, &Planned { fleet: Action::Create { topic } });
    plans[0].splice(0..0, (0..TOPICS).map(create));
    let disturbers = rng.random_range(1..=DISTURBERS_MAX);
    for number in 0..disturbers {
        let own: Vec<_> = (1..=BROKERS).filter(|id| id % disturbers == number).collect();
        let disturb = |rng: &mut SeededRng| disturb(rng, &own);
        plans.push(draw_client(rng, micros, (1_000_000, 20_000_000), demand, disturb));
    }
    for _ in 0..rng.random_range(1..=4) {
        plans.push(draw_client(rng, micros, (20_000, 1_000_000), demand, write_or_read));
    }
    plans.push(draw_client(rng, micros, (5_000_000, 100_000_000), demand, shift_clock));
    plans.push(draw_client(rng, micros, (500_000, 3_000_000), demand, use_client));
    plans
}

fn draw_client(
    rng: &mut SeededRng,
    micros: u64,
    pauses: (u64, u64),
    demand: &Demand<'_>,
    action: impl Fn(&mut SeededRng) -> Action,
) -> Vec<Operation> {
    let pause = spread(rng, pauses.0, pauses.1);
    let count = usize::try_from(micros / pause).unwrap_or(usize::MAX).min(demand.operations_max);
    let draw = |_| {
        let (pause, fleet) = (rng.random_range(0..2 * pause), action(rng));
        Operation::new(pause, 1, &Planned { fleet })
    };
    (0..count).map(draw).collect()
}

fn write_or_read(rng: &mut SeededRng) -> Action {
    let (topic, partition) = (rng.random_range(0..TOPICS), rng.random_range(0..PARTITIONS));
    if rng.random_range(0..4) == 0 {
        Action::Consume { topic, partition }
    } else {
        Action::Produce { topic, partition }
    }
}

fn operate(rng: &mut SeededRng) -> Action {
    let (topic, partition) = (rng.random_range(0..TOPICS), rng.random_range(0..PARTITIONS));
    match rng.random_range(0..15) {
        0 => Action::Delete { topic },
        1..=3 => Action::Create { topic },
        4..=5 => Action::Configure { topic, millis: rng.random_range(1..=u32::MAX >> 1) },
        6..=8 => Action::Cancel { topic, partition },
        9..=12 => Action::Move { topic, partition, first: rng.random_range(1..=BROKERS) },
        _ => Action::Elect { topic },
    }
}

fn explore(rng: &mut SeededRng) -> Action {
    if rng.random_range(0..30) == 0 {
        return Action::Watch { topic: rng.random_range(0..TOPICS) };
    }
    Action::Call { number: rng.random() }
}

fn use_client(rng: &mut SeededRng) -> Action {
    let number = rng.random();
    if rng.random_bool(0.5) { Action::Follow { number } } else { Action::Mark { number } }
}

fn shift_clock(rng: &mut SeededRng) -> Action {
    let broker = rng.random_range(1..=BROKERS);
    Action::ShiftClock { broker, seconds: rng.random_range(-SHIFT_SECONDS_MAX..=SHIFT_SECONDS_MAX) }
}

fn disturb(rng: &mut SeededRng, brokers: &[u32]) -> Action {
    let broker = brokers[rng.random_range(0..brokers.len())];
    let millis = spread(rng, 100, FAULT_MILLIS_MAX);
    match rng.random_range(0..12) {
        0..=2 => Action::Kill { broker, millis },
        10..=11 => Action::LoseDisk { broker, millis },
        3..=4 => Action::Pause { broker, millis },
        5 => Action::CutFromNodes { broker, millis },
        6..=7 => Action::CutFromBrokers { broker, millis },
        _ => Action::Stop { broker, millis },
    }
}

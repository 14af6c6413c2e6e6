//! Clients of the metadata service.
//!
//! | module | subject |
//! |---|---|
//! | [`plan`] | the operations of clients, and their usual mix |
//! | `rare` | rare operations, and other forms of the usual ones |
//! | `bad` | requests that break the contract, each with the expected refusal |
//! | `request` | the HTTP request of each write |
//! | `session` | one client, and the answers that it remembers |

use std::time::Duration;

use rand::RngExt;
use yakt_cluster::node::NodeId;

use self::plan::{Action, Operation, Shape};
pub(super) use self::session::Session;
use yakt_sim_engine::load::{Demand, RUSH_OPERATIONS, STEADY_OPERATIONS, operation};
use yakt_sim_engine::world::rng::{SeededRng, spread};

pub(super) mod bad;
pub mod plan;
mod rare;
mod request;
mod session;

/// Number of topics in a state of one megabyte. Each of them has a name of 249 bytes.
const LARGE_TOPICS: u16 = 4_200;

/// The number of the first of these topics. All other topics have lower numbers.
const LARGE_FIRST: u32 = 4_000_000;

/// Largest number of operations that are generated for one client of the steady mix. Only the first
/// [`STEADY_OPERATIONS`] are executed.
const HOUR_OPERATIONS: usize = 20_000;

/// Largest number of polls of one poller.
const POLLS_MAX: usize = 200;

/// Generates the operations of all clients of a run.
pub(super) fn draw(rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<operation::Operation>> {
    let Demand { duration, rushes, operations_max, nodes } = *demand;
    let weights = std::array::from_fn(|family| {
        // Each family of operations, except topics and reads, is disabled in a quarter of the runs.
        let off = family != 0 && family != 5 && rng.random_range(0..4) == 0;
        if off { 0 } else { rng.random_range(1..10) }
    });
    let crowd = rng.random_range(8..=24);
    let (clients, pause, operations_max) = if rushes.is_empty() {
        (rng.random_range(1..=5), spread(rng, 2_000, 200_000), operations_max)
    } else {
        (crowd, spread(rng, 100, 4_000), (RUSH_OPERATIONS / crowd).max(rushes.len()))
    };
    let shape = Shape {
        clients,
        duration: duration * 1_000,
        pause,
        operations_max,
        nodes,
        rushes: rushes.iter().map(|at| at * 1_000).collect(),
        brokers: u32::try_from(spread(rng, 1, 12)).unwrap_or(12),
        weights,
        keyed: rng.random_range(0..=100),
        stale: rng.random_range(0..40),
    };
    let mut clients = shape.draw(rng);
    clients.push(draw_poller(rng, duration, nodes));
    clients.iter().map(|client| client.iter().map(Into::into).collect()).collect()
}

/// Generates a steady mix of all operations.
pub(super) fn draw_steady(
    rng: &mut SeededRng,
    clients: usize,
    nodes: NodeId,
) -> Vec<Vec<operation::Operation>> {
    let hour = u64::try_from(Duration::from_hours(1).as_micros()).unwrap_or(u64::MAX);
    let shape = Shape::steady(clients, hour, nodes);
    let clients = Shape { operations_max: HOUR_OPERATIONS, ..shape }.draw(rng);
    let untyped =
        |client: &Vec<Operation>| client.iter().take(STEADY_OPERATIONS).map(Into::into).collect();
    clients.iter().map(untyped).collect()
}

/// Generates a client that only polls for changes. Its pauses last from half a second to 15
/// minutes.
fn draw_poller(rng: &mut SeededRng, duration: u64, nodes: NodeId) -> Vec<Operation> {
    let (mut operations, mut elapsed) = (Vec::new(), 0);
    let brokers = rng.random_bool(0.5);
    while elapsed < duration && operations.len() < POLLS_MAX {
        let pause = spread(rng, 500, 900_000.min(duration / 2).max(1_000));
        elapsed += pause;
        operations.push(Operation {
            pause: pause * 1_000,
            not_before: 0,
            node: rng.random_range(1..=nodes),
            keyed: false,
            once: false,
            stale: rng.random_range(0..6) == 0,
            action: Action::Poll { brokers, diff: rng.random_range(0..10) != 0 },
        });
    }
    operations
}

/// Adds a client that creates [`LARGE_TOPICS`] topics.
pub(super) fn enlarge(
    rng: &mut SeededRng,
    clients: &mut Vec<Vec<operation::Operation>>,
    nodes: NodeId,
) {
    for operation in clients.iter_mut().flatten() {
        let mut typed = Operation::from(&*operation);
        // The recorded history keeps every answer. To limit its size, all polls ask for diffs
        // instead of the whole state.
        if let Action::Poll { diff, .. } = &mut typed.action {
            *diff = true;
            *operation = (&typed).into();
        }
    }
    let bulk = Operation {
        pause: 0,
        not_before: 0,
        node: rng.random_range(1..=nodes),
        keyed: false,
        once: false,
        stale: false,
        action: Action::Bulk { first: LARGE_FIRST, count: LARGE_TOPICS },
    };
    clients.push(vec![(&bulk).into()]);
}

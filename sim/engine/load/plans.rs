//! Generates the number of clients, and the times and nodes of their operations.

use rand::RngExt;
use yakt_cluster::node::NodeId;

use super::operation::{LEADER, Operation};
use super::{Demand, RUSH_OPERATIONS, STEADY_OPERATIONS};
use crate::world::rng::{SeededRng, spread};

/// Mean pause of a client between two operations of a steady load, in microseconds.
const STEADY_PAUSE: u64 = 30_000;

/// Generates an operation with the given pause and node.
type Next<'a> = &'a mut dyn FnMut(&mut SeededRng, u64, NodeId) -> Operation;

/// See [`Clients::draw`](super::Clients::draw).
pub(crate) fn draw(
    rng: &mut SeededRng,
    demand: &Demand<'_>,
    next: Next<'_>,
) -> Vec<Vec<Operation>> {
    let Demand { duration, rushes, operations_max, nodes } = *demand;
    if rushes.is_empty() {
        let (clients, pause) = (rng.random_range(1..=5), spread(rng, 2_000, 200_000));
        let fit = usize::try_from(duration * 1_000 / pause).unwrap_or(usize::MAX);
        let count = fit.min(operations_max);
        return (0..clients).map(|_| draw_client(rng, (count, pause), nodes, next)).collect();
    }
    let (clients, pause) = (rng.random_range(8..=24), spread(rng, 100, 4_000));
    let in_rush = (RUSH_OPERATIONS / clients / rushes.len()).max(1);
    let mut draw_rushing = |_| {
        let mut operations = draw_client(rng, (in_rush * rushes.len(), pause), nodes, next);
        for (rush, at) in operations.chunks_mut(in_rush).zip(rushes) {
            rush[0].not_before = at * 1_000 + rush[0].pause;
            // Half of the operations go to the leader, because most faults affect it.
            rush.iter_mut().step_by(2).for_each(|operation| operation.node = LEADER);
        }
        operations
    };
    (0..clients).map(&mut draw_rushing).collect()
}

/// See [`Clients::draw_steady`](super::Clients::draw_steady).
pub(crate) fn draw_steady(
    rng: &mut SeededRng,
    clients: usize,
    nodes: NodeId,
    next: Next<'_>,
) -> Vec<Vec<Operation>> {
    let many = (STEADY_OPERATIONS, STEADY_PAUSE);
    (0..clients).map(|_| draw_client(rng, many, nodes, next)).collect()
}

/// `count` operations with the mean `pause`.
pub(crate) fn draw_client(
    rng: &mut SeededRng,
    (count, pause): (usize, u64),
    nodes: NodeId,
    next: Next<'_>,
) -> Vec<Operation> {
    let draw = |_| {
        let (pause, node) = (rng.random_range(0..2 * pause), rng.random_range(1..=nodes));
        next(rng, pause, node)
    };
    (0..count).map(draw).collect()
}

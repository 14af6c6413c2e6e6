//! Clients of the whole HTTP API.

use yakt_sim_engine::load::Demand;
use yakt_sim_engine::world::rng::SeededRng;

use super::{Actor, NewClient, Part, Plans};
use crate::participants::Participants;
use crate::{contract, workload};

/// Largest number of operations beside brokers. Their checks read the whole state after each
/// command, so a large state makes a run slow.
const SHARED_OPERATIONS_MAX: usize = 500;

pub(crate) struct Clients;

impl Actor for Clients {
    fn join(&self, participants: &mut Participants) {
        participants.has_clients = true;
    }

    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>, others: Participants) -> Plans {
        let plans = workload::draw(rng, demand);
        if others.has_only_clients() {
            return plans;
        }
        let each = SHARED_OPERATIONS_MAX / plans.len();
        plans.into_iter().map(|plan| plan.into_iter().take(each).collect()).collect()
    }

    fn part(&self, client: &mut NewClient<'_>) -> Option<Part> {
        let session =
            Box::new(workload::Session::new(client.number, client.http(), client.cluster.clone()));
        Some(Part { keys: &[], session })
    }

    fn points_due(&self, seeds: u64, others: Participants) -> Vec<String> {
        if others.has_only_clients() { contract::due_in_swarm(seeds) } else { Vec::new() }
    }
}

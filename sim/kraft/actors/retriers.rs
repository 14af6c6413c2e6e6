//! Clients that repeat keyed writes.

use yakt_sim_engine::load::Demand;
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::world::rng::SeededRng;

use super::{Actor, NewClient, Part, Plans};
use crate::participants::Participants;
use crate::retries;

pub(crate) struct Retriers;

impl Actor for Retriers {
    fn join(&self, participants: &mut Participants) {
        participants.has_retriers = true;
    }

    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>, _: Participants) -> Plans {
        retries::draw(rng, demand)
    }

    fn part(&self, client: &mut NewClient<'_>) -> Option<Part> {
        let session = Box::new(retries::Player::new(client.http(), client.cluster));
        Some(Part { keys: &retries::KEYS, session })
    }

    fn points(&self, exchanges: &[Exchange]) -> Vec<String> {
        retries::points(exchanges)
    }

    fn points_due(&self, seeds: u64, _: Participants) -> Vec<String> {
        retries::points_due(seeds)
    }
}

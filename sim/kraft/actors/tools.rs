//! Kafka's tools. They need [its brokers](super::Brokers).

use std::sync::Arc;

use yakt_sim_engine::load::Demand;
use yakt_sim_engine::world::rng::SeededRng;

use super::{Actor, NewClient, Part, Plans};
use crate::kafka::check::protocol;
use crate::kafka::tools;
use crate::participants::Participants;

pub(crate) struct Tools;

impl Actor for Tools {
    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>, _: Participants) -> Plans {
        tools::draw(rng, demand)
    }

    fn part(&self, client: &mut NewClient<'_>) -> Option<Part> {
        let session =
            Box::new(tools::Tool::new(client.http(), Arc::clone(&client.broker_driver().site)));
        Some(Part { keys: &[], session })
    }

    fn points_due(&self, seeds: u64, others: Participants) -> Vec<String> {
        if others.has_controllers { Vec::new() } else { protocol::points_due(seeds) }
    }
}

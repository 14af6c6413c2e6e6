//! Kafka's own controllers, with their clients. They need [its brokers](super::Brokers). The nodes
//! begin as their shadow.

use yakt_sim_engine::faults::Schedule;
use yakt_sim_engine::load::Demand;
use yakt_sim_engine::world::rng::SeededRng;

use super::{Actor, NewClient, Part, Plans};
use crate::kafka::takeover::{Writer, plan};
use crate::participants::Participants;

pub(crate) struct Controllers;

impl Actor for Controllers {
    fn join(&self, participants: &mut Participants) {
        participants.has_controllers = true;
    }

    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>, _: Participants) -> Plans {
        vec![plan::draw_writer(rng, demand)]
    }

    fn extend(&self, schedule: &mut Schedule, _: Participants) {
        plan::add_objects(schedule);
    }

    fn part(&self, client: &mut NewClient<'_>) -> Option<Part> {
        let session = Box::new(Writer::new(&client.env, &client.broker_driver().site));
        Some(Part { keys: &["via"], session })
    }
}

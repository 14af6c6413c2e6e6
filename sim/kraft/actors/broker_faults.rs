//! Faults of [Kafka's brokers](super::Brokers), and the stories in which they endanger messages.

use yakt_sim_engine::faults::Schedule;
use yakt_sim_engine::load::Demand;
use yakt_sim_engine::world::rng::SeededRng;

use super::{Actor, Plans};
use crate::kafka::{plan, stories};
use crate::participants::Participants;

pub(crate) struct BrokerFaults;

impl Actor for BrokerFaults {
    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>, _: Participants) -> Plans {
        vec![plan::draw_faults(rng, demand)]
    }

    fn extend(&self, schedule: &mut Schedule, others: Participants) {
        stories::add(schedule, others);
    }
}

//! Kafka's brokers, with topics and producers.

use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::faults::Schedule;
use yakt_sim_engine::load::Demand;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::world::rng::SeededRng;

use super::{Actor, NewClient, Part, Plans};
use crate::check::BrokerJudge;
use crate::kafka::check::Judges;
use crate::kafka::{Player, StepDrivers, plan};
use crate::participants::{BrokerKind, Participants};

pub(crate) struct Brokers;

impl Actor for Brokers {
    fn join(&self, participants: &mut Participants) {
        participants.brokers = Some(BrokerKind::Kafka);
    }

    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>, _: Participants) -> Plans {
        vec![plan::draw_producer(rng, demand)]
    }

    fn extend(&self, schedule: &mut Schedule, others: Participants) {
        plan::add_topics(schedule, others);
        plan::add_wrong_address(schedule);
    }

    fn judge(&self, others: Participants) -> Option<Box<dyn BrokerJudge>> {
        Some(Box::new(Judges::new(others)))
    }

    fn begin(&self, cluster: &Cluster, others: Participants) {
        StepDrivers::begin(cluster, others);
    }

    fn part(&self, client: &mut NewClient<'_>) -> Option<Part> {
        let session = Box::new(Player(client.broker_driver()));
        Some(Part { keys: &["produce", "break"], session })
    }

    fn end<'a>(&self, cluster: &'a Cluster, _: Participants) -> Pinned<'a, Result<(), Violation>> {
        Box::pin(async { cluster.attached::<StepDrivers>().end().await })
    }
}

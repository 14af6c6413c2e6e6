//! Brokers that use the library's client, with their producers, consumers and faults.

use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::load::Demand;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::world::rng::SeededRng;

use super::{Actor, NewClient, Part, Plans};
use crate::check::BrokerJudge;
use crate::participants::{BrokerKind, Participants};
use crate::{contract, fleet};

pub(crate) struct Fleet;

impl Actor for Fleet {
    fn join(&self, participants: &mut Participants) {
        participants.brokers = Some(BrokerKind::Fleet);
    }

    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>, _: Participants) -> Plans {
        fleet::plan::draw(rng, demand)
    }

    fn judge(&self, _: Participants) -> Option<Box<dyn BrokerJudge>> {
        Some(Box::new(fleet::judge::FleetJudge::default()))
    }

    fn begin(&self, cluster: &Cluster, others: Participants) {
        fleet::Fleet::begin(cluster, others);
    }

    fn part(&self, client: &mut NewClient<'_>) -> Option<Part> {
        let session =
            Box::new(fleet::session::Player::new(client.http(), client.cluster.attached()));
        Some(Part { keys: &["fleet"], session })
    }

    fn end<'a>(
        &self,
        cluster: &'a Cluster,
        others: Participants,
    ) -> Pinned<'a, Result<(), Violation>> {
        Box::pin(cluster.attached::<fleet::Fleet>().end(others))
    }

    fn points_due(&self, seeds: u64, others: Participants) -> Vec<String> {
        if others.has_clients { Vec::new() } else { contract::due_in_fleet(seeds) }
    }
}

//! The fleet as the brokers of [jobs](crate::jobs).

use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::cluster::service::Pinned;

use super::{BROKERS, Fleet, broker, end};
use crate::jobs::Brokers;

impl Brokers for Fleet {
    fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    fn count(&self) -> u32 {
        BROKERS
    }

    fn has_messages(&self, topic: &str) -> bool {
        topic.starts_with("fleet-")
    }

    fn set_down(&self, id: u32, is_down: bool) {
        if is_down { self.cluster.world().kill(&broker::host(id)) } else { self.start(id) }
    }

    fn repair(&self) -> Pinned<'_, Result<(), String>> {
        (1..=BROKERS).for_each(|id| self.start(id));
        Box::pin(async { end::repair(self).map(drop) })
    }
}

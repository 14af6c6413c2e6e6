//! Kafka's brokers as those of [jobs](crate::metadata::jobs).

use super::super::ledger::DATA;
use super::super::plan::Fault;
use super::super::site::BROKERS;
use super::Crew;
use crate::cluster::Cluster;
use crate::cluster::service::Pinned;
use crate::metadata::actor::Actor;
use crate::metadata::jobs::Brokers;

impl Brokers for Crew {
    fn cluster(&self) -> &Cluster {
        &self.site.cluster
    }

    fn count(&self) -> u32 {
        BROKERS.cast_unsigned()
    }

    fn has_messages(&self, topic: &str) -> bool {
        topic.starts_with(DATA)
    }

    fn has_small_disks(&self) -> bool {
        self.site.actors.contains(&Actor::Healer)
    }

    fn is_stocked(&self) -> bool {
        !self.has_small_disks() || self.growth.lock().is_some()
    }

    fn set_down(&self, id: u32, is_down: bool) {
        match is_down {
            _ if self.is_reserved() => {}
            true => self.begin(id.cast_signed(), Fault::Kill),
            false => self.mend(id.cast_signed(), Some(Fault::Kill)),
        }
    }

    fn repair(&self) -> Pinned<'_, Result<(), String>> {
        Box::pin(async { self.repair_partitions(false).await.map(drop) })
    }
}

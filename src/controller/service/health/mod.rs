//! The health of the whole cluster.

use std::time::Duration;

use futures_util::future::join;
use yakt_cluster::env::Env;
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::node::{Consistency, ReadError};
use yakt_metadata::PartitionKey;

use super::Service;
use super::deadline::Deadline;
use super::migration::status;
use super::plans::BRIEF_PATIENCE;
use crate::api::{DiskList, Health};

mod findings;
pub(super) mod problems;
mod warnings;

/// Longest wait for the brokers' disks. A late answer serves the next request.
const PATIENCE: Duration = Duration::from_secs(1);

impl<E: Env> Service<E> {
    /// The numbers of brokers and partitions that need attention. Costs O(brokers), and in Kafka
    /// mode also O(configs + ACLs). It waits at most a second for the brokers' disks, and for a look
    /// at all partitions.
    pub(crate) async fn health(&self, consistency: Consistency) -> Result<Health, ReadError> {
        let deadline = Deadline::from_now();
        let state = &self.read_with_time(consistency).await?.state;
        let inspection = self.planner().inspect(state, PATIENCE.min(deadline.left()));
        let (report, inspection) =
            join(self.report_for_health(state, consistency, &deadline), inspection).await;
        step_aside(problems::take_long(state)).await;
        let fenced = state.brokers().filter(|it| !it.fields.is_active());
        let troubles = state.partition_troubles();
        Ok(Health {
            offset: state.last_stamp(),
            brokers: state.brokers().count(),
            fenced_brokers: fenced.map(|it| it.fields.broker_id).collect(),
            topics: state.topic_count(),
            partitions: state.partition_count(),
            offline: troubles.offline,
            under_replicated: troubles.under_replicated,
            below_min_isr: state.min_isr().below_count(),
            assumed_min_isr: state.min_isr().assumed(),
            unbalanced: troubles.unbalanced,
            moving: troubles.moving,
            awaited_brokers: problems::awaited_brokers(state).collect(),
            election_rule: state.kafka().map(|_| state.election_rule()),
            problems: problems::all(state, report.as_ref()),
            warnings: inspection.warnings(state),
            migration: status::migration(state, report.as_ref()),
        })
    }

    /// The log directories of the brokers that answer within a second, and the brokers that lack
    /// room for a copy of `partition`.
    pub(crate) async fn disks(
        &self,
        partition: Option<PartitionKey>,
        consistency: Consistency,
    ) -> Result<DiskList, ReadError> {
        let deadline = Deadline::<E>::from_now();
        let state = &self.read_with_time(consistency).await?.state;
        let inspection = self.planner().inspect(state, PATIENCE.min(deadline.left())).await;
        let (directories, unchecked) = (inspection.directories(), inspection.volumes.silence());
        let mut too_full = Vec::new();
        if let Some(key) = partition {
            let room =
                self.planner().room(self.node(), BRIEF_PATIENCE.min(deadline.left())).await?;
            too_full = room.too_full_for(state, key);
        }
        Ok(DiskList { offset: state.last_stamp(), directories, unchecked, too_full })
    }
}

//! The health of the whole cluster.

use super::Service;
use super::deadline::Deadline;
use super::migration::status;
use crate::env::Env;
use crate::http::sharing::step_aside;
use crate::kraft::api::Health;
use crate::node::{Consistency, ReadError};

pub(super) mod problems;

impl<E: Env> Service<E> {
    /// The numbers of brokers and partitions that need attention. Costs O(brokers), and in Kafka
    /// mode also O(configs + ACLs).
    ///
    /// # Errors
    ///
    /// See [`ReadError`].
    pub async fn health(&self, consistency: Consistency) -> Result<Health, ReadError> {
        let deadline = Deadline::from_now();
        let state = &self.read_with_time(consistency).await?.state;
        let report = self.report_for_health(state, consistency, &deadline).await;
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
            below_min_isr: state.below_min_isr_count(),
            assumed_min_isr: state.assumed_min_isr(),
            unbalanced: troubles.unbalanced,
            moving: troubles.moving,
            awaited_brokers: problems::awaited_brokers(state).collect(),
            problems: problems::all(state, report.as_ref()),
            migration: status::migration(state, report.as_ref()),
        })
    }
}

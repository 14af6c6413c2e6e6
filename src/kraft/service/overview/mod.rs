//! The health of the whole cluster, plans for moves, and repairs.
//!
//! | file | job |
//! |---|---|
//! | `planner`, `plan`, `layout` | the goal of a plan; its input and output; the choice of brokers |
//! | `survey`, `sizes` | asks the brokers for their disks; computes sizes and room |
//! | `remedy`, `repair` | the loss of each offline partition; the steps of a repair |

use super::Service;
use super::migration::status;
use super::write::Deadline;
use crate::env::Env;
use crate::http::sharing::step_aside;
use crate::kraft::api::Health;
use crate::node::{Consistency, ReadError};

mod layout;
mod plan;
mod planner;
pub(super) mod problems;
mod remedy;
mod repair;
mod sizes;
mod survey;

pub(crate) use self::planner::{FULL_PATIENCE, Planner};
#[cfg(feature = "kafka")]
pub(crate) use self::{
    sizes::{Disks, Volume},
    survey::{LogName, Reach},
};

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
        let report = self.leaders_report(state, consistency, &deadline).await;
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

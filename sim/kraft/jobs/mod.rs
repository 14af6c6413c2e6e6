//! Drains, rebalances and changes of the replication factor, for the scenarios with brokers.
//!
//! The [model](yakt_sim_model::jobs) judges each command, and the oracle judges each answer.
//!
//! | module | content |
//! |---|---|
//! | `operator` | the clients that start, steer and disturb jobs |
//! | `requests` | their requests |
//! | `end` | the checks after the faults |

use std::time::Duration;

pub(super) use self::end::{ask, finish, wind_up};
pub(super) use self::operator::{Operator, extend, extend_for_healing};
pub(super) use self::requests::steer;
use yakt_sim_engine::check::nanos;
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_model::Model;
use yakt_sim_model::jobs::Promises;

use super::check::oracle::Oracle;
use super::check::with_oracle;

mod end;
mod operator;
mod requests;
#[cfg(test)]
mod tests;

/// A throttled follower fetches during one in three periods of this length.
const THROTTLE_PERIOD: Duration = Duration::from_millis(600);

/// The number of seeds within which every rare event of jobs must happen.
const COVERAGE_SEEDS: u64 = 100;

/// The brokers of a scenario.
pub(super) trait Brokers: Send + Sync {
    fn cluster(&self) -> &Cluster;

    /// The brokers that store messages have the ids from 1 to this number.
    fn count(&self) -> u32;

    /// Whether producers write to this topic.
    fn has_messages(&self, topic: &str) -> bool;

    /// Whether the disks can fill up. Among faults, a manual move might meet no node that knows them.
    fn has_small_disks(&self) -> bool {
        false
    }

    /// Whether the data is in place that the jobs are to move.
    fn is_stocked(&self) -> bool {
        true
    }

    /// The model after the last command.
    fn model(&self) -> Model {
        with_oracle(self.cluster(), Oracle::model)
    }

    /// Kills broker `id`, or ends that fault.
    fn set_down(&self, id: u32, is_down: bool);

    /// Does the next repair after the faults. The error is a broker or replica that is not back.
    fn repair(&self) -> Pinned<'_, Result<(), String>>;
}

/// The rare events that a sweep of `seeds` seeds must reach.
pub(super) fn points_due(seeds: u64) -> Vec<String> {
    if seeds < COVERAGE_SEEDS { Vec::new() } else { Promises::EVENTS.map(str::to_owned).into() }
}

/// Whether a new replica on `broker` must not fetch now. `list` has its topic's throttled followers.
/// Simulated logs are short, so only this delay lets faults meet a move.
pub(super) fn is_held_back(list: &str, partition: u32, broker: u32) -> bool {
    let period = u128::from(nanos()) / THROTTLE_PERIOD.as_nanos() + u128::from(broker);
    let item = format!("{partition}:{broker}");
    !period.is_multiple_of(3) && list.split(',').any(|it| it == "*" || it == item)
}

//! Commands about the metadata: brokers, topics, partitions, configs and features.

use yakt_cli::common::{Args, Common};
use yakt_cli::{Failure, print, table};
use yakt_metadata::BrokerId;

use super::counted;

pub(super) mod brokers;
mod can_stop;
pub(super) mod configs;
mod cordons;
mod elect;
pub(super) mod election_rule;
pub(super) mod features;
mod folders;
pub(super) mod guard_rails;
pub(super) mod heal;
pub(super) mod history;
pub(super) mod jobs;
pub(super) mod kafka;
mod listing;
pub(super) mod migration;
mod moments;
pub(super) mod moves;
pub(super) mod partitions;
mod plan;
mod repair;
pub(super) mod topics;
mod unclean;
mod users;
pub(super) mod watch;

/// `1,2,3`, or `-` for an empty list.
pub(super) fn ids(brokers: &[BrokerId]) -> String {
    if brokers.is_empty() {
        return "-".to_owned();
    }
    brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

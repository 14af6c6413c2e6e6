//! The steps of an operator, and of the hosts that a service brings along, such as Kafka's brokers.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use yakt_cluster::node::NodeId;

use super::Fault;

/// One of several steps. Durations are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// A pause.
    Wait(u64),
    /// A fault of the nodes or of their clients.
    Nodes(Fault),
    /// A step in a form that only the service knows, such as a fault of a broker.
    Service(Value),
    /// The command with this index in the report is proposed, `at` this time or later.
    Recorded { index: u64, at: u64 },
    /// The operator downloads a backup.
    Backup,
    /// The node gets the earlier program or the present one, and `restart` ends its process. With
    /// `lags`, it stays down until it needs a snapshot.
    Install { node: NodeId, is_previous: bool, restart: Fault, lags: bool },
    /// The operator asks node `at` for the activation as soon as `node` runs the earlier program,
    /// or holds its version. The others then still remember that node's last report.
    AskEarly { node: NodeId, at: NodeId },
    /// From its next start on, the node holds the version of the earlier program, or no version.
    HoldVersion { node: NodeId, holds: bool },
    /// The operator asks one node after the other, or waits, until the new version is active.
    Activate { first: NodeId, meanwhile: Option<Replacement> },
}

/// A node is removed after the time `early`, and its successor starts `away` later. With
/// `is_previous`, the successor has the earlier program for the time `stay`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    pub(super) node: NodeId,
    pub(super) is_previous: bool,
    pub(super) early: u64,
    pub(super) away: u64,
    pub(super) stay: u64,
}

impl Step {
    /// The fault that this step injects, if any.
    pub(super) const fn fault(&self) -> Option<&Fault> {
        match self {
            Self::Nodes(fault) | Self::Install { restart: fault, .. } => Some(fault),
            _ => None,
        }
    }
}

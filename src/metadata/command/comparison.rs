//! The command for elections that may lose messages. Its proposer has asked the brokers for their
//! logs, which a machine cannot do.

use std::fmt;

use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;

use super::PartitionRepair;
use crate::{BrokerId, PartitionId, Uuid};

/// The leaders that a node has chosen for offline partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChosenLeaders {
    pub cause: ElectionCause,
    /// The cluster time before the questions. A choice is void if a replica's broker has changed since.
    pub asked: Timestamp,
    pub choices: Vec<ChosenLeader>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ElectionCause {
    /// The controller's own rules call for it.
    Automatic,
    /// An operator has asked for these partitions. Some may have no choice.
    Request(Vec<(Uuid, PartitionId)>),
    /// An operator has given up brokers.
    Repair,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChosenLeader {
    #[serde(rename = "revival")]
    pub repair: PartitionRepair,
    /// The answers of the running replicas, for the history. The leader's comes first.
    pub logs: Vec<(BrokerId, Option<LogEnd>)>,
    /// Whether every replica has answered, and the leader's log is the newest and not empty.
    pub is_proven: bool,
}

/// The end of a replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEnd {
    /// The leader epoch of the last batch. `None` if the log is new, or retention has emptied it.
    pub epoch: Option<u32>,
    /// The offset after the last message.
    pub offset: u64,
}

impl fmt::Display for LogEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.epoch, self.offset) {
            (_, 0) => f.write_str("an empty log"),
            (Some(epoch), offset) => write!(f, "epoch {epoch}, offset {offset}"),
            (None, offset) => write!(f, "no message left, offset {offset}"),
        }
    }
}

/// A fetch which shows whether a broker has followed another history than the rescued one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DivergentFetch {
    /// Its metadata has records that the rescue lacked.
    Ahead,
    /// Its metadata comes from another rescue.
    OtherRescue,
    /// It starts without its former metadata.
    Reset,
    /// The rescue did not see its folder, but it has since read records of this history.
    Follows,
}

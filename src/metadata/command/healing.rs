//! Commands about healing, and the goals that mend one kind of harm. All need version 4.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::BrokerId;

/// The only replicas that a drain or a rebalance moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[schema(examples("failed_directory"))]
#[serde(rename_all = "snake_case")]
pub enum JobScope {
    /// For a drain: those of a broker that is down. The job ends if the broker returns.
    DownBroker,
    /// For a drain: those in a failed log directory.
    FailedDirectory,
    /// For a drain: enough of them to make room on a nearly full disk.
    FullDisk,
    /// For a rebalance: those that share a rack, although the partition could use another one.
    Racks,
}

impl JobScope {
    pub(crate) const OF_BROKERS: [Self; 3] =
        [Self::DownBroker, Self::FailedDirectory, Self::FullDisk];

    /// The name in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::DownBroker => "down_broker",
            Self::FailedDirectory => "failed_directory",
            Self::FullDisk => "full_disk",
            Self::Racks => "racks",
        }
    }
}

/// One harm that healing can mend. Only [`JobScope::Racks`] has no broker.
pub type Harm = (JobScope, Option<BrokerId>);

/// The goal of a job that moves only the replicas of a scope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScopedGoal {
    pub scope: JobScope,
    /// Empty for [`JobScope::Racks`].
    pub brokers: BTreeSet<BrokerId>,
    /// Whether the leader has started the job by itself.
    pub is_automatic: bool,
}

/// Operators send the first change, and the leader sends the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HealChange {
    Alter(HealSettings),
    /// Starts an automatic job. It is refused if healing must leave one of its harms alone.
    Start {
        scope: JobScope,
        brokers: BTreeSet<BrokerId>,
        reason: String,
    },
    /// Stores why healing does not act.
    Note {
        hold: Option<String>,
        /// The harms for which no move is possible, each with the reason.
        obstacles: BTreeMap<Harm, String>,
        /// The harms of cancelled jobs that are gone.
        gone: BTreeSet<Harm>,
    },
}

/// An operator's change. An absent value stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealSettings {
    pub is_on: Option<bool>,
    pub after_ms: Option<u32>,
    /// Bytes per second. 0 removes the throttle.
    pub throttle: Option<u64>,
    pub max_moves: Option<u16>,
    /// 0 restores the default.
    pub max_down: Option<u16>,
    pub begin_maintenance: BTreeSet<BrokerId>,
    pub end_maintenance: BTreeSet<BrokerId>,
    /// Whether healing may start the jobs again that operators have cancelled.
    pub forgets_cancels: bool,
}

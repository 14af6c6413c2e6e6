//! Commands about jobs, cordons, and the disks of manual moves.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::machine::{Since, Timestamp};

use super::{Harm, HealChange, JobScope, ReassignPartition, ScopedGoal};
use crate::{BrokerId, PartitionId, Uuid};

/// Operators send the first three changes and the last two. The leader sends the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobChange {
    /// Starts a job, or resumes the unfinished one with this goal.
    Start { goal: JobGoal, pace: JobPace, cordon: bool },
    /// Changes the state or the pace of a job.
    Alter { id: u64, action: Option<JobAction>, pace: JobPace },
    /// Keeps new replicas away from brokers, or allows them again.
    Cordon { brokers: BTreeSet<BrokerId>, is_cordoned: bool },
    /// Begins or redirects those of `moves` that are still possible. It is refused if none is.
    Advance { id: u64, moves: Vec<JobMove>, outlook: JobOutlook },
    /// Ends a running job that has no move in flight. A success is refused if a partition has left
    /// the goal since the last plan, which is from the time `planned`.
    End { id: u64, failure: Option<String>, planned: Timestamp },
    /// Counts the moves that have ended, and completes those that need not be held any longer.
    Settle,
    /// Version 4.
    Heal(HealChange),
    /// Ends a move that belongs to no job, because its copy on `broker` does not fit. It is refused if
    /// the partition may need that copy. Version 5.
    CancelMove { topic: Uuid, partition_id: PartitionId, broker: BrokerId, reason: String },
    /// Like `Command::ReassignPartition`, but the leader never cancels its copies. Version 5.
    ForceMove(ReassignPartition),
    /// Takes the place of a move that the proposer has refused. It is refused with `reason`. Version 5.
    RefuseMove { topic: Uuid, reason: String },
}

impl JobChange {
    pub(crate) const fn version(&self) -> u32 {
        match self {
            Self::CancelMove { .. } | Self::ForceMove(_) | Self::RefuseMove { .. } => 5,
            Self::Start { goal: JobGoal::Scoped(_), .. } | Self::Heal(_) => 4,
            Self::Start {
                goal: JobGoal::Drain(_) | JobGoal::Rebalance | JobGoal::Replicate { .. },
                ..
            }
            | Self::Alter { .. }
            | Self::Cordon { .. }
            | Self::Advance { .. }
            | Self::End { .. }
            | Self::Settle => 3,
        }
    }
}

/// The purpose of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobGoal {
    Drain(BTreeSet<BrokerId>),
    Rebalance,
    Replicate {
        topic: Uuid,
        factor: u16,
    },
    /// Version 4.
    Scoped(ScopedGoal),
}

impl JobGoal {
    /// Whether the goal is about these replicas of a partition of `topic`.
    pub fn concerns(&self, topic: Uuid, replicas: &[BrokerId]) -> bool {
        match self {
            Self::Rebalance | Self::Scoped(ScopedGoal { scope: JobScope::Racks, .. }) => true,
            Self::Drain(brokers) | Self::Scoped(ScopedGoal { brokers, .. }) => {
                replicas.iter().any(|id| brokers.contains(id))
            }
            Self::Replicate { topic: own, .. } => *own == topic,
        }
    }

    pub const fn scope(&self) -> Option<JobScope> {
        if let Self::Scoped(goal) = self { Some(goal.scope) } else { None }
    }

    pub const fn is_automatic(&self) -> bool {
        matches!(self, Self::Scoped(ScopedGoal { is_automatic: true, .. }))
    }

    /// The harms that a job with this goal would mend.
    pub fn harms(&self) -> Vec<Harm> {
        let of = |scope, brokers: &BTreeSet<_>| -> Vec<Harm> {
            brokers.iter().map(|id| (scope, Some(*id))).collect()
        };
        match self {
            Self::Rebalance | Self::Scoped(ScopedGoal { scope: JobScope::Racks, .. }) => {
                vec![(JobScope::Racks, None)]
            }
            Self::Drain(brokers) => JobScope::OF_BROKERS.map(|scope| of(scope, brokers)).concat(),
            Self::Scoped(goal) => of(goal.scope, &goal.brokers),
            Self::Replicate { .. } => Vec::new(),
        }
    }
}

/// The options of a job. An absent one keeps its value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobPace {
    pub max_moves: Option<u16>,
    /// Bytes per second. 0 removes the throttle.
    pub throttle: Option<u64>,
    pub replan_after_ms: Option<u32>,
}

impl JobPace {
    pub(crate) const MAX_MOVES: u16 = 10;

    /// Most restarts of a broker are shorter, so its copies are kept.
    pub(crate) const REPLAN_AFTER_MS: u32 = 60_000;
}

/// A change of a job's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples("pause"))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum JobAction {
    /// No further move begins. The running moves go on.
    Pause,
    /// The job plans again, and goes on.
    Resume,
    /// The job ends, and its running moves are undone where that is safe.
    Cancel,
}

/// A new target for a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobMove {
    pub topic: Uuid,
    pub partition_id: PartitionId,
    /// All replicas that the partition must still have.
    pub from: Vec<BrokerId>,
    pub to: Vec<BrokerId>,
    /// The bytes to copy, or 0 if they are unknown.
    pub bytes: u64,
}

/// The part of the leader's plan that every node can show.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobOutlook {
    /// The planned moves that have not begun. `None` before the first plan.
    pub waiting: Option<u64>,
    /// Their bytes, if the plan knows sizes.
    pub bytes: Option<u64>,
    /// The partitions for which the plan has no solution.
    pub stuck: u64,
    /// The cause of a wait, a pause or a failure.
    pub reason: Option<String>,
    /// Whether the job needs an operator.
    pub is_blocked: bool,
    /// The begun moves after which a partition uses fewer racks than before, or than it could.
    #[serde(with = "Since::<4>")]
    pub fewer_racks: u64,
}

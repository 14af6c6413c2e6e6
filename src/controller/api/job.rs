//! Jobs and cordons.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::machine::Timestamp;
use yakt_metadata::{BrokerId, JobAction, JobScope, JobState, TopicName};

use super::{PlannedMove, is_zero};

/// Lowest throttle, in bytes per second. A lower number is most likely meant in another unit.
pub const THROTTLE_MIN: u64 = 1_000;

/// Longest wait for a broker before a job plans again: one day.
pub const REPLAN_AFTER_MS_MAX: u32 = 86_400_000;

/// The purpose of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples("drain"))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum JobKind {
    /// Moves all replicas off some brokers.
    Drain,
    /// Evens out the active brokers.
    Rebalance,
    /// Changes the replication factor of a topic.
    Replicate,
}

/// Moves of partitions that the cluster's leader carries out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "id": 1, "kind": "drain", "brokers": [3], "topic": null, "replicationFactor": null,
    "state": "paused", "maxMoves": 10, "throttle": 50_000_000, "replanAfterMs": 60_000,
    "started": 1_766_016_000.25, "ended": null, "done": 23, "moving": 0, "waiting": 177, "stuck": 0,
    "bytesDone": null, "bytesTotal": null, "reason": null, "blocked": false, "moves": []
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Job {
    /// Its number, from 1.
    pub id: u64,
    /// Its purpose.
    pub kind: JobKind,
    /// The only replicas that this drain or rebalance moves. Absent if it moves any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<JobScope>,
    /// The reason why the leader has started it by itself. Absent for an operator's job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The brokers that a drain empties.
    pub brokers: Vec<BrokerId>,
    /// The topic whose replication factor changes.
    pub topic: Option<TopicName>,
    /// The new replication factor.
    pub replication_factor: Option<u16>,
    /// Its state.
    pub state: JobState,
    /// It begins a move only while the cluster has fewer in flight.
    pub max_moves: u16,
    /// The bytes per second that each broker may send, and receive, for its moves.
    pub throttle: Option<u64>,
    /// The time for which a move waits for a new replica that is down.
    pub replan_after_ms: u32,
    /// The cluster time of its start.
    pub started: Timestamp,
    /// The cluster time of its end.
    pub ended: Option<Timestamp>,
    /// The finished moves.
    pub done: u64,
    /// The moves in flight.
    pub moving: u64,
    /// The planned moves that have not begun. `null` before the first plan.
    pub waiting: Option<u64>,
    /// The partitions for which the plan has no solution.
    pub stuck: u64,
    /// The begun moves after which a partition uses fewer racks than before, or than it could.
    /// Absent if there are none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub fewer_racks: u64,
    /// The bytes that are copied. `null` if the sizes are unknown.
    pub bytes_done: Option<u64>,
    /// The bytes of all its moves. `null` if the sizes are unknown.
    pub bytes_total: Option<u64>,
    /// The cause of a wait, a pause or a failure, for people.
    pub reason: Option<String>,
    /// Whether it needs an operator.
    pub blocked: bool,
    /// The moves in flight, each with its earlier replicas. A list of all jobs shows 20 of each.
    pub moves: Vec<PlannedMove>,
}

/// The jobs and the cordons of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "available": true, "jobs": [], "cordonedBrokers": [3] })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct JobList {
    /// Always true.
    pub available: bool,
    /// The unfinished jobs and the latest others, oldest first.
    pub jobs: Vec<Job>,
    /// The brokers that an operator has cordoned.
    pub cordoned_brokers: Vec<BrokerId>,
    /// Whether healing is on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healing: Option<bool>,
    /// The brokers that an operator has marked as in maintenance. Absent if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub maintenance_brokers: Vec<BrokerId>,
}

/// A request to start a job, or to resume the unfinished one with the same goal.
///
/// ```
/// # use yakt_controller::yakt;
/// use yakt::api::{JobKind, StartJobRequest};
///
/// let mut request = StartJobRequest::new(JobKind::Rebalance);
/// request.throttle = Some(50_000_000);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(
    description = "A request to start a job, or to resume the unfinished one with the same goal.",
    examples(json!({ "kind": "drain", "brokers": [3], "cordon": true, "throttle": 50_000_000 }))
)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct StartJobRequest {
    /// The job's purpose.
    pub kind: JobKind,
    /// Limits a drain or a rebalance to some replicas. Only a rebalance takes `racks`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<JobScope>,
    /// For `drain`: the brokers to empty.
    #[schema(min_items = 1, max_items = 1_000)]
    pub brokers: Option<Vec<BrokerId>>,
    /// For `drain`: whether to cordon the brokers. `false` by default.
    pub cordon: Option<bool>,
    /// For `replicate`: the topic's name.
    pub topic: Option<TopicName>,
    /// For `replicate`: the new replication factor.
    #[schema(minimum = 1, maximum = 64)]
    pub replication_factor: Option<u16>,
    /// The job begins a move only while the cluster has fewer in flight. 10 for a new job.
    #[schema(minimum = 1, maximum = 65_535)]
    pub max_moves: Option<u16>,
    /// Bytes per second for each broker: at least 1000, or 0 for no throttle. 0 for a new job.
    #[schema(maximum = 9_007_199_254_740_991_i64)]
    pub throttle: Option<u64>,
    /// The time for which a move waits for a new replica that is down. 60000 for a new job.
    #[schema(maximum = 86_400_000)]
    pub replan_after_ms: Option<u32>,
}

impl StartJobRequest {
    /// A request with only a kind.
    pub const fn new(kind: JobKind) -> Self {
        Self {
            kind,
            scope: None,
            brokers: None,
            cordon: None,
            topic: None,
            replication_factor: None,
            max_moves: None,
            throttle: None,
            replan_after_ms: None,
        }
    }
}

/// A request to change a job. An absent field keeps its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "id": 1, "action": "pause" }), json!({ "id": 1, "throttle": 0 })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct AlterJobRequest {
    /// The job.
    pub id: u64,
    /// The change of its state.
    pub action: Option<JobAction>,
    /// The job begins a move only while the cluster has fewer in flight.
    #[schema(minimum = 1, maximum = 65_535)]
    pub max_moves: Option<u16>,
    /// Bytes per second for each broker: at least 1000, or 0 for no throttle.
    #[schema(maximum = 9_007_199_254_740_991_i64)]
    pub throttle: Option<u64>,
    /// The time for which a move waits for a new replica that is down.
    #[schema(maximum = 86_400_000)]
    pub replan_after_ms: Option<u32>,
}

impl AlterJobRequest {
    /// A request that keeps the job's pace.
    pub const fn new(id: u64, action: Option<JobAction>) -> Self {
        Self { id, action, max_moves: None, throttle: None, replan_after_ms: None }
    }
}

/// A request to keep new replicas away from brokers, or to allow them again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "brokers": [3], "cordoned": true })))]
#[non_exhaustive]
pub struct CordonBrokersRequest {
    /// The brokers' ids.
    #[schema(min_items = 1, max_items = 1_000)]
    pub brokers: Vec<BrokerId>,
    /// Whether they get no new replicas.
    pub cordoned: bool,
}

impl CordonBrokersRequest {
    /// A request with these values.
    pub const fn new(brokers: Vec<BrokerId>, cordoned: bool) -> Self {
        Self { brokers, cordoned }
    }
}

//! The repair of the offline partitions of lost brokers.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::machine::Timestamp;
use yakt_metadata::{BrokerId, PartitionId, TopicName};

/// The offline partitions of some brokers, and the cost of their repair.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "offset": 1_766_016_000.25, "someLost": 0, "allLost": 0, "left": 0, "internal": 0,
    "partitions": [], "more": false, "guessed": 0, "waiting": 0
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RepairPlan {
    /// The cluster time of the plan. A repair names it, to confirm this plan.
    pub offset: Timestamp,
    /// The partitions that lose the records that their new leader lacks.
    pub some_lost: usize,
    /// The partitions that may lose all their records.
    pub all_lost: usize,
    /// The partitions that stay offline.
    pub left: usize,
    /// The partitions with a loss that store consumers' offsets or the state of transactions.
    pub internal: usize,
    /// At most 10,000 partitions: those that stay offline, and then the greater losses.
    pub partitions: Vec<PlannedRepair>,
    /// Whether the list was cut. The counts and the repair cover all partitions.
    pub more: bool,
    /// Among the first 250 elections, those whose replicas' logs could not be compared. Release 0.4.0
    /// omits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guessed: Option<usize>,
    /// Among the same elections, those that wait for a starting replica. Plan again soon.
    #[serde(default)]
    pub waiting: usize,
}

/// One offline partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "topic": "logs", "partitionId": 2, "replicas": [3], "loss": "all",
    "detail": "it starts empty on other brokers"
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PlannedRepair {
    /// The topic's name.
    pub topic: TopicName,
    /// The partition's number.
    pub partition_id: PartitionId,
    /// Its replicas now.
    pub replicas: Vec<BrokerId>,
    /// The records that it loses. `null` if the repair leaves it alone.
    pub loss: Option<RecordLoss>,
    /// The remedy, or the reason why there is none, for people.
    pub detail: String,
}

/// The records that a repair gives up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[schema(examples("some"))]
#[serde(rename_all = "camelCase")]
pub enum RecordLoss {
    /// All, apart from those that an unfinished move has copied.
    All,
    /// Those that an outdated replica lacks.
    Some,
}

/// The confirmation of a [`RepairPlan`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "brokers": [3], "offset": 1_766_016_000.25 })))]
#[non_exhaustive]
pub struct RepairRequest {
    /// The brokers whose records are lost for good.
    #[schema(min_items = 1)]
    pub brokers: Vec<BrokerId>,
    /// The `offset` of their plan. A partition is skipped if it or one of its brokers has changed
    /// since.
    pub offset: Timestamp,
    /// Whether to skip the partitions whose replicas' logs cannot be compared.
    #[serde(default, rename = "onlyCompared", skip_serializing_if = "std::ops::Not::not")]
    pub only_compared: bool,
}

impl RepairRequest {
    /// Confirms the `plan` that was made for `brokers`.
    pub fn new(brokers: &[BrokerId], plan: &RepairPlan) -> Self {
        Self { brokers: brokers.to_vec(), offset: plan.offset, only_compared: false }
    }
}

/// The result of one step of a repair.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "repaired": 200, "guessed": 0, "more": false })))]
#[non_exhaustive]
pub struct RepairAnswer {
    /// The partitions that have a leader again.
    pub repaired: usize,
    /// Those among them with several running replicas whose logs could not be compared.
    pub guessed: usize,
    /// Whether the request must be sent again, with a new idempotency key.
    pub more: bool,
}

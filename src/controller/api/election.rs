//! Unclean elections that show their choice first, and accept a named leader.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::machine::Timestamp;
use yakt_metadata::{BrokerId, ElectionRule, PartitionId, Uuid};

use super::{PartitionName, uuids};

/// A request for unclean elections.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "partitions": [{ "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77", "partitionId": 0 }]
})))]
#[non_exhaustive]
pub struct UncleanElectionRequest {
    /// The partitions, each at most once.
    #[schema(min_items = 1, max_items = 500)]
    pub partitions: Vec<WantedLeader>,
    /// The `offset` of an answer that this request confirms. A partition is skipped if it or one of
    /// its brokers has changed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<Timestamp>,
}

impl UncleanElectionRequest {
    /// A request that gives all `partitions` this `leader`, or leaves the choice to the node.
    pub fn new(partitions: &[PartitionName], leader: Option<BrokerId>) -> Self {
        let wanted = |it: &PartitionName| WantedLeader {
            topic: it.topic,
            partition_id: it.partition_id,
            leader,
        };
        Self { partitions: partitions.iter().map(wanted).collect(), offset: None }
    }

    /// A request for exactly the leaders that a validation has shown. It may have no partition.
    pub fn confirming(plan: &UncleanElectionAnswer) -> Self {
        let chosen = plan.partitions.iter().filter(|it| it.leader.is_some());
        let wanted = |it: &ElectedLeader| WantedLeader {
            topic: it.topic,
            partition_id: it.partition_id,
            leader: it.leader,
        };
        Self { partitions: chosen.map(wanted).collect(), offset: Some(plan.offset) }
    }
}

/// A partition that needs a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77", "partitionId": 0, "leader": 3
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct WantedLeader {
    /// The topic.
    #[schema(value_type = Uuid)]
    #[serde(rename = "topicUUID", deserialize_with = "uuids::one")]
    pub topic: Uuid,
    /// The partition's number in the topic.
    pub partition_id: PartitionId,
    /// The broker that is to lead, whatever its log. By default the one with the newest log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<BrokerId>,
}

/// The results of unclean elections, or their forecast.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "offset": 1_766_016_000.25, "partitions": [] })))]
#[non_exhaustive]
pub struct UncleanElectionAnswer {
    /// The cluster time before the comparison.
    pub offset: Timestamp,
    /// The requested partitions that had no leader.
    pub partitions: Vec<ElectedLeader>,
}

/// The election of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77", "partitionId": 0, "leader": 3,
    "guessed": false, "waiting": false,
    "detail": "broker 1 has epoch 0, offset 111; broker 3 has epoch 1, offset 21"
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ElectedLeader {
    /// The topic.
    #[schema(value_type = Uuid)]
    #[serde(rename = "topicUUID")]
    pub topic: Uuid,
    /// The partition's number in the topic.
    pub partition_id: PartitionId,
    /// The new leader. `null` if the partition stays offline.
    pub leader: Option<BrokerId>,
    /// Whether it has several running replicas whose logs could not be compared.
    pub guessed: bool,
    /// Whether it stays offline only until a starting replica has answered. Ask again.
    pub waiting: bool,
    /// The compared logs, or the reason why there is no leader, for people.
    pub detail: String,
}

/// Chooses the rule for elections after crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "rule": "kafka" })))]
#[non_exhaustive]
pub struct AlterElectionRuleRequest {
    /// The new rule.
    pub rule: ElectionRule,
}

/// Gives up the changes that a broker has, and that the nodes have lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "brokerId": 2 })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct DismissBrokerRequest {
    /// The broker.
    pub broker_id: BrokerId,
}

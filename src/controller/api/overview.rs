//! Answers about the whole cluster: its health, and plans for moves.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::machine::Timestamp;
use yakt_metadata::{BrokerId, ElectionRule, PartitionId, PartitionKey, RackId, TopicName, Uuid};

use super::{KafkaMigration, is_zero};

/// Largest number of moves, and of stuck partitions, in a [`MovePlan`].
pub const PLANNED_MAX: usize = 10_000;

/// The numbers of brokers and partitions that need attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "offset": 1_766_016_000.25, "brokers": 6, "fencedBrokers": [3], "topics": 4, "partitions": 48,
    "offline": 1, "underReplicated": 17, "belowMinIsr": 5, "unbalanced": 8, "moving": 0
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Health {
    /// The cluster time of the answer.
    pub offset: Timestamp,
    /// The brokers that are not closed.
    pub brokers: usize,
    /// Those that are fenced, or shutting down.
    pub fenced_brokers: Vec<BrokerId>,
    /// All topics.
    pub topics: usize,
    /// All partitions.
    pub partitions: usize,
    /// Partitions that have replicas, but no leader.
    pub offline: usize,
    /// Partitions with a leader, and fewer in-sync replicas than their replication factor.
    pub under_replicated: usize,
    /// Partitions whose leaders refuse writes with `acks=all`, because too few replicas are in sync.
    /// `underReplicated` does not exclude them.
    #[serde(default)]
    pub below_min_isr: usize,
    /// The `min.insync.replicas` that `belowMinIsr` uses where the cluster stores none. The files of
    /// Kafka's brokers may have another. Absent outside Kafka mode, with a default for all brokers, and
    /// if the nodes have read all files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assumed_min_isr: Option<usize>,
    /// Partitions that their first replica does not lead.
    pub unbalanced: usize,
    /// Partitions that are being moved.
    pub moving: usize,
    /// The Kafka brokers that have not returned since a restore or a recovery. Absent if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub awaited_brokers: Vec<BrokerId>,
    /// The rule for elections after crashes. Absent outside Kafka mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub election_rule: Option<ElectionRule>,
    /// The problems of Kafka mode and of jobs, at most 20 of each kind. Absent if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<KafkaProblem>,
    /// Advice about disks, racks and healing, at most 20 of each kind. Absent if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<HealthWarning>,
    /// The move between Kafka's controllers and YAKt. Absent if there has never been one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<KafkaMigration>,
}

/// A condition of Kafka mode, or of a job, that needs an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "kind": "awaited_broker", "message": "broker 2 has not returned since the restore or recovery"
})))]
#[non_exhaustive]
pub struct KafkaProblem {
    /// The label `kind` of the metric `yakt_kafka_problems`. Releases may add kinds.
    pub kind: String,
    /// The problem and its remedy, for people.
    pub message: String,
}

/// A danger that does not keep the cluster from working yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "kind": "full_disk", "brokers": [2], "message": "broker 2: the disk of /data is 91% full"
})))]
#[non_exhaustive]
pub struct HealthWarning {
    /// The label `kind` of the metric `yakt_warnings`. Releases may add kinds.
    pub kind: String,
    /// The brokers that it concerns.
    pub brokers: Vec<BrokerId>,
    /// The danger and its remedy, for people.
    pub message: String,
}

/// The moves that empty some brokers, even out the brokers, or change a replication factor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "offset": 1_766_016_000.25, "moves": [], "stuck": [], "brokers": [], "more": false,
    "total": { "moves": 0, "copies": 0, "stuck": 0 }
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct MovePlan {
    /// The cluster time of the plan.
    pub offset: Timestamp,
    /// At most one move for each partition, and none for a partition that is being moved.
    pub moves: Vec<PlannedMove>,
    /// The partitions that cannot leave a drained broker, or cannot get the replication factor.
    pub stuck: Vec<StuckPartition>,
    /// The load of each broker.
    pub brokers: Vec<PlannedLoad>,
    /// Whether the lists were cut. Ask again after these moves.
    pub more: bool,
    /// The whole plan, including the part that the lists omit.
    #[serde(default)]
    pub total: PlanTotal,
    /// The reason why some or all sizes are unknown, for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sizes_note: Option<String>,
    /// The active brokers that report no sizes, although others do. They get no copies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent_brokers: Vec<BrokerId>,
}

/// The size of a plan, without the moves that are running.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "moves": 18, "copies": 18, "stuck": 0, "bytes": 1_048_576 })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PlanTotal {
    /// The partitions that change.
    pub moves: usize,
    /// The new replicas.
    pub copies: usize,
    /// The partitions that cannot reach the goal.
    pub stuck: usize,
    /// The partitions that refuse `acks=all` during their copy, because they have fewer replicas than
    /// `min.insync.replicas`.
    #[serde(default)]
    pub below_min_isr: usize,
    /// The moves after which a partition uses fewer racks than before, or than it could. Absent
    /// if there are none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub fewer_racks: usize,
    /// The size of the new replicas. Absent without sizes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
}

/// One move of a plan. If only the order changes, no data is copied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "topic": "orders", "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77", "partitionId": 0,
    "replicas": [1, 2, 3], "target": [1, 2, 6]
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PlannedMove {
    /// The topic's name.
    pub topic: TopicName,
    /// The topic.
    #[schema(value_type = Uuid)]
    #[serde(rename = "topicUUID")]
    pub topic_uuid: Uuid,
    /// The partition's number.
    pub partition_id: PartitionId,
    /// Its replicas now.
    pub replicas: Vec<BrokerId>,
    /// Its replicas afterwards.
    pub target: Vec<BrokerId>,
    /// The size of its new replicas together. Absent without sizes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// Whether the partition then uses fewer racks than now, or than it could. Absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fewer_racks: bool,
    /// A broker that is down or out of sync, and whose rack the partition then lacks. A job waits
    /// for it before this move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaited_broker: Option<BrokerId>,
}

impl PlannedMove {
    /// A move of unknown size that keeps the racks.
    pub(crate) const fn new(
        topic: TopicName,
        (topic_uuid, partition_id): PartitionKey,
        replicas: Vec<BrokerId>,
        target: Vec<BrokerId>,
    ) -> Self {
        let (bytes, fewer_racks, awaited_broker) = (None, false, None);
        Self {
            topic,
            topic_uuid,
            partition_id,
            replicas,
            target,
            bytes,
            fewer_racks,
            awaited_broker,
        }
    }

    pub(crate) const fn key(&self) -> PartitionKey {
        (self.topic_uuid, self.partition_id)
    }

    /// The brokers that get a copy.
    pub(crate) fn added(&self) -> impl Iterator<Item = BrokerId> {
        self.target.iter().copied().filter(|id| !self.replicas.contains(id))
    }
}

/// A partition that cannot be moved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "topic": "logs", "partitionId": 2, "reason": "it has no leader" })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct StuckPartition {
    /// The topic's name.
    pub topic: TopicName,
    /// The partition's number.
    pub partition_id: PartitionId,
    /// The reason, for people.
    pub reason: String,
}

/// The load of a broker, now and after all moves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "brokerId": 3, "rackId": "c", "replicas": [18, 0], "leaders": [8, 0] })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PlannedLoad {
    /// The broker.
    pub broker_id: BrokerId,
    /// Its rack.
    pub rack_id: RackId,
    /// The partitions that it stores, now and afterwards.
    #[schema(value_type = Vec<usize>, min_items = 2, max_items = 2)]
    pub replicas: [usize; 2],
    /// The partitions that it leads now, and those whose first replica it is afterwards.
    #[schema(value_type = Vec<usize>, min_items = 2, max_items = 2)]
    pub leaders: [usize; 2],
    /// The size of its replicas once they are in sync, now and afterwards. Absent without sizes.
    #[schema(value_type = Option<Vec<u64>>, min_items = 2, max_items = 2)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<[u64; 2]>,
    /// The bytes that a plan may copy to it. Absent if it has not reported its disks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub room_bytes: Option<u64>,
}

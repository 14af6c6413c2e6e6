//! Requests about partitions.

use std::fmt;

use serde::de::{self, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;
use utoipa::openapi::schema::{AnyOfBuilder, ObjectBuilder, Type};
use utoipa::openapi::{Ref, Schema};
use yakt_metadata::{
    BrokerId, BrokerRef, Incarnation, LeaderChoice, LeaderEpoch, PartitionEpoch, PartitionId,
    PartitionRecord, RecordOffset, Uuid,
};

use super::{Replicas, uuids};

/// A request to create a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "partitionId": 0,
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77",
    "replicas": [1, 2, 3]
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct CreatePartitionRequest {
    /// The partition's number. It must not be in use in the topic.
    pub partition_id: PartitionId,
    /// The topic.
    #[schema(value_type = Uuid)]
    #[serde(rename = "topicUUID", deserialize_with = "uuids::one")]
    pub topic: Uuid,
    /// The live brokers that hold the partition, the preferred leader first. Empty by default.
    pub replicas: Option<Replicas>,
    /// The in-sync replicas. By default, the replicas that are neither fenced nor shutting down. If
    /// no replica qualifies, the default is the first replica alone.
    #[serde(rename = "ISR")]
    pub isr: Option<Replicas>,
    /// The replicas that a reassignment removes. Empty by default.
    pub removing_replicas: Option<Replicas>,
    /// The replicas that a reassignment adds. Empty by default.
    pub adding_replicas: Option<Replicas>,
    /// The leader.
    #[schema(schema_with = leader_schema)]
    #[serde(default, serialize_with = "write_leader", deserialize_with = "read_leader")]
    pub leader: LeaderChoice,
}

impl CreatePartitionRequest {
    /// A partition on these brokers, the preferred leader first.
    pub const fn new(topic: Uuid, partition_id: PartitionId, replicas: Replicas) -> Self {
        Self {
            partition_id,
            topic,
            replicas: Some(replicas),
            isr: None,
            removing_replicas: None,
            adding_replicas: None,
            leader: LeaderChoice::Preferred,
        }
    }
}

/// A change of a partition's ISR.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77",
    "partitionId": 0,
    "brokerId": 1,
    "brokerEpoch": 812,
    "leaderEpoch": 2,
    "partitionEpoch": 4,
    "ISR": [1, 3]
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct AlterPartitionRequest {
    /// The topic.
    #[schema(value_type = Uuid)]
    #[serde(rename = "topicUUID", deserialize_with = "uuids::one")]
    pub topic: Uuid,
    /// The partition.
    pub partition_id: PartitionId,
    /// The broker that sends the request, and leads the partition.
    pub broker_id: BrokerId,
    /// The `brokerEpoch` of its registration.
    pub broker_epoch: RecordOffset,
    /// The `leaderEpoch` in which the broker leads the partition.
    pub leader_epoch: LeaderEpoch,
    /// The `partitionEpoch` of the partition, as the broker knows it.
    pub partition_epoch: PartitionEpoch,
    /// The replicas that are in sync, the leader included. A replica given by `internalUUID` joins
    /// the ISR only if its broker is still registered with that UUID.
    #[serde(rename = "ISR")]
    pub isr: Replicas,
    /// Whether the leader is still recovering from an unclean election. `false` by default.
    pub recovering: Option<bool>,
}

impl AlterPartitionRequest {
    /// Gives `partition` the new `isr`. `leader` is the broker that sends the request.
    pub fn new(leader: Incarnation, partition: &PartitionRecord, isr: Replicas) -> Self {
        Self {
            topic: partition.topic,
            partition_id: partition.partition_id,
            broker_id: leader.broker_id,
            broker_epoch: leader.broker_epoch,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr,
            recovering: None,
        }
    }
}

/// Largest number of partitions in an [`ElectLeadersRequest`]. A request of this size fits
/// comfortably within the 64 KiB body limit.
pub const ELECTIONS_MAX: usize = 500;

/// A request to elect leaders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "electionType": "PREFERRED",
    "partitions": [{ "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77", "partitionId": 0 }]
})))]
#[serde(rename_all = "camelCase")]
pub struct ElectLeadersRequest {
    /// The kind of the election.
    pub election_type: ElectionType,
    /// The partitions.
    #[schema(min_items = 1, max_items = 500)]
    pub partitions: Vec<PartitionName>,
}

/// The kind of an election (KIP-460).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples("PREFERRED"))]
#[serde(rename_all = "UPPERCASE")]
pub enum ElectionType {
    /// The first replica becomes the leader, if it is in sync.
    Preferred,
    /// If the partition has no leader, any active replica may be elected. Records may be lost.
    Unclean,
}

/// A partition in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77",
    "partitionId": 0
})))]
#[serde(rename_all = "camelCase")]
pub struct PartitionName {
    /// The topic.
    #[schema(value_type = Uuid)]
    #[serde(rename = "topicUUID", deserialize_with = "uuids::one")]
    pub topic: Uuid,
    /// The partition's number in the topic.
    pub partition_id: PartitionId,
}

/// A request to move a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReassignPartitionRequest {
    /// The topic.
    #[serde(rename = "topicUUID", deserialize_with = "uuids::one")]
    pub topic: Uuid,
    /// The partition.
    pub partition_id: PartitionId,
    /// The brokers that hold the partition afterwards, the preferred leader first. `null` cancels
    /// the reassignment in progress.
    pub replicas: Option<Replicas>,
}

/// The schema of the leader.
fn leader_schema() -> Schema {
    AnyOfBuilder::new()
        .description(Some(
            "The in-sync replica that leads, or `\"\"` for no leader. By default, the first \
             replica that is in sync and active.",
        ))
        .item(Ref::from_schema_name(BrokerRef::name()))
        .item(ObjectBuilder::new().schema_type(Type::String).enum_values(Some([""])))
        .item(ObjectBuilder::new().schema_type(Type::Null))
        .build()
        .into()
}

/// Writes a leader as [`read_leader`] reads it.
fn write_leader<S: Serializer>(leader: &LeaderChoice, serializer: S) -> Result<S::Ok, S::Error> {
    match leader {
        LeaderChoice::Preferred => serializer.serialize_none(),
        LeaderChoice::Nobody => serializer.serialize_str(""),
        LeaderChoice::Broker(broker) => broker.serialize(serializer),
    }
}

/// Reads a broker, `""` for no leader, or null for the preferred one.
fn read_leader<'de, D: Deserializer<'de>>(deserializer: D) -> Result<LeaderChoice, D::Error> {
    struct LeaderVisitor;

    impl Visitor<'_> for LeaderVisitor {
        type Value = LeaderChoice;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a broker (its integer id or its internalUUID) or \"\" for no leader")
        }

        fn visit_unit<E: de::Error>(self) -> Result<LeaderChoice, E> {
            Ok(LeaderChoice::Preferred)
        }

        fn visit_u64<E: de::Error>(self, number: u64) -> Result<LeaderChoice, E> {
            let id = u32::try_from(number).ok().and_then(|id| BrokerId::try_from(id).ok());
            let unexpected = || E::invalid_value(Unexpected::Unsigned(number), &self);
            id.map(|id| LeaderChoice::Broker(id.into())).ok_or_else(unexpected)
        }

        fn visit_str<E: de::Error>(self, text: &str) -> Result<LeaderChoice, E> {
            if text.is_empty() {
                return Ok(LeaderChoice::Nobody);
            }
            let unexpected = |_| E::invalid_value(Unexpected::Str(text), &self);
            text.trim().parse().map(LeaderChoice::Broker).map_err(unexpected)
        }
    }

    deserializer.deserialize_any(LeaderVisitor)
}

//! Requests about topics.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_metadata::{ConfigName, ConfigValue, TopicName, Uuid};

use super::{Replicas, scalars, uuids};

/// A request to create a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(
    json!({ "name": "orders" }),
    json!({
        "name": "orders",
        "partitions": 12,
        "replicationFactor": 3,
        "configs": { "retention.ms": "604800000" }
    }),
))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct CreateTopicRequest {
    /// The topic's name. It must not be in use.
    pub name: TopicName,
    /// The number of partitions. The cluster chooses their brokers. By default, the topic has no
    /// partitions. If only `replicationFactor` is given, the number is the config `num.partitions`.
    #[schema(minimum = 1, maximum = 10_000)]
    pub partitions: Option<u32>,
    /// The number of replicas of each partition. By default, the config
    /// `default.replication.factor`.
    #[schema(minimum = 1, maximum = 64)]
    pub replication_factor: Option<u16>,
    /// The replicas of each partition, beginning with partition 0. In each list, the preferred
    /// leader is first. Not allowed together with `partitions` or `replicationFactor`.
    #[schema(min_items = 1, max_items = 10_000)]
    pub assignments: Option<Vec<Replicas>>,
    /// The topic's configs, by name.
    #[schema(value_type = Option<BTreeMap<String, ConfigValue>>)]
    #[serde(default, deserialize_with = "scalars::map")]
    pub configs: Option<BTreeMap<ConfigName, ConfigValue>>,
    /// Whether to check the request without creating the topic. `false` by default. If `true`, any
    /// `Idempotency-Key` is ignored.
    pub validate_only: Option<bool>,
}

impl CreateTopicRequest {
    /// A topic without partitions.
    pub const fn new(name: TopicName) -> Self {
        Self {
            name,
            partitions: None,
            replication_factor: None,
            assignments: None,
            configs: None,
            validate_only: None,
        }
    }
}

/// A request to add partitions to a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77",
    "partitions": 24
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct CreatePartitionsRequest {
    /// The topic.
    #[schema(value_type = Uuid)]
    #[serde(rename = "topicUUID", deserialize_with = "uuids::one")]
    pub topic: Uuid,
    /// The number of partitions that the topic has afterwards.
    #[schema(minimum = 1, maximum = 2_147_483_647)]
    pub partitions: u32,
    /// The replicas of each new partition. By default, the cluster chooses them.
    #[schema(min_items = 1, max_items = 10_000)]
    pub assignments: Option<Vec<Replicas>>,
}

impl CreatePartitionsRequest {
    /// Lets the cluster choose the brokers.
    pub const fn new(topic: Uuid, partitions: u32) -> Self {
        Self { topic, partitions, assignments: None }
    }
}

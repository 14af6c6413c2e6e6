//! The answer about Kafka mode.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::kraft::metadata::{KafkaClusterId, KafkaController};

/// Whether and how the cluster serves Kafka's brokers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "clusterId": "q1Sh-9_ISia_zwGINzRvyQ",
    "controllers": [
        { "node": 1, "id": 3001, "listenerName": "CONTROLLER", "host": "10.0.0.1", "port": "5012" }
    ],
    "obstacles": []
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct KafkaStatus {
    /// The id with which the brokers format their storage. `null` while Kafka mode is off.
    #[schema(required = true)]
    pub cluster_id: Option<KafkaClusterId>,
    /// The nodes that have a listener for brokers.
    pub controllers: Vec<KafkaController>,
    /// The first 100 reasons why Kafka mode cannot be turned on, each with its repair.
    pub obstacles: Vec<String>,
}

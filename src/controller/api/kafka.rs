//! The requests and answers about Kafka mode.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::access::Secret;
use yakt_metadata::{KafkaClusterId, KafkaController, RegisteredController, ScramMechanism};

use super::KafkaMigration;

/// Whether and how the cluster serves Kafka's brokers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "clusterId": "q1Sh-9_ISia_zwGINzRvyQ",
    "controllers": [
        { "node": 1, "id": 3001, "listenerName": "CONTROLLER", "host": "10.0.0.1", "port": "5012" }
    ],
    "obstacles": []
})))]
#[serde(from = "ReadStatus", rename_all = "camelCase")]
#[non_exhaustive]
pub struct KafkaStatus {
    /// The id with which the brokers format their storage. `null` while Kafka mode is off.
    #[schema(required = true, value_type = Option<KafkaClusterId>)]
    #[serde(rename = "clusterId")]
    pub cluster_id_text: Option<String>,
    /// The same id in its usual form. If the text has another form, this is only a hash of it.
    #[serde(skip)]
    pub cluster_id: Option<KafkaClusterId>,
    /// The nodes that have a listener for brokers.
    pub controllers: Vec<KafkaController>,
    /// The first 100 reasons why Kafka mode cannot be turned on, each with its repair.
    pub obstacles: Vec<String>,
    /// Kafka's own controllers that have registered as observers. Absent if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub registered_controllers: Vec<RegisteredController>,
    /// The move between Kafka's controllers and YAKt. Absent if there has never been one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration: Option<KafkaMigration>,
}

/// The members of a [`KafkaStatus`] in JSON, which has the id only once.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReadStatus {
    cluster_id: Option<String>,
    controllers: Vec<KafkaController>,
    obstacles: Vec<String>,
    migration: Option<KafkaMigration>,
    #[serde(default)]
    registered_controllers: Vec<RegisteredController>,
}

impl From<ReadStatus> for KafkaStatus {
    fn from(read: ReadStatus) -> Self {
        Self {
            cluster_id: read.cluster_id.as_deref().map(KafkaClusterId::standing_for),
            cluster_id_text: read.cluster_id,
            controllers: read.controllers,
            obstacles: read.obstacles,
            registered_controllers: read.registered_controllers,
            migration: read.migration,
        }
    }
}

/// A user with SCRAM credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "name": "alice", "mechanisms": ["SCRAM-SHA-512"] })))]
#[non_exhaustive]
pub struct ScramUser {
    /// Its name, without `User:`.
    pub name: String,
    /// The mechanisms for which it has a credential.
    pub mechanisms: Vec<ScramMechanism>,
}

/// Sets or deletes the password of a SCRAM user.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "name": "alice", "password": "a long random text" })))]
#[non_exhaustive]
pub struct AlterScramUserRequest {
    /// Its name, without `User:`.
    #[schema(min_length = 1, max_length = 1024)]
    pub name: String,
    /// The new password.
    #[schema(value_type = Option<String>, min_length = 1, max_length = 1024)]
    pub password: Option<Secret>,
    /// The one mechanism to change. By default, both are changed.
    pub mechanism: Option<ScramMechanism>,
    /// Whether to delete the credentials. The request then has no password.
    pub delete: Option<bool>,
}

impl AlterScramUserRequest {
    /// Sets `password` for both mechanisms. `None` deletes the user.
    pub fn new(name: impl Into<String>, password: Option<Secret>) -> Self {
        Self { name: name.into(), delete: Some(password.is_none()), password, mechanism: None }
    }
}

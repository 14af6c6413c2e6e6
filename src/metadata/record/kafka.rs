//! The objects that only a cluster in Kafka mode has.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::ids::NodeId;

use crate::{
    BrokerId, ConfigName, ConfigValue, FeatureName, FeatureRange, Host, Listener, ListenerName,
    Port, Uuid,
};

/// A node as Kafka's brokers know it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "node": 1,
    "id": 3001,
    "listenerName": "CONTROLLER",
    "host": "10.0.0.1",
    "port": "5012"
})))]
#[serde(rename_all = "camelCase")]
pub struct KafkaController {
    /// The node.
    #[schema(value_type = u64)]
    pub node: NodeId,
    /// Its id in Kafka. Controllers and brokers share one range of ids.
    pub id: BrokerId,
    /// The name of its listener.
    pub listener_name: ListenerName,
    /// The host at which brokers reach it.
    pub host: Host,
    /// The port of its listener.
    pub port: Port,
}

/// One of Kafka's own controllers, which observes this cluster (KIP-919).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "id": 100, "incarnation": "3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10", "listeners": [], "features": {}
})))]
pub struct RegisteredController {
    /// Its `node.id`.
    pub id: BrokerId,
    /// The id of its process.
    pub incarnation: Uuid,
    /// Its listeners.
    pub listeners: Vec<Listener>,
    /// The levels of each feature that it supports.
    pub features: BTreeMap<FeatureName, FeatureRange>,
}

/// All controllers, by node.
pub(crate) type Controllers = Arc<BTreeMap<NodeId, KafkaController>>;

/// An owner of configs that concerns Kafka's clients.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ClientResource {
    /// The consumer, share or streams group with this id.
    Group(String),
    /// The subscription to client metrics with this name (KIP-714).
    Metrics(String),
}

/// The value of one config of a [`ClientResource`]. `None` if the default is in force again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientConfig {
    pub resource: ClientResource,
    pub name: ConfigName,
    pub value: Option<ConfigValue>,
}

impl ClientResource {
    /// The group's id, or the subscription's name.
    pub fn name(&self) -> &str {
        match self {
            Self::Group(name) | Self::Metrics(name) => name,
        }
    }
}

impl ClientConfig {
    /// The length of its long texts.
    pub(crate) fn bytes(&self) -> usize {
        self.resource.name().len() + self.value.as_ref().map_or(0, |value| value.as_str().len())
    }
}

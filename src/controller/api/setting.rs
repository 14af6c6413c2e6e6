//! Requests about configs, features and producer ids.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_metadata::{
    BrokerId, BrokerRef, ConfigName, ConfigResource, ConfigValue, FeatureName, Incarnation,
    ProducerId, RecordOffset, ResourceName, ResourceType,
};

use super::scalars;

/// A request to change configs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "resourceType": "TOPIC",
    "resourceName": "orders",
    "configs": [
        { "name": "retention.ms", "operation": "SET", "value": "604800000" },
        { "name": "cleanup.policy", "operation": "DELETE" }
    ]
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct AlterConfigsRequest {
    /// The type of the resource that has the configs.
    pub resource_type: ResourceType,
    /// A topic's name or a broker's id. Empty for the defaults of all brokers.
    #[serde(deserialize_with = "scalars::one")]
    pub resource_name: String,
    /// The changes. Each config may appear at most once.
    #[schema(min_items = 1, max_items = 256)]
    pub configs: Vec<ConfigAlteration>,
}

impl AlterConfigsRequest {
    /// Changes of the configs of `resource`.
    pub fn new(resource: ConfigResource, configs: Vec<ConfigAlteration>) -> Self {
        let ResourceName { resource_type, resource_name } = resource.into();
        Self { resource_type, resource_name, configs }
    }
}

/// A change of one config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "name": "retention.ms", "operation": "SET", "value": "604800000" })))]
#[serde(rename_all = "camelCase")]
pub struct ConfigAlteration {
    /// The config's name.
    pub name: ConfigName,
    /// The way in which the config changes.
    pub operation: ConfigOperationType,
    /// The value, or items separated by commas. Required for every operation except `DELETE`.
    #[serde(default, deserialize_with = "scalars::option")]
    pub value: Option<ConfigValue>,
}

/// The way in which a config changes (KIP-339).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples("SET"))]
#[serde(rename_all = "UPPERCASE")]
pub enum ConfigOperationType {
    /// Sets the value.
    Set,
    /// Resets the value to the default.
    Delete,
    /// Adds items to a list.
    Append,
    /// Removes items from a list.
    Subtract,
}

/// A request to change a feature's level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "name": "transaction.version", "featureLevel": 2 })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct UpdateFeatureRequest {
    /// The feature.
    pub name: FeatureName,
    /// Its new level. 0 turns the feature off.
    #[schema(minimum = 0, maximum = 65_535)]
    pub feature_level: u16,
    /// Whether the new level may be lower than the present one. `false` by default.
    pub allow_downgrade: Option<bool>,
}

impl UpdateFeatureRequest {
    /// A request to set the feature's level. Downgrades are not allowed.
    pub const fn new(name: FeatureName, feature_level: u16) -> Self {
        Self { name, feature_level, allow_downgrade: None }
    }
}

/// A feature and its level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "name": "transaction.version",
    "featureLevel": 2,
    "min": 1,
    "max": 2
})))]
#[serde(rename_all = "camelCase")]
pub struct FeatureDescription {
    /// The feature's name.
    pub name: String,
    /// The level at which the cluster uses the feature. 0 if it is off.
    pub feature_level: u16,
    /// The smallest level that the cluster supports.
    pub min: u16,
    /// The largest level that the cluster supports.
    pub max: u16,
}

/// A request for a producer id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "brokerId": 1 })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RegisterProducerRequest {
    /// The broker that gets the id.
    pub broker_id: BrokerRef,
    /// An unused producer id. By default, the cluster chooses the next free id.
    pub producer_id: Option<ProducerId>,
}

impl RegisterProducerRequest {
    /// Lets the cluster choose the id.
    pub const fn new(broker: BrokerRef) -> Self {
        Self { broker_id: broker, producer_id: None }
    }
}

/// A request for a block of producer ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "brokerId": 1, "brokerEpoch": 812 })))]
#[serde(rename_all = "camelCase")]
pub struct AllocateProducerIdsRequest {
    /// The broker that gets the block.
    pub broker_id: BrokerId,
    /// The `brokerEpoch` of its registration.
    pub broker_epoch: RecordOffset,
}

impl From<Incarnation> for AllocateProducerIdsRequest {
    fn from(Incarnation { broker_id, broker_epoch }: Incarnation) -> Self {
        Self { broker_id, broker_epoch }
    }
}

//! Records about producer ids, configs and features.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use crate::{
    ConfigName, ConfigResource, ConfigValue, Epoch, FeatureName, InvalidValue, ProducerId,
    RecordOffset, ResourceName, ResourceType, Uuid,
};

/// A producer id that was issued to a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ProducerIdsRecordFields, examples(json!({
    "brokerId": "3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10",
    "brokerEpoch": 0,
    "producerId": 7
})))]
#[serde(rename_all = "camelCase")]
pub struct ProducerIdsRecord {
    /// The broker's internal UUID.
    #[serde(rename = "brokerId")]
    pub broker: Uuid,
    /// The broker's epoch when the id was issued.
    pub broker_epoch: Epoch,
    /// The id.
    pub producer_id: ProducerId,
}

/// A block of producer ids that was issued to a broker (KIP-730). The metadata contains only the
/// latest block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ProducerIdBlockRecordFields, examples(json!({
    "brokerId": "3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10",
    "brokerEpoch": 812,
    "firstProducerId": 1000,
    "nextProducerId": 2000
})))]
#[serde(rename_all = "camelCase")]
pub struct ProducerIdBlockRecord {
    /// The broker's internal UUID.
    #[serde(rename = "brokerId")]
    pub broker: Uuid,
    /// The offset of the broker's registration.
    pub broker_epoch: RecordOffset,
    /// The first id of the block.
    pub first_producer_id: ProducerId,
    /// The first id after the block.
    pub next_producer_id: ProducerId,
}

/// The value of one config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "WrittenConfig", into = "WrittenConfig")]
pub struct ConfigRecord {
    /// The topic or broker that has the config.
    pub resource: ConfigResource,
    /// The config's name.
    pub name: ConfigName,
    /// Its value. `null` if the default is in force again.
    pub value: Option<ConfigValue>,
}

/// The fields of a [`ConfigRecord`] in their serialised form.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = ConfigRecordFields, examples(json!({
    "resourceType": "TOPIC",
    "resourceName": "orders",
    "name": "retention.ms",
    "value": "604800000"
})))]
#[serde(rename_all = "camelCase")]
struct WrittenConfig {
    /// The type of the resource that has the config.
    resource_type: ResourceType,
    /// A topic's name or a broker's id. Empty for the defaults of all brokers.
    resource_name: String,
    /// The config's name.
    name: ConfigName,
    /// Its value. `null` if the default is in force again.
    #[schema(required = true)]
    value: Option<ConfigValue>,
}

impl PartialSchema for ConfigRecord {
    fn schema() -> RefOr<Schema> {
        WrittenConfig::schema()
    }
}

impl ToSchema for ConfigRecord {
    fn name() -> Cow<'static, str> {
        WrittenConfig::name()
    }

    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        WrittenConfig::schemas(schemas);
    }
}

impl From<ConfigRecord> for WrittenConfig {
    fn from(ConfigRecord { resource, name, value }: ConfigRecord) -> Self {
        let ResourceName { resource_type, resource_name } = resource.into();
        Self { resource_type, resource_name, name, value }
    }
}

impl TryFrom<WrittenConfig> for ConfigRecord {
    type Error = InvalidValue;

    fn try_from(written: WrittenConfig) -> Result<Self, InvalidValue> {
        let WrittenConfig { resource_type, resource_name, name, value } = written;
        let resource = ResourceName { resource_type, resource_name }.try_into()?;
        Ok(Self { resource, name, value })
    }
}

/// The level at which the cluster uses a feature (KIP-584).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = FeatureLevelRecordFields, examples(json!({
    "name": "metadata.version",
    "featureLevel": 25
})))]
#[serde(rename_all = "camelCase")]
pub struct FeatureLevelRecord {
    /// The feature's name.
    pub name: FeatureName,
    /// Its level. 0 if the feature is off.
    pub feature_level: u16,
}

//! Commands about producer ids, configs and features.

use serde::{Deserialize, Serialize};

use crate::{BrokerRef, ConfigName, ConfigResource, ConfigValue, FeatureName, ProducerId};

use super::Incarnation;

/// Issues a producer id to a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterProducer {
    pub broker: BrokerRef,
    /// The producer id. Defaults to the next free id.
    pub producer_id: Option<ProducerId>,
}

/// Issues the next block of producer ids to a broker (KIP-730).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllocateProducerIds {
    pub broker: Incarnation,
}

/// Changes configs of one topic or broker. Either all changes take effect, or none (KIP-339).
///
/// The answer is the record of the first config in the list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterConfigs {
    pub resource: ConfigResource,
    /// The changes. There is at least one, and no config occurs twice.
    pub changes: Vec<ConfigChange>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigChange {
    pub name: ConfigName,
    pub operation: ConfigOperation,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigOperation {
    Set(ConfigValue),
    /// Resets the config to its default.
    Delete,
    /// Appends these comma-separated items to a list config. Items that the list already contains
    /// are skipped.
    Append(ConfigValue),
    /// Removes these comma-separated items from a list config.
    Subtract(ConfigValue),
}

/// Sets the level at which the whole cluster uses a feature (KIP-584).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateFeature {
    pub name: FeatureName,
    /// The new level. 0 turns the feature off.
    pub level: u16,
    /// Whether the new level may be lower than the current one.
    pub allow_downgrade: bool,
}

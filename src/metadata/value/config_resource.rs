//! Topics and brokers as owners of configs.

use std::fmt;

use serde::{Deserialize, Serialize};
use yakt_base::quote::quoted;

use super::{BrokerId, InvalidValue, TopicName};

/// An owner of configs. Kafka identifies it by a type and a name: see [`ResourceName`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "ResourceName", into = "ResourceName")]
pub enum ConfigResource {
    /// The topic with this name.
    Topic(TopicName),
    /// The broker with this id. `None` stands for the cluster-wide defaults of all brokers.
    Broker(Option<BrokerId>),
}

/// The type of a [`ConfigResource`].
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema,
)]
#[schema(examples("TOPIC"))]
#[serde(rename_all = "UPPERCASE")]
pub enum ResourceType {
    /// A topic.
    Topic,
    /// A broker, or the defaults of all brokers.
    Broker,
}

/// The form of a [`ConfigResource`] in requests and records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ResourceName {
    pub resource_type: ResourceType,
    /// A topic's name or a broker's id. Empty for the defaults of all brokers.
    pub resource_name: String,
}

impl ConfigResource {
    /// The type.
    pub const fn resource_type(&self) -> ResourceType {
        match self {
            Self::Topic(_) => ResourceType::Topic,
            Self::Broker(_) => ResourceType::Broker,
        }
    }
}

impl From<ConfigResource> for ResourceName {
    fn from(resource: ConfigResource) -> Self {
        let resource_name = match &resource {
            ConfigResource::Topic(name) => name.to_string(),
            ConfigResource::Broker(Some(id)) => id.to_string(),
            ConfigResource::Broker(None) => String::new(),
        };
        Self { resource_type: resource.resource_type(), resource_name }
    }
}

impl TryFrom<ResourceName> for ConfigResource {
    type Error = InvalidValue;

    fn try_from(name: ResourceName) -> Result<Self, InvalidValue> {
        let ResourceName { resource_type, resource_name } = name;
        let invalid = || {
            let expected = "the resourceName of a broker (its integer id, or \"\" for all brokers)";
            InvalidValue::new(quoted(&resource_name), expected)
        };
        match resource_type {
            ResourceType::Topic => resource_name.parse().map(Self::Topic),
            ResourceType::Broker if resource_name.is_empty() => Ok(Self::Broker(None)),
            ResourceType::Broker => {
                let id = resource_name.parse().ok().and_then(|id: u32| BrokerId::try_from(id).ok());
                let id = id.ok_or_else(invalid)?;
                // `parse` accepts a leading '+' and leading zeros, but each broker id has only one
                // valid spelling.
                if id.to_string() != resource_name {
                    return Err(invalid());
                }
                Ok(Self::Broker(Some(id)))
            }
        }
    }
}

impl fmt::Display for ConfigResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "topic {name}"),
            Self::Broker(Some(id)) => write!(f, "broker {id}"),
            Self::Broker(None) => f.write_str("all brokers"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resource_has_one_name() {
        let parse = |resource_type, name: &str| {
            let resource_name = name.to_owned();
            ConfigResource::try_from(ResourceName { resource_type, resource_name })
        };
        for (resource_type, name) in
            [(ResourceType::Topic, "t"), (ResourceType::Broker, "7"), (ResourceType::Broker, "")]
        {
            let resource = parse(resource_type, name).unwrap();
            assert_eq!(ResourceName::from(resource).resource_name, name);
        }
        for bad in ["+7", "07", "-1", "x", "2147483648"] {
            assert!(parse(ResourceType::Broker, bad).is_err(), "{bad}");
        }
        assert!(parse(ResourceType::Topic, "").is_err());
    }
}

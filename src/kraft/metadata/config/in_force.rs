//! The effective value of a config, and where that value comes from.

use serde::Serialize;
use utoipa::ToSchema;

use super::{ConfigDefinition, ConfigType, config_definition, config_definitions};
use crate::kraft::metadata::state::State;
use crate::kraft::metadata::{ConfigResource, ResourceType, TopicName};

/// The source of a config's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[schema(examples("TOPIC"))]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ConfigSource {
    /// The topic itself.
    Topic,
    /// The broker itself.
    Broker,
    /// The defaults of all brokers.
    ClusterDefault,
    /// The built-in default.
    BuiltIn,
}

/// One config of a topic or a broker, and its value in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[schema(examples(json!({
    "name": "retention.ms",
    "value": "604800000",
    "source": "BUILT_IN",
    "type": "LONG",
    "default": "604800000",
    "isSensitive": false,
    "documentation": "How long a record is kept, in milliseconds."
})))]
#[serde(rename_all = "camelCase")]
pub struct ConfigDescription<'a> {
    /// The config's name.
    pub name: &'static str,
    /// The value in force. `null` if there is none, or if it is secret.
    pub value: Option<&'a str>,
    /// The source of the value.
    pub source: ConfigSource,
    /// Kafka's name of the config's type.
    #[serde(rename = "type")]
    pub value_type: &'static str,
    /// The built-in default.
    pub default: Option<&'static str>,
    /// Whether the value is secret.
    pub is_sensitive: bool,
    /// The config's meaning in one sentence.
    pub documentation: &'static str,
}

impl State {
    /// The configs of a topic or broker, sorted by name. `None` if the topic does not exist, or if
    /// the broker was never registered.
    pub fn describe_configs<'a>(
        &'a self,
        resource: &'a ConfigResource,
    ) -> Option<impl Iterator<Item = ConfigDescription<'a>>> {
        let exists = match resource {
            ConfigResource::Topic(name) => self.topics.named(name.as_str()).is_some(),
            ConfigResource::Broker(Some(id)) => self.brokers.latest(*id).is_some(),
            ConfigResource::Broker(None) => true,
        };
        let describe = |definition: &ConfigDefinition| {
            let ConfigDefinition { name, value_type, default, documentation, .. } = *definition;
            let (value, source) = self.value_in_force(resource, definition);
            let is_sensitive = value_type == ConfigType::Password;
            let (value, value_type) = (value.filter(|_| !is_sensitive), value_type.as_str());
            ConfigDescription {
                name,
                value,
                source,
                value_type,
                default,
                is_sensitive,
                documentation,
            }
        };
        let definitions = config_definitions(resource.resource_type()).iter();
        exists.then(|| definitions.map(describe))
    }

    /// The value of a config, and its source.
    fn value_in_force(
        &self,
        resource: &ConfigResource,
        definition: &ConfigDefinition,
    ) -> (Option<&str>, ConfigSource) {
        let all_brokers = ConfigResource::Broker(None);
        let (own, default_name) = match resource {
            ConfigResource::Topic(_) => (ConfigSource::Topic, definition.broker_name),
            ConfigResource::Broker(Some(_)) => (ConfigSource::Broker, Some(definition.name)),
            ConfigResource::Broker(None) => (ConfigSource::ClusterDefault, None),
        };
        if let Some(value) = self.configs.value(resource, definition.name) {
            return (Some(value), own);
        }
        match default_name.and_then(|name| self.configs.value(&all_brokers, name)) {
            Some(value) => (Some(value), ConfigSource::ClusterDefault),
            None => (definition.default, ConfigSource::BuiltIn),
        }
    }

    /// Whether a replica that is not in sync may lead partitions of a topic.
    pub(in crate::kraft::metadata) fn allows_unclean_leaders(&self, topic: &TopicName) -> bool {
        const NAME: &str = "unclean.leader.election.enable";
        let resource = ConfigResource::Topic(topic.clone());
        let definition = config_definition(ResourceType::Topic, NAME);
        let value = definition.and_then(|d| self.value_in_force(&resource, d).0);
        value == Some("true")
    }

    /// The cluster-wide value of an integer config. Parsing it always succeeds, because a value is
    /// checked when it is set.
    pub(in crate::kraft::metadata) fn default_count(&self, name: &str) -> u32 {
        let definition = config_definition(ResourceType::Broker, name);
        let resource = ConfigResource::Broker(None);
        let value = definition.and_then(|d| self.value_in_force(&resource, d).0);
        value.and_then(|value| value.parse().ok()).unwrap_or(1)
    }
}

//! The effective value of a config, and where that value comes from.

use serde::Serialize;
use utoipa::ToSchema;

use super::controller::is_hidden_setting;
use super::scope::Scope;
use super::{ConfigDefinition, ConfigType, config_definition};
use crate::migrate::rules::Rule;
use crate::state::State;
use crate::{ConfigResource, ResourceType, TopicName};

/// The config that allows the deletion of topics.
const DELETION: &str = "delete.topic.enable";

pub(super) const UNCLEAN: &str = "unclean.leader.election.enable";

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
    /// The built-in default, or the value in the file of Kafka's controllers.
    BuiltIn,
}

/// One config of a topic or a broker, and its value in force.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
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
    /// The value in force, unless a broker's file overrides a built-in one. `null` if there is none, or
    /// if it is secret.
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
    /// In Kafka mode: `value` is only a default. A value in a broker's file overrides it, and the nodes
    /// cannot read those files.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub file_may_override: bool,
    /// The reason why `/alter_configs` refuses every value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub set_refusal: Option<String>,
    /// The reason why `/alter_configs` refuses to delete the stored value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reset_refusal: Option<String>,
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
            ConfigResource::Broker(Some(id)) => {
                self.brokers.latest(*id).is_some() || self.is_controller(*id)
            }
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
                file_may_override: source == ConfigSource::BuiltIn
                    && self.is_left_to_files(resource, name),
                set_refusal: self.set_refusal(resource, name),
                reset_refusal: self.reset_refusal(resource, name),
            }
        };
        let is_set =
            |it: &ConfigDefinition| self.value_in_force(resource, it).1 != ConfigSource::BuiltIn;
        let definitions = self.listed_configs(resource.resource_type(), is_set).into_iter();
        exists.then(|| definitions.map(describe))
    }

    /// Whether Kafka's brokers prefer a value in their files to the default of the config `name`.
    fn is_left_to_files(&self, resource: &ConfigResource, name: &str) -> bool {
        let name_in_file = match resource {
            ConfigResource::Topic(_) => {
                self.definition(ResourceType::Topic, name).and_then(|it| it.broker_name)
            }
            ConfigResource::Broker(Some(id)) if self.is_controller(*id) => None,
            ConfigResource::Broker(_) => Some(name),
        };
        // The nodes themselves apply the other settings.
        let is_for_brokers = name_in_file.is_some_and(|it| it != UNCLEAN && !is_hidden_setting(it));
        self.kafka.is_some() && is_for_brokers
    }

    /// The value of a config, and its source. Skips values without effect, which version 1 stored.
    pub fn value_in_force(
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
        if matches!(Scope::of(resource, definition.name), Scope::File(_)) {
            return (None, ConfigSource::BuiltIn);
        }
        let stored = |resource: &ConfigResource, name: &str| {
            let is_enforced = name != DELETION || self.rules.has(Rule::KafkaConfigs);
            let has_effect = is_enforced && Scope::of(resource, name).includes(resource);
            self.configs.value(resource, name).filter(|_| has_effect)
        };
        if let Some(value) = stored(resource, definition.name) {
            return (Some(value), own);
        }
        // A broker has its own file.
        let is_broker =
            matches!(resource, ConfigResource::Broker(Some(id)) if !self.is_controller(*id));
        let fallback =
            self.fallbacks().get(default_name.unwrap_or(definition.name)).filter(|_| !is_broker);
        match default_name.and_then(|name| stored(&all_brokers, name)) {
            Some(value) => (Some(value), ConfigSource::ClusterDefault),
            None => (fallback.or(definition.default), ConfigSource::BuiltIn),
        }
    }

    /// Whether a replica that is not in sync may lead partitions of a topic.
    pub(crate) fn allows_unclean_leaders(&self, topic: &TopicName) -> bool {
        let resource = ConfigResource::Topic(topic.clone());
        let definition = config_definition(ResourceType::Topic, UNCLEAN);
        let value = definition.and_then(|d| self.value_in_force(&resource, d).0);
        value.is_some_and(|value| self.rules.allows_unclean(value))
    }

    /// Whether topics may be deleted.
    pub fn deletes_topics(&self) -> bool {
        let value = self.configs.value(&ConfigResource::Broker(None), DELETION);
        value.or_else(|| self.fallbacks().get(DELETION)).and_then(|it| self.rules.flag(it))
            != Some(false)
    }

    /// The cluster-wide value of an integer config. Parsing it always succeeds, because a value is
    /// checked when it is set.
    pub fn default_count(&self, name: &str) -> u32 {
        let definition = config_definition(ResourceType::Broker, name);
        let resource = ConfigResource::Broker(None);
        let value = definition.and_then(|d| self.value_in_force(&resource, d).0);
        let in_files = self.highest_in_files(name).filter(|_| self.leaves_to_files(name));
        in_files.or_else(|| self.rules.number(value?)).unwrap_or(1)
    }

    /// Whether the files of Kafka's brokers decide the cluster-wide value of `name`.
    pub fn leaves_to_files(&self, name: &str) -> bool {
        self.keeps_findings()
            && self.configs.value(&ConfigResource::Broker(None), name).is_none()
            && self.fallbacks().get(name).is_none()
    }
}

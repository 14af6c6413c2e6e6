//! The effective value of a config, and where that value comes from.

use serde::Serialize;
use utoipa::ToSchema;

use super::controller::{TIERED, is_hidden_setting};
use super::guard::ConfigGuard;
use super::releases::{BROKERS, LEVEL_4_4, TOPICS_3_9, TOPICS_4_4, TOPICS_INTERNAL};
use super::scope::Scope;
use super::tables::{definition_in, is_at_3_9};
use super::{
    ConfigDefinition, ConfigType, config_definition, config_definitions, controller, plain_value,
};
use crate::migrate::rules::Rule;
use crate::state::{Row, State};
use crate::{ConfigResource, ResourceType, TopicName};

/// The config that allows the deletion of topics.
const DELETION: &str = "delete.topic.enable";

/// Brokers with tiered storage create this topic at their start, unless a plug-in replaces it.
const TIERED_TOPIC: &str = "__remote_log_metadata";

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

/// The values of configs, with the defaults and the fallbacks of one state.
#[derive(Clone, Copy)]
pub struct ConfigsInForce<'a>(pub(super) &'a State);

impl State {
    pub const fn configs_in_force(&self) -> ConfigsInForce<'_> {
        ConfigsInForce(self)
    }
}

impl<'a> ConfigsInForce<'a> {
    /// The configs of a topic or broker, sorted by name. `None` if the topic does not exist, or if
    /// the broker was never registered.
    pub fn describe(
        self,
        resource: &'a ConfigResource,
    ) -> Option<impl Iterator<Item = ConfigDescription<'a>>> {
        let exists = match resource {
            ConfigResource::Topic(name) => self.0.topic_table().named(name.as_str()).is_some(),
            ConfigResource::Broker(Some(id)) => {
                self.0.broker_table().latest(*id).is_some() || self.0.is_controller(*id)
            }
            ConfigResource::Broker(None) => true,
        };
        let describe = move |definition: &ConfigDefinition| {
            let ConfigDefinition { name, value_type, default, documentation, .. } = *definition;
            let (value, source) = self.value(resource, definition);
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
                set_refusal: ConfigGuard(self.0).set_refusal(resource, name),
                reset_refusal: ConfigGuard(self.0).reset_refusal(resource, name),
            }
        };
        let is_set = |it: &ConfigDefinition| self.value(resource, it).1 != ConfigSource::BuiltIn;
        let definitions = self.listed(resource.resource_type(), is_set).into_iter();
        exists.then(|| definitions.map(describe))
    }

    /// The configs that a description lists, sorted by name. A topic's config of another release is
    /// listed only if it `is_set`.
    pub fn listed(
        self,
        of: ResourceType,
        is_set: impl Fn(&ConfigDefinition) -> bool,
    ) -> Vec<&'static ConfigDefinition> {
        let further: &[_] = match of {
            _ if !self.0.guards_configs() => &[],
            ResourceType::Topic => &[
                (TOPICS_3_9, is_at_3_9(self.0)),
                (TOPICS_INTERNAL, false),
                (TOPICS_4_4, self.0.has_level(LEVEL_4_4)),
            ],
            ResourceType::Broker => &[(BROKERS, true), (controller::DEFINITIONS, true)],
        };
        let mut all = Vec::from_iter(config_definitions(of));
        for (table, is_current) in further {
            all.extend(table.iter().filter(|it| *is_current || is_set(it)));
        }
        all.sort_by_key(|definition| definition.name);
        all
    }

    /// Whether Kafka's brokers prefer a value in their files to the default of the config `name`.
    fn is_left_to_files(self, resource: &ConfigResource, name: &str) -> bool {
        let name_in_file = match resource {
            ConfigResource::Topic(_) => {
                definition_in(self.0, ResourceType::Topic, name).and_then(|it| it.broker_name)
            }
            ConfigResource::Broker(Some(id)) if self.0.is_controller(*id) => None,
            ConfigResource::Broker(_) => Some(name),
        };
        // The nodes themselves apply the other settings.
        let is_for_brokers = name_in_file.is_some_and(|it| it != UNCLEAN && !is_hidden_setting(it));
        self.0.kafka().is_some() && is_for_brokers
    }

    /// The value of a config, and its source. Skips values without effect, which version 1 stored.
    pub fn value(
        self,
        resource: &ConfigResource,
        definition: &ConfigDefinition,
    ) -> (Option<&'a str>, ConfigSource) {
        let state = self.0;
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
            let is_enforced = name != DELETION || state.rules().has(Rule::KafkaConfigs);
            let has_effect = is_enforced && Scope::of(resource, name).includes(resource);
            state.config_table().value(resource, name).filter(|_| has_effect)
        };
        if let Some(value) = stored(resource, definition.name) {
            return (Some(value), own);
        }
        // A broker has its own file.
        let is_broker =
            matches!(resource, ConfigResource::Broker(Some(id)) if !state.is_controller(*id));
        let fallback =
            state.fallbacks().get(default_name.unwrap_or(definition.name)).filter(|_| !is_broker);
        match default_name.and_then(|name| stored(&all_brokers, name)) {
            Some(value) => (Some(value), ConfigSource::ClusterDefault),
            None => (fallback.or(definition.default), ConfigSource::BuiltIn),
        }
    }

    /// Whether a replica that is not in sync may lead partitions of a topic.
    pub(crate) fn allows_unclean_leaders(self, topic: &TopicName) -> bool {
        let resource = ConfigResource::Topic(topic.clone());
        let definition = config_definition(ResourceType::Topic, UNCLEAN);
        let value = definition.and_then(|d| self.value(&resource, d).0);
        value.is_some_and(|value| self.0.rules().allows_unclean(value))
    }

    /// Whether the topic's configs allow an unclean election, and the partition awaits no better
    /// replica after a restore.
    pub(crate) fn may_elect_uncleanly(self, row: &Row) -> bool {
        let lists = row.lists();
        let mut better = lists.isr.iter().chain(lists.elr).chain(&lists.last_leader);
        self.allows_unclean_leaders(&self.0.topic_table()[row.topic()].fields.name)
            && !better.any(|id| self.0.is_awaited(*id))
    }

    /// Whether topics may be deleted.
    pub fn deletes_topics(self) -> bool {
        let state = self.0;
        let value = state.config_table().value(&ConfigResource::Broker(None), DELETION);
        value.or_else(|| state.fallbacks().get(DELETION)).and_then(|it| state.rules().flag(it))
            != Some(false)
    }

    /// The cluster-wide value of an integer config. Parsing it always succeeds, because a value is
    /// checked when it is set.
    pub fn default_count(self, name: &str) -> u32 {
        let definition = config_definition(ResourceType::Broker, name);
        let resource = ConfigResource::Broker(None);
        let value = definition.and_then(|d| self.value(&resource, d).0);
        let in_files = self.0.highest_in_files(name).filter(|_| self.leaves_to_files(name));
        in_files.or_else(|| self.0.rules().number(value?)).unwrap_or(1)
    }

    pub fn default_replicas(self) -> usize {
        self.default_count("default.replication.factor") as usize
    }

    /// Whether the files of Kafka's brokers decide the cluster-wide value of `name`.
    pub fn leaves_to_files(self, name: &str) -> bool {
        self.0.keeps_findings()
            && self.0.config_table().value(&ConfigResource::Broker(None), name).is_none()
            && self.0.fallbacks().get(name).is_none()
    }

    /// The plain value of a setting. Version 2 stored any text, which then counts as unset.
    fn controller_setting(self, name: &str) -> Option<String> {
        let state = self.0;
        let definition = ConfigDefinition::find(controller::DEFINITIONS, name)?;
        let stored = state.config_table().value(&ConfigResource::Broker(None), name);
        let stored =
            stored.and_then(|value| plain_value(definition, &state.rules().plain(value)).ok());
        stored.or_else(|| state.fallbacks().get(name).or(definition.default).map(str::to_owned))
    }

    /// The value of an integer setting. `None` if there is no such setting.
    pub fn controller_number(self, name: &str) -> Option<u64> {
        self.controller_setting(name)?.parse().ok()
    }

    /// Whether the controller returns leaderships to the preferred leaders.
    pub fn rebalances_leaders(self) -> bool {
        self.controller_setting("auto.leader.rebalance.enable").as_deref() == Some("true")
    }

    /// Whether the brokers have tiered storage, if [`TIERED`] has the value `stored`.
    pub(super) fn is_tiered_with(self, stored: Option<&str>) -> bool {
        match stored.or_else(|| self.0.fallbacks().get(TIERED)) {
            Some(value) => self.0.rules().plain(value).trim().eq_ignore_ascii_case("true"),
            None => self.0.topic_table().named(TIERED_TOPIC).is_some(),
        }
    }

    pub(super) fn is_tiered(self) -> bool {
        self.is_tiered_with(self.0.config_table().value(&ConfigResource::Broker(None), TIERED))
    }
}

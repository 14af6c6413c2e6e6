//! Producer ids and configs in the model.

use std::ops::Range;

use serde_json::{Value, json};
use yakt_metadata::limits::EPOCH_MAX;
use yakt_metadata::{
    AlterConfigs, ConfigChange, ConfigDefinition, ConfigOperation, ConfigResource, ConfigType,
    Incarnation, RegisterProducer, ResourceName, Uuid,
};

use super::spelling::meaning;
use super::{Answer, Model, NO_OP, Route, envelope};

const BLOCK: u64 = 1_000;

/// The configs that the controller uses. A single broker cannot have them.
pub(super) const CLUSTER_WIDE: [&str; 11] = [
    "auto.leader.rebalance.enable",
    "default.replication.factor",
    "delegation.token.expiry.check.interval.ms",
    "delegation.token.expiry.time.ms",
    "delegation.token.max.lifetime.ms",
    "delete.topic.enable",
    "group.consumer.max.session.timeout.ms",
    "leader.imbalance.check.interval.seconds",
    "num.partitions",
    "remote.log.storage.system.enable",
    "unclean.leader.election.enable",
];

/// The configs that only a single broker can have.
const PER_BROKER: [&str; 5] = [
    "cordoned.log.dirs",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.protocol",
];

/// The configs that exist only in a broker's file, beside the other `ssl.` configs.
const IN_FILES: [&str; 13] = [
    "advertised.listeners",
    "auto.create.topics.enable",
    "broker.heartbeat.interval.ms",
    "broker.session.timeout.ms",
    "connections.max.idle.ms",
    "controlled.shutdown.enable",
    "listener.security.protocol.map",
    "listeners",
    "metric.reporters",
    "offsets.topic.replication.factor",
    "principal.builder.class",
    "replica.lag.time.max.ms",
    "transactional.id.expiration.ms",
];

pub(super) fn is_in_files(name: &str) -> bool {
    IN_FILES.contains(&name) || (name.starts_with("ssl.") && !PER_BROKER.contains(&name))
}

/// Whether a value of the config `name` has an effect on `resource`.
pub(super) fn has_effect(resource: &ConfigResource, name: &str) -> bool {
    match resource {
        ConfigResource::Topic(_) => true,
        ConfigResource::Broker(Some(_)) => !is_in_files(name) && !CLUSTER_WIDE.contains(&name),
        ConfigResource::Broker(None) => !is_in_files(name) && !PER_BROKER.contains(&name),
    }
}

#[derive(Clone, Debug)]
pub(super) struct Config {
    pub(super) resource: ConfigResource,
    pub(super) name: String,
    pub(super) value: Option<String>,
    pub(super) stamp: u64,
}

impl Config {
    pub(super) fn order(&self) -> (ConfigResource, String) {
        (self.resource.clone(), self.name.clone())
    }

    pub(super) fn record(&self) -> Value {
        let resource = ResourceName::from(self.resource.clone());
        let fields = json!({
            "resourceType": resource.resource_type, "resourceName": resource.resource_name,
            "name": self.name, "value": self.value,
        });
        envelope("ConfigRecord", &fields, self.stamp)
    }
}

/// The items of a list config.
pub(super) fn items(list: &str) -> Vec<&str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty()).collect()
}

/// The value of a config after `operation`.
pub(super) fn edited(
    present: Option<String>,
    is_list: bool,
    operation: &ConfigOperation,
) -> Result<Option<String>, &'static str> {
    let present = present.unwrap_or_default();
    let mut list = items(&present);
    match operation {
        ConfigOperation::Delete => return Ok(None),
        ConfigOperation::Set(value) => return Ok(Some(value.to_string())),
        _ if !is_list => return Err("invalid_config"),
        ConfigOperation::Append(more) => {
            for item in items(more.as_str()) {
                if !list.contains(&item) {
                    list.push(item);
                }
            }
        }
        ConfigOperation::Subtract(less) => list.retain(|it| !items(less.as_str()).contains(it)),
    }
    Ok(Some(list.join(",")))
}

/// Whether a config of this type may have `value`. Clients send only the usual spellings.
pub(super) fn allows(value_type: ConfigType, value: &str) -> bool {
    match value_type {
        ConfigType::Boolean => value == "true" || value == "false",
        ConfigType::Integer { min, max } => value.parse().is_ok_and(|n| (min..=max).contains(&n)),
        ConfigType::Ratio => value.parse().is_ok_and(|ratio| (0.0..=1.0).contains(&ratio)),
        ConfigType::Choice(choices) => choices.contains(&value),
        // In a list of throttled replicas, `*` must stand alone.
        ConfigType::List([]) if items(value).contains(&"*") => value == "*",
        ConfigType::List(choices) => {
            choices.is_empty() || items(value).iter().all(|item| choices.contains(item))
        }
        ConfigType::Text => true,
        ConfigType::Password => false,
    }
}

impl Model {
    fn is_issued(&self, id: u64) -> bool {
        let in_block = self.block.as_ref().is_some_and(|(next, _)| id < *next);
        in_block || self.producers.iter().any(|producer| producer.0 == id)
    }

    pub(super) fn free_producer_id(&self) -> Option<u64> {
        (self.block.as_ref().map_or(0, |(next, _)| *next)..=EPOCH_MAX)
            .find(|id| !self.is_issued(*id))
    }

    pub(super) fn register_producer(&mut self, change: &RegisterProducer) -> Answer {
        let broker = self.live(&change.broker)?;
        let id = match change.producer_id {
            Some(id) if self.is_issued(id.get()) => return Err("duplicate_producer"),
            Some(id) => id.get(),
            None => self.free_producer_id().ok_or("producer_ids_exhausted")?,
        };
        let fields =
            json!({"brokerId": broker.uuid, "brokerEpoch": broker.epoch, "producerId": id});
        let record = envelope("ProducerIdsRecord", &fields, self.now);
        self.producers.push((id, record.clone()));
        Ok(Some(self.write(record, NO_OP)))
    }

    pub(super) fn allocate(&mut self, session: Incarnation) -> Answer {
        let broker = self.session(session)?;
        let mut first = self.block.as_ref().map_or(0, |(next, _)| *next);
        while let Some((id, _)) =
            self.producers.iter().find(|(id, _)| (first..first + BLOCK).contains(id))
        {
            first = id + 1;
        }
        Ok(Some(self.issue(broker.uuid, broker.registered_at, first..first + BLOCK)))
    }

    pub(super) fn issue(&mut self, broker: Uuid, epoch: u64, ids: Range<u64>) -> Value {
        let fields = json!({
            "brokerId": broker, "brokerEpoch": epoch,
            "firstProducerId": ids.start, "nextProducerId": ids.end,
        });
        let record = envelope("ProducerIdBlockRecord", &fields, self.now);
        self.block = Some((ids.end, record.clone()));
        let fetched = self.fetched_block(&record);
        self.write(record, fetched)
    }

    /// The name and the new value of each config, if all changes are legal.
    pub(super) fn next_values(
        &self,
        resource: &ConfigResource,
        changes: &[ConfigChange],
    ) -> Result<Vec<(String, Option<String>)>, &'static str> {
        if self.kafka.is_some() {
            return self.values_for_kafka(resource, changes, Route::Http);
        }
        let mut values: Vec<(String, _)> = vec![];
        for ConfigChange { name, operation } in changes {
            let definition = &self.definition(resource, name.as_str()).ok_or("invalid_config")?;
            let value = self.next_value(resource, definition, operation)?;
            let is_legal = value.as_ref().is_none_or(|value| allows(definition.value_type, value));
            if !is_legal || values.iter().any(|(other, _)| other == name.as_str()) {
                return Err("invalid_config");
            }
            values.push((name.to_string(), value));
        }
        Ok(values)
    }

    fn next_value(
        &self,
        resource: &ConfigResource,
        definition: &ConfigDefinition,
        operation: &ConfigOperation,
    ) -> Result<Option<String>, &'static str> {
        let present = self.in_force(resource, definition).0;
        if *operation != ConfigOperation::Delete && !has_effect(resource, definition.name) {
            return Err("invalid_config");
        }
        edited(present, matches!(definition.value_type, ConfigType::List(_)), operation)
    }

    pub(super) fn set_config(
        &mut self,
        resource: &ConfigResource,
        name: String,
        value: Option<String>,
    ) {
        self.configs.retain(|c| (&c.resource, &c.name) != (resource, &name));
        let config = Config { resource: resource.clone(), name, value, stamp: self.now };
        self.write(config.record(), config.fetched());
        self.configs.push(config);
    }

    /// The value in force, and its source.
    pub fn in_force(
        &self,
        resource: &ConfigResource,
        definition: &ConfigDefinition,
    ) -> (Option<String>, &'static str) {
        let (own, inherited) = match resource {
            ConfigResource::Topic(_) => ("TOPIC", definition.broker_name),
            ConfigResource::Broker(Some(_)) => ("BROKER", Some(definition.name)),
            ConfigResource::Broker(None) => ("CLUSTER_DEFAULT", None),
        };
        let value = |resource: &ConfigResource, name: &str| {
            self.value(resource, name).filter(|_| has_effect(resource, name))
        };
        let inherited = inherited.and_then(|name| value(&ConfigResource::Broker(None), name));
        match (value(resource, definition.name), inherited) {
            _ if is_in_files(definition.name) => (None, "BUILT_IN"),
            (Some(value), _) => (Some(value), own),
            (None, Some(value)) => (Some(value), "CLUSTER_DEFAULT"),
            (None, None)
                if (own != "BROKER" || self.is_controller(resource))
                    && let Some(value) = self.fallback(definition.name) =>
            {
                (Some(value), "BUILT_IN")
            }
            (None, None) => (definition.default.map(str::to_owned), "BUILT_IN"),
        }
    }

    /// The name, the value and the source of each config of `resource`.
    pub fn describe_configs(&self, resource: &ConfigResource) -> Result<Value, &'static str> {
        match resource {
            ConfigResource::Topic(name) => self.topic(name.as_str()).ok_or("unknown_topic")?,
            ConfigResource::Broker(Some(id)) if !self.is_voter(id.get()) => {
                self.broker(&(*id).into()).ok_or("unknown_broker")?
            }
            ConfigResource::Broker(_) => Value::Null,
        };
        let describe = |definition: &ConfigDefinition| {
            let (value, source) = self.in_force(resource, definition);
            let mut config = json!({"name": definition.name, "value": value, "source": source});
            let in_file = match resource {
                ConfigResource::Topic(_) => definition.broker_name,
                ConfigResource::Broker(Some(id)) if self.is_voter(id.get()) => None,
                ConfigResource::Broker(_) => Some(definition.name),
            };
            if self.kafka.is_some()
                && config["source"] == "BUILT_IN"
                && in_file.is_some_and(|name| !CLUSTER_WIDE.contains(&name))
            {
                config["fileMayOverride"] = true.into();
            }
            config
        };
        Ok(self.listed_definitions(resource).iter().map(describe).collect())
    }

    pub(super) fn value(&self, resource: &ConfigResource, name: &str) -> Option<String> {
        let config = self.configs.iter().find(|c| c.resource == *resource && c.name == name);
        config.and_then(|config| config.value.clone())
    }

    pub(super) fn alter_configs(&mut self, change: &AlterConfigs) -> Answer {
        let AlterConfigs { resource, changes } = change;
        if let ConfigResource::Topic(name) = resource
            && !self.topic_names().contains(&name.to_string())
        {
            return Err("unknown_topic");
        }
        self.check_owner(resource, changes)?;
        let name = changes.first().ok_or("invalid_config")?.name.as_str();
        self.set_configs(resource, self.next_values(resource, changes)?, Route::Http);
        let config = self.configs.iter().find(|c| c.resource == *resource && c.name == name);
        let never_set = || Config {
            resource: resource.clone(),
            name: name.to_owned(),
            value: None,
            stamp: self.now,
        };
        Ok(Some(config.map_or_else(|| never_set().record(), Config::record)))
    }

    /// A broker that starts would give the configs of a removed topic to the next one of that name.
    /// So Kafka mode resets them first.
    pub(super) fn drop_configs(&mut self, topic: &str) {
        if let Ok(name) = topic.parse()
            && self.kafka.is_some()
        {
            let resource = ConfigResource::Topic(name);
            for name in self.names_set(&resource) {
                self.set_config(&resource, name, None);
            }
        }
        self.configs.retain(|config| match &config.resource {
            ConfigResource::Topic(name) => name.as_str() != topic,
            ConfigResource::Broker(_) => true,
        });
    }

    /// The value of a numeric config, which is 1 by default.
    pub fn number(&self, name: &str) -> u32 {
        let value = self.value(&ConfigResource::Broker(None), name).or_else(|| self.fallback(name));
        let in_files = || self.live_ids().filter_map(|id| self.file_of(id)?.value(name)).max();
        value.map_or_else(in_files, |value| meaning(name, value).parse().ok()).unwrap_or(1)
    }

    /// Whether a topic may have leaders that are not in sync.
    pub(super) fn unclean(&self, topic: Uuid) -> bool {
        self.of_topic(topic, "unclean.leader.election.enable").as_deref() == Some("true")
    }

    /// The value of a topic's config that has the same name as its default.
    pub(super) fn of_topic(&self, topic: Uuid, config: &str) -> Option<String> {
        let name = self.topics.iter().find(|known| known.0 == topic);
        let name = name.and_then(|known| known.1.parse().ok());
        let own = name.and_then(|name| self.value(&ConfigResource::Topic(name), config));
        own.or_else(|| self.value(&ConfigResource::Broker(None), config))
            .map(|it| meaning(config, it))
    }

    pub fn forbids_deletion(&self) -> bool {
        let enabled = self.value(&ConfigResource::Broker(None), "delete.topic.enable");
        enabled.is_some_and(|it| meaning("delete.topic.enable", it) == "false")
    }
}

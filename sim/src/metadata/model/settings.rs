//! Producer ids, configs and features in the model.

use serde_json::{Value, json};
use yakt::metadata::limits::EPOCH_MAX;
use yakt::metadata::{
    AlterConfigs, ConfigChange, ConfigDefinition, ConfigOperation, ConfigResource, ConfigType,
    FEATURES, Incarnation, RegisterProducer, ResourceName, UpdateFeature, Uuid, config_definition,
    config_definitions,
};

use super::{Answer, Model, envelope};

const BLOCK: u64 = 1_000;

/// The configs that the controller uses. A single broker cannot have them.
const CLUSTER_WIDE: [&str; 4] = [
    "default.replication.factor",
    "delete.topic.enable",
    "num.partitions",
    "unclean.leader.election.enable",
];

/// The configs that only a single broker can have.
const PER_BROKER: [&str; 4] = [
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

fn is_in_files(name: &str) -> bool {
    IN_FILES.contains(&name) || (name.starts_with("ssl.") && !PER_BROKER.contains(&name))
}

/// Whether a value of the config `name` has an effect on `resource`.
fn has_effect(resource: &ConfigResource, name: &str) -> bool {
    match resource {
        ConfigResource::Topic(_) => true,
        ConfigResource::Broker(Some(_)) => !is_in_files(name) && !CLUSTER_WIDE.contains(&name),
        ConfigResource::Broker(None) => !is_in_files(name) && !PER_BROKER.contains(&name),
    }
}

#[derive(Clone, Debug)]
pub(super) struct Config {
    resource: ConfigResource,
    name: String,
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

#[derive(Clone, Debug)]
pub(super) struct Feature {
    pub(super) name: String,
    level: u16,
    pub(super) stamp: u64,
}

impl Feature {
    pub(super) fn record(&self) -> Value {
        let fields = json!({"name": self.name, "featureLevel": self.level});
        envelope("FeatureLevelRecord", &fields, self.stamp)
    }
}

/// The items of a list config.
fn items(list: &str) -> Vec<&str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty()).collect()
}

/// Whether a config of this type may have `value`. Clients send only the usual spellings.
fn allows(value_type: ConfigType, value: &str) -> bool {
    match value_type {
        ConfigType::Boolean => value == "true" || value == "false",
        ConfigType::Integer { min, max } => value.parse().is_ok_and(|n| (min..=max).contains(&n)),
        ConfigType::Ratio => value.parse().is_ok_and(|ratio| (0.0..=1.0).contains(&ratio)),
        ConfigType::Choice(choices) => choices.contains(&value),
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

    pub(super) fn register_producer(&mut self, change: &RegisterProducer) -> Answer {
        let broker = self.live(&change.broker)?;
        let id = match change.producer_id {
            Some(id) if self.is_issued(id.get()) => return Err("duplicate_producer"),
            Some(id) => id.get(),
            None => (self.block.as_ref().map_or(0, |(next, _)| *next)..=EPOCH_MAX)
                .find(|id| !self.is_issued(*id))
                .ok_or("producer_ids_exhausted")?,
        };
        let fields =
            json!({"brokerId": broker.uuid, "brokerEpoch": broker.epoch, "producerId": id});
        let record = envelope("ProducerIdsRecord", &fields, self.now);
        self.producers.push((id, record.clone()));
        Ok(Some(self.write(record)))
    }

    pub(super) fn allocate(&mut self, session: Incarnation) -> Answer {
        let broker = self.session(session)?;
        let mut first = self.block.as_ref().map_or(0, |(next, _)| *next);
        while let Some((id, _)) =
            self.producers.iter().find(|(id, _)| (first..first + BLOCK).contains(id))
        {
            first = id + 1;
        }
        let fields = json!({
            "brokerId": broker.uuid, "brokerEpoch": broker.registered_at,
            "firstProducerId": first, "nextProducerId": first + BLOCK,
        });
        let record = envelope("ProducerIdBlockRecord", &fields, self.now);
        self.block = Some((first + BLOCK, record.clone()));
        Ok(Some(self.write(record)))
    }

    /// The name and the new value of each config, if all changes are legal.
    pub(super) fn next_values(
        &self,
        resource: &ConfigResource,
        changes: &[ConfigChange],
    ) -> Result<Vec<(String, Option<String>)>, &'static str> {
        let mut values: Vec<(String, _)> = vec![];
        for ConfigChange { name, operation } in changes {
            let definition = config_definition(resource.resource_type(), name.as_str());
            let definition = definition.ok_or("invalid_config")?;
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
        let present = if self.has_kafka_configs() {
            self.in_force(resource, definition).0
        } else {
            self.value(resource, definition.name).or(definition.default.map(str::to_owned))
        };
        let present = present.unwrap_or_default();
        let mut list = items(&present);
        match operation {
            ConfigOperation::Delete => return Ok(None),
            _ if self.has_kafka_configs() && !has_effect(resource, definition.name) => {
                return Err("invalid_config");
            }
            ConfigOperation::Set(value) => return Ok(Some(value.to_string())),
            _ if !matches!(definition.value_type, ConfigType::List(_)) => {
                return Err("invalid_config");
            }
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

    pub(super) fn set_configs(
        &mut self,
        resource: &ConfigResource,
        values: Vec<(String, Option<String>)>,
    ) {
        for (name, value) in values {
            if self.value(resource, &name) != value {
                self.configs.retain(|c| (&c.resource, &c.name) != (resource, &name));
                let config = Config { resource: resource.clone(), name, value, stamp: self.now };
                self.write(config.record());
                self.configs.push(config);
            }
        }
    }

    /// The value in force, and its source.
    fn in_force(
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
            let is_ignored = name == "delete.topic.enable" && !self.has_kafka_configs();
            self.value(resource, name).filter(|_| has_effect(resource, name) && !is_ignored)
        };
        let inherited = inherited.and_then(|name| value(&ConfigResource::Broker(None), name));
        match (value(resource, definition.name), inherited) {
            _ if is_in_files(definition.name) => (None, "BUILT_IN"),
            (Some(value), _) => (Some(value), own),
            (None, Some(value)) => (Some(value), "CLUSTER_DEFAULT"),
            (None, None) => (definition.default.map(str::to_owned), "BUILT_IN"),
        }
    }

    /// The name, the value and the source of each config of `resource`.
    pub(crate) fn describe_configs(
        &self,
        resource: &ConfigResource,
    ) -> Result<Value, &'static str> {
        match resource {
            ConfigResource::Topic(name) => self.topic(name.as_str()).ok_or("unknown_topic")?,
            ConfigResource::Broker(Some(id)) => {
                self.broker(&(*id).into()).ok_or("unknown_broker")?
            }
            ConfigResource::Broker(None) => Value::Null,
        };
        let describe = |definition: &ConfigDefinition| {
            let (value, source) = self.in_force(resource, definition);
            json!({"name": definition.name, "value": value, "source": source})
        };
        Ok(config_definitions(resource.resource_type()).iter().map(describe).collect())
    }

    fn value(&self, resource: &ConfigResource, name: &str) -> Option<String> {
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
        if let ConfigResource::Broker(Some(id)) = resource {
            self.live(&(*id).into())?;
        }
        let name = changes.first().ok_or("invalid_config")?.name.as_str();
        self.set_configs(resource, self.next_values(resource, changes)?);
        let config = self.configs.iter().find(|c| c.resource == *resource && c.name == name);
        let never_set = || Config {
            resource: resource.clone(),
            name: name.to_owned(),
            value: None,
            stamp: self.now,
        };
        Ok(Some(config.map_or_else(|| never_set().record(), Config::record)))
    }

    pub(super) fn drop_configs(&mut self, topic: &str) {
        self.configs.retain(|config| match &config.resource {
            ConfigResource::Topic(name) => name.as_str() != topic,
            ConfigResource::Broker(_) => true,
        });
    }

    /// The value of a numeric config, which is 1 by default.
    pub(super) fn number(&self, name: &str) -> u32 {
        let value = self.value(&ConfigResource::Broker(None), name);
        value.and_then(|value| value.parse().ok()).unwrap_or(1)
    }

    /// Whether a topic may have leaders that are not in sync.
    pub(super) fn unclean(&self, topic: Uuid) -> bool {
        const NAME: &str = "unclean.leader.election.enable";
        let name = self.topics.iter().find(|known| known.0 == topic);
        let name = name.and_then(|known| known.1.parse().ok());
        let own = name.and_then(|name| self.value(&ConfigResource::Topic(name), NAME));
        own.or_else(|| self.value(&ConfigResource::Broker(None), NAME)).as_deref() == Some("true")
    }

    pub(super) fn forbids_deletion(&self) -> bool {
        let enabled = self.value(&ConfigResource::Broker(None), "delete.topic.enable");
        self.has_kafka_configs() && enabled.as_deref() == Some("false")
    }

    pub(crate) fn feature_level(&self, name: &str) -> u16 {
        let initial = FEATURES.iter().find(|it| it.name == name).map_or(0, |it| it.level_initial);
        self.features.iter().find(|it| it.name == name).map_or(initial, |it| it.level)
    }

    pub(super) fn update_feature(&mut self, change: &UpdateFeature) -> Answer {
        let (name, level) = (change.name.as_str(), change.level);
        let known = FEATURES.iter().find(|it| it.name == name).ok_or("unsupported_version")?;
        if level != 0 && !(known.level_min..=known.level_max).contains(&level) {
            return Err("unsupported_version");
        }
        let present = self.feature_level(name);
        let is_new = self.is_revised() && self.brokers.is_empty() && self.topics.is_empty();
        if level < present && (!change.allow_downgrade || (known.is_downgrade_lossy && !is_new)) {
            return Err("lossy_downgrade");
        }
        if level != present && self.brokers.iter().any(|broker| broker.lacks(name, level)) {
            return Err("unsupported_version");
        }
        if let Some(same) = self.features.iter().find(|it| it.name == name && it.level == level) {
            return Ok(Some(same.record()));
        }
        let feature = Feature { name: name.to_owned(), level, stamp: self.now };
        self.features.retain(|other| other.name != name);
        self.features.push(feature.clone());
        Ok(Some(self.write(feature.record())))
    }
}

//! Producer ids, configs and features in the model.

use serde_json::{Value, json};
use yakt::metadata::limits::EPOCH_MAX;
use yakt::metadata::{
    AlterConfigs, ConfigChange, ConfigOperation, ConfigResource, Incarnation, RegisterProducer,
    ResourceName, UpdateFeature, Uuid,
};

use super::{Answer, Model, envelope};

const BLOCK: u64 = 1_000;

pub(super) struct Config {
    resource: ConfigResource,
    name: String,
    pub(super) value: Option<String>,
    stamp: u64,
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

pub(super) struct Feature {
    pub(super) name: String,
    level: u16,
    stamp: u64,
}

impl Feature {
    pub(super) fn record(&self) -> Value {
        let fields = json!({"name": self.name, "featureLevel": self.level});
        envelope("FeatureLevelRecord", &fields, self.stamp)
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
            None => (0..=EPOCH_MAX).find(|id| !self.is_issued(*id)).unwrap(),
        };
        let fields =
            json!({"brokerId": broker.uuid, "brokerEpoch": broker.epoch, "producerId": id});
        let record = envelope("ProducerIdsRecord", &fields, self.now);
        self.producers.push((id, record.clone()));
        self.records += 1;
        Ok(Some(record))
    }

    pub(super) fn allocate(&mut self, session: Incarnation) -> Answer {
        let broker = self.session(session)?;
        let is_free = |first: &u64| (*first..first + BLOCK).all(|id| !self.is_issued(id));
        let first = (0..=EPOCH_MAX).find(is_free).unwrap();
        let fields = json!({
            "brokerId": broker.uuid, "brokerEpoch": broker.registered_at,
            "firstProducerId": first, "nextProducerId": first + BLOCK,
        });
        let record = envelope("ProducerIdBlockRecord", &fields, self.now);
        self.block = Some((first + BLOCK, record.clone()));
        self.records += 1;
        Ok(Some(record))
    }

    /// The generated commands use four configs: a flag, two numbers, and an unknown one.
    pub(super) fn check_configs(
        resource: &ConfigResource,
        changes: &[ConfigChange],
    ) -> Result<(), &'static str> {
        for change in changes {
            let is_legal: fn(&str) -> bool = match (change.name.as_str(), resource) {
                ("unclean.leader.election.enable", _) => |value| value == "true",
                ("num.partitions" | "default.replication.factor", ConfigResource::Broker(_)) => {
                    |value| value.parse::<u32>().is_ok_and(|number| number > 0)
                }
                _ => return Err("invalid_config"),
            };
            match &change.operation {
                ConfigOperation::Delete => {}
                ConfigOperation::Set(value) if is_legal(value.as_str()) => {}
                _ => return Err("invalid_config"),
            }
        }
        Ok(())
    }

    pub(super) fn set_configs(&mut self, resource: &ConfigResource, changes: &[ConfigChange]) {
        for change in changes {
            let value = match &change.operation {
                ConfigOperation::Set(value) => Some(value.to_string()),
                _ => None,
            };
            if self.value(resource, change.name.as_str()) != value {
                let name = change.name.to_string();
                self.configs.retain(|c| (&c.resource, &c.name) != (resource, &name));
                let (resource, stamp) = (resource.clone(), self.now);
                self.configs.push(Config { resource, name, value, stamp });
                self.records += 1;
            }
        }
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
        Self::check_configs(resource, changes)?;
        self.set_configs(resource, changes);
        // A generated command changes exactly one config.
        let name = changes[0].name.as_str();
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
        value.map_or(1, |value| value.parse().unwrap())
    }

    /// Whether a topic may have leaders that are not in sync.
    pub(super) fn unclean(&self, topic: Uuid) -> bool {
        const NAME: &str = "unclean.leader.election.enable";
        let name = &self.topics.iter().find(|known| known.0 == topic).unwrap().1;
        let own = self.value(&ConfigResource::Topic(name.parse().unwrap()), NAME);
        own.or_else(|| self.value(&ConfigResource::Broker(None), NAME)).is_some()
    }

    /// The level of `transaction.version`, from 0 to 2. A new cluster has level 2.
    pub(super) fn transaction_version(&self) -> u16 {
        self.features.first().map_or(2, |feature| feature.level)
    }

    /// The generated commands change only the feature `transaction.version`.
    pub(super) fn update_feature(&mut self, change: &UpdateFeature) -> Answer {
        let name = change.name.to_string();
        let level = self.transaction_version();
        if change.level > 2 {
            return Err("unsupported_version");
        }
        if change.level < level && !change.allow_downgrade {
            return Err("lossy_downgrade");
        }
        if change.level != level && self.brokers.iter().any(|broker| broker.lacks(change.level)) {
            return Err("unsupported_version");
        }
        if self.features.is_empty() || change.level != level {
            self.features.retain(|feature| feature.name != name);
            self.features.push(Feature { name, level: change.level, stamp: self.now });
            self.records += 1;
        }
        Ok(self.features.last().map(Feature::record))
    }
}

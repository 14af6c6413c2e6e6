//! The rules for changing configs.

use super::{Decider, Decision};
use crate::kraft::metadata::config::{
    ConfigDefinition, ConfigType, Proposed, check_readable, check_scope, config_definition,
    edit_list, plain_value,
};
use crate::kraft::metadata::limits::{CONFIG_CHANGES_MAX, CONFIG_VALUE_CHARS_MAX};
use crate::kraft::metadata::rules::Rule;
use crate::kraft::metadata::{
    AlterConfigs, ConfigChange, ConfigOperation, ConfigRecord, ConfigResource, ConfigValue, Record,
    Rejection, RejectionCode, Stamped,
};

pub(super) fn invalid_config(message: String) -> Rejection {
    Rejection::new(RejectionCode::InvalidConfig, message)
}

impl Decider<'_> {
    pub(super) fn alter_configs(&self, change: &AlterConfigs) -> Result<Decision, Rejection> {
        let AlterConfigs { resource, changes } = change;
        if let ConfigResource::Topic(name) = resource
            && self.state.topics.named(name.as_str()).is_none()
        {
            let message = format!("there is no topic {name}");
            return Err(Rejection::new(RejectionCode::UnknownTopic, message));
        }
        if let ConfigResource::Broker(Some(id)) = resource {
            self.live_broker(&(*id).into())?;
        }
        let records = self.changed_configs(resource, changes)?;
        let Some((answer, _)) = records.first() else {
            return Err(invalid_config("the command must change at least one config".to_owned()));
        };
        let answer = answer.clone();
        let changed = records.into_iter().filter_map(|(_, record)| record);
        Ok(Decision::records(changed).answering(answer))
    }

    /// Returns a pair for each config: its resulting record, and the record to write. The latter is
    /// `None` if the config is unchanged.
    pub(super) fn changed_configs(
        &self,
        resource: &ConfigResource,
        changes: &[ConfigChange],
    ) -> Result<Vec<(Record, Option<Record>)>, Rejection> {
        if changes.len() > CONFIG_CHANGES_MAX {
            let message = format!("one command changes at most {CONFIG_CHANGES_MAX} configs");
            return Err(invalid_config(message));
        }
        let mut records = Vec::with_capacity(changes.len());
        let mut proposed = Proposed::new(self.state, resource);
        for (n, ConfigChange { name, operation }) in changes.iter().enumerate() {
            if changes[..n].iter().any(|other| other.name == *name) {
                return Err(invalid_config(format!("config {name} is listed twice")));
            }
            let definition = config_definition(resource.resource_type(), name.as_str());
            let Some(definition) = definition else {
                return Err(invalid_config(format!("there is no config {name} for {resource}")));
            };
            let is_secret = definition.value_type == ConfigType::Password;
            if is_secret && *operation != ConfigOperation::Delete {
                return Err(invalid_config(format!(
                    "config {name} is secret, and every reader of the metadata would see it; set it \
                     in the files of the brokers"
                )));
            }
            if self.state.rules.has(Rule::KafkaConfigs) && *operation != ConfigOperation::Delete {
                check_scope(resource, definition.name).map_err(invalid_config)?;
            }
            let before = self.state.configs.get(resource, name.as_str());
            let value = self.changed_value(resource, definition, operation)?;
            if self.state.kafka.is_some() {
                check_readable(name, value.as_ref()).map_err(invalid_config)?;
            }
            let is_same = before.map_or(value.is_none(), |before| before.fields.value == value);
            if !is_same {
                proposed.change(definition.name, value.clone());
            }
            let fields = ConfigRecord { resource: resource.clone(), name: name.clone(), value };
            let record = match before.filter(|_| is_same) {
                Some(before) => Record::from(before.clone()),
                None => Stamped { timestamp: self.now, fields }.into(),
            };
            records.push((record.clone(), (!is_same).then_some(record)));
        }
        if self.state.rules.has(Rule::KafkaConfigs) {
            proposed.check().map_err(invalid_config)?;
        }
        Ok(records)
    }

    /// The value of a config after a change.
    ///
    /// APPEND and SUBTRACT start from the value in force. Kafka skips the cluster's default there,
    /// which can turn on the deletion of a compacted topic's records.
    pub(super) fn changed_value(
        &self,
        resource: &ConfigResource,
        definition: &ConfigDefinition,
        operation: &ConfigOperation,
    ) -> Result<Option<ConfigValue>, Rejection> {
        let name = definition.name;
        let is_like_kafka = self.state.rules.has(Rule::KafkaConfigs);
        let value = match operation {
            ConfigOperation::Delete => return Ok(None),
            ConfigOperation::Set(value) => value.clone(),
            ConfigOperation::Append(changed) | ConfigOperation::Subtract(changed) => {
                if !matches!(definition.value_type, ConfigType::List(_)) {
                    return Err(invalid_config(format!(
                        "config {name} is not a list; set its whole value"
                    )));
                }
                let present = if is_like_kafka {
                    self.state.value_in_force(resource, definition).0
                } else {
                    self.state.configs.value(resource, name).or(definition.default)
                };
                let is_added = matches!(operation, ConfigOperation::Append(_));
                let list = edit_list(present.unwrap_or_default(), changed.as_str(), is_added);
                config_value(name, &list)?
            }
        };
        let illegal =
            |allowed| invalid_config(format!("the value of config {name} must be {allowed}"));
        if is_like_kafka {
            let plain = plain_value(definition, value.as_str()).map_err(illegal)?;
            return config_value(name, &plain).map(Some);
        }
        definition.value_type.check(value.as_str()).map_err(illegal)?;
        Ok(Some(value))
    }
}

fn config_value(name: &str, text: &str) -> Result<ConfigValue, Rejection> {
    text.parse().map_err(|_| {
        let max = CONFIG_VALUE_CHARS_MAX;
        invalid_config(format!("the value of config {name} would have more than {max} characters"))
    })
}

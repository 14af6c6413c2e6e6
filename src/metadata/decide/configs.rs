//! The rules for changing configs.

use super::{Decider, Decision};
use crate::config::{
    ConfigDefinition, ConfigGuard, ConfigType, Proposed, check_readable, definition_in, edit_list,
    plain_value,
};
use crate::limits::{CONFIG_CHANGES_MAX, CONFIG_VALUE_CHARS_MAX};
use crate::migrate::rules::Rule;
use crate::{
    AlterConfigs, ConfigChange, ConfigName, ConfigOperation, ConfigRecord, ConfigResource,
    ConfigValue, Record, Rejection, RejectionCode, Stamped,
};

pub(super) fn invalid_config(message: String) -> Rejection {
    Rejection::new(RejectionCode::InvalidConfig, message)
}

impl Decider<'_> {
    pub(super) fn alter_configs(&self, change: &AlterConfigs) -> Result<Decision, Rejection> {
        let AlterConfigs { resource, changes } = change;
        if let ConfigResource::Topic(name) = resource
            && self.topics().named(name.as_str()).is_none()
        {
            let message = format!("there is no topic {name}");
            return Err(Rejection::new(RejectionCode::UnknownTopic, message));
        }
        self.check_owner(resource, changes)?;
        let records = self.changed_configs(resource, changes)?;
        let Some((answer, _)) = records.first() else {
            return Err(invalid_config("the command must change at least one config".to_owned()));
        };
        let answer = answer.clone();
        let changed = records.into_iter().filter_map(|(_, record)| record);
        Ok(Decision::records(changed).answering(answer))
    }

    /// Checks the id of a broker. The configs of an unregistered broker can still be deleted,
    /// because they apply again to the next broker with its id.
    pub(super) fn check_owner(
        &self,
        resource: &ConfigResource,
        changes: &[ConfigChange],
    ) -> Result<(), Rejection> {
        let ConfigResource::Broker(Some(id)) = *resource else { return Ok(()) };
        let tidies = self.state.guards_configs()
            && changes.iter().all(|it| it.operation == ConfigOperation::Delete)
            && changes.iter().any(|it| self.state.has_config(resource, it.name.as_str()));
        if tidies || self.state.is_controller(id) {
            return Ok(());
        }
        self.live_broker(&id.into()).map(drop)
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
        let guard = ConfigGuard(self.state);
        for (n, change @ ConfigChange { name, operation }) in changes.iter().enumerate() {
            if changes[..n].iter().any(|other| other.name == *name) {
                return Err(invalid_config(format!("config {name} is listed twice")));
            }
            guard.check_safe(resource, change, false).map_err(invalid_config)?;
            let Some(definition) =
                definition_in(self.state, resource.resource_type(), name.as_str())
            else {
                // Kafka's protocol stores any name.
                let is_stored = self.state.config_table().value(resource, name.as_str()).is_some();
                if self.state.guards_configs() && is_stored && *operation == ConfigOperation::Delete
                {
                    let record = self.reset(resource, name);
                    records.push((record.clone(), Some(record)));
                    continue;
                }
                return Err(invalid_config(format!("there is no config {name} for {resource}")));
            };
            if *operation != ConfigOperation::Delete {
                guard.check_settable(resource, definition).map_err(invalid_config)?;
            }
            let before = self.state.config_table().get(resource, name.as_str());
            let value = self.changed_value(resource, definition, operation)?;
            if self.state.kafka().is_some() {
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
        if self.state.rules().has(Rule::KafkaConfigs) {
            proposed.check().map_err(invalid_config)?;
        }
        proposed.check_safe(false).map_err(invalid_config)?;
        Ok(records)
    }

    /// The record that returns a config to its default.
    pub(super) fn reset(&self, resource: &ConfigResource, name: &ConfigName) -> Record {
        let fields = ConfigRecord { resource: resource.clone(), name: name.clone(), value: None };
        Stamped { timestamp: self.now, fields }.into()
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
        let is_like_kafka = self.state.rules().has(Rule::KafkaConfigs);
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
                    self.state.configs_in_force().value(resource, definition).0
                } else {
                    self.state.config_table().value(resource, name).or(definition.default)
                };
                let is_added = matches!(operation, ConfigOperation::Append(_));
                let list = edit_list(present.unwrap_or_default(), changed.as_str(), is_added);
                config_value(name, &list)?
            }
        };
        let illegal =
            |allowed| invalid_config(format!("the value of config {name} must be {allowed}"));
        if is_like_kafka {
            let plain = if self.state.guards_configs() {
                ConfigGuard(self.state).safe_value(definition, value.as_str())
            } else {
                plain_value(definition, value.as_str())
            };
            return config_value(name, &plain.map_err(illegal)?).map(Some);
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

//! Changes of configs through Kafka's protocol.
//!
//! A topic's configs follow the usual rules. A broker's configs may have any name, but some changes
//! are accepted only if a broker has checked and forwarded them. Each value is written even if it is
//! unchanged, because that makes a broker read its key stores again. Secret values are kept apart from
//! the other configs, so that only brokers get them.

use std::sync::Arc;

use yakt_base::access::Secret;

use crate::config::{
    ConfigGuard, Proposed, check_client_configs, check_group_limits, check_readable, definition_in,
    edit_list, is_hidden_setting, is_in_file, is_list, is_secret,
};
use crate::decide::configs::invalid_config;
use crate::decide::{Decider, Decision};
use crate::limits::CONFIG_CHANGES_MAX;
use crate::state::{Entry, KafkaMode};
use crate::{
    AlterConfigs, BrokerId, ClientConfig, ClientResource, ConfigChange, ConfigName,
    ConfigOperation, ConfigRecord, ConfigResource, ConfigValue, KafkaResource, Rejection,
    RejectionCode, ResourceType, SecurityRecord, Stamped,
};

fn not_a_list(name: &ConfigName) -> Rejection {
    invalid_config(format!("config {name} is not a known list; set its whole value"))
}

/// The broker, or `Some(None)` for all brokers. `None` for a topic.
#[expect(clippy::option_option, reason = "the inner one is that of the resource")]
const fn brokers(resource: &ConfigResource) -> Option<Option<BrokerId>> {
    if let ConfigResource::Broker(id) = resource { Some(*id) } else { None }
}

impl Decider<'_> {
    pub(in crate::decide) fn alter_any_configs(
        &self,
        kafka: &KafkaMode,
        resource: &KafkaResource,
        changes: &[ConfigChange],
        is_whole: bool,
        is_forwarded: bool,
    ) -> Result<Decision, Rejection> {
        if changes.len() > CONFIG_CHANGES_MAX {
            let message = format!("one request changes at most {CONFIG_CHANGES_MAX} configs");
            return Err(invalid_config(message));
        }
        let set: Vec<_> = match resource {
            KafkaResource::Cluster(it) => {
                let secret =
                    brokers(it).into_iter().flat_map(|of| kafka.security.password_names(of));
                self.state.configs_of(it).map(|(name, _)| name).chain(secret).cloned().collect()
            }
            KafkaResource::Client(it) => kafka.configs_of(it).into_keys().collect(),
        };
        let has_effect = |change: &&ConfigChange| {
            change.operation != ConfigOperation::Delete || set.contains(&change.name)
        };
        let others = set.iter().filter(|name| is_whole && changes.iter().all(|c| c.name != **name));
        // A client reads the defaults from a broker, and so cannot repeat the hidden ones.
        let keeps_hidden = self.state.guards_configs()
            && *resource == KafkaResource::Cluster(ConfigResource::Broker(None));
        let others = others.filter(|name| !(keeps_hidden && is_hidden_setting(name.as_str())));
        let reset = |name: &ConfigName| ConfigChange {
            name: name.clone(),
            operation: ConfigOperation::Delete,
        };
        let asked: Vec<_> = changes.iter().cloned().chain(others.map(reset)).collect();
        let changes = asked.iter().filter(has_effect).cloned().collect();
        match resource {
            KafkaResource::Cluster(resource @ ConfigResource::Topic(_)) => {
                self.alter_topic(&AlterConfigs { resource: resource.clone(), changes })
            }
            KafkaResource::Cluster(resource) => {
                self.check_owner(resource, &asked)?;
                for change in &asked {
                    ConfigGuard(self.state)
                        .check_safe(resource, change, is_forwarded)
                        .map_err(invalid_config)?;
                }
                self.alter_brokers(resource, changes, is_forwarded)
            }
            KafkaResource::Client(resource) => self.alter_clients(kafka, resource, changes),
        }
    }

    /// As in Kafka, a wrong value is reported before an unknown topic.
    fn alter_topic(&self, change: &AlterConfigs) -> Result<Decision, Rejection> {
        self.changed_configs(&change.resource, &change.changes)?;
        if self.state.configs_in_force().describe(&change.resource).is_none() {
            let message = format!("there is no {}", change.resource);
            return Err(Rejection::new(RejectionCode::UnknownTopic, message));
        }
        if change.changes.is_empty() { Ok(Decision::default()) } else { self.alter_configs(change) }
    }

    fn alter_brokers(
        &self,
        resource: &ConfigResource,
        changes: Vec<ConfigChange>,
        is_forwarded: bool,
    ) -> Result<Decision, Rejection> {
        let (mut decision, mut proposed) =
            (Decision::default(), Proposed::new(self.state, resource));
        for ConfigChange { name, operation } in changes {
            let definition = definition_in(self.state, ResourceType::Broker, name.as_str());
            let value = match (definition.filter(|it| !is_in_file(it.name)), operation) {
                (_, operation) if is_secret(name.as_str()) => {
                    let record = password(resource, name, operation)?;
                    decision.write(Entry::Security(record.into()));
                    continue;
                }
                (Some(definition), operation) => {
                    let value = self.changed_value(resource, definition, &operation)?;
                    proposed.change(definition.name, value.clone());
                    value
                }
                (None, ConfigOperation::Set(value)) => Some(value),
                (None, ConfigOperation::Delete) => None,
                (None, _) => return Err(not_a_list(&name)),
            };
            check_readable(&name, value.as_ref()).map_err(invalid_config)?;
            let fields = ConfigRecord { resource: resource.clone(), name, value };
            decision.write(Stamped { timestamp: self.now, fields });
        }
        proposed
            .check()
            .and_then(|()| proposed.check_safe(is_forwarded))
            .map_err(invalid_config)?;
        Ok(decision)
    }

    fn alter_clients(
        &self,
        kafka: &KafkaMode,
        resource: &ClientResource,
        changes: Vec<ConfigChange>,
    ) -> Result<Decision, Rejection> {
        let (mut decision, mut configs) = (Decision::default(), kafka.configs_of(resource));
        for ConfigChange { name, operation } in changes {
            let before = configs.remove(&name);
            let value = match operation {
                ConfigOperation::Set(value) => Some(value),
                ConfigOperation::Delete => None,
                _ if !is_list(self.state, resource, name.as_str()) => {
                    return Err(not_a_list(&name));
                }
                ConfigOperation::Append(more) => Some(edited(before.as_ref(), &more, true)?),
                ConfigOperation::Subtract(less) => Some(edited(before.as_ref(), &less, false)?),
            };
            configs.extend(value.clone().map(|value| (name.clone(), value)));
            if value != before {
                check_group_limits(self.state, &name, value.as_ref()).map_err(invalid_config)?;
                let config = ClientConfig { resource: resource.clone(), name, value };
                decision.write(Entry::ClientConfig(Arc::new(config)));
            }
        }
        check_client_configs(self.state, resource, &configs).map_err(invalid_config)?;
        Ok(decision)
    }
}

fn password(
    resource: &ConfigResource,
    name: ConfigName,
    operation: ConfigOperation,
) -> Result<SecurityRecord, Rejection> {
    let value = match operation {
        ConfigOperation::Set(value) => Some(value),
        ConfigOperation::Delete => None,
        _ => return Err(not_a_list(&name)),
    };
    check_readable(&name, value.as_ref()).map_err(invalid_config)?;
    Ok(SecurityRecord::Password(brokers(resource).flatten(), name, value.map(Secret::new)))
}

/// `list` with or without the items of `changed`.
fn edited(
    list: Option<&ConfigValue>,
    changed: &ConfigValue,
    is_added: bool,
) -> Result<ConfigValue, Rejection> {
    let present = list.map_or("", ConfigValue::as_str);
    let text = edit_list(present, changed.as_str(), is_added);
    text.parse().map_err(|error| invalid_config(format!("the list is too long: {error}")))
}

//! The changes of configs that Kafka mode refuses from version 3.
//!
//! A broker applies all its dynamic configs together, or none of them. So one value that does not
//! fit its file also brings back the retention of that file. A broker checks a change before it
//! forwards it. Every other route may set only the values that the metadata can judge.

use super::controller::unenforced;
use super::releases::{CORDONED, TOPICS_3_9};
use super::scope::{Scope, check_scope};
use super::tables::{counts_threads, distant_default, kafka_definition, without_listener};
use super::{ConfigDefinition, ConfigType};
use crate::migrate::rules::Rule;
use crate::state::{MIN_ISR, State};
use crate::{
    BrokerId, ConfigChange, ConfigOperation, ConfigResource, METADATA_VERSION, ResourceType, level,
};

/// The first words of the names of Kafka's own broker configs. Other names are those of plug-ins.
const KAFKA_WORDS: &str = "add advertised alter auto background broker client compression config \
    connection connections control controlled delete early errors fetch follower group initial \
    inter internal kafka leader listener listeners log max message metric metrics min node num \
    offset offsets principal process producer queued quota remote replica replication request \
    sasl security server share socket ssl telemetry transaction transactional";

/// Whether only a broker can tell if it would use `value` for its config `name`.
fn needs_broker(name: &str, value: &str) -> bool {
    if kafka_definition(ResourceType::Broker, name).is_some() {
        return counts_threads(name)
            || name.ends_with(".buffer.size")
            || name.starts_with("ssl.")
            || name.starts_with("log.remote.copy.lag.")
            || value.contains("${");
    }
    if matches!(without_listener(name), "max.connection.creation.rate" | "max.connections") {
        return !value.trim().parse().is_ok_and(|limit: i32| limit > 0);
    }
    let first = name.split('.').next();
    KAFKA_WORDS.split(' ').any(|word| Some(word) == first) || value.contains("${")
}

pub(super) fn only_through_broker(name: &str) -> String {
    format!(
        "only a broker can check this change of config {name}, and a wrong one makes brokers ignore \
         their other configs; use kafka-configs.sh with --bootstrap-server"
    )
}

impl State {
    /// Checks that HTTP may give a value to a known config.
    pub(crate) fn check_settable(
        &self,
        resource: &ConfigResource,
        definition: &ConfigDefinition,
    ) -> Result<(), String> {
        let name = definition.name;
        if definition.value_type == ConfigType::Password {
            return Err(format!(
                "config {name} is secret, and every reader of the metadata would see it; set it in \
                 the files of the brokers"
            ));
        }
        if self.rules.has(Rule::KafkaConfigs) { check_scope(resource, name) } else { Ok(()) }
    }

    /// The reason why HTTP cannot set the known config `name` to any value.
    pub(super) fn set_refusal(&self, resource: &ConfigResource, name: &str) -> Option<String> {
        let definition = self.definition(resource.resource_type(), name)?;
        // For a known config, `check_safe` treats all values without a variable alike.
        let change = ConfigChange {
            name: name.parse().ok()?,
            operation: ConfigOperation::Set("".parse().ok()?),
        };
        self.check_safe(resource, &change, false)
            .and_then(|()| self.check_settable(resource, definition))
            .err()
    }

    /// The reason why HTTP cannot delete the stored value of the config `name`.
    pub(super) fn reset_refusal(&self, resource: &ConfigResource, name: &str) -> Option<String> {
        self.configs.value(resource, name)?;
        let change = ConfigChange { name: name.parse().ok()?, operation: ConfigOperation::Delete };
        self.check_safe(resource, &change, false).err()
    }

    /// Checks one change, apart from the type of its value.
    pub(crate) fn check_safe(
        &self,
        resource: &ConfigResource,
        change: &ConfigChange,
        is_forwarded: bool,
    ) -> Result<(), String> {
        if !self.guards_configs() {
            return Ok(());
        }
        let name = change.name.as_str();
        let value = match &change.operation {
            ConfigOperation::Delete => None,
            ConfigOperation::Set(it)
            | ConfigOperation::Append(it)
            | ConfigOperation::Subtract(it) => Some(it.as_str()),
        };
        self.check_levels(resource, name, value.is_some())?;
        let ConfigResource::Broker(id) = *resource else { return Ok(()) };
        if value.is_some() {
            self.check_enforced(id, name)?;
            if !is_forwarded || matches!(Scope::of(resource, name), Scope::Cluster) {
                check_scope(resource, name)?;
            }
        }
        let is_risky =
            value.map_or_else(|| self.is_relied_on(id, name), |value| needs_broker(name, value));
        if is_risky && !is_forwarded { Err(only_through_broker(name)) } else { Ok(()) }
    }

    /// The rules that depend on the levels of features.
    fn check_levels(
        &self,
        resource: &ConfigResource,
        name: &str,
        is_set: bool,
    ) -> Result<(), String> {
        let reason = match (resource, name) {
            (ConfigResource::Broker(id), MIN_ISR)
                if self.keeps_elr() && (id.is_some() || !is_set) =>
            {
                "must have one value for all brokers while eligible leader replicas are on"
                    .to_owned()
            }
            (ConfigResource::Broker(_), CORDONED)
                if !self.has_level(level::CORDONS)
                    && (is_set || !self.has_config(resource, name)) =>
            {
                format!("needs {METADATA_VERSION} {}", level::CORDONS)
            }
            (ConfigResource::Topic(_), _)
                if is_set
                    && !self.is_at_3_9()
                    && ConfigDefinition::find(TOPICS_3_9, name).is_some() =>
            {
                "exists only up to Kafka 3.9".to_owned()
            }
            _ => return Ok(()),
        };
        Err(format!("config {name} {reason}"))
    }

    /// Refuses a setting that Kafka's controller would obey, and that the nodes would only store.
    fn check_enforced(&self, id: Option<BrokerId>, name: &str) -> Result<(), String> {
        if let Some(remedy) = unenforced(name) {
            return Err(format!("config {name} would have no effect: {remedy}"));
        }
        // Kafka's tools send throttles to every id. No controller has logs, or copies replicas.
        let is_allowed = name == "max.connections"
            || name.starts_with("log.")
            || name.ends_with(".replication.throttled.rate")
            || name == "replica.alter.log.dirs.io.max.bytes.per.second";
        match id.filter(|id| !is_allowed && self.is_controller(*id)) {
            Some(id) => Err(format!(
                "config {name} would have no effect for controller {id}: set it for all brokers, or \
                 see `yakt node --help`"
            )),
            None => Ok(()),
        }
    }

    /// Whether a running broker may refuse the deletion of a config. The config of a stopped broker
    /// can always be deleted, because it may keep that broker from starting.
    fn is_relied_on(&self, id: Option<BrokerId>, name: &str) -> bool {
        let resource = ConfigResource::Broker(id);
        let value = self.configs.value(&resource, name).unwrap_or_default();
        let is_delicate = if counts_threads(name) {
            distant_default(name, &self.rules.plain(value)).is_some()
                && self
                    .configs
                    .get(&resource, name)
                    .is_some_and(|it| self.was_guarded(it.timestamp))
        } else {
            id.is_some()
                && name.starts_with("listener")
                && self.has_config(&resource, name)
                && (name == without_listener(name) || needs_broker(name, value))
        };
        let mut concerned = self.brokers.by_id().keys().filter(|it| id.is_none_or(|id| id == **it));
        is_delicate && concerned.any(|id| self.brokers.is_active(*id) && !self.is_awaited(*id))
    }

    /// Whether a config has a value, also a secret one.
    pub(crate) fn has_config(&self, resource: &ConfigResource, name: &str) -> bool {
        let is_secret = match (resource, self.kafka()) {
            (ConfigResource::Broker(id), Some(kafka)) => {
                kafka.security.password_names(*id).any(|it| it.as_str() == name)
            }
            _ => false,
        };
        is_secret || self.configs.value(resource, name).is_some()
    }
}

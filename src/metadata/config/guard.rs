//! The changes of configs that Kafka mode refuses from version 3.
//!
//! A broker applies all its dynamic configs together, or none of them. So one value that does not
//! fit its file also brings back the retention of that file. A broker checks a change before it
//! forwards it. Every other route may set only the values that the metadata can judge.

use std::net::IpAddr;

use super::controller::unenforced;
use super::definition::{INT_MAX, int};
use super::releases::{CORDONED, LEVEL_4_0, TOPICS_3_9};
use super::scope::{Scope, check_scope};
use super::tables::{
    counts_threads, definition_in, distant_default, is_at_3_9, kafka_definition, was_guarded,
    without_listener,
};
use super::{ConfigDefinition, ConfigType, edit_list, items, plain_value};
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

/// The size of one entry of a time index. A broker cannot open a segment with a smaller index.
const INDEX_BYTES_MIN: i64 = 12;

/// The smallest segment up to Kafka 4.0. Later brokers cannot load a log below 1 MiB.
const OLD_SEGMENT_BYTES_MIN: i64 = 14;

/// The releases that `message.format.version` can name, each with its number of suffixes `-IVn`.
const FORMATS: &str = "0.8.0:0 0.8.1:0 0.8.2:0 0.9.0:0 0.10.0:2 0.10.1:3 0.10.2:1 0.11.0:3 1.0:1 \
    1.1:1 2.0:2 2.1:3 2.2:2 2.3:2 2.4:2 2.5:1 2.6:1 2.7:3 2.8:2 3.0:2 3.1:1 3.2:1 3.3:4 3.4:1 \
    3.5:3 3.6:3 3.7:5 3.8:1 3.9:1";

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

/// Judges the changes of configs in one state.
pub(crate) struct ConfigGuard<'a>(pub(crate) &'a State);

impl ConfigGuard<'_> {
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
        if self.0.rules().has(Rule::KafkaConfigs) { check_scope(resource, name) } else { Ok(()) }
    }

    /// The reason why HTTP cannot set the known config `name` to any value.
    pub(super) fn set_refusal(&self, resource: &ConfigResource, name: &str) -> Option<String> {
        let definition = definition_in(self.0, resource.resource_type(), name)?;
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
        self.0.config_table().value(resource, name)?;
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
        if !self.0.guards_configs() {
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
                if self.0.keeps_elr() && (id.is_some() || !is_set) =>
            {
                "must have one value for all brokers while eligible leader replicas are on"
                    .to_owned()
            }
            (ConfigResource::Broker(_), CORDONED)
                if !self.0.has_level(level::CORDONS)
                    && (is_set || !self.0.has_config(resource, name)) =>
            {
                format!("needs {METADATA_VERSION} {}", level::CORDONS)
            }
            (ConfigResource::Topic(_), _)
                if is_set
                    && !is_at_3_9(self.0)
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
        match id.filter(|id| !is_allowed && self.0.is_controller(*id)) {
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
        let state = self.0;
        let configs = state.config_table();
        let resource = ConfigResource::Broker(id);
        let value = configs.value(&resource, name).unwrap_or_default();
        let is_delicate = if counts_threads(name) {
            distant_default(name, &state.rules().plain(value)).is_some()
                && configs.get(&resource, name).is_some_and(|it| was_guarded(state, it.timestamp))
        } else {
            id.is_some()
                && name.starts_with("listener")
                && state.has_config(&resource, name)
                && (name == without_listener(name) || needs_broker(name, value))
        };
        let brokers = state.broker_table();
        let mut concerned = brokers.by_id().keys().filter(|it| id.is_none_or(|id| id == **it));
        is_delicate && concerned.any(|id| brokers.is_active(*id) && !state.is_awaited(*id))
    }

    /// Like [`plain_value`], for Kafka mode. A broker's own check passes some values that stop it
    /// later. Other values depend on its release.
    pub(crate) fn safe_value(
        &self,
        definition: &ConfigDefinition,
        value: &str,
    ) -> Result<String, String> {
        let from = |min| {
            plain_value(&ConfigDefinition { value_type: int(min, INT_MAX), ..*definition }, value)
        };
        match definition.name {
            "max.connection.creation.rate" | "max.connections" => from(1),
            "log.index.size.max.bytes" | "segment.index.bytes" => from(INDEX_BYTES_MIN),
            "log.segment.bytes" | "segment.bytes" if self.takes_small_segments() => {
                from(OLD_SEGMENT_BYTES_MIN)
            }
            "max.connections.per.ip.overrides" => plain_value(definition, value).and_then(resolved),
            "message.format.version" => plain_value(definition, value).and_then(format),
            CORDONED => Ok(edit_list("", value, true)),
            _ => plain_value(definition, value),
        }
    }

    fn takes_small_segments(&self) -> bool {
        let live = self.0.brokers().map(|it| &it.fields);
        let mut levels = live.filter_map(|broker| broker.features.get(METADATA_VERSION));
        is_at_3_9(self.0) && levels.all(|it| it.max() <= LEVEL_4_0)
    }
}

fn resolved(limits: String) -> Result<String, String> {
    let is_resolved = |(host, _): (&str, _)| host == "localhost" || host.parse::<IpAddr>().is_ok();
    if items(&limits).filter_map(|item| item.rsplit_once(':')).all(is_resolved) {
        return Ok(limits);
    }
    Err("a list of IP-ADDRESS:NUMBER, because a broker does not start while it cannot resolve a \
         host name"
        .to_owned())
}

fn format(version: String) -> Result<String, String> {
    let is_named = |(release, suffixes): (&str, &str)| {
        version.strip_prefix(release).is_some_and(|rest| match rest.strip_prefix("-IV") {
            Some(number) => number.len() == 1 && ("0"..suffixes).contains(&number),
            None => rest.is_empty() || rest.starts_with('.'),
        })
    };
    let is_known = FORMATS.split(' ').filter_map(|it| it.split_once(':')).any(is_named);
    is_known.then_some(version).ok_or_else(|| "a release up to 3.9, such as 3.0-IV1".to_owned())
}

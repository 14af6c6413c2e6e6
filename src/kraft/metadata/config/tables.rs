//! The tables that apply to a cluster, and the configs outside all of them.

use super::releases::{BROKERS, TOPICS_3_9, TOPICS_4_4, TOPICS_INTERNAL};
use super::{ConfigDefinition, ConfigType, broker, controller, topic};
use crate::kraft::metadata::{ConfigRecord, ConfigResource, Record, ResourceType, Stamped};

/// The text that replaces a value which the reader may not see.
const HIDDEN: &str = "[hidden]";

/// The tables of Kafka mode.
pub(super) const fn kafka_tables(of: ResourceType) -> &'static [&'static [ConfigDefinition]] {
    match of {
        ResourceType::Topic => &[topic::DEFINITIONS, TOPICS_3_9, TOPICS_INTERNAL, TOPICS_4_4],
        ResourceType::Broker => &[broker::DEFINITIONS, BROKERS, controller::DEFINITIONS],
    }
}

pub(super) fn kafka_definition(of: ResourceType, name: &str) -> Option<&'static ConfigDefinition> {
    kafka_tables(of).iter().find_map(|table| ConfigDefinition::find(table, name))
}

/// The name of a broker config without the prefix `listener.name.NAME.`.
pub(super) fn without_listener(name: &str) -> &str {
    let parts = name.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.'));
    parts.map_or(name, |(_, name)| name)
}

/// Whether the broker config `name` is the size of a pool of threads.
pub(super) fn counts_threads(name: &str) -> bool {
    name.split('.').any(|word| matches!(word, "fetchers" | "thread" | "threads"))
}

impl ConfigResource {
    /// Whether the config `name` may be a secret. As in Kafka, every unknown config of a broker may
    /// be one, because plug-ins choose their own names.
    pub(crate) fn may_be_secret(&self, name: &str) -> bool {
        matches!(self, Self::Broker(_))
            && kafka_definition(ResourceType::Broker, without_listener(name))
                .is_none_or(|definition| definition.value_type == ConfigType::Password)
    }
}

impl Record {
    /// The form of this record for readers other than admins, if it differs.
    pub(crate) fn concealed(&self) -> Option<Self> {
        let Self::Config(config) = self else { return None };
        let ConfigRecord { resource, name, value } = &config.fields;
        (value.is_some() && resource.may_be_secret(name.as_str())).then(|| {
            let fields = ConfigRecord {
                resource: resource.clone(),
                name: name.clone(),
                value: HIDDEN.parse().ok(),
            };
            Stamped { timestamp: config.timestamp, fields }.into()
        })
    }
}

//! The tables that apply to a cluster, and the configs outside all of them.

use yakt_base::machine::Timestamp;

use super::releases::{BROKERS, TOPICS_3_9, TOPICS_4_4, TOPICS_INTERNAL};
use super::{ConfigDefinition, ConfigType, broker, config_definition, controller, topic};
use crate::state::State;
use crate::value::HIDDEN;
use crate::{ConfigRecord, ConfigResource, Record, ResourceType, Stamped, level};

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

/// Kafka's default of a number of threads, if `value` differs from it by more than the factor 2. A
/// broker refuses such a step.
pub(super) fn distant_default(name: &str, value: &str) -> Option<u64> {
    let definition = kafka_definition(ResourceType::Broker, without_listener(name))?;
    let default: u64 = definition.default.filter(|_| counts_threads(name))?.parse().ok()?;
    (!(default / 2..=default * 2).contains(&value.trim().parse().ok()?)).then_some(default)
}

/// Whether they applied to the command with `stamp`.
pub(super) fn was_guarded(state: &State, stamp: Timestamp) -> bool {
    state.kafka().and_then(|kafka| kafka.guarded_since).is_some_and(|since| since < stamp)
}

/// Whether brokers of Kafka 3.9 can take part.
pub(super) fn is_at_3_9(state: &State) -> bool {
    !state.has_level(level::OLDEST + 1)
}

/// The definition of a config in this cluster.
pub(crate) fn definition_in(
    state: &State,
    of: ResourceType,
    name: &str,
) -> Option<&'static ConfigDefinition> {
    if state.guards_configs() { kafka_definition(of, name) } else { config_definition(of, name) }
}

/// Whether Kafka defines the config `name` of `owner`, and not as a secret.
pub(crate) fn is_plain(owner: ResourceType, name: &str) -> bool {
    let definition = kafka_definition(owner, without_listener(name));
    !super::is_secret(name) && definition.is_some_and(|it| it.value_type != ConfigType::Password)
}

impl ConfigResource {
    /// Whether the config `name` may be a secret. As in Kafka, every unknown config of a broker may
    /// be one, because plug-ins choose their own names.
    #[doc(hidden)]
    pub fn may_be_secret(&self, name: &str) -> bool {
        matches!(self, Self::Broker(_))
            && kafka_definition(ResourceType::Broker, without_listener(name))
                .is_none_or(|definition| definition.value_type == ConfigType::Password)
    }
}

impl Record {
    /// The form of this record for readers other than admins, if it differs.
    #[doc(hidden)]
    pub fn concealed(&self) -> Option<Self> {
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

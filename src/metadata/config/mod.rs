//! The configs of topics and brokers: their definitions, and their values in force.
//!
//! The definition tables use Kafka's names, types, ranges and defaults. The cluster itself uses
//! four configs: `unclean.leader.election.enable`, `num.partitions`, `default.replication.factor`
//! and `delete.topic.enable`. It stores all others for the brokers.
//!
//! Kafka's brokers trust their controller, and a bad value stops them at their next start. So from
//! version 2, a change passes three checks: `scope`, `values` and `combinations`.
//!
//! From version 3, Kafka mode has more:
//!
//! | file | content |
//! |---|---|
//! | `releases`, `controller`, `tables` | further definitions, and the choice among the tables |
//! | `guard` | the changes and the values that would harm a broker |
//! | `fallback` | the settings from the files of Kafka's controllers |
//! | `stored` | the harmful values that are stored already |
//! | `typed` | reads stored values, which Kafka's controllers leave as they were typed |
//!
//! Commands are validated against the tables, and every node must reach the same decision. So
//! changing a table needs a new [version](yakt_base::machine::Machine::VERSION).

mod broker;
mod combinations;
mod controller;
mod definition;
mod fallback;
mod guard;
mod in_force;
mod kafka;
mod releases;
mod scope;
mod stored;
mod tables;
mod topic;
mod typed;
mod values;

pub(super) use self::combinations::Proposed;
pub(super) use self::controller::is_hidden_setting;
pub(super) use self::definition::edit_list;
use self::definition::items;
pub use self::definition::{ConfigDefinition, ConfigType};
pub(super) use self::guard::ConfigGuard;
pub use self::in_force::{ConfigDescription, ConfigSource, ConfigsInForce};
pub(super) use self::kafka::{check_client_configs, check_group_limits, check_readable, is_list};
pub use self::kafka::{check_metrics_request, is_secret};

pub(super) use self::scope::is_in_file;

pub(super) use self::tables::{definition_in, is_plain};
pub use self::typed::stored_number;
pub(super) use self::values::plain_value;
use super::ResourceType;

/// The definition of a config.
pub fn config_definition(
    resource_type: ResourceType,
    name: &str,
) -> Option<&'static ConfigDefinition> {
    ConfigDefinition::find(config_definitions(resource_type), name)
}

/// The definitions of all configs that a topic or a broker can have, sorted by name.
pub const fn config_definitions(resource_type: ResourceType) -> &'static [ConfigDefinition] {
    match resource_type {
        ResourceType::Topic => topic::DEFINITIONS,
        ResourceType::Broker => broker::DEFINITIONS,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_sorted_and_defaults_are_legal() {
        for all in [ResourceType::Topic, ResourceType::Broker].map(tables::kafka_tables).concat() {
            assert!(all.is_sorted_by(|one, next| one.name < next.name));
            for definition in all {
                if let Some(default) = definition.default {
                    assert_eq!(definition.value_type.check(default), Ok(()), "{}", definition.name);
                    assert_eq!(plain_value(definition, default).as_deref(), Ok(default));
                }
                let is_sentence = definition.documentation.ends_with('.');
                assert!(is_sentence && definition.documentation.len() < 100, "{}", definition.name);
                if let Some(name) = definition.broker_name {
                    assert!(
                        tables::kafka_definition(ResourceType::Broker, name).is_some(),
                        "{name}"
                    );
                }
            }
        }
    }
}

//! The configs of topics and brokers: their definitions, and their values in force.
//!
//! The definition tables use Kafka's names, types, ranges and defaults. The cluster itself uses
//! three configs: `unclean.leader.election.enable`, `num.partitions` and
//! `default.replication.factor`. It stores all others for the brokers.
//!
//! Commands are validated against the tables, and every node must reach the same decision. So
//! changing a table needs a new [version](crate::machine::Machine::VERSION).

mod broker;
mod definition;
mod in_force;
mod topic;

pub(super) use self::definition::items;
pub use self::definition::{ConfigDefinition, ConfigType};
pub use self::in_force::{ConfigDescription, ConfigSource};
use super::ResourceType;

/// The definition of a config.
pub fn config_definition(
    resource_type: ResourceType,
    name: &str,
) -> Option<&'static ConfigDefinition> {
    config_definitions(resource_type).iter().find(|definition| definition.name == name)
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
        for resource_type in [ResourceType::Topic, ResourceType::Broker] {
            let all = config_definitions(resource_type);
            assert!(all.is_sorted_by(|one, next| one.name < next.name));
            for definition in all {
                let default = definition.default.unwrap_or_default();
                assert_eq!(definition.value_type.check(default), Ok(()), "{}", definition.name);
                let is_sentence = definition.documentation.ends_with('.');
                assert!(is_sentence && definition.documentation.len() < 100, "{}", definition.name);
                if let Some(name) = definition.broker_name {
                    assert!(config_definition(ResourceType::Broker, name).is_some(), "{name}");
                }
            }
        }
    }
}

//! The configs of Kafka mode whose rules the model knows: at least one for each rule.
//!
//! Generated requests use only these names and values.

use yakt_metadata::ConfigType::{self, Boolean, Integer, List};
use yakt_metadata::{
    ConfigDefinition, ConfigResource, ResourceType, config_definition, config_definitions,
};

use super::super::Model;
use super::super::spelling::meaning;

/// The name of a config, and some legal and illegal values.
pub type Sample = (&'static str, &'static [&'static str]);

pub const OF_TOPICS: &[Sample] = &[
    ("min.insync.replicas", &["1", "2", "2", "3", "0"]),
    ("unclean.leader.election.enable", &["true", "true", "false", "yes"]),
    ("remote.storage.enable", &["true", "true", "false"]),
    ("remote.log.delete.on.disable", &["true", "false"]),
    ("cleanup.policy", &["delete", "compact", "compact,delete", "shred"]),
    ("retention.ms", &["-1", "1000", "-2"]),
    ("local.retention.ms", &["-2", "1000", "1001"]),
    ("min.compaction.lag.ms", &["5", "6"]),
    ("max.compaction.lag.ms", &["5", "0"]),
    ("segment.index.bytes", &["11", "12"]),
    ("segment.bytes", &["13", "14", "1048576"]),
    ("message.downconversion.enable", &["false"]),
    ("max.decompressed.message.bytes", &["1", "0"]),
    ("no.such.config", &["1"]),
];

pub const OF_BROKERS: &[Sample] = &[
    ("min.insync.replicas", &["1", "2", "2", "3"]),
    ("unclean.leader.election.enable", &["true", "false"]),
    ("remote.log.storage.system.enable", &["true", "true", "false"]),
    ("cordoned.log.dirs", &["/a", "/b", "/a,/b", ""]),
    ("num.partitions", &["2", "3", "0"]),
    ("default.replication.factor", &["2", "3"]),
    ("delete.topic.enable", &["true", "false"]),
    ("auto.leader.rebalance.enable", &["true", "false"]),
    ("leader.imbalance.check.interval.seconds", &["2", "5"]),
    ("group.consumer.max.session.timeout.ms", &["50000", "70000"]),
    ("delegation.token.max.lifetime.ms", &["9000"]),
    ("delegation.token.expiry.time.ms", &["4000"]),
    ("delegation.token.expiry.check.interval.ms", &["1000"]),
    ("controller.quorum.voters", &["1@h:1"]),
    ("super.users", &["User:guest"]),
    ("num.io.threads", &["3", "4", "16", "17", "0"]),
    ("metric.reporters", &["a.Reporter"]),
    ("listener.name.main.ssl.key.password", &["one", "other"]),
    ("listener.name.main.max.connections", &["5000"]),
    ("plugin.setting", &["on", "${env:HOME}"]),
    ("plugin.password", &["one", "other"]),
    ("max.connections", &["5000"]),
    ("max.connection.creation.rate", &["0", "5000"]),
    ("max.connections.per.ip.overrides", &["10.0.0.1:5", "localhost:5", "gone.invalid:5"]),
    ("log.retention.bytes", &["1000000000", "-1"]),
    ("log.local.retention.bytes", &["-2", "1000000000", "1000000001"]),
];

pub const OF_GROUPS: &[Sample] = &[
    ("consumer.session.timeout.ms", &["45000", "60000", "60001", "44999", "5000"]),
    ("consumer.heartbeat.interval.ms", &["5000", "15000", "15001", "0"]),
    ("share.isolation.level", &["read_committed", "dirty"]),
    ("no.such.config", &["1"]),
];

pub const OF_SUBSCRIPTIONS: &[Sample] = &[
    ("interval.ms", &["100", "3600000", "99", "soon"]),
    ("metrics", &["a", "b", "a,b"]),
    ("match", &["client_id=a.*", "colour=red"]),
    ("no.such.config", &["1"]),
];

const POSITIVE: ConfigType = Integer { min: 1, max: i64::MAX };

const fn define(
    name: &'static str,
    value_type: ConfigType,
    default: &'static str,
) -> ConfigDefinition {
    ConfigDefinition {
        name,
        value_type,
        default: Some(default),
        broker_name: None,
        documentation: "",
    }
}

/// A topic config that only Kafka 3.9 has, and one that Kafka 4.4 has added.
const OF_RELEASES: [ConfigDefinition; 2] = [
    ConfigDefinition {
        broker_name: Some("log.message.downconversion.enable"),
        ..define("message.downconversion.enable", Boolean, "true")
    },
    ConfigDefinition {
        broker_name: Some("max.decompressed.message.bytes"),
        ..define("max.decompressed.message.bytes", POSITIVE, "2147483639")
    },
];

/// The broker configs that the public table lacks.
const LATER: [ConfigDefinition; 8] = [
    define("auto.leader.rebalance.enable", Boolean, "true"),
    define("cordoned.log.dirs", List(&[]), ""),
    define("delegation.token.expiry.check.interval.ms", POSITIVE, "3600000"),
    define("delegation.token.expiry.time.ms", POSITIVE, "86400000"),
    define("delegation.token.max.lifetime.ms", POSITIVE, "604800000"),
    define("group.consumer.max.session.timeout.ms", POSITIVE, "60000"),
    define("leader.imbalance.check.interval.seconds", POSITIVE, "300"),
    define("remote.log.storage.system.enable", Boolean, "false"),
];

const fn later(of: ResourceType) -> &'static [ConfigDefinition] {
    match of {
        ResourceType::Topic => &OF_RELEASES,
        ResourceType::Broker => &LATER,
    }
}

/// Whether the model knows when a list of configs has `name`.
pub fn is_known(of: ResourceType, name: &str) -> bool {
    config_definition(of, name).is_some() || later(of).iter().any(|it| it.name == name)
}

/// Whether only brokers and admins may see a broker's config. Plug-ins choose their own names.
pub fn may_be_secret(name: &str) -> bool {
    name.ends_with("password")
        || !is_known(ResourceType::Broker, name.trim_start_matches("listener.name.main."))
}

impl Model {
    pub(in super::super) fn definition(
        &self,
        resource: &ConfigResource,
        name: &str,
    ) -> Option<ConfigDefinition> {
        let of = resource.resource_type();
        let later = || later(of).iter().find(|it| it.name == name && self.kafka.is_some());
        let mut found = *config_definition(of, name).or_else(later)?;
        let is_old = || {
            !self.has_level(22)
                && self
                    .brokers
                    .iter()
                    .all(|it| it.status == "CLOSED" || it.lacks("metadata.version", 26))
        };
        if let Integer { min, .. } = &mut found.value_type
            && self.kafka.is_some()
        {
            *min = match name {
                "segment.bytes" if is_old() => 14,
                "segment.index.bytes" => 12,
                "max.connections" | "max.connection.creation.rate" => 1,
                _ => *min,
            };
        }
        Some(found)
    }

    /// The known configs that a description of `resource` lists, by name.
    pub fn listed_definitions(&self, resource: &ConfigResource) -> Vec<ConfigDefinition> {
        let is_listed = |it: &&ConfigDefinition| match it.name {
            _ if self.kafka.is_none() => false,
            _ if self.value(resource, it.name).is_some() => true,
            "message.downconversion.enable" => !self.has_level(22),
            "max.decompressed.message.bytes" => self.has_level(32),
            _ => true,
        };
        let mut all = config_definitions(resource.resource_type()).to_vec();
        all.extend(later(resource.resource_type()).iter().filter(is_listed));
        all.sort_by_key(|it| it.name);
        all
    }

    /// The value in force of a config. Empty if there is none.
    pub fn text(&self, resource: &ConfigResource, name: &str) -> String {
        let value = self.definition(resource, name).and_then(|it| self.in_force(resource, &it).0);
        meaning(name, value.unwrap_or_default())
    }

    /// The value in force of a numeric default of the cluster.
    pub fn setting(&self, name: &str) -> i64 {
        self.text(&ConfigResource::Broker(None), name).parse().unwrap_or_default()
    }
}

//! The settings that Kafka's controller reads from its file.
//!
//! YAKt takes them as cluster defaults. Each is enforced or refused, and none is only stored.

use super::ConfigDefinition;
use super::ConfigType::{self, Boolean};
use super::broker::config;
use super::definition::{INT_MAX, int, long};

/// The setting that allows topics with remote storage.
pub(super) const TIERED: &str = "remote.log.storage.system.enable";

const fn bound(name: &'static str, values: ConfigType, default: &'static str) -> ConfigDefinition {
    config(name, values, Some(default), "Limit for the config of a group. Use that of the brokers.")
}

/// The enforced settings that only Kafka mode has, sorted by name.
pub(super) const DEFINITIONS: &[ConfigDefinition] = &[
    config(
        "auto.leader.rebalance.enable",
        Boolean,
        Some("true"),
        "Whether leaderships return to the preferred leaders by themselves.",
    ),
    config(
        "controller.quota.window.num",
        int(1, INT_MAX),
        Some("11"),
        "Windows of unused controller_mutation_rate that a client can save up.",
    ),
    config(
        "controller.quota.window.size.seconds",
        int(1, INT_MAX),
        Some("1"),
        "Length of one window of controller_mutation_rate.",
    ),
    config(
        "delegation.token.expiry.check.interval.ms",
        long(1),
        Some("3600000"),
        "Time between two removals of expired delegation tokens.",
    ),
    config(
        "delegation.token.expiry.time.ms",
        long(1),
        Some("86400000"),
        "Time for which a delegation token lasts without a renewal.",
    ),
    config(
        "delegation.token.max.lifetime.ms",
        long(1),
        Some("604800000"),
        "Time after which a delegation token cannot be renewed.",
    ),
    bound("group.consumer.max.assignment.interval.ms", int(0, INT_MAX), "15000"),
    bound("group.consumer.max.heartbeat.interval.ms", int(1, INT_MAX), "15000"),
    bound("group.consumer.max.session.timeout.ms", int(1, INT_MAX), "60000"),
    bound("group.consumer.min.assignment.interval.ms", int(0, INT_MAX), "0"),
    bound("group.consumer.min.heartbeat.interval.ms", int(1, INT_MAX), "5000"),
    bound("group.consumer.min.session.timeout.ms", int(1, INT_MAX), "45000"),
    bound("group.share.max.assignment.interval.ms", int(0, INT_MAX), "15000"),
    bound("group.share.max.delivery.count.limit", int(5, 25), "10"),
    bound("group.share.max.heartbeat.interval.ms", int(1, INT_MAX), "15000"),
    bound("group.share.max.partition.max.record.locks", int(2_000, 10_000), "4000"),
    bound("group.share.max.record.lock.duration.ms", int(30_000, 3_600_000), "60000"),
    bound("group.share.max.session.timeout.ms", int(1, INT_MAX), "60000"),
    bound("group.share.min.assignment.interval.ms", int(0, INT_MAX), "0"),
    bound("group.share.min.delivery.count.limit", int(2, 5), "2"),
    bound("group.share.min.heartbeat.interval.ms", int(1, INT_MAX), "5000"),
    bound("group.share.min.partition.max.record.locks", int(100, 2_000), "100"),
    bound("group.share.min.record.lock.duration.ms", int(1_000, 30_000), "15000"),
    bound("group.share.min.session.timeout.ms", int(1, INT_MAX), "45000"),
    bound("group.streams.max.assignment.interval.ms", int(0, INT_MAX), "15000"),
    bound("group.streams.max.heartbeat.interval.ms", int(1, INT_MAX), "15000"),
    bound("group.streams.max.session.timeout.ms", int(1, INT_MAX), "60000"),
    bound("group.streams.max.standby.replicas", int(0, INT_MAX), "2"),
    bound("group.streams.max.warmup.replicas", int(0, INT_MAX), "20"),
    bound("group.streams.min.assignment.interval.ms", int(0, INT_MAX), "0"),
    bound("group.streams.min.heartbeat.interval.ms", int(1, INT_MAX), "5000"),
    bound("group.streams.min.session.timeout.ms", int(1, INT_MAX), "45000"),
    bound("group.streams.min.task.offset.interval.ms", int(1, INT_MAX), "15000"),
    config(
        "leader.imbalance.check.interval.seconds",
        long(1),
        Some("300"),
        "Time between two searches for partitions whose preferred leader could lead.",
    ),
    config(TIERED, Boolean, Some("false"), "Whether every broker's file turns tiered storage on."),
    config(
        "unclean.leader.election.interval.ms",
        long(1),
        Some("1000"),
        "Time between two searches for partitions that need and allow an unclean election.",
    ),
];

/// Whether `name` is an enforced setting that brokers neither show nor forward.
pub(crate) fn is_hidden_setting(name: &str) -> bool {
    matches!(name, "default.replication.factor" | "delete.topic.enable" | "num.partitions")
        || ConfigDefinition::find(DEFINITIONS, name).is_some()
}

/// The remedy, if `name` is a setting of the controller that the metadata cannot change.
pub(super) fn unenforced(name: &str) -> Option<&'static str> {
    Some(match name {
        _ if is_hidden_setting(name) => return None,
        "broker.session.timeout.ms" => "start the nodes with --kafka-session-timeout",
        "authorizer.class.name" => "start the nodes with --kafka-authorizer",
        "super.users" => "start the nodes with --kafka-super-users",
        "allow.everyone.if.no.acl.found" => {
            "start the nodes with --kafka-allow-everyone-if-no-acl-found"
        }
        "ssl.principal.mapping.rules" => "start the nodes with --kafka-ssl-principal-mapping-rules",
        "alter.config.policy.class.name" | "create.topic.policy.class.name" => {
            "the nodes run no Java plug-ins; `yakt guard-rails` replaces the common policies"
        }
        "leader.imbalance.per.broker.percentage" => "use auto.leader.rebalance.enable",
        _ => match name.split_once('.')?.0 {
            "controller" | "delegation" | "metadata" | "unstable" => {
                "see `yakt node --help`, or set it in the brokers' files"
            }
            _ => return None,
        },
    })
}

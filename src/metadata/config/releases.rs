//! The configs of Kafka 3.9 to 4.4 that the public tables lack. Only Kafka mode has them.
//!
//! A broker ignores the config of another release.

use super::ConfigDefinition;
use super::ConfigType::{Boolean, List, Text};
use super::broker::config as broker;
use super::definition::{INT_MAX, int, long};
use super::topic::config as topic;

/// The last `metadata.version` of Kafka 4.0.
pub(super) const LEVEL_4_0: u16 = 25;

/// The first `metadata.version` that no broker before Kafka 4.4 supports.
pub(super) const LEVEL_4_4: u16 = 32;

pub(super) const CORDONED: &str = "cordoned.log.dirs";

/// The topic configs that Kafka 4.0 removed. Like all tables, it is sorted by name.
pub(super) const TOPICS_3_9: &[ConfigDefinition] = &[
    topic(
        "message.downconversion.enable",
        Boolean,
        "true",
        Some("log.message.downconversion.enable"),
        "Whether records are converted for old consumers.",
    ),
    topic("message.format.version", Text, "3.0-IV1", None, "Format of records. Brokers ignore it."),
    topic(
        "message.timestamp.difference.max.ms",
        long(0),
        "9223372036854775807",
        Some("log.message.timestamp.difference.max.ms"),
        "How far a record's timestamp may be from the broker's clock.",
    ),
];

/// The topic configs that Kafka shows only where they are set.
pub(super) const TOPICS_INTERNAL: &[ConfigDefinition] = &[ConfigDefinition {
    name: "internal.segment.bytes",
    value_type: int(1, INT_MAX),
    default: None,
    broker_name: None,
    documentation: "Replaces segment.bytes in tests, from Kafka 4.1.",
}];

/// The topic configs that Kafka 4.4 added.
pub(super) const TOPICS_4_4: &[ConfigDefinition] = &[
    topic(
        "errors.deadletterqueue.group.enable",
        Boolean,
        "false",
        None,
        "Whether share groups may use the topic for dead letters.",
    ),
    topic(
        "max.decompressed.message.bytes",
        int(1, 2_147_483_639),
        "2147483639",
        Some("max.decompressed.message.bytes"),
        "Maximum size of a record after decompression.",
    ),
    topic(
        "remote.copy.lag.bytes",
        long(-1),
        "-1",
        Some("log.remote.copy.lag.bytes"),
        "Bytes that follow a segment before it is copied to remote storage.",
    ),
    topic(
        "remote.copy.lag.ms",
        long(-1),
        "0",
        Some("log.remote.copy.lag.ms"),
        "Age at which a segment is copied to remote storage.",
    ),
];

pub(super) const BROKERS: &[ConfigDefinition] = &[
    broker(
        CORDONED,
        List(&[]),
        Some(""),
        "Log directories that get no new replicas, or * for all.",
    ),
    broker(
        "errors.deadletterqueue.auto.create.topics.enable",
        Boolean,
        Some("false"),
        "Whether brokers create the dead-letter topics of share groups.",
    ),
    broker(
        "errors.deadletterqueue.topic.name.prefix",
        Text,
        Some("dlq."),
        "Required beginning of the names of dead-letter topics.",
    ),
    broker(
        "follower.fetch.last.tiered.offset.enable",
        Boolean,
        Some("false"),
        "Whether a new replica skips the segments in remote storage.",
    ),
    broker(
        "group.coordinator.cached.buffer.max.bytes",
        int(524_288, INT_MAX),
        Some("1048588"),
        "Largest buffer that the group coordinator keeps for reuse.",
    ),
    broker(
        "log.message.downconversion.enable",
        Boolean,
        Some("true"),
        "In Kafka 3.9, whether records are converted for old consumers.",
    ),
    broker(
        "log.message.timestamp.difference.max.ms",
        long(0),
        Some("9223372036854775807"),
        "In Kafka 3.9, how far a record's timestamp may be from the broker's clock.",
    ),
    broker(
        "log.remote.copy.lag.bytes",
        long(-1),
        Some("-1"),
        "Bytes that follow a segment before it is copied to remote storage.",
    ),
    broker(
        "log.remote.copy.lag.ms",
        long(-1),
        Some("0"),
        "Age at which a segment is copied to remote storage.",
    ),
    broker(
        "max.decompressed.message.bytes",
        int(1, 2_147_483_639),
        Some("2147483639"),
        "Maximum size of a record after decompression.",
    ),
    broker(
        "producer.id.expiration.ms",
        int(1, INT_MAX),
        Some("86400000"),
        "Time after which an unused producer id is forgotten.",
    ),
    broker(
        "remote.fetch.max.wait.ms",
        int(1, INT_MAX),
        Some("500"),
        "Longest wait for a fetch from remote storage.",
    ),
    broker(
        "remote.list.offsets.request.timeout.ms",
        long(1),
        Some("30000"),
        "Longest wait for an offset from remote storage.",
    ),
    broker(
        "remote.log.index.file.cache.total.size.bytes",
        long(1),
        Some("1073741824"),
        "Disk space for the indexes of remote segments.",
    ),
    broker(
        "remote.log.manager.copier.thread.pool.size",
        int(1, INT_MAX),
        Some("10"),
        "Threads that copy segments to remote storage.",
    ),
    broker(
        "remote.log.manager.copy.max.bytes.per.second",
        long(1),
        Some("9223372036854775807"),
        "Maximum rate of copies to remote storage.",
    ),
    broker(
        "remote.log.manager.expiration.thread.pool.size",
        int(1, INT_MAX),
        Some("10"),
        "Threads that delete remote segments.",
    ),
    broker(
        "remote.log.manager.fetch.max.bytes.per.second",
        long(1),
        Some("9223372036854775807"),
        "Maximum rate of fetches from remote storage.",
    ),
    broker(
        "remote.log.manager.follower.thread.pool.size",
        int(1, INT_MAX),
        Some("2"),
        "Threads that track remote segments for followers.",
    ),
    broker(
        "remote.log.reader.threads",
        int(1, INT_MAX),
        Some("10"),
        "Threads that read remote segments.",
    ),
    broker(
        "share.coordinator.cached.buffer.max.bytes",
        int(524_288, INT_MAX),
        Some("1048588"),
        "Largest buffer that the share coordinator keeps for reuse.",
    ),
];

//! The configs of topics.

use super::ConfigDefinition;
use super::ConfigType::{self, Boolean, Choice, List, Ratio};
use super::definition::{INT_MAX, int, long};

/// Compression codecs of records. `producer` keeps the codec that the producer chose.
pub(super) const CODECS: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];

/// Whether a record's timestamp is set by the producer or by the broker.
pub(super) const TIMESTAMP_TYPES: &[&str] = &["CreateTime", "LogAppendTime"];

pub(super) const fn config(
    name: &'static str,
    value_type: ConfigType,
    default: &'static str,
    broker_name: Option<&'static str>,
    documentation: &'static str,
) -> ConfigDefinition {
    ConfigDefinition { name, value_type, default: Some(default), broker_name, documentation }
}

/// All definitions, sorted by name.
pub(super) const DEFINITIONS: &[ConfigDefinition] = &[
    config(
        "cleanup.policy",
        List(&["compact", "delete"]),
        "delete",
        Some("log.cleanup.policy"),
        "Whether old segments are deleted, compacted, or both.",
    ),
    config(
        "compression.gzip.level",
        int(-1, 9),
        "-1",
        Some("compression.gzip.level"),
        "Level of gzip compression, or -1 for the default.",
    ),
    config(
        "compression.lz4.level",
        int(1, 17),
        "9",
        Some("compression.lz4.level"),
        "Level of lz4 compression.",
    ),
    config(
        "compression.type",
        Choice(CODECS),
        "producer",
        Some("compression.type"),
        "Compression of records on the broker's disk.",
    ),
    config(
        "compression.zstd.level",
        int(-131_072, 22),
        "3",
        Some("compression.zstd.level"),
        "Level of zstd compression.",
    ),
    config(
        "delete.retention.ms",
        long(0),
        "86400000",
        Some("log.cleaner.delete.retention.ms"),
        "Time for which compaction keeps tombstones.",
    ),
    config(
        "file.delete.delay.ms",
        long(0),
        "60000",
        Some("log.segment.delete.delay.ms"),
        "Delay before the file of a deleted segment is removed.",
    ),
    config(
        "flush.messages",
        long(1),
        "9223372036854775807",
        Some("log.flush.interval.messages"),
        "Number of records after which the log is synced to disk.",
    ),
    config(
        "flush.ms",
        long(0),
        "9223372036854775807",
        Some("log.flush.interval.ms"),
        "Time after which the log is synced to disk.",
    ),
    config(
        "follower.replication.throttled.replicas",
        List(&[]),
        "",
        None,
        "Follower replicas that are throttled, as PARTITION:BROKER, or * for all.",
    ),
    config(
        "index.interval.bytes",
        int(0, INT_MAX),
        "4096",
        Some("log.index.interval.bytes"),
        "Bytes of records between two entries of an index.",
    ),
    config(
        "leader.replication.throttled.replicas",
        List(&[]),
        "",
        None,
        "Leader replicas that are throttled, as PARTITION:BROKER, or * for all.",
    ),
    config(
        "local.retention.bytes",
        long(-2),
        "-2",
        Some("log.local.retention.bytes"),
        "With remote storage, bytes kept on local disks. -2 for retention.bytes.",
    ),
    config(
        "local.retention.ms",
        long(-2),
        "-2",
        Some("log.local.retention.ms"),
        "With remote storage, time for which records stay on local disks. -2 for retention.ms.",
    ),
    config(
        "max.compaction.lag.ms",
        long(1),
        "9223372036854775807",
        Some("log.cleaner.max.compaction.lag.ms"),
        "Longest time before a record is compacted.",
    ),
    config(
        "max.message.bytes",
        int(0, INT_MAX),
        "1048588",
        Some("message.max.bytes"),
        "Maximum size of a record batch, in bytes.",
    ),
    config(
        "message.timestamp.after.max.ms",
        long(0),
        "3600000",
        Some("log.message.timestamp.after.max.ms"),
        "How far a record's timestamp may be ahead of the broker's clock.",
    ),
    config(
        "message.timestamp.before.max.ms",
        long(0),
        "9223372036854775807",
        Some("log.message.timestamp.before.max.ms"),
        "How far a record's timestamp may be behind the broker's clock.",
    ),
    config(
        "message.timestamp.type",
        Choice(TIMESTAMP_TYPES),
        "CreateTime",
        Some("log.message.timestamp.type"),
        "Whether the producer or the broker sets a record's timestamp.",
    ),
    config(
        "min.cleanable.dirty.ratio",
        Ratio,
        "0.5",
        Some("log.cleaner.min.cleanable.ratio"),
        "Share of uncompacted bytes at which a log is compacted.",
    ),
    config(
        "min.compaction.lag.ms",
        long(0),
        "0",
        Some("log.cleaner.min.compaction.lag.ms"),
        "Shortest time before a record is compacted.",
    ),
    config(
        "min.insync.replicas",
        int(1, INT_MAX),
        "1",
        Some("min.insync.replicas"),
        "In-sync replicas that a write with acks=all needs.",
    ),
    config(
        "preallocate",
        Boolean,
        "false",
        Some("log.preallocate"),
        "Whether new segment files get their full size immediately.",
    ),
    config(
        "remote.log.copy.disable",
        Boolean,
        "false",
        None,
        "Whether no more segments are copied to remote storage.",
    ),
    config(
        "remote.log.delete.on.disable",
        Boolean,
        "false",
        None,
        "Whether remote segments are deleted when remote storage is turned off.",
    ),
    config(
        "remote.storage.enable",
        Boolean,
        "false",
        None,
        "Whether old segments are copied to remote storage.",
    ),
    config(
        "retention.bytes",
        long(-1),
        "-1",
        Some("log.retention.bytes"),
        "Size in bytes at which a partition's old segments are deleted. -1 for no limit.",
    ),
    config(
        "retention.ms",
        long(-1),
        "604800000",
        Some("log.retention.ms"),
        "Age at which old segments are deleted. -1 for no limit.",
    ),
    config(
        "segment.bytes",
        int(1 << 20, INT_MAX),
        "1073741824",
        Some("log.segment.bytes"),
        "Maximum size of a segment file, in bytes.",
    ),
    config(
        "segment.index.bytes",
        int(4, INT_MAX),
        "10485760",
        Some("log.index.size.max.bytes"),
        "Maximum size of an index file, in bytes.",
    ),
    config(
        "segment.jitter.ms",
        long(0),
        "0",
        Some("log.roll.jitter.ms"),
        "Maximum random time by which a segment closes before segment.ms.",
    ),
    config(
        "segment.ms",
        long(1),
        "604800000",
        Some("log.roll.ms"),
        "Time after which a segment is closed, even if it is not full.",
    ),
    config(
        "unclean.leader.election.enable",
        Boolean,
        "false",
        Some("unclean.leader.election.enable"),
        "Whether a replica that lacks records may become leader as a last resort.",
    ),
];

//! Every limit of the metadata, in one place.
//!
//! Parsing refuses a value outside its limit. If the check needs the state, the state machine
//! refuses the value. A limit can be raised, but never lowered: old logs would become unreadable.

use std::time::Duration;

/// Largest broker or partition id, and largest epoch of a partition: `i32::MAX`, because clients of
/// the Kafka protocol read them as signed 32-bit integers.
pub const ID_MAX: u32 = i32::MAX as u32;

/// Upper limit for a broker's epoch, a record offset and a producer id. 2⁵³ − 1 is the largest
/// integer that every JSON parser reads exactly. A million changes per second reach it in 285
/// years.
pub const EPOCH_MAX: u64 = (1 << 53) - 1;

/// Largest number of characters in a topic name: Kafka's limit.
pub const TOPIC_NAME_CHARS_MAX: usize = 249;

/// Largest number of characters in a host name. DNS names have at most 253.
pub const HOST_CHARS_MAX: usize = 255;

/// Largest number of characters in the name of a security protocol.
pub const SECURITY_PROTOCOL_CHARS_MAX: usize = 64;

/// Largest number of characters in a rack id.
pub const RACK_ID_CHARS_MAX: usize = 255;

/// Largest number of characters in the name of a listener, a feature or a config.
pub const NAME_CHARS_MAX: usize = 255;

/// Largest number of characters in a config's value: Kafka's limit (`i16::MAX`).
pub const CONFIG_VALUE_CHARS_MAX: usize = 32_767;

/// Largest number of replicas of a partition. Real clusters use three to five.
pub const REPLICAS_MAX: usize = 64;

/// Largest number of partitions that one command creates: Kafka's limit.
pub const PARTITIONS_CREATED_MAX: usize = 10_000;

/// Largest number of partitions in an election command, as in one round of KRaft's balancer.
pub const ELECTIONS_MAX: usize = 1_000;

/// Largest number of jobs that are unfinished, or have moves in flight.
pub(crate) const OPEN_JOBS_MAX: usize = 16;

/// Number of ended jobs that are kept when another job starts.
pub(crate) const ENDED_JOBS_MAX: usize = 32;

/// Largest number of moves that all jobs have in flight. Each command about a job reads them all.
pub const JOB_MOVES_MAX: usize = 1_000;

/// Largest number of listeners of a broker.
pub const LISTENERS_MAX: usize = 64;

/// Largest number of log directories of a broker.
pub const LOG_DIRS_MAX: usize = 256;

/// Largest number of features that a broker reports.
pub const FEATURES_MAX: usize = 256;

/// Largest number of configs that one command changes.
pub(crate) const CONFIG_CHANGES_MAX: usize = 256;

/// Shortest session timeout of a broker. A Raft election takes about this long.
pub(crate) const SESSION_TIMEOUT_MIN: Duration = Duration::from_millis(500);

/// Longest session timeout of a broker.
pub(crate) const SESSION_TIMEOUT_MAX: Duration = Duration::from_hours(1);

/// Number of producer ids in a block, as in Kafka (KIP-730).
pub(crate) const PRODUCER_ID_BLOCK_LEN: u64 = 1_000;

/// A poller can get a diff if its offset (a timestamp in cluster time) is at most this old.
pub const HISTORY_WINDOW: Duration = Duration::from_mins(10);

/// A poller gets the current snapshot if its offset is at most this old, in cluster time. Otherwise
/// it gets the complete snapshot.
pub(crate) const CURRENT_SNAPSHOT_AGE_MAX: Duration = Duration::from_mins(10);

/// Largest number of deleted topics that are remembered for diffs. If more topics are deleted
/// within ten minutes, the oldest deletions are forgotten. A poller with an offset before a
/// forgotten deletion gets the complete snapshot.
pub(crate) const REMOVED_TOPICS_MAX: usize = 100_000;

/// Largest number of recent records that are kept for watchers.
pub(crate) const RECORDS_KEPT_MAX: usize = 20_000;

/// This many of the smallest records of partitions fill the 100 MiB that are kept for Kafka's brokers.
pub const BURST_RECORDS: usize = 1_650_000;

/// A batch (the records of one command) is kept for watchers only if it has at most this many
/// records.
pub(crate) const BATCH_KEPT_MAX: usize = 10_000;

/// Largest size of the records that are kept for watchers, in bytes.
pub(crate) const KEPT_BYTES_MAX: usize = 64 << 20;

/// A batch is kept for watchers only if it takes at most this many bytes.
pub(crate) const BATCH_KEPT_BYTES_MAX: usize = 32 << 20;

const _: () = assert!(
    BATCH_KEPT_MAX <= RECORDS_KEPT_MAX && BATCH_KEPT_BYTES_MAX <= KEPT_BYTES_MAX,
    "a batch that is kept must fit into the kept records"
);

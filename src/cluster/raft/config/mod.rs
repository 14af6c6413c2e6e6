//! Settings of consensus: constants, and [`RaftOptions`] that an operator may change.
//!
//! The constants are in two files, `timing` and `limits`. Where constants depend on each other, an
//! assertion checks the relation and states its reason. A constant that only one module uses is
//! defined in that module.

use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, ConfigError, SnapshotPolicy};

mod limits;
mod timing;

pub use limits::*;
pub use timing::*;

/// The settings that an operator may change. Simulations change them to make rare events frequent.
///
/// ```
/// # use yakt_cluster::yakt;
/// use yakt::node::RaftOptions;
///
/// let options = RaftOptions::DEFAULT.with_snapshot_entries(5_000).with_log_entries_kept(100);
/// assert_eq!(options.snapshot_entries, 5_000);
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RaftOptions {
    /// See [`HEARTBEAT_INTERVAL`].
    pub heartbeat_interval: Duration,
    /// See [`ELECTION_TIMEOUT_MIN`].
    pub election_timeout_min: Duration,
    /// See [`ELECTION_TIMEOUT_MAX`].
    pub election_timeout_max: Duration,
    /// See [`SNAPSHOT_ENTRIES`].
    pub snapshot_entries: u64,
    /// See [`LOG_ENTRIES_KEPT`].
    pub log_entries_kept: u64,
    /// See [`LOG_SEGMENT_BYTES`].
    pub log_segment_bytes: u64,
    /// See [`SNAPSHOT_CHUNK_BYTES`]. At most half of [`FRAME_BYTES_MAX`].
    pub snapshot_chunk_bytes: usize,
}

impl RaftOptions {
    /// The settings of a cluster in one data centre.
    pub const DEFAULT: Self = Self {
        heartbeat_interval: HEARTBEAT_INTERVAL,
        election_timeout_min: ELECTION_TIMEOUT_MIN,
        election_timeout_max: ELECTION_TIMEOUT_MAX,
        snapshot_entries: SNAPSHOT_ENTRIES,
        log_entries_kept: LOG_ENTRIES_KEPT,
        log_segment_bytes: LOG_SEGMENT_BYTES,
        snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
    };

    /// Size of a database page that holds one row of a snapshot, in bytes: see
    /// [`SNAPSHOT_ROW_CHUNKS`].
    #[must_use]
    pub const fn snapshot_page_bytes(&self) -> usize {
        SNAPSHOT_ROW_CHUNKS * self.snapshot_chunk_bytes
    }

    /// `limit`, a deadline between nodes, for this heartbeat interval. Above
    /// [`HEARTBEAT_INTERVAL_MAX`], all such deadlines grow by the same factor, and so keep their
    /// relations.
    #[must_use]
    pub fn stretch(&self, limit: Duration) -> Duration {
        if self.heartbeat_interval <= HEARTBEAT_INTERVAL_MAX {
            return limit;
        }
        limit.mul_f64(self.heartbeat_interval.div_duration_f64(HEARTBEAT_INTERVAL_MAX))
    }

    /// Sets the heartbeat interval and scales the election timeouts with it. Use this for networks
    /// with higher latency. The interval must be longer than the longest round trip between two
    /// nodes, and at most [`HEARTBEAT_INTERVAL_LIMIT`].
    ///
    /// All nodes of a cluster need the same interval. If a majority expects heartbeats more often
    /// than the leader sends them, the majority deposes one leader after another.
    #[must_use]
    pub fn with_heartbeat_interval(self, heartbeat_interval: Duration) -> Self {
        let scaled = |timeout: Duration| {
            heartbeat_interval.mul_f64(timeout.as_secs_f64() / HEARTBEAT_INTERVAL.as_secs_f64())
        };
        Self {
            heartbeat_interval,
            election_timeout_min: scaled(ELECTION_TIMEOUT_MIN),
            election_timeout_max: scaled(ELECTION_TIMEOUT_MAX),
            ..self
        }
    }

    /// Sets the heartbeat interval and the range of election timeouts. Most callers want
    /// [`with_heartbeat_interval`](Self::with_heartbeat_interval).
    #[must_use]
    pub const fn with_timing(
        mut self,
        heartbeat_interval: Duration,
        election_timeout_min: Duration,
        election_timeout_max: Duration,
    ) -> Self {
        self.heartbeat_interval = heartbeat_interval;
        self.election_timeout_min = election_timeout_min;
        self.election_timeout_max = election_timeout_max;
        self
    }

    /// Sets the number of applied entries after which a node takes a snapshot.
    #[must_use]
    pub const fn with_snapshot_entries(mut self, entries: u64) -> Self {
        self.snapshot_entries = entries;
        self
    }

    /// Sets the number of entries that the log keeps although a snapshot contains them.
    #[must_use]
    pub const fn with_log_entries_kept(mut self, entries: u64) -> Self {
        self.log_entries_kept = entries;
        self
    }

    /// Sets the size of one file of the log.
    #[must_use]
    pub const fn with_log_segment_bytes(mut self, bytes: u64) -> Self {
        self.log_segment_bytes = bytes;
        self
    }

    /// Sets the size of the part of a snapshot that one frame contains.
    #[must_use]
    pub const fn with_snapshot_chunk_bytes(mut self, bytes: usize) -> Self {
        self.snapshot_chunk_bytes = bytes;
        self
    }
}

impl Default for RaftOptions {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// openraft's configuration for `options`.
///
/// # Errors
///
/// When `options` violate openraft's rules, such as an election timeout below the heartbeat
/// interval.
pub(crate) fn raft_config(options: &RaftOptions) -> Result<Arc<Config>, ConfigError> {
    let config = Config {
        cluster_name: "yakt".to_owned(),
        heartbeat_interval: millis(options.heartbeat_interval),
        election_timeout_min: millis(options.election_timeout_min),
        election_timeout_max: millis(options.election_timeout_max),
        enable_pre_vote: Some(true),
        // `candidacy` turns elections on.
        enable_elect: false,
        // Otherwise a restarted leader would stand immediately, even on a copy of its directory.
        enable_leader_restore: Some(false),
        max_payload_entries: APPEND_ENTRIES_MAX,
        install_snapshot_timeout: millis(SNAPSHOT_INSTALL_DEADLINE),
        // The state machine decides when a snapshot is due.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: options.log_entries_kept,
        replication_lag_threshold: options.log_entries_kept.max(1_000),
        // The longest pause is half a second, so a leader soon calls a node that has returned.
        backoff: Some("20ms 50ms 100ms ..500ms".to_owned()),
        ..Config::default()
    };
    config.validate().map(Arc::new)
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

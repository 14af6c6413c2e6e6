//! The sizes and counts of the Raft layer, and how they depend on each other.

use yakt_base::machine::{COMMAND_BYTES_MAX, IDEMPOTENCY_KEY_BYTES_MAX};

// Frames and the entries in them.

/// Largest number of entries in one `AppendEntries`.
pub const APPEND_ENTRIES_MAX: u64 = 512;

/// Largest total size of the entries in one `AppendEntries`, in bytes. The first entry is sent even
/// if it is larger. The limit is small, so that other frames to a follower do not wait long while
/// it catches up.
pub const APPEND_BYTES_MAX: usize = 1 << 20;

/// Largest size of one log entry, in bytes: a command with its idempotency key, or a membership.
pub const ENTRY_BYTES_MAX: usize = 128 << 10;

/// Largest overhead of a frame, in bytes: the log ids and lengths of [`APPEND_ENTRIES_MAX`]
/// entries.
#[expect(clippy::cast_possible_truncation, reason = "a small constant")]
const FRAME_OVERHEAD_BYTES_MAX: usize = 64 * APPEND_ENTRIES_MAX as usize;

/// Largest size of a frame on a Raft connection, in bytes.
pub const FRAME_BYTES_MAX: usize = 2 << 20;

/// Largest size of the hello, the first frame of a connection, in bytes. A hello takes about 60
/// bytes.
pub const HELLO_BYTES_MAX: usize = 1 << 10;

/// Largest size of a frame from a stranger, in bytes. A stranger is a caller that has not named
/// this cluster. Its largest message is a join request, which contains an id and two addresses.
pub(crate) const STRANGER_BYTES_MAX: usize = 8 << 10;

/// Frames up to this size, in bytes, do not count towards [`INBOX_BYTES_MAX`]. Votes, heartbeats
/// and read indices must not wait until bulk data is handled.
pub(crate) const UNCOUNTED_BYTES_MAX: usize = 512;

const _: () = {
    assert!(
        COMMAND_BYTES_MAX + 2 * IDEMPOTENCY_KEY_BYTES_MAX < ENTRY_BYTES_MAX,
        "every command that the state machine accepts must fit into an entry"
    );
    let append = APPEND_BYTES_MAX + ENTRY_BYTES_MAX + FRAME_OVERHEAD_BYTES_MAX;
    assert!(
        append <= FRAME_BYTES_MAX && append > FRAME_BYTES_MAX / 2,
        "the limit of a frame must be the smallest power of two that holds the largest append"
    );
    assert!(
        SNAPSHOT_CHUNK_BYTES <= FRAME_BYTES_MAX / 2,
        "a chunk of a snapshot must have at most half the size of a frame, as `RaftOptions` says"
    );
};

// Requests in flight.

/// Largest number of requests that replication keeps in flight to one follower.
pub const PIPELINE_DEPTH_MAX: usize = 64;

/// Largest number of concurrent requests per connection. Appends do not count.
pub(crate) const CALLS_MAX: usize = 1_024;

/// Largest number of concurrent requests from a stranger. A joining node sends one request at a
/// time.
pub(crate) const STRANGER_CALLS_MAX: usize = 4;

/// Largest number of answers queued for writing, per connection.
pub(crate) const ANSWERS_MAX: usize = CALLS_MAX + 2 * PIPELINE_DEPTH_MAX;

/// Largest number of frames queued for writing, per connection. A call fails if the queue is full.
pub(crate) const QUEUE_FRAMES_MAX: usize = 8_192;

/// Largest total size of the received frames that a node holds at the same time, in bytes. Frames
/// of up to [`UNCOUNTED_BYTES_MAX`] do not count. The limit leaves room for a leader's whole
/// pipeline, if each append has at most half the size of the largest frame.
pub(crate) const INBOX_BYTES_MAX: usize = PIPELINE_DEPTH_MAX * FRAME_BYTES_MAX / 2;

/// Largest number of appends that wait for the disk. At this limit, Raft also waits. Otherwise, a
/// leader whose disk is slower than those of its followers would fill its memory.
pub(crate) const WAITING_APPENDS_MAX: usize = 4_096;

/// Largest number of writes in one record of the journal.
pub(crate) const BATCH_WRITES_MAX: usize = 1_024;

const _: () = {
    assert!(
        QUEUE_FRAMES_MAX > ANSWERS_MAX,
        "a caller's queue must hold more requests than the peer handles at the same time"
    );
    assert!(
        PIPELINE_DEPTH_MAX < WAITING_APPENDS_MAX,
        "a whole pipeline of appends must be able to wait for a follower's disk without delaying Raft"
    );
};

// Log and snapshots.

/// Number of applied entries after which a node takes a snapshot. For a large state, the number is
/// higher: see `state_machine`. etcd up to 3.5 and `ZooKeeper` have the same default. With entries
/// of 400 bytes, a node takes a snapshot every 38 MiB. `KRaft` takes one every 20 MiB (KIP-630).
pub const SNAPSHOT_ENTRIES: u64 = 100_000;

/// Total size of new entries after which a node takes a snapshot, in bytes. This limit matters for
/// large entries: the log is in memory, and a single entry may have 128 KiB.
pub const SNAPSHOT_LOG_BYTES: u64 = 64 << 20;

/// Number of entries that the log keeps although the latest snapshot contains them. A follower that
/// was briefly unreachable catches up from these entries.
pub const LOG_ENTRIES_KEPT: u64 = 2_000;

/// Size of one file of the log, in bytes. With larger files, a start takes longer. With smaller
/// ones, the directory has more files.
pub const LOG_SEGMENT_BYTES: u64 = 16 << 20;

/// Largest size of a file of the log, in bytes, unless a single record is larger. A file grows
/// beyond its configured size only while no other file can be opened. A file of this size holds the
/// writes of several minutes, and a start reads it without a noticeable delay.
pub(crate) const LOG_OVERFLOW_BYTES_MAX: u64 = 4 * LOG_SEGMENT_BYTES;

/// Size of the part of a snapshot that one frame contains, in bytes.
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 << 10;

/// Number of snapshot chunks that are written to the disk and synced in one step. The log is on the
/// same disk, and waits for at most one such step. In a measurement, five nodes on one machine took
/// snapshots. With this value, the p99 write latency rose by a factor of 1.6 to 2.5. With twice as
/// many chunks, it rose by a factor of 3.0 to 3.3.
pub const SNAPSHOT_ROW_CHUNKS: usize = 2;

/// Largest size of a snapshot, in bytes. A receiver holds the whole snapshot in memory, and refuses
/// a larger one.
pub const SNAPSHOT_BYTES_MAX: u64 = 2 << 30;

const _: () = {
    assert!(LOG_ENTRIES_KEPT < SNAPSHOT_ENTRIES, "a snapshot must make the log shorter");
    assert!(
        SNAPSHOT_LOG_BYTES > LOG_SEGMENT_BYTES,
        "a snapshot must free at least one file of the log"
    );
    assert!(
        LOG_SEGMENT_BYTES > (APPEND_BYTES_MAX + ENTRY_BYTES_MAX) as u64,
        "an append must fit into a file of the log"
    );
    assert!(
        (SNAPSHOT_ROW_CHUNKS * SNAPSHOT_CHUNK_BYTES).is_power_of_two(),
        "a row of a snapshot must fill a page of the database, whose size is a power of two"
    );
};

//! The durations of the Raft layer, and how they depend on each other.

use std::time::Duration;

/// Interval of heartbeats to an idle follower. This value is also the deadline for
/// the answers. A leader accepts no writes if a majority does not answer in time, so the interval
/// must be longer than a round trip. See
/// [`RaftOptions::with_heartbeat_interval`](super::RaftOptions::with_heartbeat_interval).
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(40);

/// Longest heartbeat interval with the usual deadlines between nodes. With this interval, an
/// election takes up to two seconds. A longer one [stretches](super::RaftOptions::stretch) the
/// deadlines.
pub const HEARTBEAT_INTERVAL_MAX: Duration = Duration::from_millis(150);

/// Longest heartbeat interval that `yakt node` accepts. A client's request at a follower needs two
/// round trips, and its deadline of three seconds is never stretched.
pub const HEARTBEAT_INTERVAL_LIMIT: Duration = Duration::from_secs(1);

/// Shortest randomized election timeout (Raft §5.2).
///
/// A follower first waits until the leader's lease ends, after [`ELECTION_TIMEOUT_MAX`], then for
/// its own random timeout. A dead leader is therefore detected after 280 to 400 ms.
pub const ELECTION_TIMEOUT_MIN: Duration = Duration::from_millis(80);
/// Longest randomized election timeout, and length of the leader's lease.
pub const ELECTION_TIMEOUT_MAX: Duration = Duration::from_millis(200);

const _: () = {
    assert!(
        HEARTBEAT_INTERVAL.as_millis() <= HEARTBEAT_INTERVAL_MAX.as_millis(),
        "the default interval must be allowed"
    );
    assert!(
        ELECTION_TIMEOUT_MAX.as_millis() >= 5 * HEARTBEAT_INTERVAL.as_millis(),
        "a slow leader must have five heartbeats to renew its lease; otherwise leaders flap"
    );
    assert!(
        ELECTION_TIMEOUT_MIN.as_millis() >= 2 * HEARTBEAT_INTERVAL.as_millis(),
        "a candidate must learn of the winner before it stands again"
    );
    let detection_max = 2 * ELECTION_TIMEOUT_MAX.as_millis();
    assert!(
        detection_max * HEARTBEAT_INTERVAL_MAX.as_millis() / HEARTBEAT_INTERVAL.as_millis() < 2_000,
        "with the longest heartbeat interval, a dead leader must be detected within two seconds"
    );
};

/// Longest delay before a follower without waiting readers learns of a commit. A client that makes
/// one write after another usually sends the next write within this time. The message that brings
/// this write to the follower also contains the commit point.
pub const COMMIT_NOTICE_DELAY_MAX: Duration = Duration::from_millis(2);

const _: () = assert!(
    COMMIT_NOTICE_DELAY_MAX.as_millis() < HEARTBEAT_INTERVAL.as_millis(),
    "a commit notice must not wait longer than a heartbeat, which also contains the commit point"
);

/// Deadline of an attempt to connect to a peer.
pub const CONNECT_DEADLINE: Duration = Duration::from_millis(500);

/// Shortest time between two attempts to connect to a peer that refuses connections. Calls during
/// this pause fail with the error of the last attempt. Otherwise each of a thousand requests that
/// wait for a leader would try to connect again and again.
pub const RECONNECT_PAUSE: Duration = Duration::from_millis(50);

const _: () = assert!(
    RECONNECT_PAUSE.as_millis() < ELECTION_TIMEOUT_MIN.as_millis(),
    "a candidate must be able to call a restarted peer again before its next election"
);

/// Longest time that a caller waits for a name lookup when it has a cached address to fall back on.
/// A name service in the same network answers within a few milliseconds. The rest of
/// [`CONNECT_DEADLINE`] is left for the connection.
pub const LOOKUP_PATIENCE: Duration = Duration::from_millis(100);

/// Shortest time between the end of one lookup of a name and the start of the next. A leader tries
/// to connect to a dead peer at least twice a second, and need not look up the name as often.
pub const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// Longest time that a caller waits for one of several addresses to accept a connection, before it
/// tries the next address.
pub(crate) const ADDRESS_PATIENCE: Duration = Duration::from_millis(150);

/// Largest number of addresses of one name that a caller tries.
pub(crate) const ADDRESSES_MAX: usize = 4;

const _: () = {
    assert!(
        LOOKUP_PATIENCE.as_millis() + ADDRESS_PATIENCE.as_millis() < CONNECT_DEADLINE.as_millis(),
        "there must be time to try a remembered address although the name service does not answer"
    );
    assert!(
        (ADDRESSES_MAX as u128 - 1) * ADDRESS_PATIENCE.as_millis() < CONNECT_DEADLINE.as_millis(),
        "the last address must be tried before the attempt ends"
    );
};

/// Deadline of an `AppendEntries`. It is long enough for a disk write on a follower under load. If
/// a network partition loses the answer, replication to that follower stops until the deadline.
pub const APPEND_DEADLINE: Duration = Duration::from_millis(1_500);

/// Longest sync that elections and heartbeats wait for. A disk that takes longer counts as hung.
pub(crate) const SYNC_PATIENCE: Duration = Duration::from_millis(750);

/// Longest time that a candidate waits for its votes. A voter may have to finish another sync first.
pub(crate) const VOTE_DEADLINE: Duration = SYNC_PATIENCE.saturating_mul(2);

/// Longest time that a purge of the log delays a leader's heartbeats.
pub(crate) const PURGE_PATIENCE: Duration = Duration::from_millis(20);

const _: () = {
    assert!(
        2 * SYNC_PATIENCE.as_millis() <= APPEND_DEADLINE.as_millis(),
        "a follower must have time for the sync in progress, and for that of the append"
    );
    assert!(
        PURGE_PATIENCE.as_millis() < HEARTBEAT_INTERVAL.as_millis(),
        "a purge must not cost a heartbeat"
    );
};

/// Deadline for one chunk of a snapshot.
pub const SNAPSHOT_CHUNK_DEADLINE: Duration = Duration::from_secs(3);

/// Deadline for the last chunk of a snapshot. The receiver answers it after it has installed the
/// snapshot.
pub const SNAPSHOT_INSTALL_DEADLINE: Duration = Duration::from_secs(30);

/// That deadline is one second longer for each this many bytes. A busy machine needs minutes for a
/// gigabyte, and a leader that gives up sends the whole snapshot again.
pub(crate) const SNAPSHOT_INSTALL_BYTES_PER_SECOND: u64 = 4 << 20;

/// Time after which a receiver drops an unfinished snapshot if the next chunk does not arrive. The
/// leader may be gone.
pub(crate) const SNAPSHOT_CHUNK_PATIENCE: Duration = SNAPSHOT_CHUNK_DEADLINE.saturating_mul(2);

/// Interval at which a peer is probed while it installs a snapshot.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Pause between two checks whether the peer of a connection is gone.
pub(crate) const WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// Longest time that an append or a snapshot waits at a node that has just started. Within this
/// time, the node usually learns that no other process has the same identity. Otherwise the node
/// refuses the message.
pub(crate) const DOUBT_LIMIT: Duration = Duration::from_millis(50);

const _: () = {
    assert!(
        CONNECT_DEADLINE.as_millis() < APPEND_DEADLINE.as_millis(),
        "replication must be able to open its connection within the deadline of an append"
    );
    assert!(
        DOUBT_LIMIT.as_millis() < APPEND_DEADLINE.as_millis(),
        "a leader must receive the refusal of a node in doubt before the append's deadline"
    );
    assert!(
        WATCH_INTERVAL.as_millis() < APPEND_DEADLINE.as_millis(),
        "a half-open connection must be closed before a second append can time out on it"
    );
    assert!(
        PROBE_INTERVAL.as_millis() < SNAPSHOT_CHUNK_DEADLINE.as_millis(),
        "a peer that lost power during an installation must be detected early"
    );
};

/// Deadline for the hello, the first frame of a new connection.
pub(crate) const HELLO_DEADLINE: Duration = Duration::from_secs(5);

/// Time that a frame may take from its first byte to its last.
pub(crate) const FRAME_DEADLINE: Duration = Duration::from_secs(10);

const _: () = assert!(
    FRAME_DEADLINE.as_millis() > SNAPSHOT_CHUNK_PATIENCE.as_millis(),
    "the sender of a chunk must time out before the receiver closes the connection"
);

/// Pause after a failed accept. The usual cause is a lack of file descriptors.
pub(crate) const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

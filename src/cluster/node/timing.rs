//! The durations of a node that depend on each other, and the relations that must hold.
//!
//! Raft's own numbers are in [`raft::config`](crate::raft::config). An independent duration is
//! defined next to its use.
//!
//! Most relations exist for the same reason. A request passes through up to three nodes, and each
//! of them stops waiting after its own limit. A caller must wait longer than the node that it
//! calls. Otherwise it gives up while the work continues, and does not learn the outcome.

use std::time::Duration;

use crate::raft::config::{
    APPEND_DEADLINE, ELECTION_TIMEOUT_MAX, HEARTBEAT_INTERVAL, HEARTBEAT_INTERVAL_MAX,
    RECONNECT_PAUSE,
};

/// Whether `limit` is longer than all `parts` together.
const fn exceeds(limit: Duration, parts: &[Duration]) -> bool {
    let (mut sum, mut next) = (Duration::ZERO, 0);
    while next < parts.len() {
        sum = sum.saturating_add(parts[next]);
        next += 1;
    }
    limit.as_nanos() > sum.as_nanos()
}

/// The longest round trip between two nodes. A heartbeat is answered within its interval.
const ROUND_TRIP_MAX: Duration = HEARTBEAT_INTERVAL_MAX;

/// The longest time from a leader's death to an election. A follower waits out the leader's lease,
/// and then its own timeout.
const ELECTION_MAX: Duration = ELECTION_TIMEOUT_MAX.saturating_mul(2);

// Requests of clients.

/// Deadline of a client's request. The node answers by then, in any state of the cluster.
pub const REQUEST_DEADLINE: Duration = Duration::from_secs(3);

/// Pause between two attempts when the leader is unknown or has just changed.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(20);

const _: () = {
    assert!(
        exceeds(REQUEST_DEADLINE, &[ELECTION_MAX; 5]),
        "a request must outlast several elections in a row"
    );
    // Election timeouts grow in proportion to the heartbeat interval.
    let slowest_election = ELECTION_MAX.as_millis() * HEARTBEAT_INTERVAL_MAX.as_millis();
    assert!(
        REQUEST_DEADLINE.as_millis() * HEARTBEAT_INTERVAL.as_millis() > slowest_election,
        "a request must outlast one election with the longest heartbeat interval"
    );
};

// Linearizable reads and cluster time.

/// Longest duration of one round of a linearizable read. A leader that is cut off does not answer,
/// so the node begins another round after this time.
pub(super) const READ_ROUND_LIMIT: Duration = Duration::from_millis(500);

/// Longest time that a node waits for the commit of a tick: two syncs of a slow disk.
pub(super) const TICK_LIMIT: Duration = Duration::from_millis(1_200);

/// Longest time that a stale read waits for this node to reach a stamp (a command's cluster time)
/// that the caller saw on another node. A follower learns of a commit within milliseconds.
pub(super) const OVERTAKEN_LIMIT: Duration = Duration::from_millis(500);

/// Largest lag of the cluster time that a linearizable read returns, relative to the leader's
/// clock. If the lag is larger, the node first proposes a tick: an empty command that advances
/// cluster time.
///
/// Polling clients use the returned time as their next offset, so it must be a timestamp from the
/// log. Otherwise a later leader with a slower clock could stamp a change with an earlier time, and
/// the client would miss that change. With one second, all pollers of an idle cluster together
/// cause at most one log entry a second.
pub(super) const TIME_RESOLUTION: Duration = Duration::from_secs(1);

/// Largest lag of cluster time in an idle cluster.
///
/// A stale read takes its time from the last command that its node applied, so an idle cluster
/// needs a command regularly. `KRaft` writes a no-op record for the same reason, every 500 ms by
/// default. Linearizable reads do not depend on this duration: see [`TIME_RESOLUTION`].
pub(super) const IDLE_TICK: Duration = Duration::from_secs(5);

/// Pause between two rounds of a node's regular work.
pub(super) const PERIODIC_PAUSE: Duration = Duration::from_millis(500);

/// Pause between two surveys of the voters' clocks. Linearizable reads also survey them.
pub(super) const SURVEY_PAUSE: Duration = Duration::from_secs(5);

/// A reading of a voter's clock is ignored once it is older than this.
///
/// Otherwise the last reading of an unreachable node would count forever, even if its clock had
/// been years ahead only for a moment. Two other wrong clocks would then suffice for a majority.
pub(super) const READING_AGE_MAX: Duration = Duration::from_secs(7);

/// Largest difference between a leader's clock and the clock of a majority of the voters. A clock
/// that differs by more is wrong. NTP keeps clocks within milliseconds; a minute leaves room for
/// machines without it.
pub const CLOCK_LEAD_MAX: Duration = Duration::from_mins(1);

const _: () = {
    assert!(
        exceeds(READ_ROUND_LIMIT, &[ROUND_TRIP_MAX; 3]),
        "a round must have time for a connection to the leader, the question, and the leader's \
         question to the voters"
    );
    assert!(
        exceeds(REQUEST_DEADLINE, &[READ_ROUND_LIMIT; 3]),
        "a read must have time for two rounds that a dead leader does not answer, and one more"
    );
    assert!(exceeds(REQUEST_DEADLINE, &[TICK_LIMIT; 2]), "a read must have time for a second tick");
    assert!(
        exceeds(OVERTAKEN_LIMIT, &[ROUND_TRIP_MAX, HEARTBEAT_INTERVAL_MAX]),
        "a stale read must wait until the next heartbeat has announced a commit"
    );
    assert!(
        exceeds(REQUEST_DEADLINE, &[OVERTAKEN_LIMIT]),
        "a stale read must stop waiting before the client's deadline"
    );
    assert!(
        exceeds(READING_AGE_MAX, &[SURVEY_PAUSE, PERIODIC_PAUSE, TICK_LIMIT]),
        "a reading of a clock must count until the next survey is answered"
    );
    assert!(
        exceeds(IDLE_TICK, &[TIME_RESOLUTION]),
        "an idle cluster must tick less often than a polled one"
    );
};

// Leadership.

/// How long a silent leader still counts as alive, in multiples of the longest election timeout.
pub(super) const LEADER_SILENCE_MAX: u32 = 3;

/// Longest time in which a leader may append entries without committing any.
pub(super) const STALL_LIMIT: Duration = Duration::from_secs(4);

/// The stall limit is this many heartbeat intervals, if that is longer than [`STALL_LIMIT`].
pub(super) const STALL_HEARTBEATS: u32 = 20;

/// Time for which a stalled leader does not stand for election after it stepped down. It also sends
/// no appends for this time, or until another leader is elected.
pub(super) const REST_PAUSE: Duration = Duration::from_secs(10);

/// The rest also lasts at least this many maximum election timeouts.
pub(super) const REST_TIMEOUTS: u32 = 6;

/// Longest time that a stopping leader waits for another node to take over.
pub(super) const HANDOVER_LIMIT: Duration = Duration::from_millis(1_500);

/// Longest time that one follower gets to take over.
pub(super) const HANDOVER_ATTEMPT: Duration = Duration::from_millis(400);

/// Longest time that a stopping node waits for its requests in progress.
pub(super) const DRAIN_LIMIT: Duration = Duration::from_millis(3_100);

/// Longest time that a stopping leader waits for its requests in progress before it hands over.
pub(super) const LEADER_DRAIN_LIMIT: Duration = Duration::from_millis(500);

/// Time for the last answers of a former leader. A stopping node stays this long after its
/// handover, and a follower that has heard of the new leader waits this long for such an answer.
pub(super) const FORMER_LEADER_LIMIT: Duration = ROUND_TRIP_MAX;

/// Longest time that Raft may take to stop. The same limit then applies to flushing the log, and
/// again to finishing a snapshot in progress.
pub(super) const SHUTDOWN_LIMIT: Duration = Duration::from_secs(3);

const _: () = {
    assert!(
        exceeds(ELECTION_TIMEOUT_MAX.saturating_mul(LEADER_SILENCE_MAX), &[ELECTION_MAX]),
        "a leader must count as alive until its followers could elect another one"
    );
    assert!(
        exceeds(STALL_LIMIT, &[APPEND_DEADLINE; 2]),
        "a leader must wait for a follower that answers only the second attempt"
    );
    assert!(
        exceeds(HEARTBEAT_INTERVAL.saturating_mul(STALL_HEARTBEATS), &[ELECTION_MAX]),
        "the stall limit must exceed one election, if all timeouts follow the heartbeat interval"
    );
    assert!(
        exceeds(ELECTION_TIMEOUT_MAX.saturating_mul(REST_TIMEOUTS), &[ELECTION_MAX; 2]),
        "the followers of a resting leader must have time for two elections"
    );
    assert!(
        exceeds(HANDOVER_ATTEMPT, &[ROUND_TRIP_MAX; 2]),
        "an attempt must have time for the request, the votes, and the new leader's first message"
    );
    assert!(
        exceeds(HANDOVER_LIMIT, &[HANDOVER_ATTEMPT; 3]),
        "a stopping leader must have time to ask three followers"
    );
    assert!(
        exceeds(DRAIN_LIMIT, &[REQUEST_DEADLINE]),
        "a stopping node must wait until every request has reached its deadline"
    );
    assert!(
        exceeds(REQUEST_DEADLINE, &[LEADER_DRAIN_LIMIT, HANDOVER_LIMIT, ELECTION_MAX]),
        "a request must outlast the stop of a leader"
    );
    assert!(
        exceeds(SHUTDOWN_LIMIT, &[APPEND_DEADLINE]),
        "a stopping node must wait for a disk that is still fast enough for Raft"
    );
};

// Changes of members.

/// Number of heartbeat intervals for which a founder listens for calls from another cluster. A
/// leader calls every member once per interval, but some calls are lost or delayed.
pub(super) const LISTEN_HEARTBEATS: u32 = 6;

/// Timeout for asking a node for its cluster id.
pub(super) const IDENTIFY_LIMIT: Duration = Duration::from_secs(1);

/// After its start, a member waits this long for the leader to call it. Then it asks to join.
pub(super) const CALL_LIMIT: Duration = Duration::from_secs(1);

/// Longest time that the leader works on one request to join. A node that has not caught up by then
/// asks again. Meanwhile it is a learner, and continues to catch up.
pub(super) const ADMIT_LIMIT: Duration = Duration::from_millis(1_200);

/// Longest time that a member waits for the leader's answer to a forwarded join request.
pub(super) const PASS_ON_LIMIT: Duration = Duration::from_millis(1_600);

/// Longest time that a joining node waits for the member that it asked. The member may have lost
/// power, and then never answers.
pub(super) const JOIN_LIMIT: Duration = Duration::from_secs(2);

/// Longest time that an operator's request waits at the leader for its turn.
pub(super) const TURN_LIMIT: Duration = Duration::from_millis(1_300);

/// Longest time that the leader works on an operator's request once its turn has come. A change
/// that takes longer may still be made.
pub(super) const CHANGE_LIMIT: Duration = Duration::from_millis(1_200);

/// Longest time that the leader waits for other nodes to be ready for a change. For a handover, the
/// next leader must answer and catch up. For a removal, enough of the remaining voters must answer.
pub(super) const FITNESS_LIMIT: Duration = Duration::from_millis(700);

/// Longest time that another node waits for the leader's answer to an operator's request.
pub(super) const CHANGE_ANSWER_LIMIT: Duration = Duration::from_millis(2_700);

/// Longest time that a member takes to learn whether another node is a member.
pub(super) const MEMBER_LIMIT: Duration = Duration::from_millis(800);

/// Longest time that a node waits when it asks a member whether it still belongs to the cluster.
pub(super) const MEMBER_ANSWER_LIMIT: Duration = Duration::from_secs(1);

const _: () = {
    assert!(
        exceeds(
            HEARTBEAT_INTERVAL.saturating_mul(LISTEN_HEARTBEATS),
            &[RECONNECT_PAUSE, HEARTBEAT_INTERVAL, RECONNECT_PAUSE, HEARTBEAT_INTERVAL],
        ),
        "a founder must listen long enough for a second call after a refused connection"
    );
    assert!(
        exceeds(IDENTIFY_LIMIT, &[ROUND_TRIP_MAX; 2]),
        "a node must have time for a connection and one question"
    );
    assert!(
        exceeds(CALL_LIMIT, &[RECONNECT_PAUSE, ROUND_TRIP_MAX, ROUND_TRIP_MAX]),
        "a started member must wait until the leader has connected to it again"
    );
    assert!(
        exceeds(PASS_ON_LIMIT, &[ADMIT_LIMIT, ROUND_TRIP_MAX, ROUND_TRIP_MAX]),
        "a member must wait longer than the connection to the leader, the question, and the \
         leader's work take"
    );
    assert!(
        exceeds(JOIN_LIMIT, &[PASS_ON_LIMIT, ROUND_TRIP_MAX, ROUND_TRIP_MAX]),
        "a joining node must wait longer than the connection to a member, the question, and the \
         member's work take"
    );
    assert!(
        exceeds(TURN_LIMIT, &[CHANGE_LIMIT]) && exceeds(TURN_LIMIT, &[ADMIT_LIMIT]),
        "a request must wait longer than the work on an earlier request can take"
    );
    assert!(
        exceeds(CHANGE_LIMIT, &[FITNESS_LIMIT, HANDOVER_ATTEMPT]),
        "there must be time left for the change after the wait for other nodes"
    );
    assert!(
        exceeds(CHANGE_ANSWER_LIMIT, &[TURN_LIMIT, CHANGE_LIMIT, ROUND_TRIP_MAX]),
        "the asking node must wait until the leader has finished an earlier request and this one"
    );
    assert!(
        exceeds(REQUEST_DEADLINE, &[CHANGE_ANSWER_LIMIT]),
        "the leader's answer must arrive before the client's deadline"
    );
    assert!(
        exceeds(MEMBER_LIMIT, &[READ_ROUND_LIMIT]),
        "a member must have time for a round of a linearizable read"
    );
    assert!(
        exceeds(MEMBER_ANSWER_LIMIT, &[MEMBER_LIMIT, ROUND_TRIP_MAX]),
        "the asking node must wait longer than the member's work takes"
    );
};

// Copies of a data directory, and nodes that move.

/// Timeout for probing a peer that is recorded as unreachable.
pub(super) const PROBE_LIMIT: Duration = Duration::from_secs(1);

/// Longest time that a process may take to answer a ping.
pub(super) const PING_LIMIT: Duration = Duration::from_millis(500);

/// Longest time that a leader waits for a voter which it asked to ping an address.
pub(super) const PING_ANSWER_LIMIT: Duration = Duration::from_millis(700);

/// After this time, a node that moved assumes that no process runs at its silent former address. A
/// process that is only suspended usually resumes within this time. If a whole cluster moved, its
/// first election waits for this time.
pub(super) const GONE_LIMIT: Duration = Duration::from_secs(5);

/// A member counts as alive for this long after its last answer, even if its address is silent. A
/// lost packet is retransmitted within this time.
pub(super) const ALIVE_LIMIT: Duration = Duration::from_secs(3);

const _: () = {
    assert!(
        exceeds(PING_LIMIT, &[ROUND_TRIP_MAX; 2]) && exceeds(PROBE_LIMIT, &[ROUND_TRIP_MAX; 2]),
        "a ping or a probe must have time for a connection and one question"
    );
    assert!(
        exceeds(PING_ANSWER_LIMIT, &[PING_LIMIT, ROUND_TRIP_MAX]),
        "the leader must wait longer than the voter's ping takes"
    );
    assert!(
        exceeds(ADMIT_LIMIT, &[PING_ANSWER_LIMIT]),
        "the leader must have time to commit an address after the ping"
    );
    assert!(
        exceeds(GONE_LIMIT, &[ALIVE_LIMIT]),
        "a leader must decide about a new address before the node that moved decides by itself"
    );
};

//! Records which peers answer, and reports outages in a few log lines.
//!
//! A leader calls a dead follower dozens of times a second. The log does not get a line for each
//! attempt, but only:
//!
//! - one warning when a peer becomes unreachable, with the reason;
//! - while the peer stays unreachable, one line a minute with the number of failed attempts;
//! - one line when the peer answers again.
//!
//! A peer that comes and goes causes at most one warning a minute. Its return is logged only after
//! a warning.
//!
//! A record contains only the results of this node's own calls. A leader calls every member all the
//! time. A follower seldom calls other nodes, so it may not detect that a peer is gone. After a
//! failed call, the follower calls that peer again every few seconds until the peer answers
//! (`node::periodic`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;

use super::moves::Moves;
use crate::env::{Env, rt};
use crate::raft::types::NodeId;

/// Shortest time between two warnings about one peer: 1,440 lines a day for a peer that stays away.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Largest length of a stored reason, in characters. If another process answers at the peer's
/// address, the reason is text from that process and could be very long.
const REASON_CHARS_MAX: usize = 300;

/// A peer that does not answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "http", schema(examples(json!({
    "since": 1_766_016_000.25,
    "seconds": 12,
    "failures": 34,
    "reason": "connection refused"
}))))]
#[non_exhaustive]
pub struct Unreachable {
    /// When the first attempt failed, by the wall clock of the node that reports it.
    pub since: Timestamp,
    /// Seconds since then, by the monotonic clock of that node.
    pub seconds: u64,
    /// Attempts that failed since then.
    pub failures: u64,
    /// Why the last attempt failed.
    pub reason: String,
}

/// The records of all peers. Clones share them.
#[derive(Clone)]
pub struct Health<E: Env> {
    env: E,
    moves: Moves,
    peers: Arc<Mutex<BTreeMap<NodeId, PeerHealth<E>>>>,
}

impl<E: Env> Health<E> {
    /// Every peer counts as reachable until a call fails.
    pub fn new(env: E, moves: Moves) -> Self {
        Self { env, moves, peers: Arc::default() }
    }

    pub fn peer(&self, peer: NodeId) -> PeerHealth<E> {
        let mut peers = self.peers.lock();
        let record = peers.entry(peer).or_insert_with(|| PeerHealth {
            env: self.env.clone(),
            moves: self.moves.clone(),
            peer,
            shared: Arc::default(),
        });
        record.clone()
    }

    /// The state of `peer`, if it is unreachable.
    pub fn unreachable(&self, peer: NodeId) -> Option<Unreachable> {
        let peers = self.peers.lock();
        peers.get(&peer)?.unreachable()
    }

    /// The peer, the beginning and the length of each outage that has ended since the last call,
    /// and then those that last. Several outages of a peer between two calls count as one.
    pub(crate) fn take_outages(&self) -> Vec<(NodeId, Timestamp, Option<Duration>)> {
        let mut all = Vec::new();
        for (peer, health) in self.peers.lock().iter() {
            let mut record = health.shared.record.lock();
            if let Some((since, end)) = record.ended.take() {
                all.push((*peer, Timestamp::ZERO + since, Some(end.saturating_sub(since))));
            }
            if let Some(outage) = &record.outage {
                all.push((*peer, Timestamp::ZERO + outage.since, None));
            }
        }
        all
    }

    /// Clears the outages of peers that are not among `members`. This node no longer calls them, so
    /// they would otherwise appear unreachable forever. The records stay, because open channels to
    /// a peer still use its record, and the peer may become a member again.
    pub fn retain(&self, members: &BTreeSet<NodeId>) {
        let peers = self.peers.lock();
        for (_, health) in peers.iter().filter(|(peer, _)| !members.contains(peer)) {
            let mut record = health.shared.record.lock();
            health.shared.is_unreachable.store(false, Ordering::Release);
            record.outage = None;
        }
    }
}

/// The record of one peer. Clones share it.
#[derive(Clone)]
pub struct PeerHealth<E: Env> {
    env: E,
    moves: Moves,
    peer: NodeId,
    shared: Arc<Shared<E>>,
}

struct Shared<E: Env> {
    /// Whether `record` has an outage. Every answer reads this flag. Only an answer during an
    /// outage needs the lock.
    is_unreachable: AtomicBool,
    record: Mutex<Record<rt::Instant<E>>>,
}

impl<E: Env> Default for Shared<E> {
    fn default() -> Self {
        let record = Record { outage: None, warned: None, ended: None };
        Self { is_unreachable: AtomicBool::new(false), record: Mutex::new(record) }
    }
}

impl<E: Env> PeerHealth<E> {
    /// Records that the peer answered.
    pub fn reached(&self) {
        if !self.shared.is_unreachable.load(Ordering::Acquire) {
            return;
        }
        let line = {
            let mut record = self.shared.record.lock();
            self.shared.is_unreachable.store(false, Ordering::Release);
            record.reached(rt::now::<E>())
        };
        if let Some(Line { lasted, failures, .. }) = line {
            tracing::info!(peer = self.peer, ?lasted, failures, "a peer answers again");
        }
    }

    /// Records that a call to the peer at `addr` failed, or that another node answered the call.
    /// `reason` says why. If `addr` was noted as the peer's new address, it is forgotten: see
    /// [`Moves`].
    pub fn failed(&self, addr: &str, reason: &str) {
        // The snapshot of a restored node has no address for it. The next entries bring one.
        if addr.is_empty() {
            return;
        }
        self.moves.failed(self.peer, addr);
        let line = {
            let mut record = self.shared.record.lock();
            self.shared.is_unreachable.store(true, Ordering::Release);
            record.failed(rt::now::<E>(), self.env.wall_clock(), reason)
        };
        if let Some(Line { is_first, lasted, failures }) = line {
            let still = if is_first { "" } else { "still " };
            tracing::warn!(
                peer = self.peer,
                %addr,
                %reason,
                ?lasted,
                failures,
                "a peer is {still}unreachable"
            );
        }
    }

    /// The peer's state, if it is unreachable.
    pub fn unreachable(&self) -> Option<Unreachable> {
        let record = self.shared.record.lock();
        let outage = record.outage.as_ref()?;
        let lasted = openraft::Instant::saturating_duration_since(&rt::now::<E>(), outage.begun);
        Some(Unreachable {
            since: Timestamp::ZERO + outage.since,
            seconds: lasted.as_secs(),
            failures: outage.failures,
            reason: outage.reason.clone(),
        })
    }
}

/// The outage of a peer, if there is one, and the time of the last warning about the peer.
struct Record<I> {
    outage: Option<Outage<I>>,
    /// When the last warning was written, about this outage or an earlier one.
    warned: Option<I>,
    /// The wall clock at the beginning and at the end of the outages that were not taken yet.
    ended: Option<(Duration, Duration)>,
}

struct Outage<I> {
    begun: I,
    /// The wall clock when the outage began.
    since: Duration,
    failures: u64,
    reason: String,
    /// Whether a warning about this outage was written.
    warned: bool,
}

/// A log line to write.
#[derive(Debug, PartialEq, Eq)]
struct Line {
    /// Whether no earlier line reported this outage.
    is_first: bool,
    /// How long the outage has lasted.
    lasted: Duration,
    /// Attempts that failed in the outage.
    failures: u64,
}

impl<I: openraft::Instant> Record<I> {
    /// Records a failed attempt. Returns the warning to write, if one is due.
    fn failed(&mut self, now: I, wall_clock: Duration, reason: &str) -> Option<Line> {
        let outage = self.outage.get_or_insert_with(|| Outage {
            begun: now,
            since: wall_clock,
            failures: 0,
            reason: String::new(),
            warned: false,
        });
        outage.failures += 1;
        outage.reason = reason.chars().take(REASON_CHARS_MAX).collect();
        if self.warned.is_some_and(|at| now.saturating_duration_since(at) < WARNING_INTERVAL) {
            return None;
        }
        self.warned = Some(now);
        let is_first = !std::mem::replace(&mut outage.warned, true);
        let lasted = now.saturating_duration_since(outage.begun);
        Some(Line { is_first, lasted, failures: outage.failures })
    }

    /// Records an answer. Returns the line to write, if there was a warning.
    fn reached(&mut self, now: I) -> Option<Line> {
        if let Some(Outage { since, begun, .. }) = self.outage {
            let end = since + now.saturating_duration_since(begun);
            self.ended = Some((self.ended.map_or(since, |(first, _)| first), end));
        }
        let outage = self.outage.take().filter(|outage| outage.warned)?;
        let lasted = now.saturating_duration_since(outage.begun);
        Some(Line { is_first: false, lasted, failures: outage.failures })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::TokioEnv;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test]
    async fn an_outage_of_an_hour_has_a_line_a_minute_and_one_at_its_end() {
        let begun = rt::now::<TokioEnv>();
        let mut record = Record { outage: None, warned: None, ended: None };
        let mut lines = Vec::new();
        // Ten attempts a second.
        for attempt in 0..36_000 {
            let at = begun + attempt * (SECOND / 10);
            lines.extend(record.failed(at, Duration::ZERO, "refused"));
        }
        assert_eq!(lines.len(), 60);
        assert_eq!(lines[0], Line { is_first: true, lasted: Duration::ZERO, failures: 1 });
        assert_eq!(lines[1], Line { is_first: false, lasted: 60 * SECOND, failures: 601 });
        let back = record.reached(begun + 3_600 * SECOND);
        let line = Line { is_first: false, lasted: 3_600 * SECOND, failures: 36_000 };
        assert_eq!(back, Some(line));
        assert_eq!(record.reached(begun + 3_601 * SECOND), None, "the return is logged only once");

        // A warning about a new outage may come late, but it is the first one about that outage.
        for (second, due) in [(3_541, None), (3_602, Some(true)), (3_663, Some(false))] {
            let line = record.failed(begun + second * SECOND, Duration::ZERO, "refused");
            assert_eq!(line.map(|line| line.is_first), due, "second {second}");
        }
    }

    #[tokio::test]
    async fn a_peer_that_comes_and_goes_has_at_most_two_lines_a_minute() {
        let begun = rt::now::<TokioEnv>();
        let mut record = Record { outage: None, warned: None, ended: None };
        let mut lines = 0;
        for second in 0..600 {
            let at = begun + second * SECOND;
            lines += usize::from(record.failed(at, Duration::ZERO, "reset").is_some());
            lines += usize::from(record.reached(at + SECOND / 2).is_some());
        }
        assert_eq!(lines, 20);
    }

    #[tokio::test]
    async fn a_record_shows_the_start_the_reason_and_the_number_of_failures() {
        let health = Health::new(TokioEnv, Moves::default());
        let peer = health.peer(3);
        peer.reached();
        assert_eq!(health.unreachable(3), None);
        let before = Timestamp::from_micros(
            u64::try_from(TokioEnv.wall_clock().as_micros()).expect("this century"),
        );
        peer.failed("host:1", "refused");
        health.peer(3).failed("host:1", &"r".repeat(10_000));
        let seen = health.unreachable(3).expect("it failed twice");
        assert!(seen.since >= before && seen.seconds < 60, "{seen:?}");
        assert_eq!((seen.failures, seen.reason.len()), (2, REASON_CHARS_MAX));
        assert_eq!(health.unreachable(4), None);
        peer.reached();
        assert_eq!(health.unreachable(3), None);

        peer.failed("host:1", "refused");
        health.retain(&BTreeSet::from([4]));
        assert_eq!(health.unreachable(3), None, "node 3 is no longer a member");
    }
}

//! A leader that cannot commit steps down.
//!
//! A Raft leader leads as long as its heartbeats are answered. But heartbeats are small. They
//! arrive even if the path to the followers drops large packets (an MTU black hole), or if the
//! followers' disks hang. Then no write succeeds, although a majority without this leader may be
//! healthy.
//!
//! Slow links have the same effect. openraft accepts a write only within the leader's lease. Once a
//! majority answers a heartbeat, the lease runs from the time that heartbeat was sent. If a round
//! trip takes longer than the lease, the leader refuses every write. Its followers still hear from
//! it, so they start no election.
//!
//! So a leader *stalls* if it has appended entries and committed none for [`STALL_LIMIT`], or if it
//! has had no lease for that long. From then on, `/readyz` answers 503 on every node. The leader
//! steps down only if the voters that answer it form a majority without it. Otherwise they could
//! not elect another leader. Stepping down would then only delay recovery, because a returning
//! follower cannot catch up while the leader is silent. A leader steps down as follows:
//!
//! 1. It logs a warning.
//! 2. For up to [`REST_PAUSE`], it sends no appends and does not stand for election. Its followers
//!    elect another leader after an election timeout, if a majority of them can.
//! 3. It continues as a follower of that leader. If no leader was elected, it resumes leading after
//!    the pause, or stands for election again.
//!
//! If answers take longer than the deadline of an append, the leader closes its connections, and
//! cannot open new ones in time. Its followers then hear nothing from it, and elect another leader
//! anyway.
//!
//! Stepping down loses no acknowledged write: uncommitted entries have not been acknowledged. The
//! only voter of a cluster does not step down, because it always has a lease.

use std::sync::atomic::Ordering;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant, LogIdOptionExt, RaftMetrics};

use super::Leadership;
use crate::env::{Env, rt};
use crate::node::timing::{REST_PAUSE, REST_TIMEOUTS, RETRY_PAUSE, STALL_HEARTBEATS, STALL_LIMIT};
use crate::raft::{Term, TypeConfig};

/// A period in which the leader commits nothing, and either has uncommitted entries or lacks a
/// lease.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stall<I> {
    term: Term,
    committed: Option<u64>,
    /// Whether the leader has uncommitted entries. If false, the stall is due to a missing lease.
    appended: bool,
    since: I,
}

impl<I> Stall<I> {
    /// Whether the leader has committed nothing since `before`.
    fn continues(&self, before: &Self) -> bool {
        (self.term, self.committed) == (before.term, before.committed)
    }
}

impl<E: Env> Leadership<E> {
    /// Whether this node leads, accepts writes and commits them. False while the leader stalls, or
    /// once its lease has been expired for a while. A brief expiry is tolerated: it is common under
    /// load on slow disks, and writes simply wait for the next lease.
    pub(in crate::node) fn commits(&self) -> bool {
        let metrics = self.member.raft.metrics();
        !self.stalled.load(Ordering::Relaxed)
            && self.member.live_leader(&metrics.borrow_watched()) == Some(self.member.id())
    }

    /// Whether a majority answered this leader within its lease. openraft refuses writes otherwise.
    fn has_lease(&self, metrics: &RaftMetrics<TypeConfig<E>>) -> bool {
        let lease = self.member.setup.options.raft.election_timeout_max;
        let acked = metrics.last_quorum_acked.as_ref().map(|acked| **acked);
        metrics.membership_config.membership().voter_ids().count() == 1
            || acked.is_some_and(|acked| rt::now::<E>().saturating_duration_since(acked) < lease)
    }

    /// Checks whether this node leads and commits nothing, and steps down if that lasts too long.
    /// `pending` is the result of the last check.
    pub(crate) async fn check_progress(&self, pending: &mut Option<Stall<rt::Instant<E>>>) {
        let found = self.pending();
        let (found, before) = match (found, *pending) {
            (Some(found), Some(before)) if found.continues(&before) => (found, before),
            _ => {
                self.stalled.store(false, Ordering::Relaxed);
                *pending = found;
                return;
            }
        };
        let heartbeat = self.member.setup.options.raft.heartbeat_interval;
        let limit = STALL_LIMIT.max(heartbeat * STALL_HEARTBEATS);
        if rt::now::<E>() - before.since < limit {
            return;
        }
        self.stalled.store(true, Ordering::Relaxed);
        let others_can_elect = self.others_can_elect(STALL_LIMIT).await;
        // Meanwhile, the other voters may have returned, and this leader may have committed.
        *pending = self.pending().filter(|now| now.continues(&found));
        if pending.is_none() {
            self.stalled.store(false, Ordering::Relaxed);
            return;
        }
        if !others_can_elect {
            // The other voters may return at any moment. The stall timer was restarted above, to
            // give this leader time to commit if they do.
            return;
        }
        *pending = None;
        let reason = if found.appended {
            "its entries do not reach the disks of a majority"
        } else {
            "it refuses writes, because answers are too slow for this --heartbeat-interval"
        };
        tracing::warn!(
            term = found.term,
            committed = found.committed,
            "this leader has committed nothing for {limit:?}, and steps down: {reason}"
        );
        self.step_down().await;
    }

    fn pending(&self) -> Option<Stall<rt::Instant<E>>> {
        let metrics = self.member.raft.metrics();
        let metrics = metrics.borrow_watched();
        let committed = metrics.local_committed.index();
        let voters = metrics.membership_config.membership().voter_ids().count();
        let leads = metrics.current_leader == Some(self.member.id()) && voters > 1;
        let appended = metrics.last_log_index > committed;
        (leads && (appended || !self.has_lease(&metrics))).then(|| Stall {
            term: metrics.current_term,
            committed,
            appended,
            since: rt::now::<E>(),
        })
    }

    /// Gives the other voters time to elect another leader.
    async fn step_down(&self) {
        self.member.network.be_silent(true);
        let pause =
            REST_PAUSE.max(self.member.setup.options.raft.election_timeout_max * REST_TIMEOUTS);
        self.member.candidacy.rest(pause);
        let succeeded = async {
            while self.member.leads() {
                rt::sleep::<E>(RETRY_PAUSE).await;
            }
        };
        let succeeded = rt::timeout::<E, _>(pause, succeeded).await;
        self.member.network.be_silent(false);
        self.stalled.store(false, Ordering::Relaxed);
        if succeeded.is_none() {
            tracing::warn!("no other node was elected, so this one continues to lead");
        }
    }
}

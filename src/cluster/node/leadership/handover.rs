//! A leader hands over its leadership to another voter (Raft's dissertation §3.10).
//!
//! Without a handover, clients would wait for an election timeout after every planned stop.

use std::collections::BTreeSet;

use openraft::Instant;
use openraft::async_runtime::watch::WatchReceiver;

use crate::env::{Env, rt};
use crate::node::member::Member;
use crate::node::timing::{HANDOVER_ATTEMPT, HANDOVER_LIMIT};
use crate::raft::NodeId;

impl<E: Env> Member<E> {
    /// Makes another voter the leader, if this node leads and there is another voter. If no voter
    /// takes over in time, the cluster elects a leader as after a crash.
    pub(crate) async fn hand_over(&self) {
        let deadline = rt::now::<E>() + self.stretch(HANDOVER_LIMIT);
        let mut tried = BTreeSet::new();
        while self.leads() && rt::now::<E>() < deadline {
            let Some(successor) = self.successor(&tried) else { return };
            tried.insert(successor);
            self.hand_over_to(successor).await;
        }
    }

    /// Asks `successor` to take over, and waits up to [`HANDOVER_ATTEMPT`] until a new leader is
    /// known.
    ///
    /// From then on, this leader accepts no writes and sends no heartbeats. If the successor does
    /// not take over, an election follows, which this node can win.
    pub(crate) async fn hand_over_to(&self, successor: NodeId) {
        tracing::info!(successor, "handing over");
        if self.raft.trigger().transfer_leader(successor).await.is_err() {
            return;
        }
        let handed_over = async {
            let mut roles = self.roles.clone();
            while roles.latest().current_leader.is_none_or(|known| known == self.id()) {
                if roles.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = rt::timeout::<E, _>(self.stretch(HANDOVER_ATTEMPT), handed_over).await;
    }

    /// The voter with the longest log, excluding this node and those in `tried`. Voters that
    /// answered within the leader's lease take priority. Log length alone is not enough: in an idle
    /// cluster, a dead voter's log is as long as the others.
    fn successor(&self, tried: &BTreeSet<NodeId>) -> Option<NodeId> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let replication = metrics.replication.as_ref()?;
        let voters = metrics
            .membership_config
            .membership()
            .voter_ids()
            .filter(|id| *id != self.id() && !tried.contains(id));
        let lease = self.setup.options.raft.election_timeout_max;
        let answers = |id: &NodeId| {
            let last = metrics.heartbeat.as_ref().and_then(|answers| *answers.get(id)?);
            last.is_some_and(|at| rt::now::<E>().saturating_duration_since(*at) < lease)
        };
        voters.max_by_key(|id| {
            (answers(id), !self.is_faulty(*id), replication.get(id).copied().flatten())
        })
    }
}

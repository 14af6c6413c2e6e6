//! A leader hands over its leadership to another voter (Raft's dissertation §3.10).
//!
//! Without a handover, clients would wait for an election timeout after every planned stop.

use std::collections::BTreeSet;

use openraft::Instant;
use openraft::async_runtime::watch::WatchReceiver;

use super::Leadership;
use crate::env::{Env, rt};
use crate::node::error::MemberError;
use crate::node::timing::{FITNESS_LIMIT, HANDOVER_ATTEMPT, HANDOVER_LIMIT};
use crate::node::warrant;
use crate::raft::NodeId;
use crate::raft::network::message::Response;

impl<E: Env> Leadership<E> {
    /// Makes another voter the leader, if this node leads and there is another voter. If no voter
    /// takes over in time, the cluster elects a leader as after a crash.
    pub(in crate::node) async fn hand_over(&self) {
        let deadline = rt::now::<E>() + self.member.stretch(HANDOVER_LIMIT);
        let mut tried = BTreeSet::new();
        while self.member.leads() && rt::now::<E>() < deadline {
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
    async fn hand_over_to(&self, successor: NodeId) {
        tracing::info!(successor, "handing over");
        if self.member.raft.trigger().transfer_leader(successor).await.is_err() {
            return;
        }
        let handed_over = async {
            let mut roles = self.member.roles.clone();
            while roles.latest().current_leader.is_none_or(|known| known == self.member.id()) {
                if roles.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = self.member.timeout(HANDOVER_ATTEMPT, handed_over).await;
    }

    /// The voter with the longest log, excluding this node and those in `tried`. Voters that
    /// answered within the leader's lease take priority. Log length alone is not enough: in an idle
    /// cluster, a dead voter's log is as long as the others.
    fn successor(&self, tried: &BTreeSet<NodeId>) -> Option<NodeId> {
        let member = &self.member;
        let metrics = member.raft.metrics();
        let metrics = metrics.borrow_watched();
        let replication = metrics.replication.as_ref()?;
        let voters = metrics
            .membership_config
            .membership()
            .voter_ids()
            .filter(|id| *id != member.id() && !tried.contains(id));
        let lease = member.setup.options.raft.election_timeout_max;
        let answers = |id: &NodeId| {
            let last = metrics.heartbeat.as_ref().and_then(|answers| *answers.get(id)?);
            last.is_some_and(|at| rt::now::<E>().saturating_duration_since(*at) < lease)
        };
        voters.max_by_key(|id| {
            (answers(id), !member.findings.is_faulty(*id), replication.get(id).copied().flatten())
        })
    }

    /// Hands over leadership to `to`. During a handover, the leader accepts no writes and sends no
    /// messages. So `to` must answer now, and must have caught up, before the handover begins.
    pub(in crate::node) async fn hand_over_here(&self, to: NodeId) -> Response<E> {
        if self.member.leads() && to != self.member.id() {
            let ready = async {
                self.member.answered_since(to, rt::now::<E>()).await;
                self.member.caught_up(to).await;
            };
            if self.member.timeout(FITNESS_LIMIT, ready).await.is_none() {
                return not_caught_up(to);
            }
            // The node may have left and returned as a learner since the request.
            if self.member.last_membership().membership().voter_ids().all(|voter| voter != to) {
                return Response::Unavailable(MemberError::NotVoter(to).to_string());
            }
            if warrant::permits() {
                self.hand_over_to(to).await;
            }
        }
        match self.member.leader() {
            Some(leader) if leader == to => Response::Done,
            // This also covers a failed handover: this leader accepts no writes until the next
            // election.
            _ => Response::NotLeader(None),
        }
    }
}

pub(in crate::node) fn not_caught_up<E: Env>(node: NodeId) -> Response<E> {
    Response::Unavailable(format!("node {node} does not answer, or has not caught up"))
}

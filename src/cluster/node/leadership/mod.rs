//! The leader: which node leads, how it proves its leadership, and how it hands over leadership.
//!
//! | file | subject |
//! |---|---|
//! | `proof` | a leader proves that it still leads, for linearizable reads |
//! | `stall` | a leader that commits nothing steps down |
//! | `handover` | a leader makes another voter the leader |
//! | `service` | work that a service does only on the leader |

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant, RaftMetrics};
use yakt_base::machine::Timestamp;

use super::clock;
use super::member::Member;
use super::timing::{FORMER_LEADER_LIMIT, LEADER_SILENCE_MAX};
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::raft::network::CallError;
use crate::raft::network::message::{Request, Response};
use crate::raft::{Membership, NodeId, Term, TypeConfig};

mod handover;
mod proof;
pub(super) mod service;
mod stall;

impl<E: Env> Member<E> {
    /// The term of this node.
    pub(super) fn term(&self) -> Term {
        self.roles.latest().vote.leader_id.term
    }

    /// The leader, as far as this node knows.
    pub(super) fn leader(&self) -> Option<NodeId> {
        self.roles.latest().current_leader
    }

    /// Whether this node leads, as far as it knows.
    pub(super) fn leads(&self) -> bool {
        self.leader() == Some(self.id())
    }

    /// The leader, if it recently showed a sign of life. On a follower, that sign is a message from
    /// the leader. On the leader itself, it is an answer from a majority.
    pub(super) fn live_leader(&self, metrics: &RaftMetrics<TypeConfig<E>>) -> Option<NodeId> {
        let leader = metrics.current_leader?;
        let sign = if leader == self.id() {
            let alone = metrics.membership_config.membership().voter_ids().count() == 1;
            let acked = metrics.last_quorum_acked.as_ref().map(|acked| **acked);
            if alone { Some(rt::now::<E>()) } else { acked }
        } else {
            self.heard.of(metrics.current_term)
        };
        let silence = rt::now::<E>().saturating_duration_since(sign?);
        let silence_max = self.setup.options.raft.election_timeout_max * LEADER_SILENCE_MAX;
        (silence <= silence_max).then_some(leader)
    }

    /// Whether a leader was alive recently: see [`live_leader`](Self::live_leader).
    pub(super) fn knows_live_leader(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        self.live_leader(&metrics).is_some()
    }

    /// The current cluster time. Valid only if this node leads.
    pub(super) fn cluster_time(&self) -> Timestamp {
        let wall = clock::wall(&self.setup.env);
        let estimate = self.images.borrow().clock().reading(rt::now::<E>());
        let membership = self.last_membership();
        let voters = membership.membership().get_joint_config();
        self.shared.clocks.reading((self.id(), wall), self.term(), voters, estimate)
    }

    /// Whether this leader knows the clocks of a majority, so that
    /// [`cluster_time`](Self::cluster_time) is correct.
    pub(super) fn knows_clocks(&self) -> bool {
        let (term, wall) = (self.term(), clock::wall(&self.setup.env));
        let clocks = &self.shared.clocks;
        let majority = || {
            let membership = self.last_membership();
            let voters = membership.membership().get_joint_config();
            clocks.majority(term, voters, (self.id(), wall), rt::now::<E>())
        };
        // After this leader's first command, the estimate of cluster time continues from that
        // command's stamp. Until then, the leader needs the clocks of a majority of the current
        // voters. The voters may have changed since it asked for their clocks.
        let has_begun = self.images.borrow().state().first_stamp_in(term).is_some();
        clocks.have_been_asked(term, wall) && (has_begun || majority().is_some())
    }

    /// The last membership in the log. The applied membership would not do, because a new cluster's
    /// first command can arrive before any membership is applied.
    pub(super) fn last_membership(&self) -> Arc<Membership> {
        Arc::clone(&self.roles.latest().membership_config)
    }

    /// Sends `request` to `leader`. Gives up after `limit`, or when this node learns of another
    /// leader. A deposed leader behind a network partition may never answer.
    pub(super) async fn ask_leader(
        &self,
        leader: NodeId,
        request: Request<E>,
        limit: Duration,
    ) -> Result<Response<E>, CallError> {
        let not_sent = || CallError::NotSent(ErrorKind::NotConnected.into());
        let channel = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let member = metrics.membership_config.membership().get_node(&leader);
            self.network.control(leader, member.ok_or_else(not_sent)?)
        };
        let (began, heard) = (rt::now::<E>(), self.heard.of(self.term()));
        let mut deposed = Box::pin(self.leader_is_not(leader));
        match rt::race::<E, _, _>(channel.connect(limit), deposed.as_mut()).await {
            Select2::First(connected) => connected?,
            // The request has not left this node: nothing was changed.
            Select2::Second(()) => return Err(not_sent()),
        }
        let left = limit.saturating_sub(rt::now::<E>() - began);
        // A leader that has handed over still answers. A write without a key cannot be repeated, so
        // it always waits for that answer. A write with a key needs it if the next leader refuses
        // the repetition. It waits unless the leader may have been replaced for its silence.
        let has_key = match &request {
            Request::Propose { command: Some(_), key } => Some(key.is_some()),
            _ => None,
        };
        let deposed = async {
            deposed.await;
            let timeout = self.setup.options.raft.election_timeout_min;
            let is_handover = heard.is_some_and(|at| rt::now::<E>() < at + timeout);
            if has_key.is_some_and(|has_key| is_handover || !has_key) {
                rt::sleep::<E>(self.stretch(FORMER_LEADER_LIMIT)).await;
            }
        };
        match rt::race::<E, _, _>(channel.begin(request, left), deposed).await {
            // Another process answers at the leader's address, such as a new node on a new disk.
            Select2::First(Ok(Response::Misdirected(_))) => Err(not_sent()),
            Select2::First(answer) => answer,
            Select2::Second(()) => Err(CallError::Lost(ErrorKind::ConnectionAborted.into())),
        }
    }

    /// Waits until this node knows a leader other than `leader`.
    async fn leader_is_not(&self, leader: NodeId) {
        let mut roles = self.roles.clone();
        loop {
            let other = roles.latest().current_leader.is_some_and(|known| known != leader);
            if other || roles.changed().await.is_err() {
                return;
            }
        }
    }
}

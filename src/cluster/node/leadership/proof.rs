//! The proof that this node leads (Raft's dissertation §6.4).
//!
//! 1. The leader notes its commit index, and asks every voter to confirm that the voter has no
//!    newer [`Ballot`] than the leader.
//! 2. A majority confirms this. So no other node was elected before this request: an election needs
//!    the votes of a majority, and two majorities share a voter.
//! 3. Therefore the leader's log contains everything that was committed before the read began.
//!
//! Voters keep their ballots after a crash. Each connection specifies the voter's data directory
//! id, so another node on a new disk cannot answer in place of the voter.
//!
//! openraft has its own proof, `ReadPolicy::ReadIndex`. This one also collects the voters' clocks
//! (see `clock`), and waits for answers that take longer than a heartbeat (see `stall`).

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::ServerState;
use yakt_base::probe::buggify;

use super::Leadership;
use crate::env::{Env, rt};
use crate::node::clock;
use crate::node::member::Member;
use crate::node::timing::RETRY_PAUSE;
use crate::raft::network::client::Channel;
use crate::raft::network::message::{Request, Response};
use crate::raft::observe::{Observer, Step};
use crate::raft::{Ballot, Membership, NodeId, Peer};

/// Largest number of unanswered requests at one voter. Above it, the leader pauses before it asks
/// this voter again.
const UNANSWERED_MAX: usize = 32;

/// A node's claim to be the leader, before a majority confirms it.
#[derive(Clone, Debug)]
pub(super) struct Claim {
    leadership: Ballot,
    /// No entry after this index was committed when the claim was made.
    index: u64,
    /// The last membership in the log.
    membership: Arc<Membership>,
    /// The last committed membership.
    committed_membership: Arc<Membership>,
}

impl<E: Env> Leadership<E> {
    /// Proves that this node leads. Returns a log index that covers every entry committed before
    /// the call. `None` if this node does not lead, or cannot prove it within `limit`.
    pub(in crate::node) async fn prove_leadership(&self, limit: Duration) -> Option<u64> {
        if buggify!("on demand: a leader gets no proof") {
            rt::sleep::<E>(limit).await;
            return None;
        }
        let begun = rt::now::<E>();
        // This node counts towards the majority: as the leader, it has voted for itself.
        let channel = |voter, peer: &Peer| self.member.network.control(voter, peer);
        let Claim { leadership, index, membership, .. } = self.claim().await?;
        self.confirm(leadership, &membership, vec![self.member.id()], limit, channel).await?;
        self.show_proof(begun, index);
        Some(index)
    }

    /// Reports a proof that began at `begun`.
    pub(in crate::node) fn show_proof(&self, begun: rt::Instant<E>, index: u64) {
        let step = Step::Proved { took: rt::now::<E>() - begun, index };
        Observer::show(self.member.setup.options.observer.as_ref(), step);
    }

    /// Whether a majority of the voters answers within `limit`, without counting this leader's own
    /// vote. If so, those voters can elect another leader.
    ///
    /// A leader that cannot replicate may be the only node that knows the last membership. So a
    /// majority of the last committed membership is also enough. Each membership gets its own
    /// `limit`.
    ///
    /// If only some followers know the last membership, the election may fail after all. Then the
    /// leader pauses in vain, which delays writes by at most one pause.
    pub(super) async fn others_can_elect(&self, limit: Duration) -> bool {
        let channel = |voter, peer: &Peer| self.member.network.patient(voter, peer, limit);
        let Some(claim) = self.claim().await else { return false };
        let mut memberships = vec![claim.committed_membership, claim.membership];
        memberships.dedup();
        for membership in memberships {
            let majority = self.confirm(claim.leadership, &membership, Vec::new(), limit, channel);
            if majority.await.is_some() {
                return true;
            }
        }
        false
    }

    /// Asks the other voters of `membership` to confirm `leadership`. `None` unless a majority
    /// does. The voters in `agreed` count as having confirmed already. `channel` chooses the
    /// channel on which a voter is asked.
    async fn confirm(
        &self,
        leadership: Ballot,
        membership: &Membership,
        mut agreed: Vec<NodeId>,
        limit: Duration,
        channel: impl Fn(NodeId, &Peer) -> Channel<E>,
    ) -> Option<()> {
        // Read the clocks before sending, to detect a machine suspension during the requests.
        let (wall, begun) = (clock::wall(&self.member.setup.env), rt::now::<E>());
        let membership = membership.membership();
        let mut answers: FuturesUnordered<_> = membership
            .voter_ids()
            .filter(|voter| *voter != self.member.id())
            .map(|voter| {
                let channel = membership.get_node(&voter).map(|peer| channel(voter, peer));
                let clocks = self.clocks.clone();
                async move {
                    let channel = channel?;
                    if channel.waiting().is_none_or(|waiting| waiting > UNANSWERED_MAX) {
                        // A proof ends as soon as a majority answers, so requests would pile up at
                        // a voter that hangs. Delay this request: the other voters usually suffice.
                        rt::sleep::<E>(RETRY_PAUSE).await;
                    }
                    let answer = channel.call(Request::ConfirmLeader(leadership), limit).await;
                    let Ok(Response::LeaderConfirmed { confirmed: true, clock }) = answer else {
                        return None;
                    };
                    let term = leadership.leader_id.term;
                    clocks.note(term, voter, clock, rt::now::<E>());
                    Some(voter)
                }
            })
            .collect();
        let configs = membership.get_joint_config();
        let is_majority = |agreed: &[NodeId]| {
            configs.iter().all(|config| {
                let count = agreed.iter().filter(|voter| config.contains(voter)).count();
                count * 2 > config.len()
            })
        };
        while !is_majority(&agreed) {
            agreed.extend(answers.next().await?);
        }
        self.clocks.note_survey(leadership.leader_id.term, wall, begun);
        self.hear_late_voters(answers);
        Some(())
    }

    /// Lets the remaining requests of a proof finish, because their answers contain clocks.
    /// Otherwise a distant voter is heard only by chance, and cluster time jumps at that moment if
    /// the voter's clock completes a majority. At most one proof at a time continues in this way.
    fn hear_late_voters(
        &self,
        answers: FuturesUnordered<impl Future<Output = Option<NodeId>> + Send + 'static>,
    ) {
        if answers.is_empty() || self.clocks.set_listening(true) {
            return;
        }
        let clocks = self.clocks.clone();
        rt::detach::<E>(async move {
            answers.count().await;
            clocks.set_listening(false);
        });
    }

    /// This node's unconfirmed claim to leadership. `None` if it does not lead. All waiting callers
    /// share one request to openraft: see [`confirm_leader`](Self::confirm_leader).
    async fn claim(&self) -> Option<Claim> {
        let member = Arc::clone(&self.member);
        let claim = move || {
            let member = member.clone();
            async move { read_claim(&member).await }
        };
        self.claim.join::<E, _>(claim).await
    }

    /// Confirms to a leader that this node has no newer ballot than `leadership`. Voters answer
    /// [`prove_leadership`](Self::prove_leadership) with this.
    ///
    /// A node refuses while it is unsure whether another process runs on a copy of its data
    /// directory. That process may have voted for another leader under the same id.
    pub(in crate::node) async fn confirm_leader(&self, leadership: Ballot) -> Response<E> {
        if self.member.candidacy.is_in_doubt() {
            return Response::Unavailable(
                "another process may run on a copy of this node's directory".to_owned(),
            );
        }
        let member = Arc::clone(&self.member);
        // All waiting callers share one request to openraft. When openraft shuts down, it logs an
        // error for each pending request.
        let ballot = self.ballot.join::<E, _>(move || {
            let member = member.clone();
            async move { member.raft.with_raft_state(|state| *state.vote_ref()).await.ok() }
        });
        let clock = clock::wall(&self.member.setup.env);
        match ballot.await {
            // Ballots for different nodes in the same term are incomparable, so `<=` is false.
            Some(ballot) => Response::LeaderConfirmed { confirmed: ballot <= leadership, clock },
            None => Response::Unavailable("Raft has stopped on this node".to_owned()),
        }
    }
}

async fn read_claim<E: Env>(member: &Member<E>) -> Option<Claim> {
    let id = member.id();
    let claim = member.raft.with_raft_state(move |state| {
        let leadership = *state.vote_ref();
        // The ballot is not enough: a leader that was removed from the cluster keeps its ballot
        // across a restart. The restarted node no longer leads, and may know only some of the
        // entries that it had committed.
        let leads = state.server_state == ServerState::Leader;
        if !leads || !leadership.committed || leadership.leader_id.voted_for != id {
            return None;
        }
        // Until it has committed an entry of its own term, a leader does not know the commit
        // index of its predecessors. It uses its last log index instead, because its log
        // contains every entry that they committed (Raft §5.4).
        let committed = state.local_committed().copied();
        let own = committed
            .filter(|committed| committed.committed_leader_id().term == leadership.leader_id.term);
        let index = own.or_else(|| state.log_ids.last().copied())?.index;
        let membership = Arc::clone(state.membership_state.effective());
        let committed_membership = Arc::clone(state.membership_state.committed());
        Some(Claim { leadership, index, membership, committed_membership })
    });
    claim.await.ok().flatten()
}

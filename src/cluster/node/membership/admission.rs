//! The leader makes a node a voter.
//!
//! The leader adds the node as a learner, waits until it has caught up, and makes it a voter
//! (Raft §6; Raft's dissertation §4.2). Before the leader commits an address, it connects to that
//! address. If the node is already a member at a different address, the leader also checks whether
//! it still runs there (see `original`). Other members forward requests to the leader. A node may
//! also stay a learner: see `change`.
//!
//! # A new directory under an old id
//!
//! As long as a node is a member, no node with another data directory joins under its id. The
//! member's vote of the present term is stored in its directory. A node with another directory
//! could vote a second time in this term. Once the removal of the member is committed, its id is
//! free. Then no vote is counted twice:
//!
//! 1. A removal has two steps. A majority of the old voters stores the first step's entry, and a
//!    majority of the new voters stores the second. These voters refuse a candidate without these
//!    entries, because its log is less up to date (Raft §5.4.1). So no candidate wins an election
//!    with a vote cast from the old directory.
//! 2. The node on the new directory votes only after it has caught up and become a voter. By then
//!    it knows the term of the leader that admits it, and it votes in later terms only.
//! 3. It also stands for election only as a voter. Its log and snapshot may contain memberships
//!    from the time when its id belonged to the old directory. Those memberships do not make it a
//!    voter (see [`candidacy`](crate::raft::candidacy)).
//! 4. A process on the old directory may still run. No node mistakes it for the new node: every
//!    caller names the directory that it expects, and a process on another directory refuses the
//!    call. If the old process asks to join, the leader refuses.

use std::collections::BTreeMap;

use futures_util::future;
use openraft::ChangeMembers;

use super::MemberChanges;
use super::joint::ChangeError;
use crate::env::{Env, rt};
use crate::node::error::already_runs;
use crate::node::timing::{ADMIT_LIMIT, PASS_ON_LIMIT, PING_LIMIT};
use crate::raft::network::message::{NonVoterRequest, Request, Response};
use crate::raft::{NodeId, Peer};

/// A node that asks to join.
#[derive(Clone)]
pub(crate) struct Applicant {
    pub(crate) node: NodeId,
    pub(crate) peer: Peer,
    /// Whether the request must not make the node a voter: see `change`.
    pub(crate) declines_vote: bool,
}

impl Applicant {
    pub(super) fn request<E: Env>(&self, passed_on: bool) -> Request<E> {
        let (node, peer) = (self.node, self.peer.clone());
        if self.declines_vote {
            NonVoterRequest::Join { node, peer, passed_on }.pack()
        } else {
            Request::Join { node, peer, passed_on }
        }
    }
}

impl<E: Env> MemberChanges<E> {
    /// Answers a request to join. A node that does not lead asks the leader, unless another member
    /// has `passed_on` the request already.
    pub(crate) async fn admit(&self, applicant: Applicant, passed_on: bool) -> Response<E> {
        let member = &self.member;
        if member.leads() {
            return self.admit_here(applicant).await;
        }
        let noted = async {
            // The known leader may have failed, and a new one may need the vote of `node`.
            if !member.knows_live_leader()
                // Handle one request at a time, as the leader does. Each request can make this node
                // connect to an address of the caller's choice.
                && let Ok(_turn) = self.turn.try_lock()
            {
                self.note_move(applicant.node, &applicant.peer).await;
            }
        };
        let answer = async {
            match member.leader() {
                Some(leader) if !passed_on => {
                    let request = applicant.request(true);
                    let read = NonVoterRequest::answer_reader(&request);
                    let asked =
                        member.ask_leader(leader, request, member.stretch(PASS_ON_LIMIT)).await;
                    asked.map_or(Response::NotLeader(Some(leader)), read)
                }
                leader => Response::NotLeader(leader),
            }
        };
        future::join(noted, answer).await.1
    }

    /// Answers a request to join as the leader.
    pub(super) async fn admit_here(&self, applicant: Applicant) -> Response<E> {
        let node = applicant.node;
        if self.is_own_copy(node, &applicant.peer) {
            self.note_copy(&applicant.peer.raft);
            return Response::Refused(already_runs(node, &self.member.setup.options.raft_addr));
        }
        let admitted = Box::pin(async {
            let _one_at_a_time = self.turn.lock().await;
            self.admit_now(applicant).await
        });
        let late = || {
            let cause = self.member.findings.unsendable_snapshot();
            let cause = cause.map(|it| format!(": {it}")).unwrap_or_default();
            Response::Unavailable(format!(
                "node {node} did not catch up with the log within {ADMIT_LIMIT:?}{cause}"
            ))
        };
        self.member.timeout(ADMIT_LIMIT, admitted).await.unwrap_or_else(late)
    }

    /// Makes node `node` a member at `peer`, or takes the next step towards it. Only committed steps
    /// count: another leader may undo the others.
    async fn admit_now(&self, Applicant { node, peer, declines_vote }: Applicant) -> Response<E> {
        // A new leader may not have applied the removal that frees the id.
        if self.barrier.wait().await.is_none() {
            // The barrier needs a majority, which may require reaching `node` at its new address.
            self.note_move(node, &peer).await;
            return Response::NotLeader(self.member.leader());
        }
        if !self.writes.begin_at_newest().await
            || !self.safeguards.has_replicated_safeguards().await
            || !self.may_change_members().await
        {
            return Response::NotLeader(self.member.leader());
        }
        let image = self.member.image();
        let membership = image.membership().membership();
        if self.member.breaches.refuses(peer.directory) {
            return Response::OtherHistory(image.state().position());
        }
        let known = membership.get_node(&node);
        if known.is_some_and(|known| known.directory != peer.directory) {
            // The votes of this id are recorded in the other directory. If the asking node voted
            // again under the same id, one term could have two leaders (KIP-853).
            return Response::Refused(format!(
                "node {node} is a member with another data directory; remove that member first, or \
                 give the new node an id of its own"
            ));
        }
        if known.is_none_or(|known| known.raft != peer.raft)
            && let Some(objection) = self.objection_to_move(node, &peer, known).await
        {
            return objection;
        }
        if node != self.member.id()
            && membership.voter_ids().count() == 1
            && let Some(own) = membership.get_node(&self.member.id())
            && let Some(objection) = self.objection_to_own_address(node, &peer, own).await
        {
            return objection;
        }
        if known.is_none()
            && let Some(objection) = self.objection_to_versions(node, &peer).await
        {
            return objection;
        }
        let gets_vote = !is_voter(membership, node) && !peer.began_as_non_voter();
        if gets_vote && declines_vote {
            return Response::Refused(format!(
                "the data directory of node {node} was created for a voter; for a non-voter, remove \
                 the node if it is a member, and start it with a new directory"
            ));
        }
        match self.enrol(node, peer, known, gets_vote).await {
            Ok(()) => Response::Joined,
            Err(error) => Response::Unavailable(error.to_string()),
        }
    }

    /// Commits the address of node `node`, and makes the node a voter if it `gets_vote`.
    async fn enrol(
        &self,
        node: NodeId,
        peer: Peer,
        known: Option<&Peer>,
        gets_vote: bool,
    ) -> Result<(), ChangeError<E>> {
        match known {
            None => self.change_members(ChangeMembers::AddNodes([(node, peer)].into())).await?,
            Some(known) if *known != peer => {
                let moved = ChangeMembers::SetNodes(BTreeMap::from([(node, peer.clone())]));
                self.change_members(moved).await?;
                // `control` redirects the existing connections to the new address.
                drop(self.member.network.control(node, &peer));
            }
            // An earlier request may have committed the address, and timed out before this step.
            Some(_) => drop(self.member.network.control(node, &peer)),
        }
        if gets_vote {
            // The leader waits for a new answer, because the node may have failed since its last
            // one. If a failed node became a voter, the other voters might be unable to commit
            // anything, even its removal.
            self.member.answered_since(node, rt::now::<E>()).await;
            self.member.caught_up(node).await;
            let promoted = ChangeMembers::AddVoterIds([node].into());
            self.change_members(promoted).await?;
        }
        Ok(())
    }

    /// The answer to node `node` at `peer`, if it cannot join because of its versions. The caller
    /// holds the turn.
    async fn objection_to_versions(&self, node: NodeId, peer: &Peer) -> Option<Response<E>> {
        let supported = match self
            .versions
            .probe(peer, &self.member.channel_to(node, peer), self.member.stretch(PING_LIMIT))
            .await
        {
            Ok(supported) => supported,
            Err(reason) => {
                let reason = format!("node {node} does not report its versions: {reason}");
                return Some(Response::Unavailable(reason));
            }
        };
        // An upgrade that timed out may still be in the log. After a tick, it is applied.
        if !supported.contains(self.member.supported().newest) && self.writes.tick().await.is_none()
        {
            return Some(Response::NotLeader(self.member.leader()));
        }
        let active = self.member.active_version();
        (!supported.contains(active)).then_some(Response::Unsupported(active))
    }
}

/// Whether `node` is a voter and no membership change is in progress.
pub(in crate::node) fn is_voter(
    membership: &openraft::Membership<NodeId, Peer>,
    node: NodeId,
) -> bool {
    membership.get_joint_config().len() == 1 && membership.voter_ids().any(|id| id == node)
}

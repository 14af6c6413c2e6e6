//! The leader removes or promotes a member, at the request of an `operator`.
//!
//! Lasting non-voters are learners that become voters only at an operator's request.
//!
//! A node with [`non_voter`](crate::node::NodeOptions::non_voter) marks the id of its new data
//! directory. That id is on the node's disk and in every membership. So the mark survives restarts,
//! moves and elections.
//!
//! | the directory | is a voter | is a learner, or no member |
//! |---|---|---|
//! | has the mark | it was promoted, and stays a voter | it is a non-voter |
//! | lacks the mark | it stays a voter | it becomes a voter; with the option, it is refused |

use openraft::ChangeMembers;
use openraft::errors::{ClientWriteError, RaftError};
use uuid::Uuid;

use super::MemberChanges;
use super::admission::is_voter;
use crate::env::{Env, rt};
use crate::node::leadership::not_caught_up;
use crate::node::timing::{FITNESS_LIMIT, RETRY_PAUSE};
use crate::node::warrant;
use crate::raft::network::message::Response;
use crate::raft::{NodeId, Peer};

pub(in crate::node) type Members = openraft::Membership<NodeId, Peer>;

impl<E: Env> MemberChanges<E> {
    pub(in crate::node) async fn remove_here(&self, node: NodeId, directory: Uuid) -> Response<E> {
        let began = rt::now::<E>();
        if self.barrier.wait().await.is_none() || !self.member.leads() {
            return Response::NotLeader(self.member.leader());
        }
        let is_there = |members: &Members| {
            members.get_node(&node).is_some_and(|peer| peer.directory == directory)
        };
        if !is_there(self.member.images.borrow().membership().membership()) {
            return Response::Done;
        }
        if node == self.member.id() {
            // A leader does not remove itself. It hands over, and its successor removes it (Raft's
            // dissertation §4.2.2).
            self.leadership.hand_over().await;
            return Response::NotLeader(self.member.leader());
        }
        if !self.may_change_members().await {
            return self.cannot_change_members();
        }
        // `may_change_members` completes any unfinished change, which may have been this removal.
        let image = self.member.image();
        let members = image.membership().membership();
        if !is_there(members) {
            return Response::Done;
        }
        if self.change_is_under_way() {
            return another_change();
        }
        let change = if members.voter_ids().any(|voter| voter == node) {
            if let Some(danger) = self.lasting_danger(members, node, began).await {
                return Response::Unavailable(danger);
            }
            ChangeMembers::RemoveVoters([node].into())
        } else {
            ChangeMembers::RemoveNodes([node].into())
        };
        self.commit_change(change, node, "removed").await
    }

    /// The answer of a leader that [may not change members](Self::may_change_members).
    fn cannot_change_members(&self) -> Response<E> {
        let stays = self.change_is_under_way() && self.member.leads();
        if stays { another_change() } else { Response::NotLeader(None) }
    }

    /// Makes an operator's `change` of `node`, and logs `event`.
    async fn commit_change(
        &self,
        change: ChangeMembers<NodeId, Peer>,
        node: NodeId,
        event: &str,
    ) -> Response<E> {
        if !warrant::permits() {
            return Response::NotLeader(None);
        }
        match self.change_members(change).await {
            Ok(()) => {
                tracing::info!(member = node, "{event}");
                Response::Done
            }
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(refused))) => {
                Response::Unavailable(refused.to_string())
            }
            // The first of the two steps of a change may have been made (Raft §6).
            Err(_) => Response::Unknown,
        }
    }

    /// Waits up to [`FITNESS_LIMIT`] until the voter `node` can be removed safely. Returns the
    /// reason if the removal is still unsafe then.
    async fn lasting_danger(
        &self,
        members: &Members,
        node: NodeId,
        began: rt::Instant<E>,
    ) -> Option<String> {
        let fit = async {
            while self.danger_without(members, node, began).is_some() {
                rt::sleep::<E>(RETRY_PAUSE).await;
            }
        };
        match self.member.timeout(FITNESS_LIMIT, fit).await {
            Some(()) => None,
            None => self.danger_without(members, node, began),
        }
    }

    /// Explains why removing the voter `node` could leave the cluster without a quorum. `None` if
    /// the removal is safe.
    ///
    /// If half of the other voters do not answer, no entry could be committed after the removal,
    /// not even one that restores the voter. This can happen when an operator means to remove a
    /// dead voter but names a live one. etcd has the same check ("strict reconfiguration"). Only
    /// answers to requests that were sent after `began` count, because a voter may have died just
    /// now.
    fn danger_without(
        &self,
        members: &Members,
        node: NodeId,
        began: rt::Instant<E>,
    ) -> Option<String> {
        let others: Vec<_> = members.voter_ids().filter(|voter| *voter != node).collect();
        let answers = |voter: &NodeId| {
            *voter == self.member.id() || self.member.answered(*voter) > Some(began)
        };
        let answering = others.iter().filter(|voter| answers(voter)).count();
        (answering * 2 <= others.len()).then(|| {
            let others = others.len();
            format!("without node {node}, only {answering} of the {others} remaining voters answer; more than half must")
        })
    }

    /// Makes a learner a voter, as the leader. The caller holds the turn.
    pub(in crate::node) async fn promote_here(&self, node: NodeId, directory: Uuid) -> Response<E> {
        if self.barrier.wait().await.is_none() || !self.member.leads() {
            return Response::NotLeader(self.member.leader());
        }
        if !self.may_change_members().await {
            return self.cannot_change_members();
        }
        if self.change_is_under_way() {
            return another_change();
        }
        let members = self.member.image().membership().membership().clone();
        if members.get_node(&node).is_none_or(|peer| peer.directory != directory) {
            return Response::Unavailable(format!("node {node} has just been removed"));
        }
        if is_voter(&members, node) {
            return Response::Done;
        }
        let objection = Box::pin(self.objection_to_promotion(&members, node));
        match self.member.timeout(FITNESS_LIMIT, objection).await {
            None => not_caught_up(node),
            Some(Some(objection)) => objection,
            Some(None) => {
                let change = ChangeMembers::AddVoterIds([node].into());
                self.commit_change(change, node, "promoted").await
            }
        }
    }

    /// Waits until `node` answers and has caught up.
    async fn objection_to_promotion(&self, members: &Members, node: NodeId) -> Option<Response<E>> {
        self.member.answered_since(node, rt::now::<E>()).await;
        self.member.caught_up(node).await;
        let own =
            members.get_node(&self.member.id()).filter(|_| members.voter_ids().count() == 1)?;
        self.objection_to_own_address(node, members.get_node(&node)?, own).await
    }
}

pub(in crate::node) fn another_change<E: Env>() -> Response<E> {
    Response::Unavailable("another change of members is under way".to_owned())
}

//! Lasting non-voters: learners that become voters only at an operator's request.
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
use uuid::Uuid;

use super::admission::is_voter;
use super::change::{Members, Round, another_change, not_caught_up};
use crate::env::{Env, rt};
use crate::node::error::MemberError;
use crate::node::member::Member;
use crate::node::timing::FITNESS_LIMIT;
use crate::raft::NodeId;
use crate::raft::network::message::{NonVoterRequest, Response};

impl<E: Env> Member<E> {
    /// See [`Node::promote_member`](crate::node::Node::promote_member).
    pub(crate) async fn promote_member(&self, node: NodeId) -> Result<(), MemberError> {
        let mut meant = None;
        self.until_done(|members, _| {
            let known = members.get_node(&node).map(|peer| peer.directory);
            let directory = known
                .filter(|known| *meant.get_or_insert(*known) == *known)
                .ok_or(MemberError::UnknownMember(node))?;
            if is_voter(members, node) {
                return Ok(Round::Done);
            }
            Ok(Round::Ask(NonVoterRequest::Promote { node, directory }.pack()))
        })
        .await
    }

    /// Makes a learner a voter, as the leader. The caller holds `changing_members`.
    pub(super) async fn promote_here(&self, node: NodeId, directory: Uuid) -> Response<E> {
        if self.barrier().await.is_none() || !self.leads() {
            return Response::NotLeader(self.leader());
        }
        if !self.may_change_members().await {
            return self.cannot_change_members();
        }
        if self.change_is_under_way() {
            return another_change();
        }
        let members = self.image().membership().membership().clone();
        if members.get_node(&node).is_none_or(|peer| peer.directory != directory) {
            return Response::Unavailable(format!("node {node} has just been removed"));
        }
        if is_voter(&members, node) {
            return Response::Done;
        }
        let objection = Box::pin(self.objection_to_promotion(&members, node));
        match rt::timeout::<E, _>(self.stretch(FITNESS_LIMIT), objection).await {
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
        self.answered_since(node, rt::now::<E>()).await;
        self.caught_up(node).await;
        let own = members.get_node(&self.id()).filter(|_| members.voter_ids().count() == 1)?;
        self.objection_to_own_address(node, members.get_node(&node)?, own).await
    }
}

//! Operator requests that change a running cluster: removing a member and transferring leadership.
//!
//! Any node accepts these requests, and the leader carries them out. The receiving node repeats two
//! steps:
//!
//! 1. It reads the present membership, with a linearizable read. It returns if the change has
//!    already been made, or can never be made.
//! 2. Otherwise it asks the leader to make the change, and begins again, unless the leader refuses.
//!    If the change is already made, the request has no effect.
//!
//! So if a leader dies during the change, the receiving node only needs another round. It reports
//! success only for a change that it has observed. (Its own removal is the exception.) The next
//! leader completes an unfinished removal (see `joint`).
//!
//! A removal names the id of a member *and* its data directory at the time of the request. If a new
//! node takes over the id while the request is repeated, the new node stays a member.
//!
//! See `removed` for how a node learns of its removal, and `join` for how nodes are added.

use std::time::Duration;

use openraft::ChangeMembers;
use openraft::errors::{ClientWriteError, RaftError};
use uuid::Uuid;

use crate::env::{Env, rt};
use crate::node::error::MemberError;
use crate::node::member::{AnyImageRef, Member};
use crate::node::timing::{
    CHANGE_ANSWER_LIMIT, CHANGE_LIMIT, FITNESS_LIMIT, REQUEST_DEADLINE, RETRY_PAUSE, TURN_LIMIT,
};
use crate::node::versions::Initiator;
use crate::node::warrant;
use crate::raft::network::CallError;
use crate::raft::network::message::{NonVoterRequest, Request, Response};
use crate::raft::{NodeId, Peer};

pub(super) type Members = openraft::Membership<NodeId, Peer>;

/// The result of one round.
pub(super) enum Round<E: Env> {
    /// The change is made.
    Done,
    /// This request must be sent to the leader.
    Ask(Request<E>),
}

impl<E: Env> Member<E> {
    /// See [`Node::remove_member`](crate::node::Node::remove_member).
    pub(crate) async fn remove_member(&self, node: NodeId) -> Result<(), MemberError> {
        let mut meant = None;
        self.until_done(|members, _| {
            let known = members.get_node(&node).map(|peer| peer.directory);
            let directory = match meant {
                None => *meant.insert(known.ok_or(MemberError::UnknownMember(node))?),
                Some(meant) if known != Some(meant) => return Ok(Round::Done),
                Some(meant) => meant,
            };
            if members.voter_ids().eq([node]) {
                return Err(MemberError::LastVoter(node));
            }
            Ok(Round::Ask(Request::Remove { node, directory }))
        })
        .await
    }

    /// See [`Node::transfer_leader`](crate::node::Node::transfer_leader).
    pub(crate) async fn transfer_leader(&self, to: NodeId) -> Result<(), MemberError> {
        self.until_done(|members, leader| {
            if leader == Some(to) {
                return Ok(Round::Done);
            }
            if members.get_node(&to).is_none() {
                return Err(MemberError::UnknownMember(to));
            }
            if !members.voter_ids().any(|voter| voter == to) {
                return Err(MemberError::NotVoter(to));
            }
            Ok(Round::Ask(Request::HandOver { to }))
        })
        .await
    }

    /// Reads the members and the leader, and asks the leader for changes, until `next_round`
    /// returns [`Round::Done`].
    pub(super) async fn until_done(
        &self,
        mut next_round: impl FnMut(&Members, Option<NodeId>) -> Result<Round<E>, MemberError> + Send,
    ) -> Result<(), MemberError> {
        let deadline = rt::now::<E>() + self.stretch(REQUEST_DEADLINE);
        let left = || deadline - rt::now::<E>().min(deadline);
        let mut error = MemberError::NoLeader;
        while !left().is_zero() {
            let read = rt::timeout::<E, _>(left(), self.shown_barrier()).await;
            if let Some(Some(image)) = read {
                let request = match next_round(image.membership().membership(), self.leader()) {
                    Ok(Round::Done) => return Ok(()),
                    Ok(Round::Ask(request)) => request,
                    // A refusal says that nothing was changed, but an earlier attempt may have effect.
                    Err(_) if error == MemberError::Unknown => break,
                    Err(refusal) => return Err(refusal),
                };
                let itself = matches!(request, Request::Remove { node, .. } if node == self.id());
                match self.ask_for_change(request, left()).await {
                    // This node cannot observe its own removal, because no leader sends it that
                    // entry.
                    Response::Done if itself => return Ok(()),
                    // The next round waits until this node has applied the change, so that its
                    // later responses reflect the change. If this node has been removed in the
                    // meantime, it never receives the entry, and reports an unknown outcome.
                    Response::Done => {
                        error = MemberError::Unknown;
                        continue;
                    }
                    // The leader has already waited for the change to become possible, so this node
                    // does not ask again. The exception is an earlier attempt with an unknown
                    // outcome, which may still have succeeded.
                    Response::Refused(reason) | Response::Unavailable(reason)
                        if error != MemberError::Unknown =>
                    {
                        return Err(MemberError::NotNow(reason));
                    }
                    Response::NotLeader(_) => {}
                    _ => error = MemberError::Unknown,
                }
            }
            rt::sleep::<E>(RETRY_PAUSE.min(left())).await;
        }
        Err(error)
    }

    /// Like [`barrier`](Self::barrier), and the status shows the members of the result.
    async fn shown_barrier(&self) -> Option<AnyImageRef<E>> {
        let image = self.barrier().await?;
        self.until_shown(image.membership()).await;
        Some(image)
    }

    pub(crate) async fn ask_for_change(&self, request: Request<E>, limit: Duration) -> Response<E> {
        if !self.is_warranted(limit).await {
            return Response::NotLeader(None);
        }
        match self.leader() {
            None => Response::NotLeader(None),
            Some(leader) if leader == self.id() => {
                let change = Box::pin(self.change_here(request));
                rt::timeout::<E, _>(limit, change).await.unwrap_or(Response::Unknown)
            }
            Some(leader) => {
                let limit = limit.min(self.stretch(CHANGE_ANSWER_LIMIT));
                let read = NonVoterRequest::answer_reader(&request);
                match self.ask_leader(leader, request, limit).await {
                    Ok(response) => read(response),
                    Err(CallError::NotSent(_)) => Response::NotLeader(Some(leader)),
                    Err(CallError::Lost(_) | CallError::Timeout) => Response::Unknown,
                }
            }
        }
    }

    /// Makes a change as the leader.
    pub(crate) async fn change_here(&self, request: Request<E>) -> Response<E> {
        let turn =
            rt::timeout::<E, _>(self.stretch(TURN_LIMIT), self.shared.changing_members.lock())
                .await;
        let Some(_one_at_a_time) = turn else { return another_change() };
        let change = Box::pin(async {
            match request {
                Request::Remove { node, directory } => self.remove_here(node, directory).await,
                Request::Skip { index } => self.skip_here(index).await,
                Request::HandOver { to } if self.is_faulty(to) => {
                    Response::Unavailable(format!("the state machine of node {to} has a fault"))
                }
                Request::HandOver { to } => self.hand_over_here(to).await,
                Request::Upgrade(version) => self.activate_here(version, Initiator::Operator).await,
                _ => match NonVoterRequest::unpack(&request) {
                    Some(NonVoterRequest::Promote { node, directory }) => {
                        self.promote_here(node, directory).await
                    }
                    _ => Response::Refused("the request does not change members".to_owned()),
                },
            }
        });
        rt::timeout::<E, _>(self.stretch(CHANGE_LIMIT), change).await.unwrap_or(Response::Unknown)
    }

    async fn remove_here(&self, node: NodeId, directory: Uuid) -> Response<E> {
        let began = rt::now::<E>();
        if self.barrier().await.is_none() || !self.leads() {
            return Response::NotLeader(self.leader());
        }
        let is_there = |members: &Members| {
            members.get_node(&node).is_some_and(|peer| peer.directory == directory)
        };
        if !is_there(self.images.borrow().membership().membership()) {
            return Response::Done;
        }
        if node == self.id() {
            // A leader does not remove itself. It hands over, and its successor removes it (Raft's
            // dissertation §4.2.2).
            self.hand_over().await;
            return Response::NotLeader(self.leader());
        }
        if !self.may_change_members().await {
            return self.cannot_change_members();
        }
        // `may_change_members` completes any unfinished change, which may have been this removal.
        let image = self.image();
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
    pub(super) fn cannot_change_members(&self) -> Response<E> {
        let stays = self.change_is_under_way() && self.leads();
        if stays { another_change() } else { Response::NotLeader(None) }
    }

    /// Makes an operator's `change` of `node`, and logs `event`.
    pub(super) async fn commit_change(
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
        match rt::timeout::<E, _>(self.stretch(FITNESS_LIMIT), fit).await {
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
        let answers = |voter: &NodeId| *voter == self.id() || self.answered(*voter) > Some(began);
        let answering = others.iter().filter(|voter| answers(voter)).count();
        (answering * 2 <= others.len()).then(|| {
            let others = others.len();
            format!("without node {node}, only {answering} of the {others} remaining voters answer; more than half must")
        })
    }

    /// Hands over leadership to `to`. During a handover, the leader accepts no writes and sends no
    /// messages. So `to` must answer now, and must have caught up, before the handover begins.
    pub(crate) async fn hand_over_here(&self, to: NodeId) -> Response<E> {
        if self.leads() && to != self.id() {
            let ready = async {
                self.answered_since(to, rt::now::<E>()).await;
                self.caught_up(to).await;
            };
            if rt::timeout::<E, _>(self.stretch(FITNESS_LIMIT), ready).await.is_none() {
                return not_caught_up(to);
            }
            // The node may have left and returned as a learner since the request.
            if self.last_membership().membership().voter_ids().all(|voter| voter != to) {
                return Response::Unavailable(MemberError::NotVoter(to).to_string());
            }
            if warrant::permits() {
                self.hand_over_to(to).await;
            }
        }
        match self.leader() {
            Some(leader) if leader == to => Response::Done,
            // This also covers a failed handover: this leader accepts no writes until the next
            // election.
            _ => Response::NotLeader(None),
        }
    }
}

pub(super) fn not_caught_up<E: Env>(node: NodeId) -> Response<E> {
    Response::Unavailable(format!("node {node} does not answer, or has not caught up"))
}

pub(super) fn another_change<E: Env>() -> Response<E> {
    Response::Unavailable("another change of members is under way".to_owned())
}

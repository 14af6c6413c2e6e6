//! Operator requests that change a running cluster: members, leader, version and skipped entries.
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
//! leader completes an unfinished removal (see `membership::joint`).
//!
//! A removal names the id of a member *and* its data directory at the time of the request. If a new
//! node takes over the id while the request is repeated, the new node stays a member.
//!
//! See `membership` for how a node learns of its removal, and how nodes are added.

use std::time::Duration;

use yakt_base::machine::Version;

use super::error::{MemberError, SkipError, UpgradeError};
use super::member::AnyImageRef;
use super::membership::{Members, another_change, is_voter};
use super::started::StartedNode;
use super::timing::{CHANGE_ANSWER_LIMIT, CHANGE_LIMIT, REQUEST_DEADLINE, RETRY_PAUSE, TURN_LIMIT};
use super::versions::Initiator;
use crate::env::{Env, rt};
use crate::raft::NodeId;
use crate::raft::network::CallError;
use crate::raft::network::message::{NonVoterRequest, Request, Response};

/// The result of one round.
enum Round<E: Env> {
    /// The change is made.
    Done,
    /// This request must be sent to the leader.
    Ask(Request<E>),
}

impl<E: Env> StartedNode<E> {
    /// See [`Node::remove_member`](crate::node::Node::remove_member).
    pub(super) async fn remove_member(&self, node: NodeId) -> Result<(), MemberError> {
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

    /// See [`Node::promote_member`](crate::node::Node::promote_member).
    pub(super) async fn promote_member(&self, node: NodeId) -> Result<(), MemberError> {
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

    /// See [`Node::transfer_leader`](crate::node::Node::transfer_leader).
    pub(super) async fn transfer_leader(&self, to: NodeId) -> Result<(), MemberError> {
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
    async fn until_done(
        &self,
        mut next_round: impl FnMut(&Members, Option<NodeId>) -> Result<Round<E>, MemberError> + Send,
    ) -> Result<(), MemberError> {
        let member = &self.member;
        let deadline = rt::now::<E>() + member.stretch(REQUEST_DEADLINE);
        let left = || deadline - rt::now::<E>().min(deadline);
        let mut error = MemberError::NoLeader;
        while !left().is_zero() {
            let read = rt::timeout::<E, _>(left(), self.shown_barrier()).await;
            if let Some(Some(image)) = read {
                let request = match next_round(image.membership().membership(), member.leader()) {
                    Ok(Round::Done) => return Ok(()),
                    Ok(Round::Ask(request)) => request,
                    // A refusal says that nothing was changed, but an earlier attempt may have effect.
                    Err(_) if error == MemberError::Unknown => break,
                    Err(refusal) => return Err(refusal),
                };
                let itself = matches!(request, Request::Remove { node, .. } if node == member.id());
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

    /// Waits for the read barrier, and until the status shows the members of its result.
    async fn shown_barrier(&self) -> Option<AnyImageRef<E>> {
        let image = self.barrier.wait().await?;
        self.member.until_shown(image.membership()).await;
        Some(image)
    }

    /// See [`Node::upgrade`](crate::node::Node::upgrade). Like other changes of the cluster, it
    /// reports only a success that it has observed.
    pub(super) async fn upgrade(&self) -> Result<Version, UpgradeError> {
        let member = &self.member;
        let (mut error, before) =
            (UpgradeError::NoLeader, member.log.health().faults().halt.clone());
        let upgraded = member.timeout(REQUEST_DEADLINE, self.until_active(&mut error)).await;
        let version = upgraded.unwrap_or(Err(error))?;
        match &member.log.health().faults().halt {
            Some(halt) if before.is_none() => Err(UpgradeError::Panicked(halt.to_string())),
            _ => Ok(version),
        }
    }

    /// Repeats the request. `error` is the result if the caller gives up.
    async fn until_active(&self, error: &mut UpgradeError) -> Result<Version, UpgradeError> {
        let mut wanted = None;
        loop {
            let Some(image) = self.barrier.wait().await else {
                rt::sleep::<E>(RETRY_PAUSE).await;
                continue;
            };
            let active = image.state().active().version;
            let version = match wanted {
                Some(version) => version,
                // This also shows that the leader understands the request.
                None => *wanted.insert(self.upgrades.newest(&image).await?),
            };
            if active.includes(version) {
                return Ok(active);
            }
            let before = std::mem::replace(error, UpgradeError::Unknown);
            let is_first = before != UpgradeError::Unknown;
            match self
                .ask_for_change(Request::Upgrade(version), self.member.stretch(REQUEST_DEADLINE))
                .await
            {
                Response::Done => continue,
                Response::Refused(why) if is_first => return Err(UpgradeError::Outdated(why)),
                Response::Unavailable(why) if is_first => return Err(UpgradeError::NotNow(why)),
                Response::NotLeader(_) => *error = before,
                _ => {}
            }
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
    }

    /// Takes a follower's step towards the floor, if it is missing. The next round repeats it.
    pub(super) async fn ask_for_floor(&self) {
        let Some(floor) = self.member.missing_floor().filter(|_| !self.member.has_no_command())
        else {
            return;
        };
        let leader = self.member.other_leader().and_then(|(_, peer)| self.versions.reported(&peer));
        if leader.is_some_and(|versions| versions.contains(floor.version)) {
            let request = Request::Upgrade(floor.version);
            self.ask_for_change(request, self.member.stretch(REQUEST_DEADLINE)).await;
        }
    }

    pub(super) async fn skip_entry(&self, index: u64) -> Result<(), SkipError> {
        let limit = self.member.stretch(REQUEST_DEADLINE);
        let deadline = rt::now::<E>() + limit;
        // This also shows that the leader understands the request.
        self.guards.check_skip(index).await.map_err(SkipError::Refused)?;
        while rt::now::<E>() < deadline {
            match self.ask_for_change(Request::Skip { index }, limit).await {
                Response::Done => return Ok(()),
                Response::Refused(why) | Response::Unavailable(why) => {
                    return Err(SkipError::Refused(why));
                }
                Response::NotLeader(_) => rt::sleep::<E>(RETRY_PAUSE).await,
                _ => return Err(SkipError::Unknown),
            }
        }
        Err(SkipError::NoLeader)
    }

    async fn ask_for_change(&self, request: Request<E>, limit: Duration) -> Response<E> {
        if !self.barrier.is_warranted(limit).await {
            return Response::NotLeader(None);
        }
        match self.member.leader() {
            None => Response::NotLeader(None),
            Some(leader) if leader == self.member.id() => {
                let change = Box::pin(self.change_here(request));
                rt::timeout::<E, _>(limit, change).await.unwrap_or(Response::Unknown)
            }
            Some(leader) => {
                let limit = limit.min(self.member.stretch(CHANGE_ANSWER_LIMIT));
                let read = NonVoterRequest::answer_reader(&request);
                match self.member.ask_leader(leader, request, limit).await {
                    Ok(response) => read(response),
                    Err(CallError::NotSent(_)) => Response::NotLeader(Some(leader)),
                    Err(CallError::Lost(_) | CallError::Timeout) => Response::Unknown,
                }
            }
        }
    }

    pub(super) async fn answer_operator(&self, change: Request<E>) -> Response<E> {
        let Some(_request) = self.member.setup.take_request() else {
            return Response::NotLeader(None);
        };
        self.change_here(change).await
    }

    /// Makes a change as the leader.
    async fn change_here(&self, request: Request<E>) -> Response<E> {
        let member = &self.member;
        let turn = member.timeout(TURN_LIMIT, self.changes.turn().lock()).await;
        let Some(_one_at_a_time) = turn else { return another_change() };
        let change = Box::pin(async {
            match request {
                Request::Remove { node, directory } => {
                    self.changes.remove_here(node, directory).await
                }
                Request::Skip { index } => self.guards.skip_here(index).await,
                Request::HandOver { to } if member.findings.is_faulty(to) => {
                    Response::Unavailable(format!("the state machine of node {to} has a fault"))
                }
                Request::HandOver { to } => self.leadership.hand_over_here(to).await,
                Request::Upgrade(version) => {
                    self.upgrades.activate_here(version, Initiator::Operator).await
                }
                _ => match NonVoterRequest::unpack(&request) {
                    Some(NonVoterRequest::Promote { node, directory }) => {
                        self.changes.promote_here(node, directory).await
                    }
                    _ => Response::Refused("the request does not change members".to_owned()),
                },
            }
        });
        member.timeout(CHANGE_LIMIT, change).await.unwrap_or(Response::Unknown)
    }
}

//! The leader and the other members check the new address of a member that moved.
//!
//! The process at that address may be the member, or may run on a copy of its data directory.
//! `original` explains how the two cases are distinguished.

use std::io::ErrorKind;

use futures_util::StreamExt;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use openraft::Instant;
use openraft::async_runtime::watch::WatchReceiver;
use uuid::Uuid;

use super::MemberChanges;

use crate::env::{Env, rt};
use crate::node::error::already_runs;
use crate::node::timing::{ALIVE_LIMIT, PING_ANSWER_LIMIT, PING_LIMIT};
use crate::raft::network::CallError;
use crate::raft::network::client::Channel;
use crate::raft::network::message::{Request, Response};
use crate::raft::{NodeId, Peer};

/// The answer to a ping of a member at an address.
#[derive(Clone, Debug)]
pub(super) enum Ping {
    /// The member answers. The value is its *instance*, the unique id of its process.
    Member(Uuid),
    /// The member is not there, for this reason. Either no process listens at the address, or
    /// another node does.
    Other(String),
    /// There is no answer, for this reason.
    Silence(String),
}

impl<E: Env> MemberChanges<E> {
    /// Checks whether this leader may commit `peer` as the addresses of `node`. Returns a refusal,
    /// or `None` if it may. `known` contains the node's addresses in the membership, if it is a
    /// member.
    pub(super) async fn objection_to_move(
        &self,
        node: NodeId,
        peer: &Peer,
        known: Option<&Peer>,
    ) -> Option<Response<E>> {
        let first_asked = self.first_asked();
        let new = async {
            if node == self.member.id() {
                self.ping_from_other_voters(peer).await
            } else {
                ping::<E>(&self.member.channel_to(node, peer)).await
            }
        };
        // A leader has already pinged its own former address, when it started.
        let former = known.filter(|_| node != self.member.id());
        let former = former.map(|former| (former, self.member.channel_to(node, former)));
        let old = async {
            match &former {
                Some((_, channel)) => Some(ping::<E>(channel).await),
                None => None,
            }
        };
        let (new, old) = join(new, old).await;
        let instance = match new {
            Ping::Member(instance) => instance,
            Ping::Other(reason) | Ping::Silence(reason) => {
                return Some(Response::Unavailable(format!(
                    "node {node} cannot be reached at {}: {reason}; check its -a",
                    peer.raft
                )));
            }
        };
        let (former, channel) = former?;
        match old? {
            Ping::Member(other) if other != instance => {
                Some(refuse_copy(node, former, peer, channel))
            }
            Ping::Member(_) | Ping::Other(_) => None,
            Ping::Silence(reason) => {
                let last = self.member.answered(node).unwrap_or(first_asked);
                let silent = rt::now::<E>().saturating_duration_since(last);
                (silent < self.member.stretch(ALIVE_LIMIT)).then(|| {
                    Response::Unavailable(format!(
                        "node {node} may still run at its former address {}, which has been silent \
                         for only {} ms: {reason}",
                        former.raft,
                        silent.as_millis()
                    ))
                })
            }
        }
    }

    /// The time at which this leader was first asked, in its present term, to commit an address.
    fn first_asked(&self) -> rt::Instant<E> {
        let (term, now) = (self.member.term(), rt::now::<E>());
        let mut first = self.first_move.lock();
        match *first {
            Some((asked, at)) if asked == term => at,
            _ => {
                *first = Some((term, now));
                now
            }
        }
    }

    /// Asks the other voters to ping this node at `peer`. Returns the first success, or the last
    /// failure. If there are no other voters, the address is accepted unchecked.
    async fn ping_from_other_voters(&self, peer: &Peer) -> Ping {
        let mut answers: FuturesUnordered<_> = {
            let image = self.member.images.borrow();
            let members = image.membership().membership();
            let others = members.voter_ids().filter(|voter| *voter != self.member.id());
            let channels = others.filter_map(|voter| {
                Some((voter, self.member.network.control(voter, members.get_node(&voter)?)))
            });
            channels
                .map(|(voter, channel)| {
                    let request = Request::Reach { node: self.member.id(), peer: peer.clone() };
                    async move {
                        (voter, channel.call(request, channel.stretch(PING_ANSWER_LIMIT)).await)
                    }
                })
                .collect()
        };
        let mut last = Ping::Member(self.member.setup.instance);
        while let Some((voter, answer)) = answers.next().await {
            last = match answer {
                Ok(Response::Instance(instance)) => return Ping::Member(instance),
                Ok(Response::Unavailable(reason)) => {
                    Ping::Other(format!("node {voter} answers: {reason}"))
                }
                Ok(other) => Ping::Silence(format!("node {voter} answers {other}")),
                Err(error) => Ping::Silence(format!("node {voter}: {error}")),
            };
        }
        last
    }

    /// Asks the joining node `node` at `peer` to ping this leader at `own`, the leader's address in
    /// the membership. Returns a refusal if that fails. Called while this leader is the only voter.
    ///
    /// A sole voter commits its own address unchecked, even if other machines cannot reach that
    /// address. A second voter could then not call the leader.
    pub(super) async fn objection_to_own_address(
        &self,
        node: NodeId,
        peer: &Peer,
        own: &Peer,
    ) -> Option<Response<E>> {
        let member = &self.member;
        let request = Request::Reach { node: member.id(), peer: own.clone() };
        let reason = match member
            .channel_to(node, peer)
            .call(request, member.stretch(PING_ANSWER_LIMIT))
            .await
        {
            Ok(Response::Instance(instance)) if instance == member.setup.instance => return None,
            Ok(Response::Unavailable(reason)) => reason,
            Ok(other) => format!("it answers {other}"),
            Err(error) => error.to_string(),
        };
        Some(Response::Unavailable(format!(
            "node {node} does not reach node {}, the leader, at {}: {reason}; check the leader's -a",
            member.id(),
            own.raft
        )))
    }

    /// Redirects this node's calls for member `node` to `peer`. The member must answer there, and
    /// no copy of it may answer at its former address.
    pub(super) async fn note_move(&self, node: NodeId, peer: &Peer) {
        let known = {
            let metrics = self.member.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().get_node(&node).cloned()
        };
        let Some(known) = known.filter(|known| known.directory == peer.directory) else { return };
        // Members repeat their requests several times a second. Most of them have not moved, or
        // their move is noted already.
        if self.member.network.actual(node, &known) == *peer {
            return;
        }
        let (new, old) = (self.member.channel_to(node, peer), self.member.channel_to(node, &known));
        let (new, old) = join(ping::<E>(&new), ping::<E>(&old)).await;
        let is_there = match (new, old) {
            (Ping::Member(new), Ping::Member(old)) => new == old,
            // The original process may still run at a silent address. This is safe, because the
            // moved node does not vote while it suspects that it runs on a copy (see `original`).
            (Ping::Member(_), Ping::Other(_) | Ping::Silence(_)) => true,
            (Ping::Other(_) | Ping::Silence(_), _) => false,
        };
        if is_there {
            tracing::info!(
                member = node,
                recorded = known.raft,
                actual = peer.raft,
                "a member has moved: this node calls its actual address, not the recorded one"
            );
            self.member.network.note_move(node, &known, peer);
        }
    }

    /// Whether a request to join, from `node` at `peer`, comes from a process on a copy of this
    /// node's data directory.
    pub(super) fn is_own_copy(&self, node: NodeId, peer: &Peer) -> bool {
        let own = self.member.own_peer();
        node == self.member.id() && peer.directory == own.directory && peer.raft != own.raft
    }

    /// Logs that a process at `addr` runs on a copy of this node's directory.
    pub(in crate::node) fn note_copy(&self, addr: &str) {
        // The lock is released before the line is written, because writing it may be slow.
        let omitted_lines = self.copy_lines.lock().note(rt::now::<E>());
        if let Some(omitted_lines) = omitted_lines {
            tracing::warn!(
                node = self.member.id(),
                copy = addr,
                omitted_lines,
                "a process runs on a copy of this node's data directory, and is refused: delete the \
                 copy"
            );
        }
    }

    /// Pings member `node` at `peer`, on behalf of another member.
    pub(in crate::node) async fn reach(&self, node: NodeId, peer: &Peer) -> Response<E> {
        match ping::<E>(&self.member.channel_to(node, peer)).await {
            Ping::Member(instance) => Response::Instance(instance),
            Ping::Other(reason) | Ping::Silence(reason) => Response::Unavailable(reason),
        }
    }
}

/// Refuses the process at `copy`, because node `node` answers at `original`. `channel` connects to
/// `original`.
fn refuse_copy<E: Env>(
    node: NodeId,
    original: &Peer,
    copy: &Peer,
    channel: Channel<E>,
) -> Response<E> {
    tracing::warn!(
        member = node,
        original = original.raft,
        copy = copy.raft,
        "refused a copy of a member's data directory: the member answers at its address"
    );
    let addr = copy.raft.clone();
    // This call runs in a separate task. Otherwise it would delay the response to the copy.
    rt::detach::<E>(async move {
        drop(channel.call(Request::Copied { addr }, channel.stretch(PING_LIMIT)).await);
    });
    Response::Refused(already_runs(node, &original.raft))
}

/// Asks the member at the other end of `channel` for its instance.
pub(super) async fn ping<E: Env>(channel: &Channel<E>) -> Ping {
    match channel.call(Request::Instance, channel.stretch(PING_LIMIT)).await {
        Ok(Response::Instance(instance)) => Ping::Member(instance),
        Ok(Response::Misdirected(reason)) => Ping::Other(reason),
        Err(CallError::NotSent(error)) if error.kind() == ErrorKind::ConnectionRefused => {
            Ping::Other("connection refused".to_owned())
        }
        Ok(other) => Ping::Silence(format!("it answers {other}")),
        Err(error) => Ping::Silence(error.to_string()),
    }
}

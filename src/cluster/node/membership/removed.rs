//! A member finds out that it was removed.
//!
//! A leader stops calling a node as soon as the removal is in the leader's log. So a removed node
//! seldom sees the entry that removed it. It only detects that no leader calls any more. The same
//! happens to members when the network is cut or there is no leader. The node's own log does not
//! help either: a node that was removed and has joined again finds its old removal in the log while
//! it catches up. So the node asks the members. Any member may answer after a linearizable read
//! (Raft's dissertation §6.4).
//!
//! - A node that is no longer a member stops, with [`RunError::Removed`]. If it is started again on
//!   its directory, it asks to join like any other node (see `join`). To remove a node for good, an
//!   operator must therefore keep it from restarting. The same applies to the node that created the
//!   cluster. Its log is not empty, so it creates no second cluster.
//! - A node that reaches no member continues, and does no harm. It wins no election without a
//!   majority, and a pre-vote (Raft's dissertation §9.6) changes no term. Its linearizable reads
//!   and its writes time out, because it finds no leader.
//! - If the node is a member at another address, another process has taken its place: see
//!   `original`.
//! - A node that has not joined yet only asks to join.

use std::time::Duration;

use uuid::Uuid;

use super::OwnMembership;
use crate::env::{Env, rt};
use crate::node::any_state::AnyApplied;
use crate::node::error::RunError;
use crate::node::timing::{MEMBER_ANSWER_LIMIT, MEMBER_LIMIT};
use crate::raft::network::message::{Request, Response};
use crate::raft::{NodeId, Peer};

/// Pause between two checks whether this node may have been removed.
const CHECK_PAUSE: Duration = Duration::from_millis(500);

impl<E: Env> OwnMembership<E> {
    /// Keeps this node a voter after it has joined. Returns when the node is no longer a member.
    ///
    /// The node may find that it is a learner:
    ///
    /// 1. It is removed, but does not learn of its removal.
    /// 2. It is started again, asks to join, and is stopped before the answer. The leader has made
    ///    it a learner.
    /// 3. It is started again. According to its old log, it is a voter. The leader calls it,
    ///    because leaders also call learners. So the node assumes that it has joined.
    ///
    /// The node then asks to join again, and becomes a voter.
    pub(in crate::node) async fn stay(&self) -> RunError {
        loop {
            rt::sleep::<E>(CHECK_PAUSE).await;
            if self.may_be_removed()
                && let Err(error) = self.ask_membership().await
            {
                return error;
            }
            if self.is_learner()
                && let Err(error) = self.join().await
            {
                return error;
            }
        }
    }

    /// Whether this node is a learner that is to become a voter.
    fn is_learner(&self) -> bool {
        let image = self.member.images.borrow();
        let membership = image.membership().membership();
        member(&**image, self.member.id(), self.member.identity.directory)
            .is_some_and(|peer| !peer.began_as_non_voter())
            && membership.voter_ids().all(|voter| voter != self.member.id())
    }

    fn may_be_removed(&self) -> bool {
        let (node, directory) = (self.member.id(), self.member.identity.directory);
        !self.member.knows_live_leader()
            || member(&**self.member.images.borrow(), node, directory).is_none()
    }

    /// Asks the known members, one after the other, until one of them answers whether this node is
    /// a member, and at which address.
    async fn ask_membership(&self) -> Result<(), RunError> {
        let member = &self.member;
        let (node, directory) = (member.id(), member.identity.directory);
        for addr in self.member_addrs() {
            let channel = member.channel(addr, None);
            let request = Request::Member { node, directory };
            match channel.call(request, channel.stretch(MEMBER_ANSWER_LIMIT)).await {
                Ok(Response::Member(None)) => return Err(RunError::Removed(node)),
                Ok(Response::Member(Some(peer))) if peer.raft != member.setup.options.raft_addr => {
                    return self.reclaim(&peer).await;
                }
                Ok(Response::Member(Some(_))) => return Ok(()),
                Ok(answer) => tracing::debug!(?answer, "membership still unknown"),
                Err(error) => tracing::debug!(%error, "membership still unknown"),
            }
        }
        Ok(())
    }

    /// Answers a node that asks whether it is still a member.
    pub(crate) async fn answer_membership(&self, node: NodeId, directory: Uuid) -> Response<E> {
        match self.member.timeout(MEMBER_LIMIT, self.barrier.wait()).await {
            Some(Some(image)) => Response::Member(member(&*image, node, directory).cloned()),
            _ => Response::NotLeader(self.member.leader()),
        }
    }
}

/// The addresses of `node` in `image`, if it is a member with this data directory.
fn member<I: 'static>(image: &dyn AnyApplied<I>, node: NodeId, directory: Uuid) -> Option<&Peer> {
    let member = image.membership().membership().get_node(&node);
    member.filter(|peer| peer.directory == directory)
}

//! Keeps two processes from acting as the same member.
//!
//! A data directory can be copied: an operator starts a backup by mistake, or clones a virtual
//! machine. Nothing marks the directory as a copy, so a process that runs on it behaves as the
//! member. Two such processes could vote twice in one term, and hold different logs under one id. A
//! node may also move: the same directory returns under another address. The rules below
//! distinguish a copy from a move. Every process generates a random number at its start, its
//! *instance*.
//!
//! 1. The log of a starting node may contain another address for this node. The node then asks the
//!    process at that address for its instance before it votes, stands for election or acknowledges
//!    entries ([`Candidacy`](crate::raft::candidacy)). If another process answers there as the same
//!    member, the starting node runs on a copy. It notifies the other process, which logs a
//!    warning, and then stops itself.
//! 2. Before a leader commits a new address, it connects to that address. The moved node must
//!    answer there, with its data directory. So a mistyped address is never committed. The leader
//!    also accepts an address that is still recorded for another member, because two nodes may have
//!    exchanged their addresses.
//! 3. At the same time the leader pings the former address of the member. If another process
//!    answers there as the member, the leader refuses the move, logs it, and tells that process.
//! 4. A leader that moved cannot prove its own address: it asks the other voters to connect back.
//! 5. Committing an address needs a leader, but electing a leader may need the vote of the moved
//!    member. To break this cycle, a member that receives the join request pings both addresses
//!    itself. Then it calls the moved node at the new address until the membership changes or such
//!    a call fails. This is safe, because the moved node neither votes nor acknowledges entries
//!    until it has passed the check in rule 1.
//!
//! An address is free if it refuses connections, or if another node answers there. An address that
//! does not answer at all may belong to a process behind a network partition. A node waits
//! [`GONE_LIMIT`] for it, and a leader waits [`ALIVE_LIMIT`](crate::node::timing::ALIVE_LIMIT)
//! after the last answer of the member. A new leader may not have heard from the member yet. It
//! then measures this time from the first request in its term to commit an address.
//!
//! # Limits
//!
//! - A copy that starts while its original is down becomes the member. If the original returns, the
//!   leader refuses it, or the original detects that another process has taken its place (see
//!   `removed`). Until then, both may vote.
//! - The same happens if the copy was made after the original moved, but before the new address was
//!   in its log. Such a copy pings only the old address.
//! - A copy that is older than its original lacks entries that the original acknowledged.

use super::OwnMembership;
use super::moves::{Ping, ping};
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::node::error::RunError;
use crate::node::timing::{GONE_LIMIT, PING_LIMIT};
use crate::raft::Peer;
use crate::raft::network::message::Request;
use crate::raft::observe::{Observer, Step};

/// Pause between two pings of an address that does not answer.
const PING_PAUSE: std::time::Duration = std::time::Duration::from_millis(250);

impl<E: Env> OwnMembership<E> {
    /// Joins, as [`join`](Self::join) does, unless another process already runs as this node. This
    /// node does not vote until that check has passed.
    ///
    /// # Errors
    ///
    /// [`RunError::Copy`] when another process runs as this node, and the errors of `join`.
    pub(in crate::node) async fn join_as_original(&self) -> Result<(), RunError> {
        let begun = rt::now::<E>();
        let former = self.former_peers().await;
        let mut free = self.are_free(&former).await?;
        if free {
            self.clear_doubt().await;
            return self.join().await;
        }
        let addrs: Vec<_> = former.iter().map(|peer| peer.raft.as_str()).collect();
        tracing::warn!(
            node = self.member.id(),
            former = addrs.join(", "),
            "the former address does not answer: this node does not vote before a leader has \
             committed the new address, or {GONE_LIMIT:?} have passed"
        );
        let pinging = Box::pin(async {
            while !free && rt::now::<E>() - begun < self.member.stretch(GONE_LIMIT) {
                rt::sleep::<E>(PING_PAUSE).await;
                free = self.are_free(&former).await?;
            }
            self.clear_doubt().await;
            std::future::pending().await
        });
        match rt::race::<E, _, _>(self.join(), pinging).await {
            Select2::First(joined) => {
                joined?;
                self.clear_doubt().await;
                Ok(())
            }
            Select2::Second(copy) => copy,
        }
    }

    async fn clear_doubt(&self) {
        Observer::show(self.member.setup.options.observer.as_ref(), Step::Certain);
        self.member.candidacy.clear_doubt().await;
    }

    /// The addresses of this node in the last memberships of its log, except its present one.
    async fn former_peers(&self) -> Vec<Peer> {
        let (id, own) = (self.member.id(), self.member.own_peer());
        let former = self.member.raft.with_raft_state(move |state| {
            let members = [state.membership_state.effective(), state.membership_state.committed()];
            let mut former: Vec<Peer> = Vec::new();
            for peer in members.iter().filter_map(|members| members.membership().get_node(&id)) {
                let known = former.iter().any(|other| other.raft == peer.raft);
                // A restored or recovered directory has no address before its first start.
                let is_other = peer.raft != own.raft && !peer.raft.is_empty();
                if peer.directory == own.directory && is_other && !known {
                    former.push(peer.clone());
                }
            }
            former
        });
        // An error means that Raft has ended. The node can then no longer vote, and will stop.
        former.await.unwrap_or_default()
    }

    /// Whether it is certain that no other process runs as this node at an address of `former`.
    async fn are_free(&self, former: &[Peer]) -> Result<bool, RunError> {
        let mut free = true;
        for peer in former {
            let channel = self.member.channel_to(self.member.id(), peer);
            match ping::<E>(&channel).await {
                Ping::Member(instance) if instance != self.member.setup.instance => {
                    let addr = self.member.setup.options.raft_addr.clone();
                    // The other process only logs this request.
                    drop(channel.call(Request::Copied { addr }, channel.stretch(PING_LIMIT)).await);
                    return Err(self.copy_of(peer));
                }
                // The answer came from this process itself, through an alias of its address, or the
                // member is not there.
                Ping::Member(_) | Ping::Other(_) => {}
                Ping::Silence(reason) => {
                    tracing::debug!(addr = %peer.raft, reason, "a former address is silent");
                    free = false;
                }
            }
        }
        Ok(free)
    }

    fn copy_of(&self, peer: &Peer) -> RunError {
        RunError::Copy { node: self.member.id(), addr: peer.raft.clone() }
    }

    /// Joins again after a leader committed another address, `peer`, for this node.
    ///
    /// A process on a copy of the directory asked to join at that address while this node was cut
    /// off. If that process still answers there, it is the member now.
    ///
    /// # Errors
    ///
    /// [`RunError::Copy`] when the other process answers, and the errors of [`join`](Self::join).
    pub(super) async fn reclaim(&self, peer: &Peer) -> Result<(), RunError> {
        let member = &self.member;
        match ping::<E>(&member.channel_to(member.id(), peer)).await {
            Ping::Member(instance) if instance != member.setup.instance => Err(self.copy_of(peer)),
            _ => self.join().await,
        }
    }
}

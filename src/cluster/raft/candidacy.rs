//! Decides whether this node may stand for election.
//!
//! A voter is a node *and* its data directory (KIP-853), but openraft knows members by their ids
//! alone. Suppose that a new node takes over the id of a removed one:
//!
//! 1. The log or an old snapshot tells the new node about former memberships. In one of them, its
//!    id was the only voter.
//! 2. The new node acts as that voter. It wins an election without any other vote, and overwrites
//!    committed entries.
//!
//! The new node could also vote in a term in which the old directory has already voted.
//!
//! A node therefore stands for election only if the last membership in its log contains it as a
//! voter with its own directory. If no voter in that membership has the node's id, the last
//! committed membership decides. This allows a leader to complete its own removal (Raft §6).
//!
//! - Raft starts with elections off.
//! - `Candidacy::keep` turns elections on and off when the membership changes. It checks the
//!   membership inside Raft's task, so the membership cannot change between the check and the
//!   switch.
//! - Elections are off while Raft processes a membership that lists this node's id with a different
//!   directory ([`Candidacy::hand_over`]). Otherwise the node could win an election as the only
//!   voter before `Candidacy::keep` has checked the membership.
//! - A node starts *in doubt*: another process may run on a copy of its directory. In doubt, the
//!   node neither stands for election nor votes, because two processes with one identity could cast
//!   two votes in one term. The node also acknowledges no entries, because a leader would count
//!   them as stored on the member's disk. [`Candidacy::clear_doubt`] ends the doubt.

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::poll;
use openraft::EntryPayload;
use openraft_rt::Select2;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use uuid::Uuid;

use super::any_machine::Raft;
use super::config::DOUBT_LIMIT;
use super::roles::Roles;
use super::types::{LogEntry, Members, NodeId};
use crate::env::{Env, rt};

/// Turns a node's elections on and off.
#[derive(Clone)]
pub struct Candidacy<E: Env> {
    raft: Raft<E>,
    node: NodeId,
    directory: Uuid,
    /// Number of reasons to keep elections off. Each running [`hold`](Self::hold) counts as one. So
    /// does each unanswered request that could make Raft mistake this node for another voter (see
    /// [`hand_over`](Self::hand_over)).
    held: Arc<Mutex<usize>>,
    /// Whether another process may run on a copy of this node's directory.
    in_doubt: Arc<watch::Sender<bool>>,
}

/// The role of this node in a membership.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// The node is a voter with its own directory.
    Voter,
    /// The node's id belongs to a voter with another directory.
    Namesake,
    /// No voter has the node's id.
    Other,
}

fn standing(members: &Members, node: NodeId, directory: Uuid) -> Standing {
    if members.voter_ids().all(|voter| voter != node) {
        return Standing::Other;
    }
    match members.get_node(&node) {
        Some(peer) if peer.directory == directory => Standing::Voter,
        _ => Standing::Namesake,
    }
}

impl<E: Env> Candidacy<E> {
    /// The candidacy of `node` with its data directory. The node starts in doubt.
    pub fn new(raft: Raft<E>, node: NodeId, directory: Uuid) -> Self {
        let in_doubt = Arc::new(watch::Sender::new(true));
        Self { raft, node, directory, held: Arc::default(), in_doubt }
    }

    /// Whether another process may run on a copy of this node's directory. If so, the node must not
    /// vote.
    pub fn is_in_doubt(&self) -> bool {
        *self.in_doubt.borrow()
    }

    /// Waits at most 50 ms until the node is no longer in doubt. Returns whether the doubt has
    /// ended. If the node's address has not changed, the doubt ends within milliseconds of the
    /// node's start.
    pub async fn is_certain(&self) -> bool {
        if !self.is_in_doubt() {
            return true;
        }
        let mut in_doubt = self.in_doubt.subscribe();
        let certain = in_doubt.wait_for(|in_doubt| !in_doubt);
        rt::timeout::<E, _>(DOUBT_LIMIT, certain).await.is_some_and(|certain| certain.is_ok())
    }

    /// Records that no other process has this node's identity, which ends the doubt. From now on,
    /// the node votes, and stands for election if the membership allows it.
    pub async fn clear_doubt(&self) {
        self.in_doubt.send_replace(false);
        self.review().await;
    }

    /// Turns elections on and off until `stopped` is ready or Raft ends. Waits for Raft's answer to
    /// a pending request even if `stopped` is ready.
    pub(crate) async fn keep(self, mut roles: Roles<E>, stopped: impl Future<Output = ()> + Send) {
        let mut stopped = Box::pin(stopped);
        loop {
            self.review().await;
            match rt::race::<E, _, _>(stopped.as_mut(), roles.changed()).await {
                Select2::Second(Ok(())) => {}
                Select2::First(()) | Select2::Second(Err(_)) => return,
            }
        }
    }

    async fn review(&self) {
        let this = self.clone();
        let reviewed = self.raft.with_raft_state(move |state| {
            let members = &state.membership_state;
            let of = |members: &Members| standing(members, this.node, this.directory);
            let may_stand = match of(members.effective().membership()) {
                Standing::Voter => true,
                Standing::Namesake => false,
                Standing::Other => of(members.committed().membership()) == Standing::Voter,
            };
            let held = this.held();
            let is_free = *held == 0 && !this.is_in_doubt();
            this.raft.runtime_config().elect(may_stand && is_free);
        });
        if let Err(error) = reviewed.await {
            tracing::debug!(%error, "cannot turn elections on or off: Raft has stopped");
        }
    }

    /// Whether `members` contains a *namesake*: a voter with this node's id but a different
    /// directory.
    pub fn is_mistakable<'a>(&self, members: impl IntoIterator<Item = &'a Members>) -> bool {
        let of = |members| standing(members, self.node, self.directory);
        members.into_iter().any(|members| of(members) == Standing::Namesake)
    }

    /// Runs `request`, which passes a message to Raft, and returns Raft's answer. If the message is
    /// `mistakable`, elections are off until Raft has answered. A message is mistakable if one of
    /// its memberships [has a namesake](Self::is_mistakable). Returns `None` if `request` panicked.
    pub async fn hand_over<T: Send + 'static>(
        &self,
        mistakable: bool,
        mut request: BoxFuture<'static, T>,
    ) -> Option<T> {
        if !mistakable {
            return Some(request.await);
        }
        {
            let mut held = self.held();
            *held += 1;
            self.raft.runtime_config().elect(false);
        }
        // Poll once before the first wait: later requests must not overtake this one.
        let first_poll = poll!(&mut request);
        let this = self.clone();
        // A separate task is necessary, because Raft may continue with the request after the caller
        // is dropped.
        let handed_over = rt::spawn::<E, _>(async move {
            let answer = match first_poll {
                Poll::Ready(answer) => answer,
                Poll::Pending => request.await,
            };
            *this.held() -= 1;
            this.review().await;
            answer
        });
        handed_over.await.ok()
    }

    /// Keeps this node from standing for election for `duration`.
    pub fn rest(&self, duration: Duration) {
        self.hold();
        self.release_after(rt::sleep::<E>(duration));
    }

    /// Turns elections off until the matching call of [`release_after`](Self::release_after).
    pub(super) fn hold(&self) {
        *self.held() += 1;
        self.raft.runtime_config().elect(false);
    }

    /// Ends one [`hold`](Self::hold) when `pause` is over.
    pub(super) fn release_after(&self, pause: impl Future<Output = ()> + Send + 'static) {
        let this = self.clone();
        // A separate task is necessary, because elections must be turned on again even if the
        // caller is dropped.
        rt::detach::<E>(async move {
            pause.await;
            *this.held() -= 1;
            this.review().await;
        });
    }

    fn held(&self) -> MutexGuard<'_, usize> {
        self.held.lock()
    }
}

pub(crate) fn memberships(entries: &[LogEntry]) -> impl Iterator<Item = &Members> {
    entries.iter().filter_map(|entry| match &entry.payload {
        EntryPayload::Membership(members) => Some(members),
        _ => None,
    })
}

//! The barrier of a linearizable read (Raft's dissertation §6.4).
//!
//! A node gets a read index from a leader that has proved its leadership, and waits until it has
//! applied that index. The leader also checks that the reader's state is a prefix of its own.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::any_state::AnyApplied;
use super::coalesce::Coalesce;
use super::leadership::Leadership;
use super::member::{AnyImageRef, Member};
use super::timing::{READ_ROUND_LIMIT, RETRY_PAUSE};
use super::warrant::{self, CONFIRMATION};
use crate::env::{Env, rt};
use crate::raft::guard::Breach;
use crate::raft::network::message::{ReadIndex, Reader, Request, Response};

subject! {
    /// The rounds of linearizable reads, which all waiting callers share.
    struct ReadBarrier(member: Member, leadership: Leadership) {
        read_index: Coalesce<Option<ReadIndex>>,
        /// The start of the last linearizable read that confirmed the credentials: see `warrant`.
        confirmed: Mutex<Option<rt::Instant<E>>>,
    }
}

impl<E: Env> ReadBarrier<E> {
    /// Waits until this node has applied every entry that was committed at the time of the call,
    /// and returns the resulting state. `None` if no leader proved its leadership.
    pub(super) async fn wait(self: &Arc<Self>) -> Option<AnyImageRef<E>> {
        self.wait_with_index().await.map(|(_, image)| image)
    }

    /// Like [`wait`](Self::wait), but also returns the leader's answer.
    pub(super) async fn wait_with_index(self: &Arc<Self>) -> Option<(ReadIndex, AnyImageRef<E>)> {
        let read_index = self.shared_read_index().await?;
        let image =
            self.member.until_applied(|image| applied(image) >= Some(read_index.index)).await;
        Some((read_index, image))
    }

    /// The result of a proof of leadership that begins after the call. All waiting callers share
    /// one proof.
    pub(super) async fn shared_read_index(self: &Arc<Self>) -> Option<ReadIndex> {
        let barrier = Arc::clone(self);
        let round = move || {
            let barrier = barrier.clone();
            async move {
                let read_index = barrier.member.timeout(READ_ROUND_LIMIT, barrier.read_index());
                read_index.await.flatten()
            }
        };
        self.read_index.join::<E, _>(round).await
    }

    /// Makes one attempt to get a read index. A leader proves its own leadership; any other node
    /// asks the leader.
    async fn read_index(&self) -> Option<ReadIndex> {
        let leader = self.member.leader()?;
        if leader == self.member.id() {
            return self.read_index_here().await;
        }
        let reader = {
            let image = self.member.images.borrow();
            Reader { applied: applied(&**image).unwrap_or(0), position: image.state().position() }
        };
        let request = Request::ReadIndex(reader);
        match self.member.ask_leader(leader, request, self.member.stretch(READ_ROUND_LIMIT)).await {
            Ok(Response::ReadIndex(read_index)) => Some(read_index),
            Ok(Response::OtherHistory(theirs)) => {
                self.member.breaches.report(&Breach::History { ours: reader.position, theirs });
                None
            }
            _ => None,
        }
    }

    /// Proves to a follower that this node leads. The follower then waits until it has applied all
    /// entries up to the index in the answer. If the follower's state is not a prefix of this
    /// node's state, the answer says so instead.
    pub(super) async fn read_index_for_peer(&self, reader: Reader) -> Response<E> {
        if let Some(refusal) = self.refuse_other_history(reader) {
            return refusal;
        }
        let Some(read_index) = self.read_index_here().await else {
            return Response::NotLeader(None);
        };
        self.member.network.announce_commit(read_index.index);
        let Some(position) = reader.position else { return Response::ReadIndex(read_index) };
        // The follower has applied only entries that were committed before it asked.
        let index = reader.applied.min(read_index.index);
        let caught_up = self.member.until_applied(|image| applied(image) >= Some(index));
        let Some(image) = self.member.timeout(READ_ROUND_LIMIT, caught_up).await else {
            return Response::NotLeader(None);
        };
        if reader.applied > read_index.index || !image.state().continues(position) {
            return Response::OtherHistory(image.state().position());
        }
        Response::ReadIndex(read_index)
    }

    /// The answer to a follower whose entries this leader has applied too, with another result.
    ///
    /// Applied entries are committed, so this needs no proof of leadership. A leader without a
    /// majority has no proof, but its heartbeats would keep such a follower running and ready.
    fn refuse_other_history(&self, reader: Reader) -> Option<Response<E>> {
        let image = self.member.image();
        let differs =
            applied(&*image) >= Some(reader.applied) && !image.state().continues(reader.position?);
        (differs && self.member.leads()).then(|| Response::OtherHistory(image.state().position()))
    }

    /// Proves that this node leads. `None` if it could not.
    async fn read_index_here(&self) -> Option<ReadIndex> {
        let begun = rt::now::<E>();
        let index = self.leadership.prove_leadership(self.member.stretch(READ_ROUND_LIMIT)).await?;
        // A checker demands a proof for each read, wherever its index comes from.
        self.leadership.show_proof(begun, index);
        let now = self.leadership.cluster_time();
        Some(ReadIndex { index, now, commits: self.leadership.commits() })
    }

    /// Like [`warrant::permits`], by a confirmed state. False if there is none within `limit`.
    pub(super) async fn is_warranted(self: &Arc<Self>, limit: Duration) -> bool {
        let may_be_stale = warrant::is_replicated()
            && self.member.leading_term().is_none()
            && !self.is_confirmed();
        if may_be_stale
            && Box::pin(rt::timeout::<E, _>(limit, self.confirm_credentials())).await.is_none()
        {
            return false;
        }
        warrant::permits()
    }

    pub(super) fn is_confirmed(&self) -> bool {
        let confirmed = *self.confirmed.lock();
        confirmed.is_some_and(|at| rt::now::<E>() < at + self.member.stretch(CONFIRMATION))
    }

    /// Waits for a linearizable read.
    pub(super) async fn confirm_credentials(self: &Arc<Self>) {
        loop {
            let begun = rt::now::<E>();
            if self.wait().await.is_some() {
                let mut confirmed = self.confirmed.lock();
                *confirmed = confirmed.max(Some(begun));
                return;
            }
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
    }
}

/// The last log index in `image`.
fn applied<I: 'static>(image: &dyn AnyApplied<I>) -> Option<u64> {
    image.applied().map(|applied| applied.index())
}

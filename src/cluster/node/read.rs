//! Reads the replicated state, as recent as the caller requires.

use std::time::Duration;

use yakt_base::machine::Timestamp;

use super::any_state::{AnyApplied, AnyImage};
use super::error::ReadError;
use super::member::{AnyImageRef, Member};
use super::timing::{OVERTAKEN_LIMIT, READ_ROUND_LIMIT, RETRY_PAUSE, TIME_RESOLUTION};
use crate::env::{Env, rt};
use crate::raft::guard::Breach;
use crate::raft::network::message::{ReadIndex, Reader, Request, Response};

/// A stale read does not wait if the caller's stamp is more than this far ahead of this node. Such
/// a stamp is unlikely to come from another node.
const OVERTAKEN_MAX: Duration = Duration::from_mins(1);

/// The freshness of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// The read sees every change that was acknowledged before the read began.
    Linearizable,
    /// The read sees the state that the receiving node has applied, which may be old.
    Stale,
}

impl<E: Env> Member<E> {
    /// See [`Node::read`](super::Node::read).
    pub(super) async fn read(
        &self,
        consistency: Consistency,
        limit: Duration,
    ) -> Result<AnyImageRef<E>, ReadError> {
        if consistency == Consistency::Stale {
            self.until_stale_reads(limit).await?;
            return Ok(self.image());
        }
        let read = async {
            loop {
                if let Some((_, image)) = self.read_barrier().await {
                    return image;
                }
                rt::sleep::<E>(RETRY_PAUSE).await;
            }
        };
        rt::timeout::<E, _>(limit, read).await.ok_or(ReadError::NoLeader)
    }

    /// See [`Node::read_at`](super::Node::read_at).
    pub(super) async fn read_at(
        &self,
        consistency: Consistency,
        limit: Duration,
        earlier: Timestamp,
        agree: &(dyn Fn(Timestamp, Timestamp) -> bool + Sync),
    ) -> Result<AnyImageRef<E>, ReadError> {
        if consistency == Consistency::Stale {
            self.until_stale_reads(limit).await?;
            let image = self.image();
            let ahead = earlier.saturating_since(image.state().last_stamp());
            if ahead.is_zero() || ahead > OVERTAKEN_MAX {
                return Ok(image);
            }
            let overtaking = self.wait(|image| image.state().last_stamp() >= earlier);
            let overtaken = rt::timeout::<E, _>(self.stretch(OVERTAKEN_LIMIT), overtaking).await;
            return Ok(overtaken.unwrap_or(image));
        }
        let read = async {
            loop {
                if let Some((ReadIndex { now, .. }, image)) = self.read_barrier().await {
                    let last = image.state().last_stamp();
                    let lag = now.saturating_since(last);
                    if lag <= TIME_RESOLUTION && agree(last, now.max(last)) {
                        return image;
                    }
                    // A tick advances cluster time by committing an entry, which also proves the
                    // leadership. So no second barrier is needed.
                    if let Some(stamp) = self.tick().await {
                        return self.wait(|image| image.state().last_stamp() >= stamp).await;
                    }
                }
                rt::sleep::<E>(RETRY_PAUSE).await;
            }
        };
        rt::timeout::<E, _>(limit, read).await.ok_or(ReadError::NoLeader)
    }

    /// Whether the leader commits entries. `None` without a proof of leadership within `limit`.
    pub(super) async fn leader_commits(&self, limit: Duration) -> Option<bool> {
        let proved = rt::timeout::<E, _>(limit, self.read_barrier()).await.flatten();
        proved.map(|(read_index, _)| read_index.commits)
    }

    /// The barrier of a caller's read. A new cluster has the oldest version until its first
    /// command, and no caller should act on that version.
    async fn read_barrier(&self) -> Option<(ReadIndex, AnyImageRef<E>)> {
        self.until_compared().await;
        if self.has_no_command() && !Box::pin(self.begin_at_newest()).await {
            return None;
        }
        self.barrier_index().await
    }

    /// Waits until this node has applied every entry that was committed at the time of the call,
    /// and returns the resulting state. `None` if no leader proved its leadership.
    pub(super) async fn barrier(&self) -> Option<AnyImageRef<E>> {
        self.barrier_index().await.map(|(_, image)| image)
    }

    /// Like [`barrier`](Self::barrier), but also returns the leader's answer.
    async fn barrier_index(&self) -> Option<(ReadIndex, AnyImageRef<E>)> {
        let read_index = self.shared_read_index().await?;
        let image = self.wait(|image| applied(image) >= Some(read_index.index)).await;
        Some((read_index, image))
    }

    /// The result of a proof of leadership that begins after the call. All waiting callers share
    /// one proof.
    pub(super) async fn shared_read_index(&self) -> Option<ReadIndex> {
        let member = self.clone();
        let round = move || {
            let member = member.clone();
            async move {
                let read_index =
                    rt::timeout::<E, _>(member.stretch(READ_ROUND_LIMIT), member.read_index());
                read_index.await.flatten()
            }
        };
        self.shared.read_index.join::<E, _>(round).await
    }

    /// Makes one attempt to get a read index. A leader proves its own leadership; any other node
    /// asks the leader.
    async fn read_index(&self) -> Option<ReadIndex> {
        let leader = self.leader()?;
        if leader == self.id() {
            return self.read_index_here().await;
        }
        let reader = {
            let image = self.images.borrow();
            Reader { applied: applied(&**image).unwrap_or(0), position: image.state().position() }
        };
        let request = Request::ReadIndex(reader);
        match self.ask_leader(leader, request, self.stretch(READ_ROUND_LIMIT)).await {
            Ok(Response::ReadIndex(read_index)) => Some(read_index),
            Ok(Response::OtherHistory(theirs)) => {
                self.breaches.report(&Breach::History { ours: reader.position, theirs });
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
        self.network.announce_commit(read_index.index);
        let Some(position) = reader.position else { return Response::ReadIndex(read_index) };
        // The follower has applied only entries that were committed before it asked.
        let index = reader.applied.min(read_index.index);
        let caught_up = self.wait(|image| applied(image) >= Some(index));
        let Some(image) = rt::timeout::<E, _>(self.stretch(READ_ROUND_LIMIT), caught_up).await
        else {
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
        let image = self.image();
        let differs =
            applied(&*image) >= Some(reader.applied) && !image.state().continues(reader.position?);
        (differs && self.leads()).then(|| Response::OtherHistory(image.state().position()))
    }

    /// Proves that this node leads. `None` if it could not.
    async fn read_index_here(&self) -> Option<ReadIndex> {
        let begun = rt::now::<E>();
        let index = self.prove_leadership(self.stretch(READ_ROUND_LIMIT)).await?;
        // A checker demands a proof for each read, wherever its index comes from.
        self.show_proof(begun, index);
        Some(ReadIndex { index, now: self.cluster_time(), commits: self.commits() })
    }

    /// Waits until the applied state is `ready`, and returns that state.
    async fn wait(&self, ready: impl Fn(&AnyImage<E>) -> bool + Send + Sync) -> AnyImageRef<E> {
        match self.wait_for(ready).await {
            Some(image) => image,
            // No newer state will come. The caller's deadline ends the wait.
            None => std::future::pending().await,
        }
    }

    /// See [`Node::wait_for`](super::Node::wait_for).
    pub(super) async fn wait_for(
        &self,
        ready: impl Fn(&AnyImage<E>) -> bool + Send + Sync,
    ) -> Option<AnyImageRef<E>> {
        self.images.wait_for(&ready).await
    }
}

/// The last log index in `image`.
fn applied<I: 'static>(image: &dyn AnyApplied<I>) -> Option<u64> {
    image.applied().map(|applied| applied.index())
}

//! Reads the replicated state, as recent as the caller requires.

use std::time::Duration;

use yakt_base::machine::{Timestamp, Version};

use super::barrier::ReadBarrier;
use super::error::{ProposeError, ReadError};
use super::member::{AnyImageRef, Member};
use super::timing::{CALL_LIMIT, OVERTAKEN_LIMIT, RETRY_PAUSE, TIME_RESOLUTION};
use super::writes::Writes;
use crate::env::{Env, rt};
use crate::raft::network::message::ReadIndex;

/// A stale read does not wait if the caller's stamp is more than this far ahead of this node. Such
/// a stamp is unlikely to come from another node.
const OVERTAKEN_MAX: Duration = Duration::from_mins(1);

/// After this time, a node serves stale reads even if it hears a leader. It may be far behind, or
/// unable to call that leader.
const STALE_LIMIT: Duration = Duration::from_secs(10);

/// The freshness of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// The read sees every change that was acknowledged before the read began.
    Linearizable,
    /// The read sees the state that the receiving node has applied, which may be old.
    Stale,
}

subject! {
    /// The reads of callers. A read may need a write: a tick, or the first command of a new
    /// cluster.
    struct Reads(member: Member, barrier: ReadBarrier, writes: Writes) {}
}

impl<E: Env> Reads<E> {
    /// See [`Node::read`](super::Node::read).
    pub(super) async fn read(
        &self,
        consistency: Consistency,
        limit: Duration,
    ) -> Result<AnyImageRef<E>, ReadError> {
        if consistency == Consistency::Stale {
            self.until_stale_reads(limit).await?;
            return Ok(self.member.image());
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
        let member = &self.member;
        if consistency == Consistency::Stale {
            self.until_stale_reads(limit).await?;
            let image = member.image();
            let ahead = earlier.saturating_since(image.state().last_stamp());
            if ahead.is_zero() || ahead > OVERTAKEN_MAX {
                return Ok(image);
            }
            let overtaking = member.until_applied(|image| image.state().last_stamp() >= earlier);
            let overtaken = member.timeout(OVERTAKEN_LIMIT, overtaking).await;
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
                    if let Some(stamp) = self.writes.tick().await {
                        let ticked = member.until_applied(|it| it.state().last_stamp() >= stamp);
                        return ticked.await;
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
        self.member.until_compared().await;
        if self.member.has_no_command() && !Box::pin(self.writes.begin_at_newest()).await {
            return None;
        }
        self.barrier.wait_with_index().await
    }

    /// Waits until this node may serve a stale read.
    async fn until_stale_reads(&self, limit: Duration) -> Result<(), ReadError> {
        let begun = rt::now::<E>();
        while !self.member.is_compared() {
            let patience = if self.member.knows_live_leader() { STALE_LIMIT } else { CALL_LIMIT };
            if rt::now::<E>() - self.member.started >= self.member.stretch(patience) {
                break;
            }
            if rt::now::<E>() - begun + RETRY_PAUSE >= limit {
                return Err(ReadError::Starting);
            }
            rt::timeout::<E, _>(RETRY_PAUSE, self.member.until_compared()).await;
        }
        Ok(())
    }

    /// The active version, as the leader knows it.
    pub(super) async fn current_version(
        &self,
        deadline: rt::Instant<E>,
    ) -> Result<Version, ProposeError> {
        let left = deadline - rt::now::<E>().min(deadline);
        // A state with a recent time contains the first command of a new cluster.
        let read =
            Box::pin(self.read_at(Consistency::Linearizable, left, Timestamp::ZERO, &|_, _| true));
        let image = read.await.map_err(|_| ProposeError::NoLeader)?;
        Ok(image.state().active().version)
    }
}

//! Turns a snapshot into a state, at a restart or after a transfer.
//!
//! A small snapshot is decoded in memory, and then saved. A large one is decoded from the disk, so
//! the node needs memory for its bytes or for its state, but not for both. In either case, a peer's
//! snapshot replaces the node's own only after it has been decoded and accepted.

use std::io;
use std::sync::atomic::Ordering;

use yakt_base::codec::{DecodeError, Encoded};
use yakt_base::machine::{Machine, Position, Replicated};
use yakt_base::probe::buggify;

use super::{Replay, StateMachine};
use crate::env::Env;
use crate::raft::breach::Breach;
use crate::raft::database::SnapshotData;
use crate::raft::types::{EntryId, SnapshotMeta, TermIndex};

/// A snapshot of more bytes is decoded from the disk. That is a little slower.
const SMALL_BYTES_MAX: u64 = 32 << 20;

/// The reason why a snapshot cannot be installed.
enum Refusal {
    Unreadable(DecodeError),
    Contradicts(Breach),
}

/// Compares a snapshot that ends at `end` with the applied state. Returns a breach if the snapshot
/// lacks the last applied command or the last applied entry.
fn contradiction<M: Machine>(
    (position, applied): (Option<Position>, Option<EntryId>),
    end: Option<EntryId>,
    state: &Replicated<M>,
) -> Option<Breach> {
    if position.is_some_and(|ours| !state.continues(ours)) {
        return Some(Breach::History { ours: position, theirs: state.position() });
    }
    let (ours, theirs) = applied.zip(end)?;
    let (ours, theirs) = (TermIndex::of(ours), TermIndex::of(theirs));
    let is_missing = !state.may_contain(ours.term, ours.index);
    is_missing.then_some(Breach::Snapshot { ours, theirs })
}

impl<E: Env, M: Machine> StateMachine<E, M> {
    /// The state in a snapshot. On return, that snapshot is durable.
    pub(super) async fn load(
        &mut self,
        meta: &SnapshotMeta,
        data: SnapshotData<E>,
    ) -> io::Result<Replay<M>> {
        let own = self.current.read(|current| (current.state.position(), current.applied));
        let (supported, end, bytes) = (self.supported, meta.last_log_id, data.len());
        let read = move |snapshot: Encoded<'_>| {
            let replay = Replay::<M>::of(snapshot, supported).map_err(Refusal::Unreadable)?;
            let breach = contradiction(own, end, &replay.state);
            breach.map_or(Ok(replay), |breach| Err(Refusal::Contradicts(breach)))
        };
        let replay = if bytes > SMALL_BYTES_MAX || buggify!("a snapshot is decoded from the disk") {
            self.sync_companion().await?;
            let verdict = self.snapshots.install(meta, data, read).await?;
            let (replay, index) = (self.accepted(verdict)?, end.map_or(0, |last| last.index));
            // A state of unknown size would be examined within seconds, which takes two more copies.
            self.log.health().note_size(index, bytes);
            tracing::info!(index, bytes, "the snapshot is installed");
            replay
        } else {
            let data = data.whole().await?;
            let copy = data.clone();
            let verdict = self.snapshots.env().urgent(move || read(Encoded::Whole(&copy))).await?;
            let replay = self.accepted(verdict)?;
            self.sync_companion().await?;
            self.snapshots.urgently().save(meta, move |rows| rows.push_all(&data)).await?;
            replay
        };
        self.timings.snapshot_bytes.store(bytes, Ordering::Relaxed);
        Ok(replay)
    }

    /// A restart does not apply the entries before a saved snapshot again.
    async fn sync_companion(&self) -> io::Result<()> {
        match self.companion.clone().filter(|_| self.next() > 0) {
            Some(companion) => companion.sync().await,
            None => Ok(()),
        }
    }

    /// Reports a refusal. Raft stops after the returned error.
    fn accepted(&self, verdict: Result<Replay<M>, Refusal>) -> io::Result<Replay<M>> {
        verdict.map_err(|refusal| match refusal {
            Refusal::Unreadable(error) => self.refuse("the snapshot".to_owned(), error),
            Refusal::Contradicts(breach) => {
                self.log.breaches().report(&breach);
                io::Error::other(breach)
            }
        })
    }
}

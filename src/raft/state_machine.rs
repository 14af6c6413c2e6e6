//! Applies committed entries to the machine, publishes the result, and takes and installs
//! snapshots.
//!
//! - The state is in memory, and a clone of it is cheap. After each batch of applied entries, a
//!   clone is published as a new [`AppliedState`]. Readers may keep a published state for as long
//!   as they like, because they block nothing.
//! - A snapshot is the encoded state. A blocking task encodes it from a clone. Raft purges log
//!   entries only after a durable snapshot contains them.
//! - At startup, openraft installs the latest snapshot. It then reapplies the entries after the
//!   snapshot, up to the last commit point that this node has stored.

use std::io;
use std::ops::Deref;
use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine, Snapshot};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use tokio::sync::watch;

use super::any_machine::NodeSnapshot;
use super::breach::{Breach, Breaches};
use super::cluster_clock::ClusterClock;
use super::config::SNAPSHOT_LOG_BYTES;
use super::counter::Counter;
use super::database::{Rows, SnapshotData, SnapshotStore};
use super::observe::{Observer, Step};
use super::types::{EntryId, Membership, Reply, SnapshotMeta, TermIndex, TypeConfig};
use crate::codec::DecodeError;
use crate::env::{Env, rt};
use crate::machine::{Applied, Applying, Machine, Proposal, Replicated, Timestamp};

/// The replicated state at one log index. The value never changes. It dereferences to the
/// [`Replicated`] state.
#[derive(Clone, Debug)]
pub struct AppliedState<I, M> {
    /// The last entry that was applied to `state`.
    pub(crate) applied: Option<EntryId>,
    /// The last membership up to `applied`. It is shared, because every batch clones this state.
    pub(crate) membership: Arc<Membership>,
    /// The machine with cluster time, a history and an idempotency table.
    pub state: Replicated<M>,
    /// This node's estimate of cluster time.
    pub clock: ClusterClock<I>,
}

impl<I, M> AppliedState<I, M> {
    /// The last entry that was applied to this state, or `None` before the first entry.
    pub fn last_applied(&self) -> Option<TermIndex> {
        self.applied.map(TermIndex::of)
    }

    /// The last applied entry and the last applied membership, as openraft's types.
    #[cfg(feature = "inspect")]
    pub fn raft_state(&self) -> (Option<EntryId>, &Membership) {
        (self.applied, &self.membership)
    }
}

impl<I, M> Deref for AppliedState<I, M> {
    type Target = Replicated<M>;

    fn deref(&self) -> &Replicated<M> {
        &self.state
    }
}

/// The latest applied state. A reader can wait for the next one.
pub type AppliedStateWatch<E, M> = watch::Receiver<Arc<AppliedState<rt::Instant<E>, M>>>;

/// Changes whenever a snapshot is due.
pub type SnapshotDue = watch::Receiver<()>;

/// A snapshot is due after max([`snapshot_entries`], objects / 4) applied entries, or after
/// [`SNAPSHOT_LOG_BYTES`] of appended entries. The cost of writing a large state is therefore
/// spread over more entries.
///
/// [`snapshot_entries`]: super::config::RaftOptions::snapshot_entries
const OBJECTS_PER_ENTRY: usize = 4;

/// The number of entries between two snapshots of a state with `objects` objects.
fn entries_between_snapshots(snapshot_entries: u64, objects: usize) -> u64 {
    snapshot_entries.max((objects / OBJECTS_PER_ENTRY) as u64)
}

/// openraft's state machine.
pub struct StateMachine<E: Env, M: Machine> {
    observer: Option<Observer>,
    breaches: Breaches,
    snapshots: SnapshotStore<E>,
    current: AppliedState<rt::Instant<E>, M>,
    published: watch::Sender<Arc<AppliedState<rt::Instant<E>, M>>>,
    snapshot_entries: u64,
    /// The first log index that the latest snapshot does not cover. That snapshot may still be in
    /// progress.
    snapshotted: u64,
    /// Counts the entries that were appended to the log.
    appended: Counter,
    /// The number of bytes in `appended` when the latest snapshot was begun.
    snapshotted_bytes: u64,
    due: watch::Sender<()>,
}

impl<E: Env, M: Machine> std::fmt::Debug for StateMachine<E, M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateMachine")
            .field("applied", &self.current.applied)
            .finish_non_exhaustive()
    }
}

impl<E: Env, M: Machine> StateMachine<E, M> {
    /// Returns an empty state machine, the states that it will publish, and a signal for each due
    /// snapshot.
    #[must_use]
    pub fn new(
        snapshots: SnapshotStore<E>,
        snapshot_entries: u64,
        appended: Counter,
        observer: Option<Observer>,
        breaches: Breaches,
    ) -> (Self, AppliedStateWatch<E, M>, SnapshotDue) {
        let current = AppliedState::<_, M> {
            applied: None,
            membership: Arc::default(),
            state: Replicated::default(),
            clock: ClusterClock::new(Timestamp::ZERO, rt::now::<E>()),
        };
        let (published, applied_states) = watch::channel(Arc::new(current.clone()));
        let (due, snapshot_due) = watch::channel(());
        let machine = Self {
            observer,
            breaches,
            snapshots,
            current,
            published,
            snapshot_entries,
            snapshotted: 0,
            appended,
            snapshotted_bytes: 0,
            due,
        };
        (machine, applied_states, snapshot_due)
    }

    /// The index after the last applied entry.
    fn next(&self) -> u64 {
        self.current.applied.map_or(0, |applied| applied.index() + 1)
    }

    fn is_snapshot_due(&self) -> bool {
        let objects = self.current.state.object_count();
        self.appended.bytes() - self.snapshotted_bytes >= SNAPSHOT_LOG_BYTES
            || self.next() - self.snapshotted
                >= entries_between_snapshots(self.snapshot_entries, objects)
    }

    /// Records that the latest snapshot contains all applied entries. This snapshot may still be in
    /// progress.
    fn note_snapshot(&mut self) {
        self.snapshotted = self.next();
        self.snapshotted_bytes = self.appended.bytes();
    }

    fn observe(&self, step: Step<'_>) {
        Observer::show(self.observer.as_ref(), step);
    }

    /// Applies a command. A long command is applied in parts, and other tasks run between them. The
    /// state is published only after the whole command is applied.
    async fn apply_command(&mut self, proposal: &Proposal) -> Result<Applied, DecodeError> {
        let mut applying = self.current.state.begin(proposal)?;
        loop {
            match applying {
                Applying::Done(applied) => return Ok(applied),
                Applying::More(unfinished) => {
                    rt::yield_now().await;
                    applying = self.current.state.resume(unfinished);
                }
            }
        }
    }

    /// Compares a snapshot with the applied state. Returns a breach if the snapshot lacks the last
    /// applied command or the last applied entry.
    fn contradiction(&self, meta: &SnapshotMeta, state: &Replicated<M>) -> Option<Breach> {
        let position = self.current.state.position();
        if position.is_some_and(|ours| !state.continues(ours)) {
            return Some(Breach::History { ours: position, theirs: state.position() });
        }
        let (ours, theirs) = self.current.applied.zip(meta.last_log_id)?;
        let (ours, theirs) = (TermIndex::of(ours), TermIndex::of(theirs));
        let is_missing = !state.may_contain(ours.term, ours.index);
        is_missing.then_some(Breach::Snapshot { ours, theirs })
    }

    fn publish(&mut self) {
        self.current.clock.observe(self.current.state.last_stamp(), rt::now::<E>());
        self.published.send_replace(Arc::new(self.current.clone()));
    }
}

impl<E: Env, M: Machine> RaftStateMachine<TypeConfig<E>> for StateMachine<E, M> {
    type SnapshotData = SnapshotData<E>;
    type SnapshotBuilder = SnapshotBuilder<E, M>;

    async fn applied_state(&mut self) -> io::Result<(Option<EntryId>, Membership)> {
        Ok((self.current.applied, Membership::clone(&self.current.membership)))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig<E>>>> + Unpin + OptionalSend,
    {
        let mut answers = Vec::new();
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            assert_eq!(
                entry.log_id.index(),
                self.next(),
                "Raft must apply entries in log order, each exactly once"
            );
            self.current.applied = Some(entry.log_id);
            self.current.state.note_entry(entry.log_id.leader_id.term, entry.log_id.index);
            let reply = match &entry.payload {
                EntryPayload::Blank => Reply(None),
                EntryPayload::Normal(proposal) => {
                    let applied = self.apply_command(&proposal.0).await;
                    Reply(Some(applied.map_err(|error| unreadable(entry.log_id, &error))?))
                }
                EntryPayload::Membership(membership) => {
                    self.current.membership =
                        Arc::new(Membership::new(Some(entry.log_id), membership.clone()));
                    Reply(None)
                }
            };
            self.observe(Step::Applied(&entry, &reply, &self.current.state));
            if let Some(responder) = responder {
                answers.push((responder, reply));
            }
        }
        // Publish before answering, so that a client can read its acknowledged write on this node.
        self.publish();
        for (responder, reply) in answers {
            responder.send(reply);
        }
        if self.is_snapshot_due() {
            self.due.send_replace(());
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder<E, M> {
        self.observe(Step::SnapshotBegun(self.current.applied));
        self.note_snapshot();
        SnapshotBuilder { snapshots: self.snapshots.clone(), current: self.current.clone() }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: SnapshotData<E>,
    ) -> io::Result<()> {
        self.observe(Step::Installing(meta.last_log_id));
        let data = data.whole().await?;
        let bytes = data.clone();
        let decoded =
            self.snapshots.env().blocking(move || Replicated::<M>::decode(&bytes)).await?;
        let state = decoded.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        if let Some(breach) = self.contradiction(meta, &state) {
            self.breaches.report(&breach);
            return Err(io::Error::other(breach));
        }
        self.snapshots.save(meta, move |rows| rows.push_all(&data)).await?;
        let is_starting = self.current.applied.is_none();
        self.current.applied = meta.last_log_id;
        self.current.membership = Arc::new(meta.last_membership.clone());
        self.current.state = state;
        self.note_snapshot();
        if is_starting {
            // At startup, `appended` already includes the entries that were read from the disk.
            // They count towards the next snapshot.
            self.snapshotted_bytes = 0;
        }
        self.observe(Step::Installed(meta, &self.current.state));
        self.publish();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<NodeSnapshot<E>>> {
        let loaded = self.snapshots.latest().await?;
        Ok(loaded.map(|(meta, snapshot)| Snapshot { meta, snapshot }))
    }
}

/// Reports a command that this release cannot decode. The node stops, because it cannot apply the
/// log any further.
fn unreadable(id: EntryId, error: &DecodeError) -> io::Error {
    tracing::error!(%id, %error, "a command cannot be decoded; this node stops");
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("cannot decode the command of entry {id}: {error}"),
    )
}

/// Takes a snapshot of one applied state.
pub struct SnapshotBuilder<E: Env, M> {
    snapshots: SnapshotStore<E>,
    current: AppliedState<rt::Instant<E>, M>,
}

impl<E: Env, M: Machine> RaftSnapshotBuilder<TypeConfig<E>> for SnapshotBuilder<E, M> {
    type SnapshotData = SnapshotData<E>;

    async fn build_snapshot(&mut self) -> io::Result<NodeSnapshot<E>> {
        let meta = SnapshotMeta {
            last_log_id: self.current.applied,
            last_membership: Membership::clone(&self.current.membership),
        };
        let state = self.current.state.clone();
        // Encode one row at a time. Buffering the whole encoding would take extra memory, half the
        // size of the state.
        let encode = move |rows: &mut Rows<'_>| {
            state.encode_in_pieces(rows.row_bytes(), |piece| rows.push(piece))
        };
        self.snapshots.save(&meta, encode).await?;
        let saved = self.snapshots.find().await?;
        let (meta, snapshot) =
            saved.ok_or_else(|| io::Error::other("the snapshot that was just saved is missing"))?;
        Ok(Snapshot { meta, snapshot })
    }
}

#[cfg(test)]
mod tests {
    use super::entries_between_snapshots;

    #[test]
    fn a_large_state_is_written_less_often() {
        assert_eq!(entries_between_snapshots(100_000, 0), 100_000);
        assert_eq!(entries_between_snapshots(100_000, 400_000), 100_000);
        assert_eq!(entries_between_snapshots(100_000, 1_000_000), 250_000);
    }
}

//! Applies committed entries to the machine, publishes the result, and takes and installs
//! snapshots.
//!
//! - The state is in memory, as an [`AppliedState`]. Readers may keep it for as long as they like,
//!   because they block nothing: see `working`.
//! - A snapshot is the encoded state. A blocking task encodes it from a clone. Raft purges log
//!   entries only after a durable snapshot contains them.
//! - At startup, openraft installs the latest snapshot. It then reapplies the entries after the
//!   snapshot, up to the last commit point that this node has stored.
//! - An entry or a snapshot that this program cannot read stops the node, and changes nothing: see
//!   [`Incompatible`]. So does another result than an earlier run has stored: see `witness`.
//! - A panic of the machine does not stop the node: see `halting`.

use std::io;
use std::ops::Deref;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine, Snapshot};
use openraft::{EntryPayload, OptionalSend};
use tokio::sync::watch;
use yakt_base::caught::{catch_bug, catch_bugs};
use yakt_base::codec::DecodeError;
use yakt_base::machine::{Machine, Proposal, Replicated, Timestamp, Versions};
use yakt_base::probe::buggify;

use super::any_machine::NodeSnapshot;
use super::cluster_clock::ClusterClock;
use super::companion::Companion;
use super::database::{SnapshotData, SnapshotStore};
use super::incompatible::Incompatible;
use super::machine_health::HaltCause;
use super::observe::{Observer, Step};
use super::storage::LogStore;
use super::timings::Timings;
use super::types::{
    EntryId, LogEntry, Membership, Reply, SnapshotMeta, TermIndex, TypeConfig, proposal_of,
};
use crate::env::{Env, Pauses, rt};

mod builder;
mod due;
mod halting;
mod loading;
mod replay;
mod witness;
mod working;

pub(crate) use builder::SnapshotBuilder;
use replay::Former;
pub(crate) use replay::Replay;
use witness::Witness;
use working::Working;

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
    /// Whether the machine in `state` is half changed or empty, after a panic.
    pub(crate) is_halted: bool,
}

impl<I, M> AppliedState<I, M> {
    /// Takes the id of `entry`, and its members.
    fn note(&mut self, entry: &LogEntry) {
        self.note_entry(entry.log_id);
        if let EntryPayload::Membership(members) = &entry.payload {
            self.membership = Arc::new(Membership::new(Some(entry.log_id), members.clone()));
        }
    }

    fn note_entry(&mut self, id: EntryId) {
        self.applied = Some(id);
        self.state.note_entry(id.leader_id.term, id.index);
    }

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
pub(crate) type AppliedStateWatch<E, M> = watch::Receiver<Arc<AppliedState<rt::Instant<E>, M>>>;

/// Changes whenever a snapshot is due.
pub(crate) type SnapshotDue = watch::Receiver<()>;

/// openraft's state machine.
pub(crate) struct StateMachine<E: Env, M: Machine> {
    observer: Option<Observer>,
    log: LogStore<E>,
    witness: Witness<E>,
    snapshots: SnapshotStore<E>,
    supported: Versions,
    /// The reason why this program cannot continue, once there is one.
    incompatible: Arc<OnceLock<Incompatible>>,
    current: Working<AppliedState<rt::Instant<E>, M>>,
    former: Former,
    snapshot_entries: u64,
    /// The first log index that the latest snapshot does not cover. That snapshot may still be in
    /// progress.
    snapshotted: u64,
    /// The log's count of appended bytes when the latest snapshot was begun.
    snapshotted_bytes: u64,
    work: due::Work,
    due: watch::Sender<()>,
    companion: Option<Arc<dyn Companion<M>>>,
    timings: Timings,
}

impl<E: Env, M: Machine> StateMachine<E, M> {
    /// Returns an empty state machine, the states that it will publish, and a signal for each due
    /// snapshot.
    pub(crate) fn new(
        snapshots: SnapshotStore<E>,
        supported: Versions,
        snapshot_entries: u64,
        log: LogStore<E>,
        observer: Option<Observer>,
    ) -> (Self, AppliedStateWatch<E, M>, SnapshotDue) {
        let current = AppliedState::<_, M> {
            applied: None,
            membership: Arc::default(),
            state: Replicated::before_log(),
            clock: ClusterClock::new(Timestamp::ZERO, rt::now::<E>()),
            is_halted: false,
        };
        let (current, applied_states) = Working::new(current);
        let (due, snapshot_due) = watch::channel(());
        let machine = Self {
            observer,
            witness: Witness::new(log.clone()),
            log,
            snapshots,
            supported,
            incompatible: Arc::default(),
            current,
            former: Former::default(),
            snapshot_entries,
            snapshotted: 0,
            snapshotted_bytes: 0,
            work: due::Work::default(),
            due,
            companion: None,
            timings: Timings::default(),
        };
        (machine, applied_states, snapshot_due)
    }

    pub(crate) fn measured(self, timings: Timings) -> Self {
        Self { timings, ..self }
    }

    /// This state machine, with a companion that sees every applied entry.
    pub(crate) fn accompanied(self, companion: Option<Arc<dyn Companion<M>>>) -> Self {
        Self { companion, ..self }
    }

    async fn inform_companion(&self) -> io::Result<()> {
        match self.show_to_companion()? {
            Some(companion) => companion.sync().await,
            None => Ok(()),
        }
    }

    /// Shows the state to the companion. Returns the companion if the next entry must wait for its
    /// sync.
    fn show_to_companion(&self) -> io::Result<Option<Arc<dyn Companion<M>>>> {
        let Some(companion) = &self.companion else { return Ok(None) };
        let is_due = self.current.read(|current| Arc::clone(companion).applied(&current.state))?;
        Ok(is_due.then(|| Arc::clone(companion)))
    }

    /// Receives the reason if this program cannot read an entry or a snapshot.
    pub(crate) fn incompatible(&self) -> Arc<OnceLock<Incompatible>> {
        Arc::clone(&self.incompatible)
    }

    /// The index after the last applied entry.
    fn next(&self) -> u64 {
        self.current.read(|current| current.applied).map_or(0, |applied| applied.index() + 1)
    }

    fn observe(&self, step: Step<'_>) {
        Observer::show(self.observer.as_ref(), step);
    }

    /// Reports data that this program cannot read. Raft stops after the returned error.
    fn refuse(&self, what: String, error: DecodeError) -> io::Error {
        self.stop_for(Incompatible::of(what, error))
    }

    fn stop_for(&self, reason: Incompatible) -> io::Error {
        let incompatible = self.incompatible.get_or_init(|| reason);
        io::Error::new(io::ErrorKind::InvalidData, incompatible.clone())
    }

    /// Applies `entry`, unless the machine is halted or panics.
    async fn take_entry(&mut self, entry: &LogEntry) -> io::Result<Reply> {
        let index = entry.log_id.index;
        let before = self.current.read(|current| current.state.last_stamp());
        if let Some(skipped) = proposal_of(entry).and_then(Proposal::skips) {
            return Box::pin(self.skip(entry, skipped, before)).await;
        }
        if self.witness.stored.skips.values().any(|skipped| *skipped == index) && !self.is_halted()
        {
            self.halt(index, HaltCause::AwaitsSkip);
        }
        if self.is_halted() {
            return Ok(self.pass(entry, before));
        }
        let applied = catch_bugs(pin!(self.apply_entry(entry))).await;
        let reply = match applied {
            Ok(reply) => reply,
            Err(text) => {
                self.halt(index, HaltCause::Panic(text));
                return Ok(self.pass(entry, before));
            }
        };
        let what = || format!("log entry {}", TermIndex::of(entry.log_id));
        let reply = reply.map_err(|error| self.refuse(what(), error))?;
        if self.observer.is_some() {
            self.current.read(|current| self.observe(Step::Applied(entry, &reply, &current.state)));
        }
        let compared =
            self.current.read(|current| self.witness.applied(entry, before, &current.state));
        compared.map_err(|reason| self.stop_for(reason))?;
        if let Some(companion) = self.show_to_companion()? {
            // Otherwise a slow disk would hide the applied part of this batch from the readers.
            self.publish_entries()?;
            companion.sync().await?;
        }
        Ok(reply)
    }

    /// Applies one entry. A long command is applied in parts, and other tasks run between them.
    async fn apply_entry(&mut self, entry: &LogEntry) -> Result<Reply, DecodeError> {
        let id = entry.log_id;
        let EntryPayload::Normal(proposal) = &entry.payload else {
            self.current.change(|current| current.note(entry));
            return Ok(Reply(None));
        };
        if let Some(applied) = self.former.apply::<M>(&proposal.0)? {
            self.current.draft().applied = Some(id);
            return Ok(Reply(Some(applied)));
        }
        if let Some(state) = self.former.end()? {
            self.current.draft().state = state;
            // Only the first command of a later format comes here.
            self.due.send_replace(());
        }
        let applied = self.current.apply(id, &proposal.0, self.supported).await?;
        Ok(Reply(Some(applied)))
    }

    /// Shows the applied entries to the readers.
    fn publish_entries(&mut self) -> io::Result<()> {
        self.retire_published_state();
        let view = self.former.view().map_err(|error| self.refuse("format 1".to_owned(), error))?;
        if let Some(view) = view {
            self.current.draft().state = view;
        }
        self.publish();
        Ok(())
    }

    fn publish(&mut self) {
        let now = rt::now::<E>();
        let observe = |it: &mut AppliedState<_, M>| it.clock.observe(it.state.last_stamp(), now);
        if let Err(text) = catch_bug(|| self.current.change(observe)) {
            self.halt(self.next(), HaltCause::Panic(text));
        }
        self.current.read(|current| self.log.breaches().note_evidence(current.state.evidence()));
        self.current.publish();
        if self.observer.is_some() {
            self.observe(Step::Published(self.next().saturating_sub(1)));
        }
        let health = self.log.health();
        let was_halted = health.faults().halt.is_some();
        if was_halted && !self.is_halted() {
            health.update(|faults| faults.halt = None);
        }
    }
}

impl<E: Env, M: Machine> RaftStateMachine<TypeConfig<E>> for StateMachine<E, M> {
    type SnapshotData = SnapshotData<E>;
    type SnapshotBuilder = SnapshotBuilder<E, M>;

    async fn applied_state(&mut self) -> io::Result<(Option<EntryId>, Membership)> {
        Ok(self.current.read(|current| (current.applied, Membership::clone(&current.membership))))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig<E>>>> + Unpin + OptionalSend,
    {
        let (mut answers, begun, first) = (Vec::new(), rt::now::<E>(), self.next());
        let mut pauses = Pauses::<E>::begin();
        while let Some(next) = entries.next().await {
            pauses.take_if_due().await;
            let (entry, responder) = next?;
            assert_eq!(
                entry.log_id.index(),
                self.next(),
                "Raft must apply entries in log order, each exactly once"
            );
            // Computing takes no simulated time. So only here can a follower get ahead of its leader.
            if responder.is_some()
                && answers.is_empty()
                && buggify!("on demand: a leader applies late")
            {
                rt::sleep::<E>(std::time::Duration::from_millis(100)).await;
            }
            let reply = self.take_entry(&entry).await?;
            if let Some(responder) = responder {
                answers.push((responder, reply));
            }
        }
        // Publish before answering, so that a client can read its acknowledged write on this node.
        self.publish_entries()?;
        self.timings.apply.record(rt::now::<E>() - begun);
        for (responder, reply) in answers {
            responder.send(reply);
        }
        if self.log.health().changed.load(Ordering::Relaxed) >= first {
            self.log.health().work.notify_one();
        }
        if !self.is_halted() {
            self.signal_due_snapshot();
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder<E, M> {
        let meta = self.current.read(|current| SnapshotMeta {
            last_log_id: current.applied,
            last_membership: Membership::clone(&current.membership),
        });
        let (health, mut copy) = (Arc::clone(self.log.health()), None);
        if !self.is_halted() {
            self.observe(Step::SnapshotBegun(meta.last_log_id));
            self.note_snapshot();
            let is_sound = health.faults().flaw.is_none();
            let copied = is_sound.then(|| self.current.read(|current| current.state.copy()));
            copy = copied.and_then(|it| it.map_err(|flaw| health.note_flaw(Some(flaw))).ok());
        }
        SnapshotBuilder {
            snapshots: self.snapshots.clone(),
            meta,
            copy,
            health,
            appended_bytes: self.snapshotted_bytes,
            former: self.former.encode(),
            companion: self.companion.clone(),
            timings: self.timings.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: SnapshotData<E>,
    ) -> io::Result<()> {
        self.observe(Step::Installing(meta.last_log_id));
        let Replay { state, former } = Box::pin(self.load(meta, data)).await?;
        let (is_starting, clock) = self.current.read(|old| (old.applied.is_none(), old.clock));
        let membership = Arc::new(meta.last_membership.clone());
        self.current.replace(AppliedState {
            applied: meta.last_log_id,
            membership,
            state,
            clock,
            is_halted: false,
        });
        self.witness.interrupt();
        self.former = former;
        self.note_snapshot();
        if is_starting {
            // At startup, `appended` already includes the entries that were read from the disk.
            // Those after the snapshot count towards the next one.
            self.snapshotted_bytes -= self.log.bytes_from(self.next()).min(self.snapshotted_bytes);
        }
        self.log.health().snapshotted_bytes.store(self.snapshotted_bytes, Ordering::Relaxed);
        self.current.read(|current| self.observe(Step::Installed(meta, &current.state)));
        self.inform_companion().await?;
        self.publish();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<NodeSnapshot<E>>> {
        let loaded = self.snapshots.latest().await?;
        Ok(loaded.map(|(meta, snapshot)| Snapshot { meta, snapshot }))
    }
}

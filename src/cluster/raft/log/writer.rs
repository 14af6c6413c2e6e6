//! Writes the journal, one record at a time.
//!
//! While a record is being written, further writes from Raft are queued. The next record contains
//! up to [`BATCH_WRITES_MAX`] of them, in order. One sync therefore serves a batch of appends,
//! votes and purges.
//!
//! The thread that does the sync also reports the result. If a separate task reported it, each
//! commit of an idle cluster would need two more wake-ups on every node.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::storage::IOFlushed;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use yakt_base::probe::buggify;

use super::journal::Journal;
use super::pace::Pace;
use super::replay::Op;
use crate::env::{Env, Worker, rt};
use crate::metrics::Latency;
use crate::raft::config::{BATCH_WRITES_MAX, WAITING_APPENDS_MAX};
use crate::raft::counter::Counter;
use crate::raft::observe::{Observer, Step, Stored};
use crate::raft::open_files::OpenFile;
use crate::raft::results::Note;
use crate::raft::types::{Ballot, EntryId, TypeConfig};

/// One change of the log.
pub(super) enum LogChange {
    /// Encoded entries.
    Append(Vec<(EntryId, Bytes)>),
    Vote(Ballot),
    TruncateFrom(u64),
    Purge(EntryId),
    /// No change. It is complete when all earlier writes are durable.
    Nothing,
    /// No change. It is complete when all earlier writes are durable, and the files are closed.
    Close,
}

impl LogChange {
    /// The step that observers receive when the change is durable. `None` if there is no change.
    fn stored(&self) -> Option<Stored> {
        Some(match self {
            Self::Append(entries) => Stored::Entries(entries.iter().map(|(id, _)| *id).collect()),
            Self::Vote(vote) => Stored::Vote(*vote),
            Self::TruncateFrom(index) => Stored::TruncatedFrom(*index),
            Self::Purge(upto) => Stored::Purged(*upto),
            Self::Nothing | Self::Close => return None,
        })
    }

    fn append_to(self, ops: &mut Vec<Op>) {
        match self {
            Self::Append(entries) => {
                ops.extend(entries.into_iter().map(|(_, bytes)| Op::Append(bytes)));
            }
            Self::Vote(vote) => ops.push(Op::Vote(vote)),
            Self::TruncateFrom(index) => ops.push(Op::TruncateFrom(index)),
            Self::Purge(upto) => ops.push(Op::Purge(upto)),
            Self::Nothing | Self::Close => {}
        }
    }
}

/// The receiver of a write's result.
enum Done<E: Env> {
    Raft(IOFlushed<TypeConfig<E>>, OwnedSemaphorePermit),
    Caller(oneshot::Sender<io::Result<()>>),
}

impl<E: Env> Done<E> {
    fn notify(self, result: &Result<(), Failure>) {
        let result = result.clone().map_err(io::Error::from);
        match self {
            Self::Raft(callback, _room) => callback.io_completed(result),
            // The caller may have been stopped with its node.
            Self::Caller(sender) => drop(sender.send(result)),
        }
    }
}

/// Reports `failure` to the writes that failed and to those that still wait. Only the first append
/// is notified, which is enough to stop openraft. Otherwise openraft would log a line for each of
/// up to [`WAITING_APPENDS_MAX`] further reports.
fn refuse<E: Env>(writes: impl Iterator<Item = Done<E>>, failure: &Failure) {
    let mut raft_notified = false;
    for done in writes {
        if matches!(done, Done::Raft(..)) && std::mem::replace(&mut raft_notified, true) {
            continue;
        }
        done.notify(&Err(failure.clone()));
    }
}

/// The error message for writes to a closed log.
const CLOSED: &str = "the log is closed";

/// The first error. Every later write fails with it.
#[derive(Clone, Debug)]
struct Failure(io::ErrorKind, Arc<str>);

impl From<Failure> for io::Error {
    fn from(Failure(kind, message): Failure) -> Self {
        Self::new(kind, message.to_string())
    }
}

type OpenJournal<E> = Journal<OpenFile<<E as Env>::Disk>>;

/// Writes the journal. Clones share the journal. [`close`](Self::close) closes its files.
#[derive(Clone)]
pub struct Writer<E: Env>(Arc<Shared<E>>);

struct Shared<E: Env> {
    worker: E::Worker,
    observer: Option<Observer>,
    written: Counter,
    syncs: Latency,
    /// One permit for each append that may wait.
    room: Arc<Semaphore>,
    state: Mutex<WriterState<E>>,
}

struct WriterState<E: Env> {
    disk: Disk<E>,
    waiting: VecDeque<(LogChange, Done<E>)>,
    /// The commit point, if it changed since the last record.
    committed: Option<EntryId>,
    /// The notes since the last record. Each follows an entry that the log holds in memory.
    notes: Vec<Note>,
    pace: Pace,
    /// The start of the record that is being written.
    begun: Option<rt::Instant<E>>,
    /// The start and the time of the slowest record since the last `take_slowest`.
    slowest: Option<(rt::Instant<E>, Duration)>,
}

#[expect(clippy::large_enum_variant, reason = "a node has one")]
enum Disk<E: Env> {
    Idle(OpenJournal<E>),
    /// A record is being written. The same thread then writes the next one, if changes are waiting.
    Busy,
    Failed(Failure),
}

impl<E: Env> Writer<E> {
    pub(super) fn new(
        worker: E::Worker,
        journal: OpenJournal<E>,
        observer: Option<Observer>,
    ) -> Self {
        let state = WriterState {
            disk: Disk::Idle(journal),
            waiting: VecDeque::new(),
            committed: None,
            notes: Vec::new(),
            pace: Pace::default(),
            begun: None,
            slowest: None,
        };
        let room = Arc::new(Semaphore::new(WAITING_APPENDS_MAX));
        let (written, syncs) = Default::default();
        Self(Arc::new(Shared { worker, observer, written, syncs, room, state: Mutex::new(state) }))
    }

    /// Counts the written records. Each record takes one sync.
    pub fn written_records(&self) -> &Counter {
        &self.0.written
    }

    /// The time of each record, from its start to the end of its sync.
    pub(crate) fn syncs(&self) -> &Latency {
        &self.0.syncs
    }

    /// The start and the time of the slowest record since the last call.
    pub(crate) fn take_slowest(&self) -> Option<(rt::Instant<E>, Duration)> {
        self.state().slowest.take()
    }

    /// The times of the last records, and of the present one.
    pub(crate) fn pace(&self) -> Pace {
        let state = self.state();
        let mut pace = state.pace;
        pace.pending = state.begun.map(|begun| rt::now::<E>() - begun);
        pace
    }

    /// Queues encoded entries. Calls `flushed` when the entries are durable. Waits while too many
    /// appends are queued.
    pub(super) async fn append(
        &self,
        entries: Vec<(EntryId, Bytes)>,
        flushed: IOFlushed<TypeConfig<E>>,
    ) -> io::Result<()> {
        let room = Arc::clone(&self.0.room).acquire_owned().await.map_err(io::Error::other)?;
        self.submit(LogChange::Append(entries), Done::Raft(flushed, room));
        Ok(())
    }

    pub(super) async fn save_vote(&self, vote: Ballot) -> io::Result<()> {
        self.write(LogChange::Vote(vote)).await
    }

    pub(super) async fn truncate_from(&self, index: u64) -> io::Result<()> {
        self.write(LogChange::TruncateFrom(index)).await
    }

    pub(super) async fn purge(&self, upto: EntryId) -> io::Result<()> {
        self.write(LogChange::Purge(upto)).await
    }

    /// Sets the commit point. The next record will contain it.
    ///
    /// The commit point needs no separate sync, because a restarted node learns it again: from the
    /// leader, or by winning an election.
    pub(super) fn note_committed(&self, committed: EntryId) {
        self.state().committed = Some(committed);
    }

    /// Adds `note` to the record after all earlier writes.
    pub(crate) fn note(&self, note: Note) {
        self.state().notes.push(note);
    }

    /// Whether a note waits for a record.
    pub(crate) fn has_notes(&self) -> bool {
        !self.state().notes.is_empty()
    }

    /// Waits until all earlier writes are durable.
    pub async fn flush(&self) -> io::Result<()> {
        self.write(LogChange::Nothing).await
    }

    /// Closes the files after all earlier writes and the commit point are durable. Every later
    /// write fails. The returned future completes when the files are closed. They are closed even
    /// if the future is dropped.
    pub fn close(&self) -> impl Future<Output = io::Result<()>> + use<E> {
        self.write(LogChange::Close)
    }

    fn write(&self, change: LogChange) -> impl Future<Output = io::Result<()>> + use<E> {
        let (done, result) = oneshot::channel();
        self.submit(change, Done::Caller(done));
        // The sender is dropped only when the process is shutting down.
        async { result.await.map_err(|_| io::ErrorKind::BrokenPipe)? }
    }

    fn submit(&self, change: LogChange, done: Done<E>) {
        let mut state = self.state();
        match std::mem::replace(&mut state.disk, Disk::Busy) {
            Disk::Idle(journal) => {
                state.waiting.push_back((change, done));
                self.write_next(state, journal);
            }
            Disk::Busy => state.waiting.push_back((change, done)),
            Disk::Failed(failure) => {
                state.disk = Disk::Failed(failure.clone());
                drop(state);
                done.notify(&Err(failure));
            }
        }
    }

    /// Writes the waiting changes, if there are any.
    fn write_next(&self, mut state: MutexGuard<'_, WriterState<E>>, mut journal: OpenJournal<E>) {
        if state.waiting.is_empty() {
            state.disk = Disk::Idle(journal);
            return;
        }
        let writes_max = if buggify!("a sync serves one write") { 1 } else { BATCH_WRITES_MAX };
        let count = state.waiting.len().min(writes_max);
        let (changes, dones): (Vec<_>, Vec<_>) = state.waiting.drain(..count).unzip();
        let mut ops = Vec::with_capacity(changes.len() + 1);
        ops.extend(state.committed.take().map(Op::Committed));
        // A note must not overtake its entry. A caller of `flush` waits for the notes, too.
        let is_due = state.waiting.is_empty()
            || changes.iter().any(|it| matches!(it, LogChange::Nothing | LogChange::Close));
        let notes = if is_due { std::mem::take(&mut state.notes) } else { Vec::new() };
        drop(state);

        let observed =
            self.0.observer.is_some().then(|| changes.iter().filter_map(LogChange::stored));
        let stored: Vec<_> = observed.into_iter().flatten().collect();
        let closes = changes.iter().any(|change| matches!(change, LogChange::Close));
        for change in changes {
            change.append_to(&mut ops);
        }
        if !notes.is_empty() {
            ops.push(Op::Notes(notes));
        }
        let counter = self.0.written.clone();
        let begun = (!ops.is_empty()).then(rt::now::<E>);
        self.state().begun = begun;
        let work = move || {
            if !ops.is_empty() {
                counter.record(journal.write(&ops)?);
            }
            // The files are closed before the caller of `close` is notified.
            Ok((!closes).then_some(journal))
        };
        let writer = self.clone();
        self.0.worker.run(work, move |written| {
            if let Some(begun) = begun {
                let took = rt::now::<E>() - begun;
                writer.0.syncs.record(took);
                let mut state = writer.state();
                state.pace.record(took);
                state.slowest = state.slowest.filter(|it| it.1 > took).or(Some((begun, took)));
                state.begun = None;
            }
            writer.written(written, &stored, dones);
        });
    }

    fn written(
        &self,
        written: io::Result<io::Result<Option<OpenJournal<E>>>>,
        stored: &[Stored],
        dones: Vec<Done<E>>,
    ) {
        match written.flatten() {
            Ok(journal) => {
                Observer::show(self.0.observer.as_ref(), Step::Stored(stored));
                // Report before the next write begins: openraft expects the results in order.
                for done in dones {
                    done.notify(&Ok(()));
                }
                match journal {
                    Some(journal) => self.write_next(self.state(), journal),
                    None => self.end(&Failure(io::ErrorKind::BrokenPipe, CLOSED.into()), vec![]),
                }
            }
            Err(error) => {
                tracing::error!(%error, "the disk failed; this node stops");
                let failure = Failure(error.kind(), format!("the disk failed: {error}").into());
                self.end(&failure, dones);
            }
        }
    }

    /// Fails the writes in `dones`, all queued writes, and all future writes.
    fn end(&self, failure: &Failure, dones: Vec<Done<E>>) {
        let mut state = self.state();
        state.disk = Disk::Failed(failure.clone());
        let waiting = std::mem::take(&mut state.waiting);
        drop(state);
        refuse(dones.into_iter().chain(waiting.into_iter().map(|(_, done)| done)), failure);
    }

    fn state(&self) -> MutexGuard<'_, WriterState<E>> {
        self.0.state.lock()
    }
}

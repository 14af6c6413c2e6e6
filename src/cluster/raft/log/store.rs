//! The Raft log as openraft uses it. All entries after the purge point are in memory, and each
//! change is queued for the disk.

use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;

use bytes::Bytes;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use parking_lot::{Mutex, MutexGuard};
use yakt_base::probe::buggify;

use super::entries::Entries;
use super::replay::{Head, Replay};
use super::writer::Writer;
use crate::env::Env;
use crate::raft::breach::{Breach, Breaches};
use crate::raft::config::APPEND_BYTES_MAX;
use crate::raft::counter::Counter;
use crate::raft::machine_health::MachineHealth;
use crate::raft::observe::{Observer, Step};
use crate::raft::results::StoredResults;
use crate::raft::types::{Ballot, EntryId, LogEntry, TermIndex, TypeConfig};
use crate::raft::wire;

/// The log after the purge point, and the vote.
///
/// Entries are in memory before they are on the disk. openraft counts an entry towards a quorum
/// only after the writer has reported it as durable.
struct Cached {
    vote: Option<Ballot>,
    committed: Option<EntryId>,
    purged: Option<EntryId>,
    entries: Entries,
    /// The results that were found at the start, until the state machine takes them.
    results: StoredResults,
}

impl Cached {
    fn last(&self) -> Option<EntryId> {
        self.entries.last().or(self.purged)
    }
}

/// openraft's log storage and log reader. Clones share one log.
#[derive(Clone)]
pub struct LogStore<E: Env> {
    cached: Arc<Mutex<Cached>>,
    appended: Counter,
    writer: Writer<E>,
    observer: Option<Observer>,
    breaches: Breaches,
    health: Arc<MachineHealth>,
}

impl<E: Env> LogStore<E> {
    pub(super) fn new(replay: Replay, writer: Writer<E>, observer: Option<Observer>) -> Self {
        let Replay { head: Head { vote, committed, purged, next: _ }, entries, results } = replay;
        let health =
            Arc::new(MachineHealth::new(results.differs, results.applied, observer.clone()));
        let appended = Counter::default();
        entries.lengths().for_each(|length| appended.record(length));
        let cached = Arc::new(Mutex::new(Cached { vote, committed, purged, entries, results }));
        Self { cached, appended, writer, observer, breaches: Breaches::default(), health }
    }

    /// Counts the entries that were read from the disk at the start, and those that were appended
    /// since.
    pub fn appended(&self) -> &Counter {
        &self.appended
    }

    /// The encoded size of the entries from `index` on.
    pub(crate) fn bytes_from(&self, index: u64) -> u64 {
        let cached = self.cached();
        let lengths = (cached.entries.first_index().unwrap_or(0)..).zip(cached.entries.lengths());
        lengths.filter(|(at, _)| *at >= index).map(|(_, length)| length as u64).sum()
    }

    /// The writer, which a stopping node closes.
    pub fn writer(&self) -> &Writer<E> {
        &self.writer
    }

    /// Collects the safety violations that stop this node. The guard and the state machine also
    /// report here.
    pub fn breaches(&self) -> &Breaches {
        &self.breaches
    }

    /// The faults of the machine that applies this log.
    pub(crate) const fn health(&self) -> &Arc<MachineHealth> {
        &self.health
    }

    pub(crate) fn take_results(&self) -> StoredResults {
        std::mem::take(&mut self.cached().results)
    }

    /// The vote on stable storage.
    pub fn vote(&self) -> Option<Ballot> {
        self.cached().vote
    }

    /// The last entry that this node knows to be committed. The node may have applied it.
    pub fn committed(&self) -> Option<EntryId> {
        let cached = self.cached();
        cached.committed.max(cached.purged)
    }

    /// The last purged entry.
    pub(crate) fn purged(&self) -> Option<EntryId> {
        self.cached().purged
    }

    /// The id of the entry at `index`, if the log contains this entry or if it is the last purged
    /// one.
    pub fn id_at(&self, index: u64) -> io::Result<Option<EntryId>> {
        let cached = self.cached();
        match cached.purged {
            Some(purged) if purged.index == index => Ok(Some(purged)),
            _ => cached.entries.id_at(index),
        }
    }

    /// The first entries in `range` that the log contains, with about `bytes_max` bytes.
    pub(crate) fn entries_in(
        &self,
        range: std::ops::Range<u64>,
        bytes_max: usize,
    ) -> io::Result<Vec<LogEntry>> {
        self.cached().entries.read(&range, bytes_max)
    }

    /// The entry at `index`, if the log contains it.
    pub(crate) fn entry_at(&self, index: u64) -> io::Result<Option<LogEntry>> {
        let entries = self.cached().entries.read(&(index..=index), usize::MAX)?;
        Ok(entries.into_iter().find(|entry| entry.log_id.index == index))
    }

    /// Whether the log contains the entry `id`, or has purged it.
    pub fn holds(&self, id: EntryId) -> io::Result<bool> {
        let cached = self.cached();
        let is_purged = cached.purged.is_some_and(|purged| id.index < purged.index || id == purged);
        Ok(is_purged || cached.entries.id_at(id.index)? == Some(id))
    }

    /// If the log ends before the index of the `committed` entry, the index of its first entry with a
    /// later term. Terms never decrease along a log, so no leader has that entry.
    pub(crate) fn first_overruled(&self, committed: EntryId) -> io::Result<Option<u64>> {
        let cached = self.cached();
        let last = cached.last().filter(|last| last.index < committed.index);
        let mut first = None;
        for index in (0..last.map_or(0, |last| last.index + 1)).rev() {
            if cached.entries.id_at(index)? < Some(committed) {
                break;
            }
            first = Some(index);
        }
        Ok(first)
    }

    fn observe(&self, step: Step<'_>) {
        Observer::show(self.observer.as_ref(), step);
    }

    fn cached(&self) -> MutexGuard<'_, Cached> {
        self.cached.lock()
    }
}

impl<E: Env> RaftLogReader<TypeConfig<E>> for LogStore<E> {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<LogEntry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.cached().entries.read(&range, usize::MAX)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Ballot>> {
        Ok(self.cached().vote)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<LogEntry>> {
        let bytes_max = if buggify!("an append has few bytes") { 256 } else { APPEND_BYTES_MAX };
        self.cached().entries.read(&(start..end), bytes_max)
    }
}

impl<E: Env> RaftLogStorage<TypeConfig<E>> for LogStore<E> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig<E>>> {
        let cached = self.cached();
        Ok(LogState { last_purged_log_id: cached.purged, last_log_id: cached.last() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Ballot) -> io::Result<()> {
        self.writer.save_vote(*vote).await?;
        // Readers see a vote only after it is durable: openraft answers from this value.
        self.cached().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<EntryId>) -> io::Result<()> {
        if let Some(committed) = committed {
            self.cached().committed = Some(committed);
            self.observe(Step::Committed(committed));
            self.writer.note_committed(committed);
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<EntryId>> {
        let cached = self.cached();
        // The commit point is written with the next record, while some of its entries may still be
        // queued for a later record. After a crash, the commit point can therefore lie beyond the
        // log's end.
        Ok(cached.committed.min(cached.last()))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig<E>>) -> io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<_> = entries.into_iter().collect();
        self.observe(Step::Appended(&entries));
        let encoded: Vec<_> = entries.iter().map(wire::encode).collect();
        // The journal's thread gets its own copy, in one allocation for all entries.
        let mut copy = Bytes::from(encoded.concat());
        let mut written = Vec::with_capacity(entries.len());
        {
            let mut cached = self.cached();
            for (entry, bytes) in entries.into_iter().zip(encoded) {
                let index = entry.log_id.index();
                let expected = cached.last().map_or(0, |last| last.index() + 1);
                assert_eq!(index, expected, "openraft must append entries without gaps");
                self.appended.record(bytes.len());
                written.push((entry.log_id, copy.split_to(bytes.len())));
                cached.entries.push(entry, bytes.into());
            }
        }
        self.writer.append(written, callback).await
    }

    async fn truncate_after(&mut self, last: Option<EntryId>) -> io::Result<()> {
        let from = last.map_or(0, |last| last.index() + 1);
        {
            let mut cached = self.cached();
            // `guard` refuses such a request before Raft sees it. This check is the last line of
            // defence.
            if let Some(committed) = cached.committed.max(cached.purged)
                && from <= committed.index
            {
                let breach = Breach::Truncation { from, committed: TermIndex::of(committed) };
                self.breaches.report(&breach);
                return Err(io::Error::other(breach));
            }
            cached.entries.truncate_from(from)?;
        }
        self.observe(Step::Truncated(from));
        self.writer.truncate_from(from).await
    }

    async fn purge(&mut self, upto: EntryId) -> io::Result<()> {
        {
            let mut cached = self.cached();
            cached.entries.forget_below(upto.index() + 1);
            cached.purged = cached.purged.max(Some(upto));
        }
        self.observe(Step::Purged(upto));
        self.writer.purge(upto).await
    }
}

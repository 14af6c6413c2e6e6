//! A log that has been recovered from the disk but not yet handed to Raft.

use std::io;

use super::journal::{Journal, JournalEnv, Secret, file_name};
use super::replay::Replay;
use super::store::LogStore;
use super::writer::Writer;
use crate::env::{Env, rt};
use crate::raft::observe::{Observer, Recovered};
use crate::raft::open_error::OpenError;
use crate::raft::open_files::OpenFile;
use crate::raft::types::EntryId;

/// A log that was read from the disk.
pub(crate) struct OpenLog<E: Env> {
    journal: Journal<OpenFile<E::Disk>>,
    replay: Replay,
}

impl<E: Env> OpenLog<E> {
    /// Reads the log from the files that `open_file` opens by name.
    pub(crate) fn open(
        open_file: impl Fn(&str) -> io::Result<OpenFile<E::Disk>> + Send + Sync + 'static,
        secret: Secret,
        segment_bytes: u64,
    ) -> Result<Self, OpenError> {
        let begun = rt::now::<E>();
        let env = JournalEnv {
            open: Box::new(move |n| open_file(&file_name(n))),
            clock: Box::new(move || rt::now::<E>() - begun),
        };
        let (journal, replay) = Journal::open(env, secret, segment_bytes)?;
        Ok(Self { journal, replay })
    }

    /// Whether the log has never been written to.
    pub(crate) fn is_new(&self) -> bool {
        self.journal.is_new()
    }

    /// Writes an empty record. After this, the log is no longer [new](Self::is_new).
    pub(crate) fn create(&mut self) -> io::Result<()> {
        self.journal.write(&[]).map(drop)
    }

    pub(crate) fn has_no_vote(&self) -> bool {
        self.replay.head.vote.is_none()
    }

    /// The last purged entry.
    pub(crate) fn purged(&self) -> Option<EntryId> {
        self.replay.head.purged
    }

    /// The content of the log, for an observer. `snapshot` is the last entry in the node's
    /// snapshot.
    pub(crate) fn recovered(&self, snapshot: Option<EntryId>) -> io::Result<Recovered> {
        let Replay { head, entries, .. } = &self.replay;
        let entries = entries.read(&.., usize::MAX)?;
        let (vote, committed, purged) = (head.vote, head.committed, head.purged);
        Ok(Recovered { vote, committed, purged, entries, snapshot })
    }

    /// Starts the writer on `worker`, and returns the log for openraft.
    pub(crate) fn into_store(self, worker: E::Worker, observer: Option<Observer>) -> LogStore<E> {
        let writer = Writer::new(worker, self.journal, observer.clone());
        LogStore::new(self.replay, writer, observer)
    }
}

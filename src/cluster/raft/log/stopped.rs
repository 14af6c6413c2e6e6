//! The log of a stopped node, for the tools of operators.

use std::io;
use std::time::Duration;

use redb::StorageBackend;

use super::journal::{Journal, JournalEnv, Secret, file_name};
use super::replay::{Head, Op, Replay};
use crate::raft::config::LOG_SEGMENT_BYTES;
use crate::raft::observe::Recovered;
use crate::raft::open_error::OpenError;
use crate::raft::results::{Note, StoredResults};
use crate::raft::types::{Ballot, EntryId, LogEntry};
use crate::raft::wire;

/// A log without a Raft instance.
pub(crate) struct StoppedLog<D> {
    journal: Journal<D>,
    replay: Replay,
}

impl<D: StorageBackend> StoppedLog<D> {
    /// Reads the log from the files that `open_file` opens by name.
    pub(crate) fn open(
        open_file: impl Fn(&str) -> io::Result<D> + Send + Sync + 'static,
        secret: Secret,
    ) -> Result<Self, OpenError> {
        let open = Box::new(move |n| open_file(&file_name(n)));
        let env = JournalEnv { open, clock: Box::new(|| Duration::ZERO) };
        let (journal, replay) = Journal::open(env, secret, LOG_SEGMENT_BYTES)?;
        Ok(Self { journal, replay })
    }

    /// Whether the log has never been written to.
    pub(crate) fn is_new(&self) -> bool {
        self.journal.is_new()
    }

    /// The content of the log. `snapshot` is the last entry in the node's snapshot.
    pub(crate) fn recovered(&self, snapshot: Option<EntryId>) -> io::Result<Recovered> {
        let Head { vote, committed, purged, .. } = self.replay.head;
        let entries = self.replay.entries.read(&.., usize::MAX)?;
        Ok(Recovered { vote, committed, purged, entries, snapshot })
    }

    pub(crate) const fn results(&self) -> &StoredResults {
        &self.replay.results
    }

    /// Lets the next program have other results. A journal without results keeps its format.
    pub(crate) fn accept(mut self) -> io::Result<()> {
        if self.results().last() == 0 {
            return Ok(());
        }
        self.journal.write(&[Op::Notes(vec![Note::Accept])]).map(drop)
    }

    /// Drops the entries up to `end`, which the snapshot must contain.
    pub(crate) fn purge(mut self, end: EntryId) -> io::Result<()> {
        self.journal.write(&[Op::Purge(end)]).map(drop)
    }

    /// Appends `entries` and commits them, in one record. If `snapshot` is given, it replaces all
    /// earlier entries.
    pub(crate) fn commit(
        mut self,
        snapshot: Option<EntryId>,
        vote: Ballot,
        entries: &[LogEntry],
    ) -> io::Result<()> {
        let mut ops = vec![Op::Vote(vote)];
        if let Some(end) = snapshot {
            ops.extend([Op::TruncateFrom(end.index + 1), Op::Purge(end)]);
        }
        ops.extend(entries.iter().map(|entry| Op::Append(wire::encode(entry).into())));
        ops.extend(entries.last().map(|last| Op::Committed(last.log_id)));
        // The new cluster has no majority from which this node could differ.
        ops.extend(self.results().differs.map(|_| Op::Notes(vec![Note::Differs(None)])));
        self.journal.write(&ops).map(drop)
    }
}

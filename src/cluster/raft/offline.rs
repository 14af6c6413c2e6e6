//! Reads and rewrites the directory of a stopped node. [`recovery`](crate::recovery) is the public
//! interface.
//!
//! A restore and a recovery end in the same way. They append two entries in a new term, and commit
//! them: a membership with this node alone, and [`Label::Resume`]. Then they give the directory a
//! new cluster id, a new directory id and an [`Origin`]. Neither decodes the machine's state.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use redb::{Database, StorageBackend};
use uuid::Uuid;
use yakt_base::machine::command::Label;
use yakt_base::machine::{Proposal, Timestamp};

use super::backup::{self, Header};
use super::database::{
    self, CLAIMED_NAME, FILE_NAME, Identity, Origin, Safeguards, catch_panic, open_database,
};
use super::log::StoppedLog;
use super::memory_file::MemoryFile;
use super::observe::Recovered;
use super::open_error::OpenError;
use super::results::StoredResults;
use super::storage::check_no_gap;
use super::types::{
    Ballot, EntryId, LogEntry, Membership, Payload, Peer, SharedProposal, SnapshotMeta, Term,
};
use crate::env::Env;

/// The files in which a node saves its state while the members differ. It writes them in turn, so a
/// crash leaves one whole. Each is a backup.
pub(crate) const SAVED_NAMES: [&str; 2] = ["yakt.saved.0", "yakt.saved.1"];

/// The content of one of the [`SAVED_NAMES`].
pub(crate) struct SavedState {
    pub(crate) name: &'static str,
    pub(crate) header: Header,
    pub(crate) state: Bytes,
}

/// The data of a stopped node.
pub(crate) struct Contents {
    pub(crate) identity: Identity,
    pub(crate) origin: Option<Origin>,
    pub(crate) safeguards: Safeguards,
    pub(crate) is_condemned: bool,
    pub(crate) snapshot: Option<(SnapshotMeta, Bytes)>,
    pub(crate) log: Recovered,
    pub(crate) results: StoredResults,
}

impl Contents {
    /// The entries that follow the snapshot. If the node stopped while it installed the snapshot, the
    /// log may end earlier, or belong to a deposed leader. Raft then discards the log, too.
    pub(crate) fn entries(&self) -> &[LogEntry] {
        let Some(end) = self.log.snapshot.filter(|end| Some(*end) > self.log.purged) else {
            return &self.log.entries;
        };
        let place = self.log.entries.iter().position(|entry| entry.log_id == end);
        place.map_or(&[], |place| &self.log.entries[place + 1..])
    }

    /// The last entry of the log or of the snapshot.
    pub(crate) fn last(&self) -> Option<EntryId> {
        self.entries().last().map(|entry| entry.log_id).or(self.log.snapshot)
    }
}

/// The values that a new cluster needs from its environment.
#[derive(Clone, Copy)]
pub(crate) struct Fresh {
    pub(crate) identity: Identity,
    pub(crate) secret: u64,
    pub(crate) clock: Timestamp,
    pub(crate) safeguards: Safeguards,
}

/// A data directory. Its methods block on the disk.
#[derive(Clone)]
pub(crate) struct Directory<E> {
    env: E,
    path: PathBuf,
}

impl<E: Env> Directory<E> {
    pub(crate) fn new(env: &E, path: &Path) -> Self {
        Self { env: env.clone(), path: path.to_owned() }
    }

    /// Verifies the directory, and returns its data. `None` if it belongs to no node. Works on a
    /// copy in memory, because opening the files repairs what a crash has left.
    pub(crate) fn read(&self) -> Result<Option<Contents>, OpenError> {
        // This lock keeps a node from starting meanwhile.
        let disk = self.env.open_existing_disk(&self.path, FILE_NAME)?;
        let claimed = self.copy(CLAIMED_NAME)?;
        let is_condemned = !database::is_restoring(&claimed)? && database::is_condemned(&claimed)?;
        if is_condemned {
            claimed.set_len(1)?;
        }
        let file = copy_of(disk.as_ref())?;
        let (database, identity, secret) = catch_panic(|| open_database(file, &claimed, 0))??;
        let Some(identity) = identity else { return Ok(None) };
        let snapshot = catch_panic(|| database::read_snapshot(&database))??;
        let this = self.clone();
        let log = StoppedLog::open(move |name| this.copy(name), secret)?;
        if log.is_new() {
            return Err(OpenError::missing_log());
        }
        let results = log.results().clone();
        let log = log.recovered(snapshot.as_ref().and_then(|(meta, _)| meta.last_log_id))?;
        check_no_gap(log.snapshot, log.purged)?;
        let (origin, safeguards) = (Origin::read(&database)?, Safeguards::read(&database)?);
        Ok(Some(Contents { identity, origin, safeguards, is_condemned, snapshot, log, results }))
    }

    /// The newest whole saved state that the log of `contents` continues.
    pub(crate) fn saved_state(&self, contents: &Contents) -> io::Result<Option<SavedState>> {
        let mut newest: Option<SavedState> = None;
        for name in SAVED_NAMES {
            let bytes = bytes_of(self.env.open_existing_disk(&self.path, name)?.as_ref())?;
            // The file is missing, or a crash has torn it.
            let Ok((header, state)) = backup::decode(&bytes.into()) else { continue };
            if header.cluster == contents.identity.cluster
                && contents.entries().iter().any(|entry| entry.log_id == header.last)
                && newest.as_ref().is_none_or(|other| other.header.last < header.last)
            {
                newest = Some(SavedState { name, header, state });
            }
        }
        Ok(newest)
    }

    /// Makes `saved` the snapshot, and drops the entries in it. A joining node would replay them to
    /// another state.
    pub(crate) fn adopt(&self, saved: &SavedState) -> Result<(), OpenError> {
        let (disk, mark) = (self.open(FILE_NAME)?, MemoryFile::from(vec![0]));
        let (database, _, secret) = catch_panic(|| open_database(disk, &mark, 0))??;
        let last_log_id = Some(saved.header.last);
        let last_membership = Membership::new(last_log_id, saved.header.members.clone());
        let meta = SnapshotMeta { last_log_id, last_membership };
        database::write_snapshot(&database, meta, &saved.state)?;
        let this = self.clone();
        Ok(StoppedLog::open(move |name| this.open(name), secret)?.purge(saved.header.last)?)
    }

    fn copy(&self, name: &str) -> io::Result<MemoryFile> {
        copy_of(self.env.open_existing_disk(&self.path, name)?.as_ref())
    }

    /// Whether a restore may write here: the directory has no data, or only that of an interrupted
    /// restore.
    pub(crate) fn is_free(&self) -> Result<bool, OpenError> {
        match self.read() {
            Ok(contents) => Ok(contents.is_none()),
            Err(OpenError::Unfinished) => Ok(true),
            Err(error @ (OpenError::Io(_) | OpenError::InUse)) => Err(error),
            Err(_) => Ok(false),
        }
    }

    /// Writes a new cluster with the state `snapshot`, which ends at `last`, into a directory that
    /// [is free](Self::is_free). Without a `permanent_id`, a tick replaces [`Label::Resume`].
    pub(crate) fn restore(
        &self,
        (last, snapshot): (EntryId, &[u8]),
        permanent_id: Option<Uuid>,
        fresh: Fresh,
        origin: &Origin,
    ) -> Result<(), OpenError> {
        let (disk, claimed) = (self.open(FILE_NAME)?, self.open(CLAIMED_NAME)?);
        database::mark_restoring(&claimed)?;
        // The new database has a new secret, so the log of an earlier attempt is ignored.
        disk.set_len(0)?;
        disk.sync_data()?;
        let (database, _, secret) = open_database(disk, &MemoryFile::default(), fresh.secret)?;
        // The former members are left out, so that Raft never calls them.
        let meta = SnapshotMeta { last_log_id: Some(last), last_membership: alone(last, fresh)? };
        database::write_snapshot(&database, meta, snapshot)?;
        origin.write(&database)?;
        let end = End { last, term: last.leader_id.term, is_snapshot: true };
        self.resume((&database, secret), &claimed, end, permanent_id, fresh)
    }

    /// Makes the node with `contents` the only member of a new cluster. After an interruption, the
    /// node cannot win an election, and this can be repeated.
    pub(crate) fn recover(
        &self,
        contents: &Contents,
        last: EntryId,
        fresh: Fresh,
        origin: &Origin,
    ) -> Result<(), OpenError> {
        let (disk, claimed) = (self.open(FILE_NAME)?, self.open(CLAIMED_NAME)?);
        let mark = MemoryFile::from(vec![0]);
        let (database, _, secret) = catch_panic(|| open_database(disk, &mark, fresh.secret))??;
        // The origin comes first, so that a repeated recovery still finds the former members.
        origin.write(&database)?;
        let voted = contents.log.vote.map_or(0, |vote| vote.leader_id.term);
        let is_snapshot = contents.log.snapshot == Some(last);
        let end = End { last, term: voted.max(last.leader_id.term), is_snapshot };
        self.resume((&database, secret), &claimed, end, Some(contents.identity.cluster), fresh)
    }

    /// Forgets the results that the node has stored.
    pub(crate) fn accept(&self) -> Result<(), OpenError> {
        let (disk, claimed) = (self.open(FILE_NAME)?, self.copy(CLAIMED_NAME)?);
        let (_locked, _, secret) = catch_panic(|| open_database(disk, &claimed, 0))??;
        let this = self.clone();
        Ok(StoppedLog::open(move |name| this.open(name), secret)?.accept()?)
    }

    fn open(&self, name: &str) -> io::Result<E::Disk> {
        self.env.open_disk(&self.path, name)
    }

    fn resume(
        &self,
        (database, secret): (&Database, u64),
        claimed: &E::Disk,
        end: End,
        permanent_id: Option<Uuid>,
        fresh: Fresh,
    ) -> Result<(), OpenError> {
        fresh.safeguards.write(database)?;
        let (term, index) = (end.term + 1, end.last.index);
        let command = permanent_id.map(|permanent_id| Label::Resume { permanent_id }.encode());
        let resume = SharedProposal(Proposal { clock: fresh.clock, key: None, command }.into());
        let members = alone(end.last, fresh)?.membership().clone();
        let entries = [(1, Payload::Membership(members)), (2, Payload::Normal(resume))].map(
            |(step, payload)| LogEntry {
                log_id: EntryId::new_term_index(term, index + step),
                payload,
            },
        );
        let this = self.clone();
        let log = StoppedLog::open(move |name| this.open(name), secret)?;
        let vote = Ballot::new(term, fresh.identity.node);
        log.commit(end.is_snapshot.then_some(end.last), vote, &entries)?;
        // The identity comes last. Until then, a repeated recovery finds the former cluster's id.
        Ok(database::claim(database, claimed, &fresh.identity)?)
    }
}

/// The end of the data that a new cluster takes over.
#[derive(Clone, Copy)]
struct End {
    last: EntryId,
    /// The latest term that the former cluster is known to have had.
    term: Term,
    /// Whether `last` ends the snapshot, so that the log has no entries to keep.
    is_snapshot: bool,
}

/// A membership with one voter. It has no address, so the node commits its own at its first start.
fn alone(at: EntryId, fresh: Fresh) -> io::Result<Membership> {
    let Identity { node, directory, .. } = fresh.identity;
    let peer = Peer { raft: String::new(), http: String::new(), directory };
    let members = openraft::Membership::new(vec![[node].into()], BTreeMap::from([(node, peer)]));
    Ok(Membership::new(Some(at), members.map_err(io::Error::other)?))
}

fn copy_of(disk: Option<&impl StorageBackend>) -> io::Result<MemoryFile> {
    bytes_of(disk).map(MemoryFile::from)
}

fn bytes_of(disk: Option<&impl StorageBackend>) -> io::Result<Vec<u8>> {
    let Some(disk) = disk else { return Ok(Vec::new()) };
    let mut bytes = vec![0; usize::try_from(disk.len()?).map_err(io::Error::other)?];
    disk.read(0, &mut bytes)?;
    Ok(bytes)
}

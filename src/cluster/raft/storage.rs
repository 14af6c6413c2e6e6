//! The data directory of a node: a log (`raft/log`) and a database (`raft/database`).
//!
//! | files | content |
//! |---|---|
//! | `yakt.log.0`, `yakt.log.1`, … | the log: entries, the vote, the commit point |
//! | [`FILE_NAME`] | the database: the node's identity and its latest snapshot |
//! | [`CLAIMED_NAME`] | a mark: whether the directory belongs to a node, and may be used |
//!
//! - [`Store::open`] checks all files before the node uses any of them. It refuses damaged files,
//!   files of a newer format and directories of other nodes, and leaves their data unchanged.
//! - The log and the snapshots are in separate files, so that a large snapshot does not delay the
//!   log. Raft purges log entries only after a saved snapshot contains them.
//! - The state machine's state is not stored. At startup, it is rebuilt from the snapshot and the
//!   log.

use std::io;
use std::path::Path;
use std::sync::Arc;

use redb::Database;

use super::database::{self, check_and_find_snapshot_end, claim, open_database};
pub use super::database::{CLAIMED_NAME, FILE_NAME, Identity, Rows, SnapshotData, SnapshotStore};
pub(crate) use super::database::{Origin, OriginStore, SafeguardStore, Safeguards};
pub use super::log::LogStore;
use super::log::OpenLog;
use super::observe::{Observer, Step};
pub use super::open_error::OpenError;
pub use super::open_files::{OpenFile, OpenFiles};
use super::types::{EntryId, NodeId};
use crate::env::{Env, rt};

/// An open data directory.
pub struct Store<E: Env> {
    env: E,
    database: Arc<Database>,
    log: OpenLog<E>,
    claimed: Arc<OpenFile<E::Disk>>,
    identity: Option<Identity>,
    origin: Option<Origin>,
    safeguards: Safeguards,
}

impl<E: Env> Store<E> {
    /// Opens `dir` for `node`, and creates the directory if it does not exist. Each file of the log
    /// grows to about `log_segment_bytes`. `files` tracks every file that is opened.
    ///
    /// After an error, the directory contains the same data as before. Its bytes may differ: redb
    /// repairs the database after a crash, and marks the file as checked.
    pub async fn open(
        env: E,
        dir: &Path,
        node: NodeId,
        log_segment_bytes: u64,
        files: &OpenFiles,
    ) -> Result<Self, OpenError> {
        let (disks, parent) = (env.clone(), dir.to_owned());
        let open = files.adding(move |name| disks.open_disk(&parent, name));
        let disk = open(FILE_NAME)?;
        let claimed = Arc::new(open(CLAIMED_NAME)?);
        let (mark, fresh) = (Arc::clone(&claimed), rt::random::<E>());
        let opened = env.urgent(move || {
            let (database, identity, secret) =
                database::catch_panic(|| open_database(disk, &*mark, fresh)).flatten()?;
            let mut log = OpenLog::<E>::open(open, secret, log_segment_bytes)?;
            match (log.is_new(), identity) {
                (true, Some(_)) => return Err(OpenError::missing_log()),
                // The log is created before the directory is assigned to a node. A directory with
                // an identity but without a log is therefore damaged.
                (true, None) => log.create()?,
                (false, _) => {}
            }
            let rows = (Origin::read(&database)?, Safeguards::read(&database)?);
            Ok((database, identity, rows, log))
        });
        let (database, identity, (origin, safeguards), log) = opened.await??;
        if let Some(identity) = identity
            && identity.node != node
        {
            return Err(OpenError::OtherNode { found: identity.node, asked: node });
        }
        Ok(Self { env, database: Arc::new(database), log, claimed, identity, origin, safeguards })
    }

    /// The node that the directory belongs to, or `None` for a new directory.
    pub fn identity(&self) -> Option<Identity> {
        self.identity
    }

    /// The security that the directory remembered when it was opened, and the way to change it.
    pub(crate) fn safeguards(&self) -> (Safeguards, SafeguardStore) {
        (self.safeguards, SafeguardStore::new(&self.database))
    }

    /// Whether the directory has never taken part in an election, so that it has no data.
    pub(crate) fn is_unused(&self) -> bool {
        self.log.has_no_vote()
    }

    pub(crate) fn origin(&self) -> OriginStore {
        let is_own = |origin: &Origin| self.identity.is_some_and(|it| it.cluster == origin.cluster);
        OriginStore::new(&self.database, self.origin.clone().filter(is_own))
    }

    /// Assigns a new directory to the node that `identity` describes.
    ///
    /// # Panics
    ///
    /// When the directory belongs to a node already.
    pub async fn claim(&mut self, identity: Identity) -> io::Result<()> {
        assert!(self.identity.is_none(), "the directory already belongs to a node");
        let (database, claimed) = (Arc::clone(&self.database), Arc::clone(&self.claimed));
        self.env.urgent(move || claim(&database, &*claimed, &identity)).await??;
        self.identity = Some(identity);
        Ok(())
    }

    /// Starts the log's writer, and returns the log and the snapshots. A snapshot is stored as
    /// database rows. Each row fills one page of `snapshot_page_bytes`, which should be a power of
    /// two.
    ///
    /// # Errors
    ///
    /// When the disk fails, or entries are missing between the snapshot and the log.
    pub async fn into_parts(
        self,
        observer: Option<Observer>,
        snapshot_page_bytes: usize,
    ) -> Result<(LogStore<E>, SnapshotStore<E>), OpenError> {
        let database = Arc::clone(&self.database);
        let find =
            move || database::catch_panic(|| check_and_find_snapshot_end(&database)).flatten();
        let snapshot = self.env.urgent(find).await??;
        check_no_gap(snapshot, self.log.purged())?;
        if observer.is_some() {
            let recovered = self.log.recovered(snapshot)?;
            Observer::show(observer.as_ref(), Step::Recovered(&recovered));
        }
        let log = self.log.into_store(self.env.worker("yakt-journal")?, observer.clone());
        let snapshots = SnapshotStore::new(self.env, self.database, observer, snapshot_page_bytes);
        Ok((log, snapshots))
    }
}

/// Marks the directory `dir`, so that nodes refuse to start on it.
pub(crate) async fn condemn<E: Env>(env: &E, dir: &Path, files: &OpenFiles) -> io::Result<()> {
    let (disks, parent) = (env.clone(), dir.to_owned());
    let open = files.adding(move |name| disks.open_disk(&parent, name));
    env.blocking(move || database::condemn(&open(CLAIMED_NAME)?)).await?
}

/// Checks that no entry is missing between the snapshot and the log. Raft purges only entries that
/// a saved snapshot contains. If the snapshot ends before the purge point, the latest snapshot was
/// lost. This happens if the last commit of redb is damaged: redb mistakes it for a torn write, and
/// returns to the previous commit.
pub(super) fn check_no_gap(
    snapshot: Option<EntryId>,
    purged: Option<EntryId>,
) -> Result<(), OpenError> {
    let index = |id: Option<EntryId>| id.map(|id| id.index());
    if index(snapshot) >= index(purged) {
        return Ok(());
    }
    let count = |id| index(id).map_or(0, |index| index + 1);
    Err(OpenError::Corrupt(format!(
        "entries are missing: the log has purged {} entries, but the snapshot contains only {}",
        count(purged),
        count(snapshot)
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entries are missing after these events:
    ///
    /// 1. The last commit of the database is corrupted, and redb returns to the previous commit.
    /// 2. The snapshot in that commit ends before the first entry of the log.
    #[test]
    fn a_snapshot_older_than_the_purge_point_is_refused() {
        let id = |index| Some(EntryId::new_term_index(1, index));
        for (snapshot, purged) in [(None, id(0)), (id(3), id(4))] {
            let checked = check_no_gap(snapshot, purged);
            assert!(matches!(checked, Err(OpenError::Corrupt(_))), "{checked:?}");
        }
        for (snapshot, purged) in [(None, None), (id(0), None), (id(4), id(4)), (id(5), id(4))] {
            check_no_gap(snapshot, purged).expect("whole");
        }
    }
}

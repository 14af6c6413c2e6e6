//! Opens the database, or refuses it.

use std::io;

use redb::{
    Database, DatabaseError, ReadableDatabase, StorageBackend, TableHandle, UntypedTableHandle,
};
use yakt_base::codec;
use yakt_base::probe::buggify;

use super::errors::open_error;
use super::identity::{Identity, is_condemned, is_restoring, mark_claimed};
use super::meta::{KEY_IDENTITY, KEY_SECRET, META, get, put};
use super::rows::SNAPSHOT;
use crate::raft::config::RaftOptions;
use crate::raft::open_error::OpenError;
use crate::raft::progress::Progress;

/// The name of the database in the data directory.
pub const FILE_NAME: &str = "yakt.redb";

/// The name of a marker file. Its length encodes the state of the directory:
///
/// | bytes | meaning |
/// |---|---|
/// | 0 | the directory is new |
/// | 1 | it belongs to a node, so a database that is missing or empty is refused as damaged |
/// | 2 | it lacks acknowledged entries, so it is refused: see [`OpenError::Condemned`] |
/// | 3 | a restore was interrupted, so it is refused: see [`OpenError::Unfinished`] |
pub const CLAIMED_NAME: &str = "yakt.claimed";

/// The table that held the log before the journal existed.
const FORMER_LOG_TABLE: &str = "log";

/// Bytes that [`rewrite`] reads and writes in one step.
const REWRITE_BYTES: usize = 1 << 20;

/// Size of redb's cache, in bytes: three pages that each hold one row of a snapshot. redb uses half
/// of the cache for pages that it will write, so one such page fits. With a smaller cache, redb
/// would write the page early, and read it again to compute its checksum. The other half holds the
/// previous row, which redb reads when it writes the next one.
const CACHE_BYTES: usize = 3 * RaftOptions::DEFAULT.snapshot_page_bytes();

/// Opens the database on `disk`, and creates it if the file is new. Returns the database, the
/// identity in it, and the directory's secret, which seeds the log's checksums. A new directory
/// receives the secret `fresh`.
pub(crate) fn open_database(
    disk: impl StorageBackend,
    claimed: &impl StorageBackend,
    fresh: u64,
) -> Result<(Database, Option<Identity>, u64), OpenError> {
    if is_restoring(claimed)? {
        return Err(OpenError::Unfinished);
    }
    if is_condemned(claimed)? {
        return Err(OpenError::Condemned);
    }
    rewrite(&disk)?;
    forget_unfinished_creation(&disk, claimed)?;
    let database = Database::builder()
        .set_cache_size(CACHE_BYTES)
        // By default redb trusts a file that was closed cleanly. It then panics on damage, or
        // accepts the damage.
        .set_check_integrity_on_open(true)
        .create_with_backend(disk)
        .map_err(|error| match error {
            DatabaseError::DatabaseAlreadyOpen => OpenError::InUse,
            DatabaseError::UpgradeRequired(version) => {
                OpenError::Newer(format!("redb file format {version}"))
            }
            error => open_error(error),
        })?;
    // One transaction creates the tables and the secret. In an existing database it changes
    // nothing.
    let transaction = database.begin_write().map_err(open_error)?;
    let is_former_log = |table: UntypedTableHandle| table.name() == FORMER_LOG_TABLE;
    if transaction.list_tables().map_err(open_error)?.any(is_former_log) {
        return Err(OpenError::Corrupt("a build before 0.1.0 wrote the database".to_owned()));
    }
    let secret = {
        let mut meta = transaction.open_table(META).map_err(open_error)?;
        let known = get(&meta, KEY_SECRET)?;
        if known.is_none() {
            put(&mut meta, KEY_SECRET, codec::encode_versioned(&fresh))?;
        }
        known.unwrap_or(fresh)
    };
    transaction.open_table(SNAPSHOT).map_err(open_error)?;
    transaction.commit().map_err(open_error)?;

    let reading = database.begin_read().map_err(open_error)?;
    let identity = get(&reading.open_table(META).map_err(open_error)?, KEY_IDENTITY)?;
    match (identity.is_some(), claimed.len()? > 0) {
        // The power failed between the two writes of `claim`.
        (true, false) => mark_claimed(claimed)?,
        // `claim` writes the mark after the identity is durable, so the identity was lost later.
        (false, true) => {
            return Err(OpenError::Corrupt(
                "the database has no identity, although yakt.claimed says that it belongs to a node"
                    .to_owned(),
            ));
        }
        (true, true) | (false, false) => {}
    }
    Ok((database, identity, secret))
}

/// Empties a file whose creation redb did not finish. redb writes its magic number last, and
/// refuses a file without one. Without this function, a node that lost power during its first start
/// could never start again. Such a file contains no commit, unless the database belonged to a node
/// and was damaged later.
fn forget_unfinished_creation(
    disk: &impl StorageBackend,
    claimed: &impl StorageBackend,
) -> Result<(), OpenError> {
    let mut magic = [0; 4];
    let length = disk.len()?;
    if length >= magic.len() as u64 {
        disk.read(0, &mut magic)?;
    }
    if magic != [0; 4] {
        return Ok(());
    }
    if claimed.len()? > 0 {
        return Err(OpenError::Corrupt(
            "the database begins with zeros, although yakt.claimed says that it belongs to a node"
                .to_owned(),
        ));
    }
    if length >= magic.len() as u64 {
        disk.set_len(0)?;
        disk.sync_data()?;
    }
    Ok(())
}

/// Reads the whole file, writes the same bytes back and syncs them. After that, the disk holds the
/// bytes that a reader sees.
///
/// After a failed sync, the disk can differ from the data that reads return. The kernel marks the
/// unwritten pages as clean, but keeps their content in its cache (`PostgreSQL` learned this in
/// 2018). Without this function:
///
/// 1. The sync of a snapshot fails, and the node stops, as it must.
/// 2. Its supervisor starts it again. The node reads the snapshot from the kernel's cache, although
///    it is not on the disk. The node then purges the log entries that the snapshot covers.
/// 3. The power fails. The snapshot is gone, or half a commit has damaged the file.
///
/// A power loss during this function leaves a mixture of the cached and the stored bytes. The
/// failed commit itself may leave the same mixture, and redb recovers from it.
fn rewrite(disk: &impl StorageBackend) -> io::Result<()> {
    let length = disk.len()?;
    let step =
        if buggify!("a database is rewritten in small steps") { 60 << 10 } else { REWRITE_BYTES };
    let mut chunk = vec![0; step];
    let mut progress = Progress::begin("rewriting the database before its check", length);
    for offset in (0..length).step_by(step) {
        let bytes = usize::try_from(length - offset).unwrap_or(step).min(step);
        disk.read(offset, &mut chunk[..bytes])?;
        disk.write(offset, &chunk[..bytes])?;
        progress.advance(bytes);
    }
    disk.sync_data()
}

//! The bytes of a snapshot in the database, in rows of one page each.
//!
//! Every row has its own transaction. The last transaction also replaces the old snapshot with the
//! new one. A single transaction would sync a large snapshot in one step, and delay the syncs of
//! the log, which is on the same disk. In a measurement with single transactions, five nodes on one
//! machine saved 170 MB each, and writes paused for two thirds of a second.

use std::io;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use bytes::Bytes;
use redb::{
    AccessGuard, Database, Durability, ReadOnlyTable, ReadableDatabase, TableDefinition,
    WriteTransaction,
};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3Default;
use yakt_base::codec::{self, Encoded};

use super::errors::{catch_panic, io_error, open_error};
use super::meta::{self, KEY_SNAPSHOT, META, get, put};
use crate::raft::config::RaftOptions;
use crate::raft::open_error::OpenError;
use crate::raft::progress::Progress;
use crate::raft::types::{EntryId, SnapshotMeta};
use crate::raft::wire;

pub(super) const SNAPSHOT: TableDefinition<'_, u32, &[u8]> = TableDefinition::new("snapshot");

/// redb's overhead for a page with a single row, in bytes: a header, the row's number and the
/// position of the row's end.
///
/// The size of a page is a power of two. A row of exactly one mebibyte would take a page of two
/// mebibytes, and redb would clear, read, write and sync the whole page.
pub(super) const PAGE_OVERHEAD: usize = 12;

/// The first row number in the upper half of all row numbers. Successive snapshots alternate
/// between the lower and the upper half.
const HALF: u32 = 1 << 31;

/// The description of a saved snapshot, in the table `meta`.
#[derive(Serialize, Deserialize)]
struct Described {
    #[serde(with = "wire")]
    meta: SnapshotMeta,
    /// The number of the first row: 0 or `HALF`.
    first_row: u32,
    /// The xxh3 checksum of all rows. The node reads them long after redb has checked the file.
    checksum: u64,
}

/// Saves a snapshot, calling `write` to produce its rows. Does nothing if the present snapshot is
/// at least as recent. Returns whether the new snapshot was saved. Only one call may run at a time.
pub(super) fn save_snapshot(
    database: &Database,
    meta: SnapshotMeta,
    row_bytes: usize,
    write: impl FnOnce(&mut Rows<'_>) -> io::Result<()>,
) -> io::Result<bool> {
    let Some(mut rows) = begin_snapshot(database, &meta, row_bytes)? else { return Ok(false) };
    write(&mut rows)?;
    rows.end(meta)?;
    Ok(true)
}

/// Like [`save_snapshot`], but the snapshot replaces the present one only if `read` accepts it.
/// `bytes` are dropped first, and `read` gets them from the disk. So they are never in memory
/// together with their state.
pub(super) fn save_if_accepted<T, R>(
    database: &Database,
    meta: SnapshotMeta,
    row_bytes: usize,
    bytes: Bytes,
    read: impl FnOnce(Encoded<'_>) -> Result<T, R>,
) -> io::Result<(bool, Result<T, R>)> {
    let Some(mut rows) = begin_snapshot(database, &meta, row_bytes)? else {
        return Ok((false, read(Encoded::Whole(&bytes))));
    };
    let len = bytes.len() as u64;
    let mut progress = Progress::begin("saving the received snapshot", len);
    for row in bytes.chunks(row_bytes) {
        rows.push(row)?;
        progress.advance(row.len());
    }
    drop(bytes);
    rows.take_transaction()?.commit().map_err(io_error)?;
    let table = database.begin_read().map_err(io_error)?.open_table(SNAPSHOT).map_err(io_error)?;
    let written =
        Saved { table, rows: rows.first..rows.next, len, checksum: rows.checksum.digest() };
    let verdict = Arc::new(written).decode(read).map_err(io::Error::other)?;
    if verdict.is_ok() {
        rows.transaction = Some(begin(database)?);
        rows.end(meta)?;
    }
    Ok((verdict.is_ok(), verdict))
}

/// Empties the half for the next snapshot. `None` if the present snapshot is at least as recent.
fn begin_snapshot<'a>(
    database: &'a Database,
    meta: &SnapshotMeta,
    row_bytes: usize,
) -> io::Result<Option<Rows<'a>>> {
    let reading = database.begin_read().map_err(io_error)?.open_table(META).map_err(io_error)?;
    let present: Option<Described> = get(&reading, KEY_SNAPSHOT).map_err(io::Error::other)?;
    drop(reading);
    // While this snapshot was built, a newer one may have been installed, and the log purged up to
    // the newer one's end.
    if present.as_ref().is_some_and(|present| present.meta.last_log_id >= meta.last_log_id) {
        return Ok(None);
    }
    let first_row = present.map_or(0, |present| present.first_row ^ HALF);
    let transaction = begin(database)?;
    // An interrupted save may have left rows in this half.
    remove(&transaction, first_row)?;
    let checksum = Xxh3Default::new();
    let transaction = Some(transaction);
    Ok(Some(Rows { database, row_bytes, transaction, first: first_row, next: first_row, checksum }))
}

/// Writes the rows of a snapshot.
pub struct Rows<'a> {
    database: &'a Database,
    row_bytes: usize,
    /// The transaction with the last row. `None` after an error.
    transaction: Option<WriteTransaction>,
    first: u32,
    next: u32,
    checksum: Xxh3Default,
}

impl Rows<'_> {
    /// The length that every row except the last one should have.
    pub const fn row_bytes(&self) -> usize {
        self.row_bytes
    }

    /// Writes a row. On return, the rows before it are durable.
    pub fn push(&mut self, row: &[u8]) -> io::Result<()> {
        let mut transaction = self.take_transaction()?;
        if self.next > self.first {
            transaction.commit().map_err(io_error)?;
            transaction = begin(self.database)?;
        }
        let mut table = transaction.open_table(SNAPSHOT).map_err(io_error)?;
        table.insert(self.next, row).map_err(io_error)?;
        drop(table);
        self.checksum.update(row);
        self.next += 1;
        self.transaction = Some(transaction);
        Ok(())
    }

    /// Writes `bytes` in rows.
    pub fn push_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        bytes.chunks(self.row_bytes).try_for_each(|row| self.push(row))
    }

    fn take_transaction(&mut self) -> io::Result<WriteTransaction> {
        self.transaction.take().ok_or_else(|| io::Error::other("an earlier row was not written"))
    }

    /// Makes these rows the node's snapshot, and removes the previous one.
    fn end(mut self, meta: SnapshotMeta) -> io::Result<()> {
        let transaction = self.take_transaction()?;
        remove(&transaction, self.first ^ HALF)?;
        let described = Described { meta, first_row: self.first, checksum: self.checksum.digest() };
        let described = codec::encode_versioned(&described);
        put(&mut transaction.open_table(META).map_err(io_error)?, KEY_SNAPSHOT, described)?;
        transaction.commit().map_err(io_error)
    }
}

fn begin(database: &Database) -> io::Result<WriteTransaction> {
    let mut transaction = database.begin_write().map_err(io_error)?;
    transaction
        .set_durability(Durability::Immediate)
        .map_err(|error| io::Error::other(error.to_string()))?;
    Ok(transaction)
}

/// Removes all rows of the half that begins with `first_row`.
fn remove(transaction: &WriteTransaction, first_row: u32) -> io::Result<()> {
    let mut rows = transaction.open_table(SNAPSHOT).map_err(io_error)?;
    rows.retain_in(half(first_row), |_, _| false).map_err(io_error)
}

/// The row numbers of the half that begins with `first_row`.
const fn half(first_row: u32) -> RangeInclusive<u32> {
    first_row..=first_row | (HALF - 1)
}

/// The rows of a saved snapshot. They stay on the disk until this value is dropped, even if a newer
/// snapshot replaces them.
pub(super) struct Saved {
    table: ReadOnlyTable<u32, &'static [u8]>,
    rows: Range<u32>,
    len: u64,
    pub(super) checksum: u64,
}

impl Saved {
    pub(super) fn rows(&self) -> Range<u32> {
        self.rows.clone()
    }

    pub(super) const fn len(&self) -> u64 {
        self.len
    }

    pub(super) fn read(&self, row: u32) -> Result<Bytes, OpenError> {
        Ok(Bytes::copy_from_slice(self.row(row)?.value()))
    }

    fn row(&self, row: u32) -> Result<AccessGuard<'_, &'static [u8]>, OpenError> {
        let row = self.table.get(row).map_err(open_error)?;
        row.ok_or_else(|| corrupt("a row of the snapshot is missing"))
    }

    /// Reads all rows, and verifies their length and checksum.
    pub(super) fn check(&self) -> Result<(), OpenError> {
        let (mut found, mut len) = (Xxh3Default::new(), 0);
        let mut progress = Progress::begin("checking the snapshot", self.len);
        for row in self.rows() {
            let row = self.row(row)?;
            found.update(row.value());
            len += row.value().len() as u64;
            progress.advance(row.value().len());
        }
        if len != self.len {
            return Err(corrupt(&format!("the snapshot has {len} bytes, not {}", self.len)));
        }
        self.compare(found.digest())
    }

    /// Lets `read` see the bytes row by row. It gets the last row only if the checksum is correct.
    pub(super) fn decode<T, R>(
        self: Arc<Self>,
        read: impl FnOnce(Encoded<'_>) -> Result<T, R>,
    ) -> Result<Result<T, R>, OpenError> {
        let (saved, mut found) = (Arc::clone(&self), Xxh3Default::new());
        // A decoded state is compared with the bytes once more.
        let mut progress = Progress::begin("decoding the snapshot", self.len).twice();
        let row = move |number: u32| -> Result<Bytes, OpenError> {
            let row = saved.rows.start + number;
            let bytes = catch_panic(|| saved.read(row)).flatten()?;
            if number == 0 {
                found.reset();
            }
            found.update(&bytes);
            if row + 1 == saved.rows.end {
                saved.compare(found.digest())?;
            }
            progress.advance(bytes.len());
            Ok(bytes)
        };
        let verdict = Encoded::in_pieces(self.len, row, read)?;
        // A damaged row can end the decoding early. It must not pass for the data of another program.
        if verdict.is_err() {
            self.check()?;
        }
        Ok(verdict)
    }

    /// Compares the saved checksum with `found`, the checksum computed while reading the rows.
    pub(super) fn compare(&self, found: u64) -> Result<(), OpenError> {
        if found != self.checksum {
            return Err(corrupt("the snapshot does not match its checksum"));
        }
        Ok(())
    }
}

fn corrupt(what: &str) -> OpenError {
    OpenError::Corrupt(what.to_owned())
}

/// Finds the saved snapshot, and checks all of it.
pub(super) fn load_snapshot(
    database: &Database,
) -> Result<Option<(SnapshotMeta, Saved)>, OpenError> {
    let found = find_snapshot(database)?;
    if let Some((_, saved)) = &found {
        saved.check()?;
    }
    Ok(found)
}

/// Checks the table `meta` and the saved snapshot, and returns the snapshot.
pub(crate) fn read_snapshot(
    database: &Database,
) -> Result<Option<(SnapshotMeta, Bytes)>, OpenError> {
    check_and_find_snapshot_end(database)?;
    let Some((meta, saved)) = load_snapshot(database)? else { return Ok(None) };
    let rows = saved.rows().map(|row| saved.read(row)).collect::<Result<Vec<_>, _>>()?;
    Ok(Some((meta, rows.concat().into())))
}

/// Saves the snapshot `bytes` in a database that no node has opened.
pub(crate) fn write_snapshot(
    database: &Database,
    meta: SnapshotMeta,
    bytes: &[u8],
) -> io::Result<()> {
    let row_bytes = RaftOptions::DEFAULT.snapshot_page_bytes() - PAGE_OVERHEAD;
    save_snapshot(database, meta, row_bytes, |rows| rows.push_all(bytes)).map(drop)
}

pub(super) fn find_snapshot(
    database: &Database,
) -> Result<Option<(SnapshotMeta, Saved)>, OpenError> {
    let reading = database.begin_read().map_err(open_error)?;
    let meta = reading.open_table(META).map_err(open_error)?;
    let Some(Described { meta, first_row, checksum }) = get(&meta, KEY_SNAPSHOT)? else {
        return Ok(None);
    };
    let table = reading.open_table(SNAPSHOT).map_err(open_error)?;
    let mut rows = table.range(half(first_row)).map_err(open_error)?;
    let (end, len) = match (rows.next().transpose().map_err(open_error)?, rows.next_back()) {
        (None, _) => (first_row, 0),
        (Some((_, only)), None) => (first_row.saturating_add(1), only.value().len() as u64),
        (Some((_, first)), Some(last)) => {
            let (last, bytes) = last.map_err(open_error)?;
            let before = u64::from(last.value() - first_row) * first.value().len() as u64;
            (last.value().saturating_add(1), before + bytes.value().len() as u64)
        }
    };
    drop(rows);
    Ok(Some((meta, Saved { table, rows: first_row..end, len, checksum })))
}

/// Checks the table `meta`, and returns the last log entry in the saved snapshot.
pub(crate) fn check_and_find_snapshot_end(
    database: &Database,
) -> Result<Option<EntryId>, OpenError> {
    let reading = database.begin_read().map_err(open_error)?;
    let table = reading.open_table(META).map_err(open_error)?;
    meta::check(&table)?;
    Ok(get::<Described>(&table, KEY_SNAPSHOT)?.and_then(|saved| saved.meta.last_log_id))
}

#[cfg(test)]
mod tests {
    use super::super::tests::{begin_new, database_with};
    use super::*;

    #[test]
    fn a_row_fills_its_page() {
        const PAGE: usize = 64 << 10;
        let unused = |row_bytes: usize| {
            let database = database_with(10 * row_bytes, row_bytes);
            let stats = begin_new(&database).stats().unwrap();
            stats.fragmented_bytes()
        };
        // redb's own tables also leave some space unused.
        assert!(unused(PAGE - PAGE_OVERHEAD) < 2 * PAGE as u64);
        assert!(
            unused(PAGE - PAGE_OVERHEAD + 1) > 9 * PAGE as u64,
            "a larger row must not fit into the same page"
        );
    }
}

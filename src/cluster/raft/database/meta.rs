//! The table `meta`: single values by name, each with a [checksum](crate::raft::checksum).

use std::io;

use redb::{Database, ReadableDatabase, ReadableTable, Table, TableDefinition};
use serde::Serialize;
use serde::de::DeserializeOwned;
use yakt_base::codec;

use super::errors::{catch_panic, io_error, open_error};
use crate::raft::checksum;
use crate::raft::open_error::{OpenError, decode};

pub(super) const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");

pub(super) const KEY_IDENTITY: &str = "identity";
pub(super) const KEY_ORIGIN: &str = "origin";
pub(super) const KEY_SAFEGUARDS: &str = "safeguards";
pub(super) const KEY_SECRET: &str = "secret";
pub(super) const KEY_SNAPSHOT: &str = "snapshot";

/// Verifies the checksum of every row, even if the row's key is unknown. Otherwise a row with a
/// damaged key would count as absent.
pub(super) fn check(
    meta: &impl ReadableTable<&'static str, &'static [u8]>,
) -> Result<(), OpenError> {
    let mut found = 0;
    for row in meta.iter().map_err(open_error)? {
        let (key, row) = row.map_err(open_error)?;
        checksum::verify(key.value().as_bytes(), row.value(), key.value())?;
        found += 1;
    }
    let expected = meta.len().map_err(open_error)?;
    if expected == found {
        return Ok(());
    }
    Err(OpenError::Corrupt(format!("the table `meta` must have {expected} rows, but has {found}")))
}

pub(super) fn get<T: DeserializeOwned>(
    table: &impl ReadableTable<&'static str, &'static [u8]>,
    key: &'static str,
) -> Result<Option<T>, OpenError> {
    let Some(row) = table.get(key).map_err(open_error)? else {
        return Ok(None);
    };
    decode(checksum::verify(key.as_bytes(), row.value(), key)?, key).map(Some)
}

pub(super) fn put(
    table: &mut Table<'_, &'static str, &'static [u8]>,
    key: &'static str,
    bytes: Vec<u8>,
) -> io::Result<()> {
    let row = checksum::append(key.as_bytes(), bytes, 0);
    table.insert(key, row.as_slice()).map_err(io_error)?;
    Ok(())
}

/// Reads one row in a transaction of its own.
pub(super) fn read_row<T: DeserializeOwned>(
    database: &Database,
    key: &'static str,
) -> Result<Option<T>, OpenError> {
    catch_panic(|| {
        let reading = database.begin_read().map_err(open_error)?;
        get(&reading.open_table(META).map_err(open_error)?, key)
    })?
}

/// Writes one row in a transaction of its own.
pub(super) fn write_row(
    database: &Database,
    key: &'static str,
    value: &impl Serialize,
) -> Result<(), OpenError> {
    catch_panic(|| {
        let transaction = database.begin_write().map_err(open_error)?;
        let bytes = codec::encode_versioned(value);
        put(&mut transaction.open_table(META).map_err(open_error)?, key, bytes)?;
        transaction.commit().map_err(open_error)
    })?
}

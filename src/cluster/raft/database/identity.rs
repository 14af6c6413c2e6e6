//! The node that a data directory belongs to.

use std::io;

use redb::{Database, StorageBackend};
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use yakt_base::codec;

use super::errors::io_error;
use super::meta::{KEY_IDENTITY, META, put};
use crate::raft::types::NodeId;

/// The node that a data directory belongs to. The identity is written before the node first takes
/// part in a cluster. Only a recovery replaces it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub cluster: Uuid,
    pub node: NodeId,
    /// The directory itself: see [`Peer::directory`](crate::raft::Peer::directory).
    pub directory: Uuid,
    /// Whether the node created the cluster with this directory. Only a founder may start a new
    /// log. Otherwise, a joining node that lost its connection too early would create a second
    /// cluster with the same id.
    pub founder: bool,
}

/// Writes `identity` to the database, and then marks the database as claimed.
pub(crate) fn claim(
    database: &Database,
    claimed: &impl StorageBackend,
    identity: &Identity,
) -> io::Result<()> {
    let transaction = database.begin_write().map_err(io_error)?;
    let bytes = codec::encode_versioned(identity);
    put(&mut transaction.open_table(META).map_err(io_error)?, KEY_IDENTITY, bytes)?;
    transaction.commit().map_err(io_error)?;
    mark_claimed(claimed)
}

/// The marker file `yakt.claimed` has this length if the directory lacks acknowledged entries.
const CONDEMNED_BYTES: u64 = 2;

/// The marker file has this length until a restore is complete.
const RESTORING_BYTES: u64 = 3;

/// Records that a restore has begun. [`claim`] ends it.
pub(crate) fn mark_restoring(claimed: &impl StorageBackend) -> io::Result<()> {
    claimed.set_len(RESTORING_BYTES)?;
    claimed.sync_data()
}

/// Whether a restore has begun, but not ended.
pub(crate) fn is_restoring(claimed: &impl StorageBackend) -> io::Result<bool> {
    Ok(claimed.len()? == RESTORING_BYTES)
}

/// Records that the database belongs to a node. This mark is never removed.
pub(super) fn mark_claimed(claimed: &impl StorageBackend) -> io::Result<()> {
    claimed.set_len(1)?;
    claimed.sync_data()
}

/// Records that no node may use the directory any more.
pub(crate) fn condemn(claimed: &impl StorageBackend) -> io::Result<()> {
    claimed.set_len(CONDEMNED_BYTES)?;
    claimed.sync_data()
}

/// Whether [`condemn`] was called.
pub(crate) fn is_condemned(claimed: &impl StorageBackend) -> io::Result<bool> {
    Ok(claimed.len()? >= CONDEMNED_BYTES)
}

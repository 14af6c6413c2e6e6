//! The record that a restore or a recovery leaves in a directory.
//!
//! It is a row of the table `meta`, and no part of the replicated state. Release 0.3.0 ignores it.

use std::io;
use std::sync::{Arc, Weak};

use redb::Database;
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use yakt_base::machine::Timestamp;

use super::meta::{KEY_ORIGIN, read_row, write_row};
use crate::env::Env;
use crate::raft::open_error::OpenError;

/// The source of a cluster that was restored or recovered. All of its members store this.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// The cluster that this describes. A recovery by release 0.3.0 leaves the former one's record.
    pub(crate) cluster: Uuid,
    /// The clusters from which the data is known to come, the latest first.
    pub(crate) ancestors: Vec<Uuid>,
    /// The Raft addresses of their members.
    pub(crate) former_addrs: Vec<String>,
    /// Whether the data comes from a backup, and not from a survivor.
    pub(crate) is_restored: bool,
    /// The cluster time at which that data ends.
    pub(crate) data_until: Timestamp,
    /// The wall clock of the first node when the cluster first served.
    pub(crate) served_since: Option<Timestamp>,
    /// The cluster that serves in place of this one, and the Raft address of one of its nodes.
    pub(crate) lost_to: Option<(Uuid, String)>,
}

impl Origin {
    /// Largest length of each list. So the record fits into the request of a stranger.
    pub(crate) const LIST_MAX: usize = 16;

    pub(crate) fn read(database: &Database) -> Result<Option<Self>, OpenError> {
        read_row(database, KEY_ORIGIN)
    }

    pub(crate) fn write(&self, database: &Database) -> Result<(), OpenError> {
        write_row(database, KEY_ORIGIN, self)
    }
}

/// The [`Origin`] in the directory of a running node. It does not keep the directory open.
#[derive(Clone, Debug)]
pub(crate) struct OriginStore {
    /// The record at the node's start.
    pub(crate) found: Option<Origin>,
    database: Weak<Database>,
}

impl OriginStore {
    pub(crate) fn new(database: &Arc<Database>, found: Option<Origin>) -> Self {
        Self { found, database: Arc::downgrade(database) }
    }

    /// Replaces the record. On return, it is durable.
    pub(crate) async fn save<E: Env>(&self, env: &E, origin: Origin) -> Result<(), OpenError> {
        let database = self.database.upgrade();
        let database = database.ok_or_else(|| io::Error::other("the database is closed"))?;
        env.blocking(move || origin.write(&database)).await?
    }
}

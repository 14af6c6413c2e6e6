//! The security that a directory remembers.
//!
//! It is a row of the table `meta`, which release 0.5.0 ignores.

use std::io;
use std::sync::{Arc, Weak};

use redb::Database;
use serde::{Deserialize, Serialize};
use yakt_base::machine::tokens::Checks;

use super::meta::{KEY_SAFEGUARDS, read_row, write_row};
use crate::env::Env;
use crate::raft::open_error::OpenError;

/// The protection that the data in a directory or a backup has had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Safeguards {
    /// Whether its node has required TLS of other nodes.
    pub(crate) requires_tls: bool,
    /// Whether its node has made HTTP clients sign in.
    pub(crate) authenticates: bool,
    /// The checks of the cluster. A founder has them here before they are in the log.
    pub(crate) checks: Checks,
    /// Whether the tokens come from a restore or a recovery, and the log has not suspended them yet.
    pub(crate) suspends_tokens: bool,
}

impl Safeguards {
    pub(crate) fn read(database: &Database) -> Result<Self, OpenError> {
        read_row(database, KEY_SAFEGUARDS).map(Option::unwrap_or_default)
    }

    pub(crate) fn write(self, database: &Database) -> Result<(), OpenError> {
        write_row(database, KEY_SAFEGUARDS, &self)
    }

    /// Whether a start without security would open data that was closed.
    pub(crate) fn is_secured(self) -> bool {
        self.requires_tls || self.authenticates
    }
}

/// Writes the [`Safeguards`] of a running node. It does not keep the directory open.
#[derive(Clone, Debug)]
pub(crate) struct SafeguardStore(Weak<Database>);

impl SafeguardStore {
    pub(crate) fn new(database: &Arc<Database>) -> Self {
        Self(Arc::downgrade(database))
    }

    /// Replaces the row. On return, it is durable.
    pub(crate) async fn save<E: Env>(&self, env: &E, new: Safeguards) -> Result<(), OpenError> {
        let database =
            self.0.upgrade().ok_or_else(|| io::Error::other("the database is closed"))?;
        env.blocking(move || new.write(&database)).await?
    }
}

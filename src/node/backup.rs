//! Copies the state of a running cluster.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::OwnedSemaphorePermit;

use super::error::{BackupError, ReadError};
use super::member::Member;
use super::read::Consistency;
use super::timing::REQUEST_DEADLINE;
use crate::env::Env;
use crate::machine::Timestamp;
use crate::machine::examination::StateFlaw;
use crate::raft::backup::Header;

/// The bytes of a backup. They count towards [`BACKUPS_MAX`](super::BACKUPS_MAX) until they are dropped.
struct Held {
    bytes: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl<E: Env> Member<E> {
    /// See [`Node::backup`](super::Node::backup).
    pub(super) async fn backup(&self) -> Result<Bytes, BackupError> {
        let permit = Arc::clone(&self.shared.backups).try_acquire_owned();
        let permit = permit.map_err(|_| BackupError::Busy)?;
        // The time in the backup should be recent, also in an idle cluster.
        let read = self.serving()?.read_at(
            Consistency::Linearizable,
            REQUEST_DEADLINE,
            Timestamp::ZERO,
            &|_, _| true,
        );
        let image = self.shown(read.await?)?;
        if let Some(flaw @ StateFlaw::Clone { .. }) = &self.log.health().faults().flaw {
            return Err(BackupError::Failed(flaw.to_string()));
        }
        let members = image.membership().membership();
        let header = Header {
            cluster: self.identity.cluster,
            last: image.applied().ok_or(ReadError::Starting)?,
            members: members.clone(),
        };
        let encode = image.state().backup(header);
        drop(image);
        let bytes = self.setup.env.blocking(encode).await;
        let bytes = bytes.map_err(|error| BackupError::Failed(error.to_string()))?;
        let bytes = bytes.map_err(|flaw| {
            self.log.health().note_flaw(Some(flaw.clone()));
            BackupError::Failed(flaw.to_string())
        })?;
        Ok(Bytes::from_owner(Held { bytes, _permit: permit }))
    }
}

//! Copies the state of a running cluster.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use yakt_base::machine::examination::StateFlaw;
use yakt_base::machine::{Timestamp, Version};

use super::any_state::AnyImage;
use super::error::{BackupError, ReadError};
use super::member::Member;
use super::read::Consistency;
use super::timing::REQUEST_DEADLINE;
use crate::env::{Env, rt};
use crate::raft::backup::{Header, Prepared, Sink};

/// The encoder of a streamed backup is at most this many pieces ahead of the download.
const PIECES_AHEAD: usize = 16;

/// A backup on its way to a caller.
pub(crate) enum Download {
    Whole(Bytes),
    /// Its length, and its pieces. After a failure, they end early.
    Streamed(u64, mpsc::Receiver<Bytes>),
}

/// The bytes of a backup. They count towards [`BACKUPS_MAX`](super::BACKUPS_MAX) until they are dropped.
struct Held {
    bytes: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

pub(super) fn held(bytes: Vec<u8>, permit: OwnedSemaphorePermit) -> Bytes {
    Bytes::from_owner(Held { bytes, _permit: permit })
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl<E: Env> Member<E> {
    /// See [`Node::backup`](super::Node::backup). The result is whole unless the caller `may_stream`.
    pub(super) async fn backup(&self, may_stream: bool) -> Result<Download, BackupError> {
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
        let header = self.backup_header(&*image).ok_or(ReadError::Starting)?;
        // Only reading the state back shows whether a known flaw has gone.
        let may_stream = may_stream && self.log.health().faults().flaw.is_none();
        let encode = image.state().backup(header, may_stream);
        drop(image);
        let prepared = self.setup.env.blocking(encode).await;
        let prepared = prepared.map_err(|error| BackupError::Failed(error.to_string()))?;
        let prepared = prepared.map_err(|flaw| {
            self.log.health().note_flaw(Some(flaw.clone()));
            BackupError::Failed(flaw.to_string())
        })?;
        Ok(match prepared {
            Prepared::Whole(bytes) => Download::Whole(held(bytes, permit)),
            Prepared::Streamed(len, write) => Download::Streamed(len, self.stream(write, permit)),
        })
    }

    /// `None` before the first entry.
    pub(super) fn backup_header(&self, image: &AnyImage<E>) -> Option<Header> {
        Some(Header {
            cluster: self.identity.cluster,
            last: image.applied()?,
            members: image.membership().membership().clone(),
            safeguards: (image.state().active().version.format >= Version::FORMAT_SECURED)
                .then(|| self.setup.protection.in_force(image.state().tokens().checks())),
        })
    }

    /// Runs `write` as blocking work, until it ends or the receiver is dropped.
    fn stream(
        &self,
        write: impl FnOnce(Sink<'_>) -> Result<(), String> + Send + 'static,
        permit: OwnedSemaphorePermit,
    ) -> mpsc::Receiver<Bytes> {
        // Without a thread, the work cannot wait for the download.
        let room = if E::HAS_THREADS { PIECES_AHEAD } else { Semaphore::MAX_PERMITS };
        let (sender, pieces) = mpsc::channel(room);
        let work = move || {
            let _permit = permit;
            write(&mut |piece| {
                let piece = Bytes::copy_from_slice(piece);
                if E::HAS_THREADS {
                    sender.blocking_send(piece).is_ok()
                } else {
                    sender.try_send(piece).is_ok()
                }
            })
        };
        let env = self.setup.env.clone();
        rt::detach::<E>(async move {
            if let Err(reason) = env.blocking(work).await.map_err(|it| it.to_string()).flatten() {
                tracing::warn!(%reason, "a backup was cut off");
            }
        });
        pieces
    }
}

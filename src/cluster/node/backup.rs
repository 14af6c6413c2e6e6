//! Copies of the state: backups of a running cluster, and the snapshots that shorten the log.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use yakt_base::machine::Timestamp;
use yakt_base::machine::examination::StateFlaw;

use super::error::{BackupError, ReadError, SnapshotError};
use super::member::Member;
use super::read::{Consistency, Reads};
use super::setup::BACKUPS_MAX;
use super::timing::REQUEST_DEADLINE;
use crate::env::{Env, rt};
use crate::raft::backup::{Prepared, Sink};

/// The encoder of a streamed backup is at most this many pieces ahead of the download.
const PIECES_AHEAD: usize = 16;

/// Pause between two checks for a finished snapshot.
const CHECK_PAUSE: Duration = Duration::from_millis(50);

/// A backup on its way to a caller.
pub(crate) enum Download {
    Whole(Bytes),
    /// Its length, and its pieces. After a failure, they end early.
    Streamed(u64, mpsc::Receiver<Bytes>),
}

/// The bytes of a backup. They count towards [`BACKUPS_MAX`] until they are dropped.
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

/// The backups and the snapshots that this node makes.
pub(super) struct Backups<E: Env> {
    member: Arc<Member<E>>,
    reads: Arc<Reads<E>>,
    /// One permit for each backup that may be in memory.
    permits: Arc<Semaphore>,
}

impl<E: Env> Backups<E> {
    pub(super) fn new(member: &Arc<Member<E>>, reads: &Arc<Reads<E>>) -> Self {
        Self {
            member: member.clone(),
            reads: reads.clone(),
            permits: Arc::new(Semaphore::new(BACKUPS_MAX)),
        }
    }

    pub(super) fn permit(&self) -> Result<OwnedSemaphorePermit, BackupError> {
        Arc::clone(&self.permits).try_acquire_owned().map_err(|_| BackupError::Busy)
    }

    /// See [`Node::backup`](super::Node::backup). The result is whole unless the caller `may_stream`.
    pub(super) async fn backup(&self, may_stream: bool) -> Result<Download, BackupError> {
        let permit = self.permit()?;
        self.member.check_serving()?;
        // The time in the backup should be recent, also in an idle cluster.
        let read = self.reads.read_at(
            Consistency::Linearizable,
            REQUEST_DEADLINE,
            Timestamp::ZERO,
            &|_, _| true,
        );
        let image = self.member.shown(read.await?)?;
        if let Some(flaw @ StateFlaw::Clone { .. }) = &self.member.log.health().faults().flaw {
            return Err(BackupError::Failed(flaw.to_string()));
        }
        let header = self.member.backup_header(&*image).ok_or(ReadError::Starting)?;
        // Only reading the state back shows whether a known flaw has gone.
        let may_stream = may_stream && self.member.log.health().faults().flaw.is_none();
        let encode = image.state().backup(header, may_stream);
        drop(image);
        let prepared = self.member.setup.env.blocking(encode).await;
        let prepared = prepared.map_err(|error| BackupError::Failed(error.to_string()))?;
        let prepared = prepared.map_err(|flaw| {
            self.member.log.health().note_flaw(Some(flaw.clone()));
            BackupError::Failed(flaw.to_string())
        })?;
        Ok(match prepared {
            Prepared::Whole(bytes) => Download::Whole(held(bytes, permit)),
            Prepared::Streamed(len, write) => Download::Streamed(len, self.stream(write, permit)),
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
        let env = self.member.setup.env.clone();
        rt::detach::<E>(async move {
            if let Err(reason) = env.blocking(work).await.map_err(|it| it.to_string()).flatten() {
                tracing::warn!(%reason, "a backup was cut off");
            }
        });
        pieces
    }

    /// Takes a snapshot whenever one is due.
    pub(super) async fn take_due_snapshots(&self) -> Infallible {
        let mut due = self.member.snapshot_due.clone();
        // The sender is gone when Raft has ended, and then the node stops.
        while due.changed().await.is_ok() {
            // Raft ignores this trigger while it takes a snapshot. A later entry signals again.
            drop(self.member.raft.trigger().snapshot().await);
        }
        std::future::pending().await
    }

    /// See [`Node::take_snapshot`](super::Node::take_snapshot).
    pub(super) async fn take_snapshot(&self) -> Result<(), SnapshotError> {
        let goal = self.member.images.borrow().applied();
        let taken = async {
            while self.member.raft.metrics().borrow_watched().snapshot < goal {
                let faults = self.member.log.health().faults().clone();
                if faults.halt.is_some() || faults.flaw.is_some() {
                    return Err(SnapshotError::MachineFault);
                }
                // Raft ignores this trigger while it takes an older snapshot. An error means that
                // Raft has ended, and then the node stops.
                drop(self.member.raft.trigger().snapshot().await);
                rt::sleep::<E>(CHECK_PAUSE).await;
            }
            Ok(())
        };
        rt::timeout::<E, _>(REQUEST_DEADLINE, taken).await.ok_or(SnapshotError::Unknown)?
    }
}

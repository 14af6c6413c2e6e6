//! The node's latest snapshot, for the state machine.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use redb::Database;
use yakt_base::codec::Encoded;

use super::errors::catch_panic;
use super::rows::{
    PAGE_OVERHEAD, Rows, Saved, find_snapshot, load_snapshot, save_if_accepted, save_snapshot,
};
use super::snapshot_data::{Place, SnapshotData};
use crate::env::Env;
use crate::raft::observe::{Observer, Step, Stored};
use crate::raft::open_error::OpenError;
use crate::raft::types::SnapshotMeta;

/// The node's latest snapshot. Clones share the database.
#[derive(Clone, Debug)]
pub struct SnapshotStore<E: Env> {
    env: E,
    database: Arc<Database>,
    /// Held while the rows of a snapshot are written.
    saving: Arc<Mutex<()>>,
    observer: Option<Observer>,
    row_bytes: usize,
    /// Whether [`latest`](Self::latest) has checked a snapshot, and no snapshot was found damaged
    /// since then.
    is_sound: Arc<AtomicBool>,
    /// Whether readiness waits for [`save`](Self::save).
    is_urgent: bool,
}

impl<E: Env> SnapshotStore<E> {
    pub(crate) fn new(
        env: E,
        database: Arc<Database>,
        observer: Option<Observer>,
        page_bytes: usize,
    ) -> Self {
        let row_bytes = page_bytes.saturating_sub(PAGE_OVERHEAD).max(1);
        let (saving, is_sound) = (Arc::default(), Arc::default());
        Self { env, database, saving, observer, row_bytes, is_sound, is_urgent: false }
    }

    /// This store, for a snapshot that is being installed.
    pub(crate) fn urgently(&self) -> Self {
        Self { is_urgent: true, ..self.clone() }
    }

    pub fn env(&self) -> &E {
        &self.env
    }

    /// Saves a snapshot, calling `write` to produce its rows, and removes the previous snapshot.
    /// Does nothing if the present snapshot is at least as recent. On return, the latest snapshot
    /// is durable.
    ///
    /// # Errors
    ///
    /// When the disk fails. After that, redb refuses all further writes.
    pub async fn save(
        &self,
        meta: &SnapshotMeta,
        write: impl FnOnce(&mut Rows<'_>) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let (database, described) = (Arc::clone(&self.database), meta.clone());
        let (saving, row_bytes) = (Arc::clone(&self.saving), self.row_bytes);
        let observer = self.observer.clone();
        let save = move || {
            let _one_at_a_time = saving.lock();
            let stored = [Stored::Snapshot(described.last_log_id)];
            if save_snapshot(&database, described, row_bytes, write)? {
                // The lock is still held, so the observer sees snapshots in the order in which they
                // were saved.
                Observer::show(observer.as_ref(), Step::Stored(&stored));
            }
            Ok(())
        };
        let save = move || catch_panic(save).map_err(io::Error::other).flatten();
        let saved = if self.is_urgent {
            self.env.urgent(save).await
        } else {
            self.env.blocking(save).await
        };
        saved.flatten().inspect_err(|error| {
            tracing::error!(%error, "a snapshot cannot be saved; this node stops");
        })
    }

    /// Lets `read` decode `data` from the disk, row by row. If `read` accepts a peer's snapshot, that
    /// is then the latest one, and durable. Otherwise, and after a crash, the former one is whole.
    pub(crate) async fn install<T: Send + 'static, R: Send + 'static>(
        &self,
        meta: &SnapshotMeta,
        data: SnapshotData<E>,
        read: impl FnOnce(Encoded<'_>) -> Result<T, R> + Send + 'static,
    ) -> io::Result<Result<T, R>> {
        let (store, meta, place) = (self.clone(), meta.clone(), data.into_place());
        let install = move || match place {
            Place::Disk(saved) => saved.decode(read).map_err(io::Error::other),
            Place::Memory(bytes) => {
                let _one_at_a_time = store.saving.lock();
                let stored = [Stored::Snapshot(meta.last_log_id)];
                let (is_saved, verdict) =
                    save_if_accepted(&store.database, meta, store.row_bytes, bytes, read)?;
                if is_saved {
                    Observer::show(store.observer.as_ref(), Step::Stored(&stored));
                }
                Ok(verdict)
            }
        };
        let install = move || catch_panic(install).map_err(io::Error::other).flatten();
        self.env.urgent(install).await.flatten().inspect_err(|error| {
            tracing::error!(%error, "a snapshot cannot be saved; this node stops");
        })
    }

    /// The description and the bytes of the latest snapshot. Checks all bytes at the first call,
    /// and after a reader has found damage.
    ///
    /// A leader fetches the snapshot on every attempt to send it to a follower, and each fetch
    /// blocks the leader's other work. A check at each attempt would slow down all writes while a
    /// follower is unreachable.
    pub async fn latest(&self) -> io::Result<Option<(SnapshotMeta, SnapshotData<E>)>> {
        if self.is_sound.load(Ordering::Relaxed) {
            return self.find().await;
        }
        let loaded = self.load().await?;
        self.is_sound.store(true, Ordering::Relaxed);
        Ok(loaded)
    }

    /// Checks the whole snapshot. Returns its description and its bytes.
    pub async fn load(&self) -> io::Result<Option<(SnapshotMeta, SnapshotData<E>)>> {
        self.find_by(load_snapshot).await
    }

    /// Like [`load`](Self::load), without the check.
    pub async fn find(&self) -> io::Result<Option<(SnapshotMeta, SnapshotData<E>)>> {
        self.find_by(find_snapshot).await
    }

    async fn find_by(
        &self,
        find: impl FnOnce(&Database) -> Result<Option<(SnapshotMeta, Saved)>, OpenError>
        + Send
        + 'static,
    ) -> io::Result<Option<(SnapshotMeta, SnapshotData<E>)>> {
        let database = Arc::clone(&self.database);
        let loaded = self.env.urgent(move || catch_panic(|| find(&database)).flatten());
        let loaded = loaded.await?.map_err(io::Error::other)?;
        Ok(loaded.map(|(meta, saved)| {
            (meta, SnapshotData::saved(self.env.clone(), saved, Arc::clone(&self.is_sound)))
        }))
    }
}

//! Takes a snapshot.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::RaftSnapshotBuilder;
use openraft::storage::Snapshot;
use yakt_base::machine::Machine;
use yakt_base::machine::examination::StateCopy;

use crate::env::{Env, rt};
use crate::raft::any_machine::NodeSnapshot;
use crate::raft::companion::Companion;
use crate::raft::database::{Rows, SnapshotData, SnapshotStore};
use crate::raft::machine_health::MachineHealth;
use crate::raft::timings::Timings;
use crate::raft::types::{SnapshotMeta, TypeConfig};

/// Takes a snapshot of one applied state.
pub(crate) struct SnapshotBuilder<E: Env, M> {
    pub(super) snapshots: SnapshotStore<E>,
    pub(super) meta: SnapshotMeta,
    /// `None` if a fault of the machine prevents the snapshot.
    pub(super) copy: Option<StateCopy<M>>,
    pub(super) health: Arc<MachineHealth>,
    /// The log's count of appended bytes.
    pub(super) appended_bytes: u64,
    /// The snapshot in format 1, if commands of that format may follow.
    pub(super) former: Option<Vec<u8>>,
    pub(super) companion: Option<Arc<dyn Companion<M>>>,
    pub(super) timings: Timings,
}

impl<E: Env, M: Machine> RaftSnapshotBuilder<TypeConfig<E>> for SnapshotBuilder<E, M> {
    type SnapshotData = SnapshotData<E>;

    async fn build_snapshot(&mut self) -> io::Result<NodeSnapshot<E>> {
        // An error would stop Raft. It ignores a snapshot without entries, and keeps its log.
        let nothing = || Snapshot { meta: SnapshotMeta::default(), snapshot: Vec::new().into() };
        let Some(mut copy) = self.copy.take() else { return Ok(nothing()) };
        let (meta, former, begun) = (self.meta.clone(), self.former.take(), rt::now::<E>());
        let health = Arc::clone(&self.health);
        let verify = move || {
            Ok((if former.is_some() { former } else { health.alone(|| copy.snapshot())? }, copy))
        };
        let (verified, copy) = match self.snapshots.env().blocking(verify).await? {
            Ok(both) => both,
            Err(flaw) => {
                self.health.note_flaw(Some(flaw));
                return Ok(nothing());
            }
        };
        // A state that is not read back is encoded one row at a time, which saves memory.
        let encode = move |rows: &mut Rows<'_>| match verified {
            None => copy.state.encode_in_pieces(rows.row_bytes(), |piece| rows.push(piece)),
            Some(bytes) => rows.push_all(&bytes),
        };
        if let Some(companion) = self.companion.clone() {
            companion.sync().await?;
        }
        self.snapshots.save(&meta, encode).await?;
        self.timings.snapshot.record(rt::now::<E>() - begun);
        let saved = self.snapshots.find().await?;
        let (meta, snapshot) =
            saved.ok_or_else(|| io::Error::other("the snapshot that was just saved is missing"))?;
        self.timings.snapshot_bytes.store(snapshot.len(), Ordering::Relaxed);
        // A snapshot also contains the idempotency table, so it can only show that the state has shrunk.
        if snapshot.len() < self.health.state_bytes() {
            self.health.note_size(meta.last_log_id.map_or(0, |last| last.index), snapshot.len());
        }
        self.health.snapshotted_bytes.fetch_max(self.appended_bytes, Ordering::Relaxed);
        Ok(Snapshot { meta, snapshot })
    }
}

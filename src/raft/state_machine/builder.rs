//! Takes a snapshot.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::RaftSnapshotBuilder;
use openraft::storage::Snapshot;

use super::AppliedState;
use crate::env::{Env, rt};
use crate::machine::Machine;
use crate::raft::any_machine::NodeSnapshot;
use crate::raft::companion::Companion;
use crate::raft::database::{Rows, SnapshotData, SnapshotStore};
use crate::raft::timings::Timings;
use crate::raft::types::{Membership, SnapshotMeta, TypeConfig};

/// Takes a snapshot of one applied state.
pub struct SnapshotBuilder<E: Env, M> {
    pub(super) snapshots: SnapshotStore<E>,
    pub(super) current: AppliedState<rt::Instant<E>, M>,
    /// The snapshot in format 1, if commands of that format may follow.
    pub(super) former: Option<Vec<u8>>,
    pub(super) companion: Option<Arc<dyn Companion<M>>>,
    pub(super) timings: Timings,
}

impl<E: Env, M: Machine> RaftSnapshotBuilder<TypeConfig<E>> for SnapshotBuilder<E, M> {
    type SnapshotData = SnapshotData<E>;

    async fn build_snapshot(&mut self) -> io::Result<NodeSnapshot<E>> {
        let meta = SnapshotMeta {
            last_log_id: self.current.applied,
            last_membership: Membership::clone(&self.current.membership),
        };
        let (state, former) = (self.current.state.clone(), self.former.take());
        // Encode one row at a time. Buffering the whole encoding would take extra memory, half the
        // size of the state.
        let encode = move |rows: &mut Rows<'_>| match former {
            None => state.encode_in_pieces(rows.row_bytes(), |piece| rows.push(piece)),
            Some(bytes) => rows.push_all(&bytes),
        };
        let begun = rt::now::<E>();
        if let Some(companion) = self.companion.clone() {
            companion.sync().await?;
        }
        self.snapshots.save(&meta, encode).await?;
        self.timings.snapshot.record(rt::now::<E>() - begun);
        let saved = self.snapshots.find().await?;
        let (meta, snapshot) =
            saved.ok_or_else(|| io::Error::other("the snapshot that was just saved is missing"))?;
        self.timings.snapshot_bytes.store(snapshot.len(), Ordering::Relaxed);
        Ok(Snapshot { meta, snapshot })
    }
}

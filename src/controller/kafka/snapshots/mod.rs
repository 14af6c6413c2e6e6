//! Snapshots: the whole metadata, for a broker that is new or far behind.
//!
//! A snapshot is made from the current state when a broker first needs one. That state stays in
//! memory while brokers download it, and later brokers get the same one as long as records continue it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{Entry, Phase, RecordOffset, State, Succession};

use self::download::Download;
use self::outline::Outline;
use super::local::leadership::Leadership;
use super::number::{checked, long};
use super::protocol::batch::EncodedRecord;
use super::protocol::quorum::SnapshotId;
use super::render;

mod download;
mod outline;

/// Largest number of snapshots in memory. A broker whose snapshot is dropped begins again.
const SNAPSHOTS_MAX: usize = 2;

/// A snapshot is dropped after this time without a request.
const IDLE_LIMIT: Duration = Duration::from_secs(10);

struct Snapshot {
    id: SnapshotId,
    state: State,
    download: OnceCell<Arc<Download>>,
}

/// The snapshots in memory, oldest first, each with the time of its last use.
pub(super) struct Snapshots<E: Env>(Mutex<Vec<(Arc<Snapshot>, rt::Instant<E>)>>);

impl<E: Env> Default for Snapshots<E> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<E: Env> Snapshots<E> {
    /// The id of a snapshot that ends inside the kept records. So it is ahead of every broker that
    /// needs one. It also ends after `from`.
    ///
    /// A starting broker may act on a snapshot before it reads the records after it. So a `broker` of
    /// another history gets none from before the dispute of its partitions.
    pub(super) fn offer(&self, now: &Leadership<E>, broker: i32, from: RecordOffset) -> SnapshotId {
        let (mut all, state) = (self.0.lock(), &now.view.state);
        let divergence = |state: &State| state.stored_divergence(checked(broker)?);
        if let Some((last, used)) = all.last_mut()
            && divergence(&last.state) == divergence(state)
            && last.state.next_offset() > from
            && Some(last.id.epoch) == now.epoch_at(last.state.next_offset().get() - 1)
            && state.kafka_records_from(last.state.next_offset()).is_some()
        {
            *used = rt::now::<E>();
            return last.id.clone();
        }
        if all.len() == SNAPSHOTS_MAX {
            free::<E>(all.remove(0).0);
        }
        let epoch = now.epoch_at(state.next_offset().get() - 1).unwrap_or(now.epoch);
        let id = SnapshotId { end_offset: long(state.next_offset()), epoch };
        let mut state = State::clone(state);
        state.forget_log();
        let snapshot = Snapshot { id: id.clone(), state, download: OnceCell::new() };
        all.push((Arc::new(snapshot), rt::now::<E>()));
        id
    }

    pub(super) fn forget_idle(&self) {
        let mut all = self.0.lock();
        for (idle, _) in all.extract_if(.., |(_, used)| rt::now::<E>() - *used >= IDLE_LIMIT) {
            free::<E>(idle);
        }
    }

    /// The size of a snapshot, and up to `length` of its bytes from `start` on. `None` if it is no
    /// longer in memory.
    pub(super) async fn read(
        &self,
        env: &E,
        id: &SnapshotId,
        start: usize,
        length: usize,
    ) -> Option<(usize, Bytes)> {
        let snapshot =
            self.0.lock().iter_mut().find(|(it, _)| it.id == *id).map(|(it, used)| {
                *used = rt::now::<E>();
                Arc::clone(it)
            })?;
        let read = snapshot.read(env, start, length).await;
        read.inspect_err(|error| tracing::error!(%error, "cannot encode a snapshot")).ok()
    }
}

impl Snapshot {
    async fn read<E: Env>(
        self: Arc<Self>,
        env: &E,
        start: usize,
        length: usize,
    ) -> io::Result<(usize, Bytes)> {
        let own = Arc::clone(&self);
        let measure = move || Arc::new(Download::new(outline(&own.state, own.id.epoch)));
        let download = self.download.get_or_try_init(|| env.blocking(measure)).await?;
        Ok((download.size(), download.read(env, start, length).await?))
    }
}

/// Drops `snapshot` on another thread. After a large command, it alone holds its whole state.
fn free<E: Env>(snapshot: Arc<Snapshot>) {
    rt::detach::<E>(async {
        E::compute(move || drop(snapshot)).await;
    });
}

#[cfg(any(test, feature = "inspect"))]
pub(super) fn encode(state: &State, epoch: i32) -> Bytes {
    outline(state, epoch).encode_all()
}

fn outline(state: &State, epoch: i32) -> Outline {
    // A snapshot counts as committed, so it never has a seal that may be cut off.
    let voters = state.kafka().and_then(|kafka| match &kafka.succession {
        Succession { phase: Phase::Leading | Phase::Frozen(_), .. } => {
            Some(render::record(state, kafka.controllers_entry()))
        }
        old => old.is_dynamic.then(|| render::kafka_voters(&old.voters)),
    });
    let head: Vec<_> = voters.iter().flat_map(render::dynamic_quorum).collect();
    Outline::new(state, epoch, &head, |_| true)
}

/// A snapshot with the control records `head`. `keep` chooses among the entries after the topics.
pub(super) fn encode_with(
    state: &State,
    epoch: i32,
    head: &[EncodedRecord],
    keep: impl Fn(&Entry) -> bool,
) -> Bytes {
    Outline::new(state, epoch, head, keep).encode_all()
}

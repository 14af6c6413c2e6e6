//! Snapshots: the whole metadata, for a broker that is new or far behind.
//!
//! A snapshot is made from the current state when a broker first needs one. Its bytes stay in memory
//! while brokers download them, and later brokers get the same ones as long as records continue them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::OnceCell;

use super::leadership::Leadership;
use super::number::{long, millis};
use super::protocol::batch::{BatchWriter, EncodedRecord};
use super::protocol::quorum::SnapshotId;
use super::protocol::records::{LogRecord, SnapshotFooterRecord, SnapshotHeaderRecord};
use super::render;
use crate::env::{Env, rt};
use crate::kraft::metadata::{Entry, Phase, RecordOffset, State, Succession};
use crate::sync::Mutex;

/// Largest number of snapshots in memory. A broker whose snapshot is dropped begins again.
const SNAPSHOTS_MAX: usize = 2;

/// A snapshot is dropped after this time without a request.
const IDLE_LIMIT: Duration = Duration::from_secs(10);

struct Snapshot {
    id: SnapshotId,
    state: State,
    bytes: OnceCell<Bytes>,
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
    pub(super) fn offer(&self, now: &Leadership<E>, from: RecordOffset) -> SnapshotId {
        let (mut all, state) = (self.0.lock(), &now.view.state);
        if let Some((last, used)) = all.last_mut()
            && last.state.next_offset() > from
            && Some(last.id.epoch) == now.epoch_at(last.state.next_offset().get() - 1)
            && state.kafka_records_from(last.state.next_offset()).is_some()
        {
            *used = rt::now::<E>();
            return last.id.clone();
        }
        if all.len() == SNAPSHOTS_MAX {
            all.remove(0);
        }
        let epoch = now.epoch_at(state.next_offset().get() - 1).unwrap_or(now.epoch);
        let id = SnapshotId { end_offset: long(state.next_offset()), epoch };
        let snapshot =
            Snapshot { id: id.clone(), state: State::clone(state), bytes: OnceCell::new() };
        all.push((Arc::new(snapshot), rt::now::<E>()));
        id
    }

    pub(super) fn forget_idle(&self) {
        self.0.lock().retain(|(_, used)| rt::now::<E>() - *used < IDLE_LIMIT);
    }

    /// The bytes of a snapshot, if it is still in memory.
    pub(super) async fn bytes(&self, env: &E, id: &SnapshotId) -> Option<Bytes> {
        let snapshot =
            self.0.lock().iter_mut().find(|(it, _)| it.id == *id).map(|(it, used)| {
                *used = rt::now::<E>();
                Arc::clone(it)
            })?;
        let own = Arc::clone(&snapshot);
        let encoding = || env.blocking(move || encode(&own.state, own.id.epoch));
        let bytes = snapshot.bytes.get_or_try_init(encoding).await;
        bytes.inspect_err(|error| tracing::error!(%error, "cannot encode a snapshot")).ok().cloned()
    }
}

pub(super) fn encode(state: &State, epoch: i32) -> Bytes {
    // A snapshot counts as committed, so it never has a seal that may be cut off.
    let voters = state.kafka().and_then(|kafka| match &kafka.succession {
        Succession { phase: Phase::Leading | Phase::Frozen(_), .. } => {
            Some(render::record(state, kafka.controllers_entry()))
        }
        old => old.is_dynamic.then(|| render::kafka_voters(&old.voters)),
    });
    let head: Vec<_> = voters.iter().flat_map(render::dynamic_quorum).collect();
    encode_with(state, epoch, &head, |_| true)
}

/// A snapshot with the control records `head`, and the entries that `keep` accepts.
pub(super) fn encode_with(
    state: &State,
    epoch: i32,
    head: &[EncodedRecord],
    keep: impl Fn(&Entry) -> bool,
) -> Bytes {
    let (mut writer, time) = (BatchWriter::new(0, epoch), millis(state.last_change()));
    writer.push(
        &LogRecord::SnapshotHeader(SnapshotHeaderRecord { version: 0, last_timestamp_ms: time }),
        time,
    );
    for record in head {
        writer.push_encoded(record, time);
    }
    for entry in state.kafka_snapshot().filter(keep) {
        writer.push(&render::record(state, entry), time);
    }
    writer.push(&LogRecord::SnapshotFooter(SnapshotFooterRecord { version: 0 }), time);
    writer.finish().into()
}

//! Receives a snapshot.
//!
//! A node receives or installs only one snapshot at a time, over all its connections. Snapshots
//! therefore take at most [`SNAPSHOT_BYTES_MAX`] of memory. An incomplete snapshot is dropped when
//! the same leader or a newer one begins to send another snapshot.

use std::cmp::Ordering;
use std::sync::Arc;

use openraft::raft::{AppendEntriesRequest, SnapshotResponse};
use parking_lot::Mutex;

use super::local::Local;
use super::message::Response;
use crate::env::Env;
use crate::raft::any_machine::NodeSnapshot;
use crate::raft::config::SNAPSHOT_BYTES_MAX;
use crate::raft::progress::Progress;
use crate::raft::types::{Ballot, EntryId, SnapshotMeta};

/// The snapshot that a node is receiving, if any. Clones share the snapshot.
#[derive(Clone, Default)]
pub(super) struct Transfers(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    number_last: u64,
    current: Option<Transfer>,
}

/// A snapshot that is being received.
struct Transfer {
    number: u64,
    vote: Ballot,
    meta: SnapshotMeta,
    bytes: u64,
    data: Vec<u8>,
    progress: Progress,
    /// Whether all bytes have arrived. Raft then installs the snapshot.
    is_complete: bool,
}

/// The receiving end of one connection, which may have begun the current transfer.
pub(super) struct Receiving {
    transfers: Transfers,
    /// The transfer that this connection has begun and not ended.
    number: Option<u64>,
}

impl Receiving {
    pub(super) fn new(transfers: Transfers) -> Self {
        Self { transfers, number: None }
    }

    /// Whether more chunks should follow.
    pub(super) fn is_begun(&self) -> bool {
        self.number.is_some()
    }

    pub(super) fn begin<E: Env>(
        &mut self,
        vote: Ballot,
        meta: SnapshotMeta,
        bytes: u64,
    ) -> Response<E> {
        self.end();
        if bytes == 0 || bytes > SNAPSHOT_BYTES_MAX {
            return Response::Refused(format!(
                "the snapshot has {bytes} bytes; 1 to {SNAPSHOT_BYTES_MAX} are allowed"
            ));
        }
        let mut inner = self.transfers.0.lock();
        if let Some(current) = &inner.current {
            if current.is_complete {
                let reason = format!("a snapshot from leader {} is being installed", current.vote);
                return Response::Unavailable(reason);
            }
            // Ballots for different nodes in the same term are not comparable.
            if vote.partial_cmp(&current.vote).is_none_or(Ordering::is_lt) {
                let reason = format!("a snapshot from leader {} is being received", current.vote);
                return Response::Unavailable(reason);
            }
        }
        // The bytes of a replaced transfer make room first.
        inner.current = None;
        // A growing buffer would be in memory twice while it is moved.
        let mut data = Vec::new();
        if data.try_reserve_exact(usize::try_from(bytes).unwrap_or(usize::MAX)).is_err() {
            return Response::Unavailable(format!("no memory for a snapshot of {bytes} bytes"));
        }
        inner.number_last += 1;
        let (number, is_complete) = (inner.number_last, false);
        let progress = Progress::begin("receiving a snapshot", bytes);
        inner.current = Some(Transfer { number, vote, meta, bytes, data, progress, is_complete });
        drop(inner);
        self.number = Some(number);
        Response::SnapshotReceived
    }

    pub(super) async fn chunk<E: Env>(&mut self, chunk: &[u8], local: &Local<E>) -> Response<E> {
        let complete = match self.take(chunk) {
            Ok(None) => return Response::SnapshotReceived,
            Ok(Some(complete)) => complete,
            Err(reason) => {
                self.end();
                return Response::Refused(reason);
            }
        };
        let response = install(complete, local).await;
        self.end();
        response
    }

    /// Adds `chunk`. Returns the whole snapshot if that was the last chunk.
    fn take<E: Env>(&self, chunk: &[u8]) -> Result<Option<(Ballot, NodeSnapshot<E>)>, String> {
        let number = self.number.ok_or("a chunk arrived before the start of a snapshot")?;
        let mut inner = self.transfers.0.lock();
        let current = inner.current.as_mut().filter(|current| current.number == number);
        let current = current.ok_or("a newer snapshot has replaced this one")?;
        let received = (current.data.len() + chunk.len()) as u64;
        if received > current.bytes {
            return Err(format!(
                "received {received} bytes of a snapshot that has {}",
                current.bytes
            ));
        }
        current.data.extend_from_slice(chunk);
        current.progress.advance(chunk.len());
        if received < current.bytes {
            return Ok(None);
        }
        current.is_complete = true;
        let (vote, meta) = (current.vote, current.meta.clone());
        let snapshot = std::mem::take(&mut current.data).into();
        Ok(Some((vote, NodeSnapshot::<E> { meta, snapshot })))
    }

    /// Ends the transfer of this connection, if it is still the current one.
    fn end(&mut self) {
        let Some(number) = self.number.take() else { return };
        let mut inner = self.transfers.0.lock();
        if inner.current.as_ref().is_some_and(|current| current.number == number) {
            inner.current = None;
        }
    }
}

impl Drop for Receiving {
    fn drop(&mut self) {
        self.end();
    }
}

/// Installs a snapshot, and waits until everything up to the snapshot's last entry is durable.
///
/// If this node already knows that this entry is committed, openraft ignores the snapshot. But the
/// node may have this entry only in memory, and the leader counts it as stored after the answer. If
/// the node then lost power, the leader would never resend the entry.
async fn install<E: Env>(
    (vote, snapshot): (Ballot, NodeSnapshot<E>),
    local: &Local<E>,
) -> Response<E> {
    if let Err(error) = local.guard.log().health().check_transfer() {
        return Response::Unavailable(error.to_string());
    }
    if let Err(reason) = drop_overruled(vote, &snapshot.meta, local).await {
        return Response::Unavailable(reason);
    }
    let mistakable = local.candidacy.is_mistakable([snapshot.meta.last_membership.membership()]);
    let raft = local.raft.clone();
    let installing = Box::pin(async move { raft.install_full_snapshot(vote, snapshot).await });
    match local.candidacy.hand_over(mistakable, installing).await {
        Some(Ok(response)) => match local.guard.flush_log().await {
            Ok(()) => Response::SnapshotInstalled(SnapshotResponse::new(response.vote)),
            Err(error) => Response::Unavailable(error.to_string()),
        },
        Some(Err(fatal)) => Response::Unavailable(fatal.to_string()),
        None => Response::Unavailable("the installation failed".to_owned()),
    }
}

/// Removes the entries that have a later term than the snapshot's end, but an earlier index.
///
/// Say that this node has led term 4 up to index 111 without a majority, and that the leader of term 5
/// has since committed entries of term 2 up to index 119 (Raft §5.4.2). openraft takes 4.111 for later
/// than the snapshot's 2.119. It panics in debug builds. Otherwise a crash before its purge leaves a
/// gap in the log. An append that conflicts with these entries makes it truncate them first.
async fn drop_overruled<E: Env>(
    vote: Ballot,
    meta: &SnapshotMeta,
    local: &Local<E>,
) -> Result<(), String> {
    let Some(end) = meta.last_log_id else { return Ok(()) };
    let first = local.guard.log().first_overruled(end).map_err(|error| error.to_string())?;
    let Some(index) = first else { return Ok(()) };
    let prev_log_id = Some(EntryId { index, ..end });
    let conflict =
        AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit: None };
    // Raft refuses the append in any case. If its leader is deposed, the snapshot is refused too.
    drop(local.raft.append_entries(conflict).await.map_err(|fatal| fatal.to_string())?);
    local.guard.flush_log().await.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::TokioEnv;
    use crate::raft::types::Membership;

    fn begin(receiving: &mut Receiving, term: u64) -> Response<TokioEnv> {
        let meta = SnapshotMeta { last_log_id: None, last_membership: Membership::default() };
        receiving.begin(Ballot::new_committed(term, 1), meta, 10)
    }

    fn take(receiving: &Receiving, bytes: usize) -> Result<bool, String> {
        receiving.take::<TokioEnv>(&vec![0; bytes]).map(|complete| complete.is_some())
    }

    #[test]
    fn a_snapshot_of_a_newer_leader_replaces_an_older_one_and_not_the_other_way_round() {
        let transfers = Transfers::default();
        let mut older = Receiving::new(transfers.clone());
        let mut newer = Receiving::new(transfers.clone());
        assert!(matches!(begin(&mut older, 2), Response::SnapshotReceived));
        assert_eq!(take(&older, 4), Ok(false));
        assert!(matches!(begin(&mut newer, 1), Response::Unavailable(_)));
        assert_eq!(take(&older, 4), Ok(false));
        assert!(matches!(begin(&mut newer, 3), Response::SnapshotReceived));
        assert!(take(&older, 2).is_err());
        assert_eq!(take(&newer, 10), Ok(true));
        // A snapshot that is being installed is not replaced.
        assert!(matches!(begin(&mut older, 4), Response::Unavailable(_)));
        drop(newer);
        assert!(matches!(begin(&mut older, 4), Response::SnapshotReceived));
        assert!(take(&older, 11).is_err());
    }
}

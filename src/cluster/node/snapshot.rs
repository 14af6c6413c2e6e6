//! Takes snapshots: when one is due, and when an operator asks for one.

use std::convert::Infallible;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;

use super::error::SnapshotError;
use super::member::Member;
use super::timing::REQUEST_DEADLINE;
use crate::env::{Env, rt};

/// Pause between two checks for a finished snapshot.
const CHECK_PAUSE: Duration = Duration::from_millis(50);

impl<E: Env> Member<E> {
    /// Takes a snapshot whenever one is due.
    pub(super) async fn take_due_snapshots(&self) -> Infallible {
        let mut due = self.snapshot_due.clone();
        // The sender is gone when Raft has ended, and then the node stops.
        while due.changed().await.is_ok() {
            // Raft ignores this trigger while it takes a snapshot. A later entry signals again.
            drop(self.raft.trigger().snapshot().await);
        }
        std::future::pending().await
    }

    /// See [`Node::take_snapshot`](super::Node::take_snapshot).
    pub(super) async fn take_snapshot(&self) -> Result<(), SnapshotError> {
        let goal = self.images.borrow().applied();
        let taken = async {
            while self.raft.metrics().borrow_watched().snapshot < goal {
                let faults = self.log.health().faults().clone();
                if faults.halt.is_some() || faults.flaw.is_some() {
                    return Err(SnapshotError::MachineFault);
                }
                // Raft ignores this trigger while it takes an older snapshot. An error means that
                // Raft has ended, and then the node stops.
                drop(self.raft.trigger().snapshot().await);
                rt::sleep::<E>(CHECK_PAUSE).await;
            }
            Ok(())
        };
        rt::timeout::<E, _>(REQUEST_DEADLINE, taken).await.ok_or(SnapshotError::Unknown)?
    }
}

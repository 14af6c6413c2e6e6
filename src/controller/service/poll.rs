//! Polls: a snapshot of the metadata, or the changes since the last answer.
//!
//! A poller sends the *offset* of its last answer, which is a cluster time. If that offset is at
//! most ten minutes old, the new answer is the current snapshot, or a diff if the poller wants one.
//! For older offsets, the answer is the complete snapshot. The offset of the new answer is the
//! present cluster time, and every later change has a stamp after it.
//!
//! The age alone decides, also for an offset from the poller's own clock, from before the cluster
//! was founded, or from the future. Only a diff and a poll with a history ask whether this cluster
//! issued the offset. If it did not, the answer is the complete snapshot. A diff from such an
//! offset would miss changes: the offset may be in milliseconds, or refer to writes that a restore
//! has lost.

use std::time::Duration;

use yakt_base::machine::{HistoryId, Timestamp};
use yakt_cluster::env::Env;
use yakt_cluster::env::rt::{self, Select2};
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::node::{Consistency, REQUEST_DEADLINE, ReadError};
use yakt_metadata::{Audience, Diff, SnapshotKind, snapshot_kind};

use super::{Service, View};

/// The request of a poller.
pub(crate) struct Poll {
    /// The offset of the last answer, or 0.
    pub previous: Timestamp,
    /// The history of the last answer. It reveals offsets of a former cluster.
    pub history: Option<HistoryId>,
    pub audience: Audience,
    pub consistency: Consistency,
    /// Asks for a diff. An empty one is held back for this long, or until something changes.
    pub diff: Option<Duration>,
}

/// What a poller gets from a [`View`].
pub(crate) enum Polled {
    Snapshot(SnapshotKind),
    /// The changes since its offset.
    Diff(Diff),
}

impl<E: Env> Service<E> {
    /// Answers a poller. The last stamp of the view is the poller's next offset.
    ///
    /// A linearizable poll also fails if the node loses contact while it waits.
    pub(crate) async fn poll(&self, poll: Poll) -> Result<(View<E>, Polled), ReadError> {
        let Poll { previous, history, audience, consistency, diff: wait } = poll;
        let agree = |one, other| snapshot_kind(one, previous) == snapshot_kind(other, previous);
        let deadline = rt::now::<E>() + wait.unwrap_or_default();
        let mut view = self.node().read_at(consistency, REQUEST_DEADLINE, previous, agree).await?;
        let polled = loop {
            let (state, now) = (&view.state, view.state.last_stamp());
            if (wait.is_some() || history.is_some()) && !state.has_issued(previous, history) {
                break Polled::Snapshot(SnapshotKind::Complete);
            }
            if wait.is_none() {
                break Polled::Snapshot(snapshot_kind(now, previous));
            }
            step_aside(state.is_far_past(previous)).await;
            let Some(diff) = Diff::since(state, now, previous, audience) else {
                // The offset is too old for a diff.
                break Polled::Snapshot(SnapshotKind::Complete);
            };
            let left = deadline - rt::now::<E>().min(deadline);
            if diff.is_empty()
                && !left.is_zero()
                && let Some(changed) = self.next_change(&view, consistency, left).await?
            {
                view = changed;
                continue;
            }
            break Polled::Diff(diff);
        };
        Ok((view, polled))
    }

    /// Waits at most `limit` for a record after `view`.
    async fn next_change(
        &self,
        view: &View<E>,
        consistency: Consistency,
        limit: Duration,
    ) -> Result<Option<View<E>>, ReadError> {
        let waiter = self.0.room.enter();
        let changed = waiter.next_change(self.node(), view.state.next_offset());
        let lost = async {
            match consistency {
                Consistency::Linearizable => self.0.contact.subscribe(self.node()).wait().await,
                Consistency::Stale => std::future::pending().await,
            }
        };
        let first = rt::timeout::<E, _>(limit, rt::race::<E, _, _>(changed, lost)).await;
        waiter.take_turn().await;
        match first {
            Some(Select2::First(changed)) => Ok(changed),
            Some(Select2::Second(())) => Err(ReadError::NoLeader),
            None => Ok(None),
        }
    }
}

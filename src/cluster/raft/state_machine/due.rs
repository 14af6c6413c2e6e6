//! Decides when a snapshot is due. A restart repeats everything since the last one.
//!
//! | since the last snapshot | limit | the snapshot begins |
//! |---|---|---|
//! | the size of the appended entries | [`SNAPSHOT_LOG_BYTES`] | immediately |
//! | applied entries | max([`snapshot_entries`], objects / 4) | immediately |
//! | the [work](Machine::work_done) of their commands | the same, but at least [`SNAPSHOT_WORK`] | after a [`LULL`] |
//! | that work | eight times as much | immediately |
//!
//! Large commands come in bursts, such as a mass creation or the outage of a rack. A snapshot in
//! the middle of a burst would slow it down, and would be outdated at its end.
//!
//! [`snapshot_entries`]: crate::raft::config::RaftOptions::snapshot_entries

use std::convert::Infallible;
use std::time::Duration;

use tokio::sync::oneshot;
use yakt_base::caught::catch_bug;
use yakt_base::machine::Machine;
use yakt_base::probe::buggify;

use super::StateMachine;
use crate::env::{Env, rt};
use crate::raft::config::SNAPSHOT_LOG_BYTES;

/// The cost of writing a large state is spread over more changes: each pays for this many objects.
const OBJECTS_PER_CHANGE: usize = 4;

/// Less work causes no snapshot. A restart repeats this many changes in about half a second.
const SNAPSHOT_WORK: u64 = 250_000;

/// A burst delays a snapshot until its work is this many times the limit: twice the objects.
const BURST_LIMITS: u64 = 8;

/// A batch with this much work belongs to a burst.
const BURST_WORK: u64 = 256;

/// A burst has ended after this time without such a batch.
const LULL: Duration = Duration::from_secs(1);

/// After a batch with this much work, freeing the replaced state takes milliseconds.
const RETIRED_WORK: u64 = 50_000;

/// The machine's counts of its work.
#[derive(Default)]
pub(super) struct Work {
    /// At the start of the latest snapshot.
    snapshotted: u64,
    /// After the last batch.
    applied: u64,
    /// Dropping it ends the wait for a lull.
    waiting: Option<oneshot::Sender<Infallible>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Due {
    NotYet,
    AfterLull,
    Now,
}

/// The counts since the last snapshot.
#[derive(Clone, Copy, Default)]
struct Backlog {
    entries: u64,
    work: u64,
    bytes: u64,
}

impl Backlog {
    fn due(self, snapshot_entries: u64, objects: usize) -> Due {
        let entries_max = snapshot_entries.max((objects / OBJECTS_PER_CHANGE) as u64);
        let is_little = buggify!("always: little work makes a snapshot due");
        let work_max = entries_max.max(if is_little { 1 } else { SNAPSHOT_WORK });
        if self.bytes >= SNAPSHOT_LOG_BYTES
            || self.entries >= entries_max
            || self.work / BURST_LIMITS >= work_max
        {
            Due::Now
        } else if self.work >= work_max {
            Due::AfterLull
        } else {
            Due::NotYet
        }
    }
}

impl<E: Env, M: Machine> StateMachine<E, M> {
    /// Signals a due snapshot, now or after a lull. Follows each batch.
    pub(super) fn signal_due_snapshot(&mut self) {
        // A machine may reset its counter.
        let work = self.count(M::work_done);
        let batch_work = work.saturating_sub(std::mem::replace(&mut self.work.applied, work));
        let backlog = Backlog {
            entries: self.next() - self.snapshotted,
            work: work.saturating_sub(self.work.snapshotted),
            bytes: self.log.appended().bytes() - self.snapshotted_bytes,
        };
        let is_waiting = self.work.waiting.as_ref().is_some_and(|it| !it.is_closed());
        match backlog.due(self.snapshot_entries, self.count(M::object_count)) {
            Due::Now => self.due.send_replace(()),
            Due::AfterLull if batch_work >= BURST_WORK || !is_waiting => self.await_lull(),
            Due::AfterLull | Due::NotYet => {}
        }
    }

    fn await_lull(&mut self) {
        let ((waiting, ended), due) = (oneshot::channel(), self.due.clone());
        self.work.waiting = Some(waiting);
        rt::detach::<E>(async move {
            if rt::timeout::<E, _>(LULL, ended).await.is_none() {
                due.send_replace(());
            }
        });
    }

    /// Records that the latest snapshot contains all applied entries. This snapshot may still be in
    /// progress.
    pub(super) fn note_snapshot(&mut self) {
        self.snapshotted = self.next();
        self.snapshotted_bytes = self.log.appended().bytes();
        let work = self.count(M::work_done);
        self.work = Work { snapshotted: work, applied: work, waiting: None };
    }

    /// Lets another thread free the state that a large batch is about to replace. With five million
    /// partitions, the node's thread would send no heartbeat meanwhile, and could lose the lead.
    pub(super) fn retire_published_state(&self) {
        let is_large =
            || self.count(M::work_done).saturating_sub(self.work.applied) >= RETIRED_WORK;
        if !self.is_halted() && (is_large() || buggify!("another thread frees a replaced state")) {
            let replaced = self.current.published();
            rt::detach::<E>(async move {
                // The last holder frees it, so the requests that have waited for the batch go
                // first.
                rt::sleep::<E>(LULL).await;
                E::compute(move || drop(replaced)).await;
            });
        }
    }

    /// Asks the machine for a number. It is 0 after a panic, so the other limits still hold.
    fn count<T: Default>(&self, count: fn(&M) -> T) -> T {
        self.current.read(|current| catch_bug(|| count(&current.state))).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_state_is_written_less_often() {
        for (objects, limit) in [(0, 100_000), (400_000, 100_000), (1_000_000, 250_000)] {
            let due = |entries| Backlog { entries, ..Backlog::default() }.due(100_000, objects);
            assert_eq!([limit - 1, limit].map(due), [Due::NotYet, Due::Now]);
        }
    }

    #[test]
    fn large_commands_make_a_snapshot_due_and_a_burst_delays_it_only_so_long() {
        for (objects, limit) in [(0, SNAPSHOT_WORK), (5_000_000, 1_250_000)] {
            let due = |work| Backlog { entries: 1, work, bytes: 50 }.due(100_000, objects);
            assert_eq!([limit - 1, limit].map(due), [Due::NotYet, Due::AfterLull]);
            assert_eq!([8 * limit - 1, 8 * limit].map(due), [Due::AfterLull, Due::Now]);
        }
    }
}

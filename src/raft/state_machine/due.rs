//! Decides when a snapshot is due. A restart repeats everything since the last one.
//!
//! | since the last snapshot | limit |
//! |---|---|
//! | applied entries | max([`snapshot_entries`], objects / 4) |
//! | the [work](Machine::work_done) of their commands | the same, but at least [`SNAPSHOT_WORK`] |
//! | the size of the appended entries | [`SNAPSHOT_LOG_BYTES`] |
//!
//! [`snapshot_entries`]: crate::raft::config::RaftOptions::snapshot_entries

use super::StateMachine;
use crate::env::{Env, catch_bug};
use crate::machine::Machine;
use crate::probe::buggify;
use crate::raft::config::SNAPSHOT_LOG_BYTES;

/// The cost of writing a large state is spread over more changes: each pays for this many objects.
const OBJECTS_PER_CHANGE: usize = 4;

/// Less work causes no snapshot. A restart repeats this many changes in about half a second.
const SNAPSHOT_WORK: u64 = 250_000;

/// The counts since the last snapshot.
#[derive(Clone, Copy, Default)]
struct Backlog {
    entries: u64,
    work: u64,
    bytes: u64,
}

impl Backlog {
    fn is_too_long(self, snapshot_entries: u64, objects: usize) -> bool {
        let limit = snapshot_entries.max((objects / OBJECTS_PER_CHANGE) as u64);
        let is_enough =
            || self.work >= SNAPSHOT_WORK || buggify!("always: little work makes a snapshot due");
        self.bytes >= SNAPSHOT_LOG_BYTES
            || self.entries >= limit
            || (self.work >= limit && is_enough())
    }
}

impl<E: Env, M: Machine> StateMachine<E, M> {
    pub(super) fn is_snapshot_due(&self) -> bool {
        let backlog = Backlog {
            entries: self.next() - self.snapshotted,
            // A machine may reset its counter.
            work: self.count(M::work_done).saturating_sub(self.snapshotted_work),
            bytes: self.log.appended().bytes() - self.snapshotted_bytes,
        };
        backlog.is_too_long(self.snapshot_entries, self.count(M::object_count))
    }

    /// Records that the latest snapshot contains all applied entries. This snapshot may still be in
    /// progress.
    pub(super) fn note_snapshot(&mut self) {
        self.snapshotted = self.next();
        self.snapshotted_bytes = self.log.appended().bytes();
        self.snapshotted_work = self.count(M::work_done);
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
            let is_due =
                |entries| Backlog { entries, ..Backlog::default() }.is_too_long(100_000, objects);
            assert_eq!([limit - 1, limit].map(is_due), [false, true]);
        }
    }

    #[test]
    fn one_large_command_makes_a_snapshot_due() {
        for (objects, limit) in [(0, SNAPSHOT_WORK), (5_000_000, 1_250_000)] {
            let is_due =
                |work| Backlog { entries: 1, work, bytes: 50 }.is_too_long(100_000, objects);
            assert_eq!([limit - 1, limit].map(is_due), [false, true]);
        }
    }
}

//! The capacity of a broker's disk, and the files on it that are no replicas.

use std::time::Duration;

use crate::check::nanos;

/// Messages are huge, so that a few of them unbalance the brokers.
pub(super) const MESSAGE_BYTES: u64 = 100_000_000;

/// The time after which a broker deletes the files of a replica that it has lost.
const DELETE_DELAY: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Space {
    pub(super) capacity: u64,
    /// The files of other programs.
    pub(super) foreign: u64,
    /// The bytes of deleted replicas, each with the virtual time at which they are freed.
    pub(super) trash: Vec<(u64, u64)>,
    /// Whether its copies make no progress.
    pub(super) is_stalled: bool,
}

impl Space {
    pub(super) fn new(capacity: u64) -> Self {
        Self { capacity, ..Self::default() }
    }

    pub(super) fn discard(&mut self, bytes: u64) {
        self.trash.push((nanos() + DELETE_DELAY.as_secs() * 1_000_000_000, bytes));
    }
}

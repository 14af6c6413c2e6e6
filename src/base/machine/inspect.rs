//! The view that checkers have of a state.

use std::any::Any;

use super::{Machine, Replicated, Timestamp, Version};

/// A replicated machine of any type, as checkers see it.
pub trait Inspect: Any + Send + Sync {
    /// See [`Replicated::last_stamp`].
    fn last_stamp(&self) -> Timestamp;

    /// See [`Replicated::earliest_stamp`].
    fn earliest_stamp(&self) -> Option<Timestamp>;

    /// See [`Replicated::digest`].
    fn digest(&self) -> u64;

    /// See [`Replicated::active_version`].
    fn active_version(&self) -> Version;

    /// The nodes that have shown a loss of committed entries, and that no operator has dismissed.
    fn loss_witnesses(&self) -> Vec<u64>;

    /// See [`Machine::object_count`].
    fn object_count(&self) -> usize;

    /// See [`Replicated::check_invariants`].
    ///
    /// # Errors
    ///
    /// A description of the first broken invariant.
    fn check_invariants(&self) -> Result<(), String>;
}

impl<M: Machine> Inspect for Replicated<M> {
    fn last_stamp(&self) -> Timestamp {
        self.last_stamp
    }

    fn earliest_stamp(&self) -> Option<Timestamp> {
        self.earliest_stamp()
    }

    fn digest(&self) -> u64 {
        self.digest()
    }

    fn active_version(&self) -> Version {
        self.active_version()
    }

    fn loss_witnesses(&self) -> Vec<u64> {
        self.loss_witnesses().collect()
    }

    fn object_count(&self) -> usize {
        self.machine.object_count()
    }

    fn check_invariants(&self) -> Result<(), String> {
        self.check_invariants()
    }
}

//! Finds out which parts of the library a service's own code has called.
//!
//! The routes are generic over every [`App`](super::App). They cannot name a service's result command,
//! and cannot see whether it has overridden a method. Both decide about a caller's rights.

use std::cell::Cell;

thread_local! {
    /// One bit for each trace. Nothing that a node stores depends on it.
    static LEFT: Cell<u8> = const { Cell::new(0) };
}

/// A call that leaves a trace.
#[derive(Clone, Copy)]
pub(super) enum Trace {
    /// An [`EffectId`](super::EffectId) was parsed.
    IdRead = 1,
    /// [`Outbox::finish`](super::Outbox::finish).
    Finished = 2,
    /// The default of [`Events::may_see`](super::Events::may_see) has hidden an event.
    HiddenByDefault = 4,
}

impl Trace {
    pub(super) fn leave(self) {
        LEFT.set(LEFT.get() | self as u8);
    }

    /// The output of `work`, and whether it has left this trace.
    pub(super) fn is_left_by<T>(self, work: impl FnOnce() -> T) -> (T, bool) {
        LEFT.set(0);
        (work(), LEFT.get() & self as u8 != 0)
    }
}

//! The purpose of the running encoding, for the attribute `SelfDescribing`.
//!
//! serde passes no context to a field. So this module uses thread-local variables. Encoding and
//! decoding never wait, so no other task can see their values.

use std::cell::Cell;
use std::thread::LocalKey;

/// The newtype by which a walk recognises the attribute.
pub(super) const NAME: &str = "$yakt::SelfDescribing";

thread_local! {
    static MODE: Cell<Mode> = const { Cell::new(Mode::Stored) };
    static MAY_TAG: Cell<bool> = const { Cell::new(true) };
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Each value with the attribute gets the form that holds it.
    Stored,
    /// Values are written as if they had no attribute: for a walk, and for the trial of that form.
    Plain,
    /// Like `Plain`, but a value that no form holds is an error.
    Search,
    /// A value is written or read in the [tagged](super::tagged) form.
    Tagged,
}

impl Mode {
    pub(crate) fn current() -> Self {
        MODE.get()
    }

    pub(super) fn during<T>(self, work: impl FnOnce() -> T) -> T {
        with(&MODE, self, work)
    }
}

/// Runs `work`, which writes the tagged form only if it `may_tag`. Programs of format 6 cannot read
/// that form.
pub(crate) fn tagging_if<T>(may_tag: bool, work: impl FnOnce() -> T) -> T {
    with(&MAY_TAG, may_tag, work)
}

pub(super) fn may_tag() -> bool {
    MAY_TAG.get()
}

/// Runs `work` while the variable `key` has `value`.
pub(crate) fn with<V: Copy, T>(
    key: &'static LocalKey<Cell<V>>,
    value: V,
    work: impl FnOnce() -> T,
) -> T {
    /// Restores the variable, even after a panic.
    struct Outer<V: Copy + 'static>(&'static LocalKey<Cell<V>>, V);

    impl<V: Copy> Drop for Outer<V> {
        fn drop(&mut self) {
            self.0.set(self.1);
        }
    }

    let _outer = Outer(key, key.replace(value));
    work()
}

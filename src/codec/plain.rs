//! Turns the attribute `SelfDescribing` off, for a walk and for the trial of a plain form.

use std::cell::Cell;

/// The newtype by which a walk recognises the attribute.
pub(super) const NAME: &str = "$yakt::SelfDescribing";

thread_local! {
    /// Whether values are written as if they had no attribute.
    pub(super) static IS_PLAIN: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work`, in which the attribute has no effect on writing.
pub(super) fn plainly<T>(work: impl FnOnce() -> T) -> T {
    /// Restores the variable, even after a panic.
    struct Outer(bool);

    impl Drop for Outer {
        fn drop(&mut self) {
            IS_PLAIN.set(self.0);
        }
    }

    let _outer = Outer(IS_PLAIN.replace(true));
    work()
}

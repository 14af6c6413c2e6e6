//! Panics that this program expects and survives.
//!
//! The storage engine panics if a file that it reads violates certain assertions. [`catch_panic`]
//! returns such a panic as an error. A program's panic hook runs before the panic is caught. The
//! hook calls [`panics_are_caught`] to recognise these panics. In the `yakt` binary, the hook ends
//! the process on any other panic.

use std::any::Any;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

thread_local! {
    /// Number of calls of [`catch_panic`] that are running on this thread.
    static DEPTH: Cell<u32> = const { Cell::new(0) };
}

/// One running call of [`catch_panic`]. The value is dropped when the call returns or panics.
struct Inside;

impl Inside {
    fn enter() -> Self {
        DEPTH.set(DEPTH.get() + 1);
        Self
    }
}

impl Drop for Inside {
    fn drop(&mut self) {
        DEPTH.set(DEPTH.get() - 1);
    }
}

/// Runs `work`. If it panics, returns the panic message as an error.
///
/// The caller must not reuse data that may be inconsistent after the panic.
///
/// ```
/// use yakt::env::catch_panic;
///
/// assert_eq!(catch_panic(|| 7), Ok(7));
/// let outcome = catch_panic(|| -> u32 { panic!("page {} is damaged", 7) });
/// assert_eq!(outcome, Err("page 7 is damaged".to_owned()));
/// ```
///
/// # Errors
///
/// The message of the panic.
pub fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    let caught = catch_unwind(AssertUnwindSafe(|| {
        let _inside = Inside::enter();
        work()
    }));
    caught.map_err(|panic| panic_message(&*panic).to_owned())
}

/// Whether a panic of the current thread would be caught by [`catch_panic`].
#[must_use]
pub fn panics_are_caught() -> bool {
    DEPTH.get() > 0
}

/// The message of a panic, from its payload.
#[must_use]
pub fn panic_message(payload: &(dyn Any + Send)) -> &str {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("a panic without a message")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panics_are_caught_only_during_a_call() {
        assert!(!panics_are_caught());
        assert_eq!(catch_panic(panics_are_caught), Ok(true));
        assert!(catch_panic(|| -> () { panic!("out") }).is_err());
        assert!(!panics_are_caught());
    }

    #[test]
    fn an_inner_call_leaves_the_outer_one_in_force() {
        let outer = catch_panic(|| {
            assert!(catch_panic(|| -> () { panic!("in") }).is_err());
            panics_are_caught()
        });
        assert_eq!(outer, Ok(true));
    }
}

//! Panics that this program expects and survives.
//!
//! The storage engine panics if a file that it reads violates certain assertions. [`catch_panic`]
//! returns such a panic as an error. A program's panic hook runs before the panic is caught. The
//! hook calls [`panics_are_caught`] to recognise these panics. In the `yakt` binary, the hook ends
//! the process on any other panic.

use std::any::Any;
use std::cell::Cell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::Poll;

/// Largest number of characters of a panic's message in a report.
const MESSAGE_CHARS_MAX: usize = 300;

thread_local! {
    /// The place of the last caught panic, if the panic hook reports it.
    static PLACE: Cell<String> = const { Cell::new(String::new()) };
    /// Number of calls of [`catch_panic`] that are running on this thread.
    static DEPTH: Cell<u32> = const { Cell::new(0) };
}

/// Runs `work`. If it panics, returns the panic message as an error.
///
/// The caller must not reuse data that may be inconsistent after the panic.
///
/// ```
/// use yakt_base::caught::catch_panic;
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
    DEPTH.set(DEPTH.get() + 1);
    let caught = catch_unwind(AssertUnwindSafe(work));
    DEPTH.set(DEPTH.get() - 1);
    caught.map_err(|panic| panic_message(&*panic).to_owned())
}

/// Like [`catch_panic`], for a service's code. The error is one short line, with the place of the
/// panic if that is known.
pub fn catch_bug<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    catch_panic(work).map_err(|message| {
        let start: String = message.chars().take(MESSAGE_CHARS_MAX).collect();
        format!("{start:?}{}", PLACE.take())
    })
}

/// Like [`catch_bug`], for each step of `work`.
pub async fn catch_bugs<T>(mut work: Pin<&mut impl Future<Output = T>>) -> Result<T, String> {
    poll_fn(|context| match catch_bug(|| work.as_mut().poll(context)) {
        Ok(step) => step.map(Ok),
        Err(panic) => Poll::Ready(Err(panic)),
    })
    .await
}

/// Tells [`catch_bug`] the place of the present panic.
pub fn note_place(panic: &std::panic::PanicHookInfo<'_>) {
    PLACE.set(panic.location().map(|place| format!(" at {place}")).unwrap_or_default());
}

/// Whether a panic of the current thread would be caught by [`catch_panic`].
pub fn panics_are_caught() -> bool {
    DEPTH.get() > 0
}

/// The message of a panic, from its payload.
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

//! Names the caller in each command of a machine that [reads it](Machine::CALLER_SINCE).
//!
//! A listener runs its handler [`as_caller`]. So every route passes its caller on, and none can
//! forget to. Timers, effects, and the tasks that a handler starts act as the service itself.

use yakt_base::machine::Machine;
use yakt_base::machine::caller::{Source, StoredCaller};

tokio::task_local! {
    /// It is set only while a handler is polled, so it needs no runtime of tokio.
    static CALLER: StoredCaller;
}

/// Runs `work` in the name of `caller`.
pub(crate) fn as_caller<F: Future>(
    caller: StoredCaller,
    work: F,
) -> impl Future<Output = F::Output> {
    CALLER.scope(caller, work)
}

/// The source of the commands of `M` that the present task proposes. `None` if `M` reads no callers.
pub(crate) fn source<M: Machine>() -> Option<Source> {
    M::CALLER_SINCE.map(|_| CALLER.try_with(Clone::clone).map_or(Source::Service, Source::Client))
}

//! Names the caller in each command of a machine that [reads it](Machine::CALLER_SINCE).
//!
//! A listener runs its handler [`as_caller`]. So every route passes its caller on, and none can
//! forget to. Timers, effects, and the tasks that a handler starts act as the service itself.

use bytes::Bytes;
use yakt_base::machine::caller::{Source, StoredCaller};
use yakt_base::machine::{Machine, Version};

use super::error::ProposeError;
use super::member::Member;
use crate::env::{Env, rt};

tokio::task_local! {
    /// It is set only while a handler is polled, so it needs no runtime of tokio.
    static CALLER: StoredCaller;
}

/// Runs `work` in the name of `caller`.
#[cfg(feature = "http")]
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

impl<E: Env> Member<E> {
    /// Labels `command` with its source, if the active version of `M` has callers.
    pub(super) async fn attribute<M: Machine>(
        &self,
        command: Bytes,
        deadline: rt::Instant<E>,
    ) -> Result<Bytes, ProposeError> {
        match M::CALLER_SINCE.zip(source::<M>()) {
            Some((since, source)) => Box::pin(self.label(command, since, source, deadline)).await,
            None => Ok(command),
        }
    }

    async fn label(
        &self,
        command: Bytes,
        since: u32,
        source: Source,
        deadline: rt::Instant<E>,
    ) -> Result<Bytes, ProposeError> {
        let needed = Version::with_callers(since);
        let mut active = self.active_version();
        if !active.includes(needed) {
            active = self.current_version(deadline).await?;
        }
        if active.includes(needed) {
            let labelled = source.label(&command);
            self.setup.machine.check(&labelled).map_err(ProposeError::Invalid)?;
            Ok(labelled)
        } else if active.machine >= since && source != Source::Service {
            Err(ProposeError::FormatTooOld { needed: needed.format, active: active.format })
        } else {
            Ok(command)
        }
    }
}

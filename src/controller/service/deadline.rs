//! The time limit of one request.

use std::time::Duration;

use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::REQUEST_DEADLINE;

/// The time by which an operation of several steps must end.
pub(super) struct Deadline<E: Env>(rt::Instant<E>);

impl<E: Env> Deadline<E> {
    pub(super) fn from_now() -> Self {
        Self(rt::now::<E>() + REQUEST_DEADLINE)
    }

    pub(super) fn left(&self) -> Duration {
        self.0 - rt::now::<E>().min(self.0)
    }
}

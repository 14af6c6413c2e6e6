//! Pauses in a loop whose rounds never have to wait.

use std::time::Duration;

use yakt_base::probe::buggify;

use super::{Env, rt};

/// A loop pauses after this time. A pause takes some microseconds if no other task is ready.
const STRETCH: Duration = Duration::from_millis(5);

/// The time at which a loop last let other tasks run.
pub struct Pauses<E: Env>(rt::Instant<E>);

impl<E: Env> Pauses<E> {
    pub fn begin() -> Self {
        Self(rt::now::<E>())
    }

    /// Lets other tasks run, unless they have just had a turn.
    pub async fn take_if_due(&mut self) {
        if rt::now::<E>() - self.0 >= STRETCH || buggify!("a short loop pauses") {
            rt::yield_now().await;
            *self = Self::begin();
        }
    }
}

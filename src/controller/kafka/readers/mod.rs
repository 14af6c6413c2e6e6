//! The progress of the processes that read the log, as this node has seen it.

use yakt_cluster::env::{Env, rt};

use self::observers::Observers;
use self::strays::Strays;
use self::voters::Voters;

pub(super) mod observers;
mod strays;
mod voters;

pub(super) struct Readers<E: Env> {
    pub(super) observers: Observers<E>,
    pub(super) strays: Strays<rt::Instant<E>>,
    pub(super) voters: Voters<E>,
}

impl<E: Env> Default for Readers<E> {
    fn default() -> Self {
        Self {
            observers: Observers::default(),
            strays: Strays::default(),
            voters: Voters::default(),
        }
    }
}

//! The brokers that have left this node's last questions unanswered.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_base::machine::{Replicated, Timestamp};
use yakt_metadata::{BrokerId, State};

/// An operator's next attempt comes within this time. A later miss has a new cause.
const MEMORY: Duration = Duration::from_mins(10);

/// The cluster times of each broker's first and last miss in a row.
#[derive(Default)]
pub(super) struct Misses(Mutex<BTreeMap<BrokerId, (Timestamp, Timestamp)>>);

impl Misses {
    pub(super) fn since(&self, broker: BrokerId) -> Option<Timestamp> {
        self.0.lock().get(&broker).map(|(first, _)| *first)
    }

    pub(super) fn note(&self, broker: BrokerId, now: Timestamp, has_missed: bool) {
        let mut all = self.0.lock();
        let first = all.remove(&broker).map_or(now, |(first, _)| first);
        all.extend(has_missed.then_some((broker, (first, now))));
    }

    /// A broker that has changed since its first miss starts anew.
    pub(super) fn forget_old(&self, state: &Replicated<State>) {
        self.0.lock().retain(|id, (first, last)| {
            state.last_stamp() < *last + MEMORY
                && state.broker(&(*id).into()).is_some_and(|it| it.timestamp <= *first)
        });
    }
}

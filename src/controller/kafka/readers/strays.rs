//! Finds the brokers that send heartbeats, but no fetches.
//!
//! Up to Kafka 4.1, one fetch timeout confines a broker to the addresses in its file, until it
//! hears of a later epoch. If the leader is not among them, the broker stays active without
//! getting metadata. So the leader raises the epoch. The same holds for Kafka's controllers while
//! they observe.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

/// The epoch is raised if a broker's heartbeats span this time without a fetch. A broker fetches
/// every 500 ms, and repeats a lost fetch after 2 s.
const PATIENCE: Duration = Duration::from_secs(3);

/// The patience doubles with each new epoch that does not help, up to this time. A new epoch
/// interrupts other brokers' downloads of a snapshot.
const PATIENCE_MAX: Duration = Duration::from_mins(5);

/// The same for a broker that has not arrived since a takeover. It loses messages until it learns of its
/// fencing.
const URGENT_PATIENCE_MAX: Duration = Duration::from_secs(15);

struct Stray<I> {
    /// The first heartbeat after the last fetch, in `epoch`.
    since: I,
    epoch: i32,
    patience: Duration,
}

/// The registered brokers whose last request was a heartbeat. `I` is a monotonic clock's instant.
pub(in crate::kafka) struct Strays<I>(Mutex<BTreeMap<i32, Stray<I>>>);

impl<I> Default for Strays<I> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<I: openraft::Instant> Strays<I> {
    pub(in crate::kafka) fn fetched(&self, broker: i32) {
        self.0.lock().remove(&broker);
    }

    pub(in crate::kafka) fn hurry(&self, broker: i32) {
        if let Some(stray) = self.0.lock().get_mut(&broker) {
            stray.patience = stray.patience.min(URGENT_PATIENCE_MAX);
        }
    }

    /// Notes a heartbeat while this node leads in `epoch`. Returns whether to raise the epoch.
    pub(in crate::kafka) fn beat(&self, broker: i32, epoch: i32, now: I) -> bool {
        let mut all = self.0.lock();
        let stray = all.entry(broker).or_insert(Stray { since: now, epoch, patience: PATIENCE });
        if stray.epoch != epoch {
            (stray.since, stray.epoch) = (now, epoch);
        }
        if now.saturating_duration_since(stray.since) < stray.patience {
            return false;
        }
        // One new epoch serves all brokers.
        for stray in all.values_mut() {
            (stray.since, stray.patience) = (now, (2 * stray.patience).min(PATIENCE_MAX));
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use yakt_cluster::env::{TokioEnv, rt};

    use super::*;

    #[tokio::test]
    async fn only_heartbeats_without_fetches_raise_the_epoch_and_ever_more_rarely() {
        let (begun, strays) = (rt::now::<TokioEnv>(), Strays::default());
        let beat =
            |broker, epoch, second| strays.beat(broker, epoch, begun + Duration::from_secs(second));
        let raised = (0..50).filter(|second| {
            strays.fetched(3);
            let is_raised = beat(1, 7, *second);
            assert!(!beat(2, 7, *second) && !beat(3, 7, *second));
            is_raised
        });
        assert_eq!(raised.collect::<Vec<_>>(), [3, 9, 21, 45]);
        assert!(!beat(3, 9, 100), "it may have fetched from the leader of epoch 8");
        assert!(beat(3, 9, 103));
    }
}

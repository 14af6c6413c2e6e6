//! Measures how far each broker lags behind the metadata, by the offsets in its heartbeats.
//!
//! Heartbeats and fetches use different connections. So a broker can stay active while it learns
//! nothing: it creates no replica, and does not hear of an election.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_cluster::node::Term;
use yakt_metadata::{BrokerId, Incarnation, RecordOffset};

/// A broker lags if it has not applied a record after this time. It repeats a lost fetch after 2 s.
const LAG_LIMIT: Duration = Duration::from_secs(10);

/// A measurement ends if no heartbeat continues it within this time.
const GAP_LIMIT: Duration = Duration::from_secs(10);

struct Lag<I> {
    of: (Term, Incarnation),
    /// An end of the metadata that the broker has not reached, and the time at which it was the end.
    target: (RecordOffset, I),
    /// The time that it needed for the previous target. `None` before the first one.
    needed: Option<Duration>,
    heard: I,
}

impl<I: openraft::Instant> Lag<I> {
    fn value(&self) -> Duration {
        self.heard.saturating_duration_since(self.target.1).max(self.needed.unwrap_or_default())
    }
}

/// The lags of the brokers whose heartbeats this node has accepted.
pub(super) struct Lags<I>(Mutex<BTreeMap<BrokerId, Lag<I>>>);

impl<I> Default for Lags<I> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<I: openraft::Instant> Lags<I> {
    /// Notes that a broker has `applied` the records before that offset, while the metadata ends at
    /// `end`. Returns whether it lags, once that is known.
    pub(super) fn note(
        &self,
        of: (Term, Incarnation),
        applied: RecordOffset,
        end: RecordOffset,
        now: I,
    ) -> Option<bool> {
        let mut all = self.0.lock();
        let known =
            all.remove(&of.1.broker_id).filter(|it| it.of == of && now < it.heard + GAP_LIMIT);
        let mut lag = known.unwrap_or(Lag { of, target: (end, now), needed: None, heard: now });
        if applied >= lag.target.0 {
            let needed = if applied >= end {
                Duration::ZERO
            } else {
                now.saturating_duration_since(lag.target.1)
            };
            (lag.target, lag.needed) = ((end, now), Some(needed));
        }
        lag.heard = now;
        let (is_lagging, has_arrived) = (lag.value() >= LAG_LIMIT, lag.needed.is_some());
        all.insert(of.1.broker_id, lag);
        (is_lagging || has_arrived).then_some(is_lagging)
    }

    pub(super) fn forget(&self, id: BrokerId) {
        self.0.lock().remove(&id);
    }

    /// The lags whose measurements go on.
    pub(super) fn recent(&self, now: I) -> Vec<(BrokerId, Duration)> {
        let all = self.0.lock();
        let recent = all.iter().filter(|(_, it)| now < it.heard + GAP_LIMIT);
        recent.map(|(id, it)| (*id, it.value())).collect()
    }
}

#[cfg(test)]
mod tests {
    use yakt_cluster::env::{TokioEnv, rt};

    use super::*;

    #[tokio::test]
    async fn a_broker_lags_from_ten_seconds_behind_until_it_has_caught_up() {
        let (lags, begun) = (Lags::default(), rt::now::<TokioEnv>());
        let broker = Incarnation { broker_id: BrokerId::MIN, broker_epoch: RecordOffset::ZERO };
        for (term, second, applied, end, verdict) in [
            (1, 0, 5_u64, 5_u64, Some(false)),
            (1, 2, 5, 6, Some(false)),
            (1, 8, 5, 7, Some(false)),
            (1, 12, 5, 8, Some(true)),
            (1, 14, 6, 9, Some(true)),
            (2, 15, 6, 9, None),
            (2, 16, 9, 9, Some(false)),
        ] {
            let [applied, end] = [applied, end].map(|it| it.try_into().unwrap());
            let now = begun + Duration::from_secs(second);
            assert_eq!(lags.note((term, broker), applied, end, now), verdict, "{second}");
        }
    }
}

//! One node's estimate of cluster time between two stamps, the timestamps of commands (see
//! [`yakt_base::machine`]).
//!
//! A stamp sets this clock only forward, never back. A command's stamp is the time of its
//! *proposal*. When the command is applied, this time is already in the past, because the commit
//! took a while. If every stamp set the clock, the clock would lose the duration of each commit. A
//! busy cluster's time would then hardly advance while the leader relies on this clock instead of
//! its wall clock (see [`crate::node`]).

use std::time::Duration;

use openraft::Instant;
use yakt_base::machine::Timestamp;

/// The clock loses this many microseconds per second of real time. A wall clock that is behind
/// cluster time therefore catches up. This is also the highest rate at which NTP slews a clock (RFC
/// 5905).
const SLEW_PER_MILLION: u128 = 500;

/// An estimate of cluster time that needs no wall clock.
#[derive(Clone, Copy, Debug)]
pub struct ClusterClock<I> {
    stamp: Timestamp,
    at: I,
}

impl<I: Instant> ClusterClock<I> {
    /// A clock that shows `stamp` at `now`.
    pub(crate) fn new(stamp: Timestamp, now: I) -> Self {
        Self { stamp, at: now }
    }

    /// The time that the clock shows at `now`.
    #[must_use]
    pub fn reading(&self, now: I) -> Timestamp {
        let elapsed = now.saturating_duration_since(self.at).as_micros();
        let slewed = elapsed - elapsed * SLEW_PER_MILLION / Duration::from_secs(1).as_micros();
        let slewed = u64::try_from(slewed).unwrap_or(u64::MAX);
        Timestamp::from_micros(self.stamp.micros().saturating_add(slewed))
    }

    /// Sets the clock to `stamp` if the stamp is ahead of the clock. `now` is the time at which the
    /// stamp's command was applied.
    pub(crate) fn observe(&mut self, stamp: Timestamp, now: I) {
        if stamp > self.reading(now) {
            *self = Self::new(stamp, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(seconds: u64) -> Timestamp {
        Timestamp::from_micros(seconds * 1_000_000)
    }

    #[test]
    fn a_clock_is_set_forward_only_and_loses_at_most_the_slew() {
        let start = openraft_rt_tokio::TokioInstant::now();
        let mut clock = ClusterClock::new(seconds(1_000), start);
        let later = start + Duration::from_mins(10);
        assert_eq!(clock.reading(later), Timestamp::from_micros(1_599_700_000));
        // The stamp is behind the clock, and does not set it back.
        clock.observe(seconds(1_598), later);
        assert_eq!(clock.reading(later), Timestamp::from_micros(1_599_700_000));
        clock.observe(seconds(2_000), later);
        assert_eq!(clock.reading(later), seconds(2_000));
    }
}

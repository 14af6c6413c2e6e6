//! The wall clock of one host, which may be wrong.
//!
//! The clock shows true (simulated) time plus an offset, and may run fast or slow. Scenarios can
//! change the offset and the speed at any time, even while the host is down. The monotonic clock is
//! separate: all hosts share it, and it is always correct.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use madsim::time::TimeHandle;
use parking_lot::Mutex;

const PPM_DIVISOR: i128 = 1_000_000;

/// A cheap-to-clone handle to one host's wall clock.
#[derive(Clone)]
pub struct HostClock {
    time: TimeHandle,
    error: Arc<Mutex<ClockError>>,
    /// True time at the start of the simulation, if the seed does not choose it.
    epoch: Option<Duration>,
}

/// The clock's offset from true time. The offset was `ahead` nanoseconds at time `since`, and grows
/// by `drift_ppm` microseconds per second.
#[derive(Clone, Copy, Debug, Default)]
struct ClockError {
    ahead: i128,
    since: Duration,
    drift_ppm: i32,
}

impl ClockError {
    fn at(&self, elapsed: Duration) -> i128 {
        let nanos = |duration: Duration| i128::try_from(duration.as_nanos()).unwrap_or(i128::MAX);
        let running = nanos(elapsed) - nanos(self.since);
        self.ahead + running * i128::from(self.drift_ppm) / PPM_DIVISOR
    }
}

impl std::fmt::Debug for HostClock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "HostClock({:?})", self.error.lock())
    }
}

impl HostClock {
    /// A clock without error. Must be called inside a simulation.
    #[must_use]
    pub fn new() -> Self {
        Self::since(None)
    }

    /// A clock without error in a simulation that began at `epoch`.
    pub(super) fn since(epoch: Option<Duration>) -> Self {
        Self { time: TimeHandle::current(), error: Arc::default(), epoch }
    }

    /// The time of the clock since the Unix epoch. It is never negative.
    #[must_use]
    pub fn now(&self) -> Duration {
        let ahead = self.change(|_| {});
        let skew = Duration::from_nanos(u64::try_from(ahead.unsigned_abs()).unwrap_or(u64::MAX));
        if ahead < 0 { self.true_time().saturating_sub(skew) } else { self.true_time() + skew }
    }

    /// The simulation's own time, which no host can read.
    #[must_use]
    pub fn true_time(&self) -> Duration {
        let drawn = || self.time.now_time().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.epoch.map_or_else(drawn, |epoch| epoch + self.time.elapsed())
    }

    /// Sets the clock forward by `by`.
    pub fn jump_forward(&self, by: Duration) {
        self.change(|error| error.ahead += by.as_nanos().cast_signed());
    }

    /// Sets the clock back by `by`.
    pub fn jump_back(&self, by: Duration) {
        self.change(|error| error.ahead -= by.as_nanos().cast_signed());
    }

    /// From now on, the clock gains `ppm` microseconds every second, or loses them if `ppm` is
    /// negative.
    pub fn set_drift_ppm(&self, ppm: i32) {
        self.change(|error| error.drift_ppm = ppm);
    }

    /// Sets the clock to true time and stops its drift.
    pub fn correct(&self) {
        self.change(|error| (error.ahead, error.drift_ppm) = (0, 0));
    }

    /// Computes the present error, applies `change`, and returns how far the clock is ahead.
    fn change(&self, change: impl FnOnce(&mut ClockError)) -> i128 {
        let elapsed = self.time.elapsed();
        let mut error = self.error.lock();
        let mut next =
            ClockError { ahead: error.at(elapsed), since: elapsed, drift_ppm: error.drift_ppm };
        // Reading the clock must not move `since`. Otherwise, rounding would make the drift depend
        // on the number of reads.
        let (ahead, drift) = (next.ahead, next.drift_ppm);
        change(&mut next);
        if (next.ahead, next.drift_ppm) != (ahead, drift) {
            *error = next;
        }
        next.ahead
    }
}

impl Default for HostClock {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::runtime::simulate;

    #[test]
    fn a_clock_jumps_drifts_and_can_be_set_right() {
        simulate(1, || async {
            let clock = HostClock::new();
            assert_eq!(clock.now(), clock.true_time());
            clock.jump_back(Duration::from_mins(5));
            assert_eq!(clock.now() + Duration::from_mins(5), clock.true_time());
            clock.jump_forward(Duration::from_mins(5));
            clock.set_drift_ppm(1000);
            madsim::time::sleep(Duration::from_secs(1000)).await;
            let gained = clock.now().abs_diff(clock.true_time());
            assert_eq!(gained.as_millis(), 1000);
            clock.correct();
            assert_eq!(clock.now(), clock.true_time());
        });
    }
}

//! A rate limit for repeated log lines. The first line is written immediately. Later lines are
//! written at most every 30 s, each with the number of omitted lines.
//!
//! Without a limit, a lasting condition, such as an unreachable peer, writes a line for each
//! attempt. [`Quiet`] decides which of these lines is written.

use std::ops::Sub;
use std::time::Duration;

/// Shortest time between two written lines: 2,880 lines a day for a condition that never ends.
pub(crate) const LINE_INTERVAL: Duration = Duration::from_secs(30);

/// Decides which lines about one condition are written, and counts the others.
///
/// `I` is a point in time: an environment's [`Instant`](crate::env::rt::Instant), or a [`Duration`]
/// since some origin.
#[derive(Clone, Debug)]
pub struct Quiet<I> {
    written: Option<I>,
    omitted: u64,
}

impl<I> Default for Quiet<I> {
    fn default() -> Self {
        Self { written: None, omitted: 0 }
    }
}

impl<I: Copy + Sub<I, Output = Duration>> Quiet<I> {
    /// Records a line at `now`. Returns `None` if the line must not be written. Otherwise returns
    /// the number of lines left out since the last written line.
    pub fn note(&mut self, now: I) -> Option<u64> {
        if self.written.is_some_and(|written| now - written < LINE_INTERVAL) {
            self.omitted += 1;
            return None;
        }
        self.written = Some(now);
        Some(std::mem::take(&mut self.omitted))
    }
}

/// Largest number of distinct refusals that are logged within one [`LINE_INTERVAL`].
#[cfg(feature = "http")]
const REFUSALS_MAX: usize = 1_024;

/// A [`Quiet`] for each distinct refusal, and one for all those beyond 1,024.
#[cfg(feature = "http")]
#[derive(Debug)]
pub struct Refusals<I>(
    parking_lot::Mutex<(std::collections::BTreeMap<String, Quiet<I>>, Quiet<I>)>,
);

#[cfg(feature = "http")]
impl<I> Default for Refusals<I> {
    fn default() -> Self {
        Self(parking_lot::Mutex::default())
    }
}

#[cfg(feature = "http")]
impl<I: Copy + Sub<I, Output = Duration>> Refusals<I> {
    /// See [`Quiet::note`].
    pub fn note(&self, now: I, refusal: String) -> Option<u64> {
        let (known, overflow) = &mut *self.0.lock();
        if known.len() < REFUSALS_MAX || known.contains_key(&refusal) {
            return known.entry(refusal).or_default().note(now);
        }
        overflow.note(now).inspect(|_| known.clear())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_line_has_the_count_of_the_omitted_ones() {
        let mut quiet = Quiet::default();
        let notes = [0, 1, 2, 31].map(|seconds| quiet.note(Duration::from_secs(seconds)));
        assert_eq!(notes, [Some(0), None, None, Some(2)]);
    }
}

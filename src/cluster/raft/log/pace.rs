//! How long the disk takes for a record of the journal.

use std::time::Duration;

/// Number of remembered records. An idle cluster writes one every five seconds.
const RECORDS: usize = 5;

/// The times of the last records, each from its start to the end of its sync.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pace {
    last: [Duration; RECORDS],
    /// The age of the record that is being written.
    pub(crate) pending: Option<Duration>,
}

impl Pace {
    pub(super) fn record(&mut self, took: Duration) {
        self.last.rotate_right(1);
        self.last[0] = took;
    }

    /// The longest of the times.
    pub(crate) fn slowest(self) -> Duration {
        self.last.into_iter().max().unwrap_or_default()
    }

    /// The median of the times, which a single slow record does not change.
    pub(crate) fn usual(mut self) -> Duration {
        self.last.sort_unstable();
        self.last[RECORDS / 2]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_record_is_not_usual_and_is_forgotten() {
        let mut pace = Pace::default();
        let mut after = |millis: &[u64]| {
            for took in millis {
                pace.record(Duration::from_millis(*took));
            }
            (pace.usual().as_millis(), pace.slowest().as_millis())
        };
        assert_eq!(after(&[1, 1, 1, 1, 900]), (1, 900));
        assert_eq!(after(&[70, 70]), (70, 900));
        assert_eq!(after(&[2; RECORDS]), (2, 2));
    }
}

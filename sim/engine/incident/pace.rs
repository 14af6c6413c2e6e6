//! Shortens the recorded time to that of a run. The order of all troubles and commands stays.
//!
//! A report may cover weeks. The calm time between two moments is cut first, because the length of a
//! trouble decides which timeouts expire.

use std::collections::BTreeMap;

use super::Trouble;

/// Longest time between two moments of a run, in milliseconds. A broker's default session is shorter.
const GAP_MAX: u64 = 12_000;

/// The milliseconds of a run for all troubles, and for all calm times.
const BUDGETS: [u64; 2] = [60_000, 30_000];

/// The milliseconds that each command gets at least. They are proposed one after the other.
const COMMAND_MILLIS: u64 = 5;

/// The time in a run of each recorded moment, both in milliseconds.
#[derive(Debug)]
pub(crate) struct Pace(BTreeMap<u64, u64>);

impl Pace {
    /// The pace for `troubles`, and for the commands at these times.
    pub(crate) fn of(troubles: &[Trouble], commands: impl Iterator<Item = u64>) -> Self {
        let ends = troubles.iter().flat_map(|it| [it.from, it.until]);
        let mut counts: BTreeMap<u64, u64> = ends.map(|time| (time, 0)).collect();
        commands.for_each(|time| *counts.entry(time).or_default() += 1);
        let times: Vec<_> = counts.keys().copied().collect();
        let is_calm = |time: u64| !troubles.iter().any(|it| (it.from..it.until).contains(&time));
        let gaps: Vec<_> =
            times.windows(2).map(|it| (usize::from(is_calm(it[0])), it[1] - it[0])).collect();
        let limits = [0, 1].map(|kind| {
            let sum = |limit: u64| -> u64 {
                gaps.iter().filter(|it| it.0 == kind).map(|it| it.1.min(limit)).sum()
            };
            let mut limits = std::iter::successors(Some(GAP_MAX), |it| Some(it * 9 / 10));
            limits.find(|limit| sum(*limit) <= BUDGETS[kind]).unwrap_or(0)
        });
        let (mut all, mut now) = (BTreeMap::new(), 0);
        for (place, (time, count)) in counts.into_iter().enumerate() {
            all.insert(time, now);
            let gap = gaps.get(place).map_or(0, |(kind, gap)| limits[*kind].min(*gap));
            now += gap.max(count * COMMAND_MILLIS);
        }
        all.insert(u64::MAX, now);
        Self(all)
    }

    /// The time in the run of the first moment from `recorded` on.
    pub(crate) fn at(&self, recorded: u64) -> u64 {
        self.0.range(recorded..).next().map_or(0, |(_, time)| *time)
    }

    /// The time of the last moment.
    pub(crate) fn length(&self) -> u64 {
        self.at(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::super::Cause;
    use super::*;

    #[test]
    fn a_week_shrinks_to_a_run_and_a_short_outage_keeps_its_length() {
        let (minute, from) = (60_000, 1_000 * 60_000 + 7);
        let crash = Trouble { from, until: from + 3_000, node: 1, cause: Cause::Crash };
        let pace = Pace::of(&[crash], (0..2_000).map(|it| it * 5 * minute));
        assert!(pace.length() <= 35_000, "{}", pace.length());
        assert_eq!(pace.at(crash.until) - pace.at(crash.from), 3_000);
        assert!(pace.at(1_000 * minute) < pace.at(from));
        assert!(pace.at(crash.until) < pace.at(1_005 * minute));
    }
}

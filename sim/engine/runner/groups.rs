//! Groups failures by signature: the part of a failure that does not vary between runs.
//!
//! A group keeps the number of its failures, its lowest seeds, and the full failure of its lowest
//! seed. So the result of a sweep does not depend on the order in which its runs ended.
//!
//! # Invariants
//!
//! - There are at most [`GROUPS_MAX`] groups with at most [`SEEDS_MAX`] seeds each. Further
//!   failures are only counted.
//! - The seeds of a group ascend, and its example belongs to the first seed.

use std::collections::BTreeMap;

use serde::Serialize;

use super::end::{Failure, Kind, Signature};
use crate::play::scenario::{Sut, run_command};

/// Maximum number of groups. It should be reached only if signatures accidentally contain
/// run-specific details.
pub(crate) const GROUPS_MAX: usize = 200;

/// Maximum number of seeds that a group keeps.
pub(crate) const SEEDS_MAX: usize = 10;

/// A run of a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Case {
    /// The index of the run in its sweep.
    #[serde(skip)]
    pub place: u64,
    /// The scenario.
    pub scenario: &'static str,
    /// The seed.
    pub seed: u64,
}

/// Failures with the same signature.
#[derive(Clone, Debug)]
pub struct Group {
    /// The number of failures.
    pub count: u64,
    /// The lowest seeds, with their scenarios.
    pub cases: Vec<Case>,
    /// The failure of the first case.
    pub example: Failure,
}

/// Failures by signature.
#[derive(Clone, Debug, Default)]
pub struct Groups {
    groups: BTreeMap<Signature, Group>,
    /// The number of failures that are in no group, because there were too many groups.
    others: u64,
    gravest: Option<Kind>,
}

impl Groups {
    /// Adds a failure. Returns whether it is the first with its signature.
    pub fn add(&mut self, case: Case, failure: Failure) -> bool {
        self.gravest = Some(self.gravest.map_or(failure.kind, |kind| kind.min(failure.kind)));
        let signature = failure.signature();
        if let Some(group) = self.groups.get_mut(&signature) {
            group.add(case, failure);
            return false;
        }
        if self.groups.len() == GROUPS_MAX {
            self.others += 1;
            return false;
        }
        self.groups.insert(signature, Group { count: 1, cases: vec![case], example: failure });
        true
    }

    /// The groups, the most severe first.
    pub fn iter(&self) -> impl Iterator<Item = (&Signature, &Group)> {
        self.groups.iter()
    }

    /// The number of groups.
    pub fn len(&self) -> usize {
        self.groups.len()
    }

    /// Whether there is no failure.
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// The number of failures that are in no group, because there were too many groups.
    pub fn others(&self) -> u64 {
        self.others
    }

    /// The most severe kind of failure that occurred.
    pub fn gravest(&self) -> Option<Kind> {
        self.gravest
    }
}

impl Group {
    fn add(&mut self, case: Case, failure: Failure) {
        self.count += 1;
        let place = self.cases.partition_point(|known| *known < case);
        if place == 0 {
            self.example = failure;
        }
        if place < SEEDS_MAX {
            self.cases.insert(place, case);
            self.cases.truncate(SEEDS_MAX);
        }
        assert!(self.cases.is_sorted(), "a group's seeds ascend");
    }
}

impl Case {
    /// The command of `system` that repeats the failure. For [`Kind::NonDeterminism`], the command
    /// runs the seed twice.
    #[must_use]
    pub fn command(&self, system: Sut, kind: Kind) -> String {
        let Self { scenario, seed, .. } = self;
        match kind {
            Kind::NonDeterminism => format!(
                "{} sweep --scenario {scenario} --from {seed} --seeds 1 --twice-every 1",
                crate::play::scenario::program(system)
            ),
            _ => run_command(system, scenario, *seed),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::SYSTEM;

    use super::*;

    fn failure(kind: Kind, what: String) -> Failure {
        Failure { kind, what, place: None, output: String::new() }
    }

    fn case(seed: u64) -> Case {
        Case { place: seed, scenario: "swarm", seed }
    }

    #[test]
    fn a_group_keeps_its_lowest_seeds_in_any_order() {
        let mut groups = Groups::default();
        for seed in [30, 7, 12, 50, 9, 40, 41, 42, 43, 44, 45, 46, 8] {
            let first =
                groups.add(case(seed), failure(Kind::Safety, format!("promise: seed {seed}")));
            assert_eq!(first, seed == 30);
        }
        let (signature, group) = groups.iter().next().unwrap();
        assert_eq!(signature.to_string(), "safety: promise");
        assert_eq!((groups.len(), group.count), (1, 13));
        let seeds: Vec<_> = group.cases.iter().map(|case| case.seed).collect();
        assert_eq!(seeds, [7, 8, 9, 12, 30, 40, 41, 42, 43, 44]);
        assert_eq!(group.example.what, "promise: seed 7");
    }

    #[test]
    fn the_gravest_comes_first() {
        let mut groups = Groups::default();
        assert_eq!(groups.gravest(), None);
        groups.add(case(1), failure(Kind::Liveness, "a".to_owned()));
        assert_eq!(groups.gravest(), Some(Kind::Liveness));
        groups.add(case(2), failure(Kind::Safety, "b".to_owned()));
        groups.add(case(3), failure(Kind::Crash, "c".to_owned()));
        assert_eq!(groups.gravest(), Some(Kind::Safety));
        let kinds: Vec<_> = groups.iter().map(|(signature, _)| signature.kind).collect();
        assert_eq!(kinds, [Kind::Safety, Kind::Crash, Kind::Liveness]);
    }

    #[test]
    fn the_number_of_groups_is_bounded() {
        let mut groups = Groups::default();
        for seed in 0..1_000 {
            let name = "x".repeat(usize::try_from(seed).unwrap() % 250);
            groups.add(case(seed), failure(Kind::Safety, name));
        }
        assert_eq!(groups.len(), GROUPS_MAX);
        let grouped: u64 = groups.iter().map(|(_, group)| group.count).sum();
        assert_eq!(grouped + groups.others(), 1_000);
    }

    #[test]
    fn a_command_repeats_the_failure() {
        assert_eq!(case(7).command(SYSTEM, Kind::Hang), "cargo sim run --scenario swarm --seed 7");
        assert!(case(7).command(SYSTEM, Kind::NonDeterminism).contains("--twice-every 1"));
    }
}

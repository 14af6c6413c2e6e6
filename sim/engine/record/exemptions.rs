//! The cases in which a checker does not judge.
//!
//! Every checker runs in every scenario, unless a row of one table gives the reason against it. A
//! *skip* turns a checker off in some scenarios. An *excuse* lets a checker accept a case that its
//! rule forbids. A sweep counts the uses of each row, so that a blind spot has a known size.
//!
//! The table consists of the rows in `check::exemptions`, and those of `System::exemptions`. Like a
//! probe, a use belongs to the run of its thread.

use std::cell::RefCell;

use super::coverage::Coverage;

thread_local! {
    static RUN: RefCell<Option<RunTable>> = const { RefCell::new(None) };
}

struct RunTable {
    coverage: Coverage,
    /// The skips of the run's scenario.
    skips: Vec<Exemption>,
}

/// Declares each row as a constant, and `ALL` as the list of them.
#[macro_export]
macro_rules! table {
    ($($name:ident = $kind:ident($($argument:expr),* $(,)?);)*) => {
        $(#[allow(unreachable_pub, reason = "other crates use some rows")]
        pub const $name: $crate::record::exemptions::Exemption =
            $crate::record::exemptions::Exemption::$kind($($argument),*);)*

        pub(crate) const ALL: &[$crate::record::exemptions::Exemption] = &[$($name),*];
    };
}
pub use table;

/// A row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exemption {
    pub(crate) checker: &'static str,
    case: Case,
    pub(crate) reason: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Case {
    Skip(&'static [&'static str]),
    Excuse(&'static str),
}

impl Exemption {
    /// `checker` does not run in these `scenarios`: see [`runs`].
    pub const fn skip(
        checker: &'static str,
        scenarios: &'static [&'static str],
        reason: &'static str,
    ) -> Self {
        Self { checker, case: Case::Skip(scenarios), reason }
    }

    /// `checker` accepts `case`: see [`excuses`](Self::excuses).
    pub const fn excuse(checker: &'static str, case: &'static str, reason: &'static str) -> Self {
        Self { checker, case: Case::Excuse(case), reason }
    }

    /// Returns `applies`, and counts a use if it is true. Ask after the rule, so that only real
    /// uses count: `is_kept || LOST_DISK.excuses(has_lost_disk)`.
    pub fn excuses(&self, applies: bool) -> bool {
        if applies {
            self.count();
        }
        applies
    }

    /// Counts a use.
    pub fn count(&self) {
        RUN.with_borrow(|run| {
            if let Some(run) = run {
                run.coverage.use_exemption(self.name());
            }
        });
    }

    /// The scenarios of a skip.
    pub(crate) fn scenarios(&self) -> &'static [&'static str] {
        match self.case {
            Case::Skip(scenarios) => scenarios,
            Case::Excuse(_) => &[],
        }
    }

    /// The case in words.
    pub(crate) fn case(&self) -> String {
        match self.case {
            Case::Skip(scenarios) => format!("not in {}", scenarios.join(", ")),
            Case::Excuse(case) => case.to_owned(),
        }
    }

    /// The checker and the case.
    pub(crate) fn name(&self) -> String {
        format!("{}: {}", self.checker, self.case())
    }
}

/// From now on, this thread runs `scenario` under `table`, and counts the uses in `coverage`.
pub(crate) fn begin(coverage: Coverage, scenario: &str, table: impl Iterator<Item = Exemption>) {
    let skips = table.filter(|row| row.scenarios().contains(&scenario)).collect();
    RUN.set(Some(RunTable { coverage, skips }));
}

/// Whether `checker` runs in this thread's scenario. Otherwise counts a use of its skip.
pub fn runs(checker: &str) -> bool {
    RUN.with_borrow(|run| {
        let mut skips = run.iter().flat_map(|run| &run.skips);
        !skips.any(|row| row.excuses(row.checker == checker))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::coverage::Count;

    table! {
        SKIP = skip("order", &["short"], "it has one client");
        LOSS = excuse("order", "a disk was lost", "the data is gone");
    }

    #[test]
    fn a_sweep_counts_the_uses_of_each_row_and_their_runs() {
        let sweep = Coverage::default();
        for scenario in ["short", "long"] {
            let coverage = Coverage::default();
            begin(coverage.clone(), scenario, ALL.iter().copied());
            assert_eq!((runs("order"), runs("other")), (scenario == "long", true));
            assert!(LOSS.excuses(true) && LOSS.excuses(true) && !LOSS.excuses(false));
            let json = serde_json::to_string(&coverage).unwrap();
            sweep.merge(&serde_json::from_str(&json).unwrap());
        }
        assert_eq!(sweep.exemption(&SKIP.name()), Count { reached: 1, fired: 1 });
        assert_eq!(sweep.exemption(&LOSS.name()), Count { reached: 2, fired: 4 });
    }
}

//! The job of a child process, and its messages to the runner.
//!
//! The job is JSON in the environment variable `YAKT_SIM_JOB`. A schedule may be too large for a
//! variable, so it is the first line of standard input. The end of standard input means that the
//! runner has ended or has stopped waiting. The process then writes its report up to that point, if
//! one was requested, and ends.
//!
//! The process prints each message to standard output as one line: `MARK`, followed by JSON. A
//! message reports a panic, a finished report file, or the final outcome. Other output may appear
//! between messages. The exit code repeats the outcome:
//!
//! | code | meaning |
//! |---|---|
//! | 0 | clean, or unrecoverable |
//! | 10 | safety was violated |
//! | 11 | liveness was violated |
//! | 101 | a panic |
//! | 1 | the process could not execute the run |

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::selftest::Selftest;
use crate::faults::Schedule;
use crate::play;
use crate::play::scenario::{Scenario, Sut};
use crate::record::Outcome;

/// The variable that holds the job.
pub(super) const JOB: &str = "YAKT_SIM_JOB";

/// The prefix of the lines for the runner.
pub(super) const MARK: &str = "yakt-sim> ";

/// Exit codes. A panic has Rust's own code.
pub(super) const EXIT_SAFETY: u8 = 10;
pub(super) const EXIT_LIVENESS: u8 = 11;

/// A scenario, or a test of the runner.
#[derive(Clone, Copy)]
pub enum Piece {
    /// A scenario.
    Scenario(Scenario),
    /// A run that fails on purpose: see `selftest`.
    Selftest(Selftest),
}

impl Piece {
    /// The name of the scenario or selftest.
    pub fn name(self) -> &'static str {
        match self {
            Self::Scenario(scenario) => scenario.name,
            Self::Selftest(selftest) => selftest.name(),
        }
    }

    /// The system that it simulates. Selftests simulate `default`.
    pub fn system(self, default: Sut) -> Sut {
        match self {
            Self::Scenario(scenario) => scenario.system(),
            Self::Selftest(_) => default,
        }
    }

    /// The schedule of `seed` for `system`. `None` for scripted scenarios and most selftests.
    pub fn draw(self, system: Sut, seed: u64) -> Option<Schedule> {
        match self {
            Self::Scenario(scenario) => scenario.draw(seed),
            Self::Selftest(selftest) => selftest.draw(system, seed),
        }
    }
}

impl fmt::Debug for Piece {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Piece {
    /// The scenario of `system`, or the selftest, with this name.
    ///
    /// # Errors
    ///
    /// A message with the names of all scenarios, if no scenario has this name.
    pub fn find(system: Sut, name: &str) -> Result<Self, String> {
        let scenario = play::find(system, name).map(Self::Scenario);
        let piece = scenario.or_else(|| Selftest::find(name).map(Self::Selftest));
        piece.ok_or_else(|| {
            let names: Vec<_> = play::of(system).iter().map(|scenario| scenario.name).collect();
            format!("there is no scenario {name}; the scenarios are {}", names.join(", "))
        })
    }
}

/// The definition of a run.
#[derive(Clone, Copy, Debug)]
pub enum Work<'a> {
    /// The run of a scenario with a seed.
    Seed(Piece, u64),
    /// The run of a schedule.
    Schedule(&'a Schedule),
}

/// The job of a process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) play: Play,
    /// The report or the backup from which the run starts.
    #[serde(default)]
    pub(super) start: Option<PathBuf>,
    #[serde(default)]
    pub(super) trace: Option<PathBuf>,
    #[serde(default)]
    pub(super) report: Option<PathBuf>,
    #[serde(default)]
    pub(super) command: Option<String>,
    /// The [`Build`](super::Build), for the report.
    #[serde(default)]
    pub(super) build: String,
}

/// The run that the process executes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Play {
    Seed { piece: String, seed: u64 },
    Schedule,
}

/// A message of the process to its runner.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Message {
    Panic(Panic),
    /// The report is written.
    Report,
    Outcome(Outcome),
}

/// A panic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Panic {
    /// The message.
    pub message: String,
    /// File, line and column.
    pub place: String,
}

#[cfg(test)]
mod tests {
    use crate::fixture::SYSTEM;

    use super::*;
    use crate::record::coverage::{Coverage, Site};
    use crate::record::{Summary, Verdict, Violation};

    #[test]
    fn pieces_are_found_by_name() {
        for scenario in play::of(SYSTEM) {
            assert_eq!(Piece::find(SYSTEM, scenario.name).unwrap().name(), scenario.name);
        }
        let hidden = Piece::find(SYSTEM, "selftest-panic").unwrap();
        assert!(matches!(hidden, Piece::Selftest(Selftest::Panic)));
        assert!(Piece::find(SYSTEM, "no_such").unwrap_err().contains("swarm"));
    }

    #[test]
    fn an_outcome_is_read_back() {
        let coverage = Coverage::default();
        coverage.fire(Site::TornWrite);
        let summary = Summary {
            operations: 1,
            leaders: 2,
            // A floating-point number cannot hold this value.
            trace_hash: u64::MAX - 1,
            trace_events: 4,
            virtual_millis: 5_000,
        };
        let mut violation = Violation::safety("acknowledged writes stay: \"t7\"\nis gone");
        violation.exchanges = vec![3, 4];
        for verdict in [Verdict::Clean, Verdict::Unrecoverable, Verdict::Violated(violation)] {
            let outcome = Outcome { verdict, summary: summary.clone(), coverage: coverage.clone() };
            let line = serde_json::to_string(&Message::Outcome(outcome.clone())).unwrap();
            assert!(!line.contains('\n'), "an outcome is one line");
            let Message::Outcome(read) = serde_json::from_str(&line).unwrap() else {
                panic!("{line}")
            };
            assert_eq!((read.verdict, read.summary), (outcome.verdict, outcome.summary));
            assert_eq!(read.coverage.count(Site::TornWrite), coverage.count(Site::TornWrite));
        }
    }
}

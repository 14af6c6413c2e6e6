//! The record of a run: requests and answers, coverage sites, and the result.
//!
//! | module | subject |
//! |---|---|
//! | [`request`], [`exchanges`] | requests, answers, and the list of all exchanges |
//! | [`coverage`] | rare events, and how often they happened |
//! | [`exemptions`] | the cases in which a checker does not judge |
//! | [`recorder`], [`recording`] | the contents of a report |
//! | `logs` | the log, the vote and the members of each node, for a report |
//! | [`steps`] | steps of nodes that faults wait for |
//! | `probes` | receives `sometimes!` and `buggify!` from the code under test |
//! | [`hosts`] | the names of nodes and clients |
//!
//! A run ends with an [`Outcome`]. The first violation ends it early. Checkers return violations
//! and never panic: a panic in a run is a crash of the code under test.

use std::fmt;

use serde::{Deserialize, Serialize};

use self::coverage::Coverage;

pub mod coverage;
pub mod exchanges;
pub mod exemptions;
pub mod hosts;
mod logs;
pub mod probes;
pub mod recorder;
pub mod recording;
pub mod request;
pub(crate) mod sites;
pub mod steps;

/// The beginning of the description of a check that gave up.
pub(crate) const UNDECIDED: &str = "undecided: ";

/// The remedy for undecided runs.
pub(crate) const UNDECIDED_ADVICE: &str = "\
An undecided run broke no rule, but the search for an order of its calls gave up. To shorten the
search, spread the operations over more objects (`Subject::object`), or give the model a number that
never decreases (`Subject::progress` and `Subject::progress_before`).";

/// The result of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// The verdict.
    pub verdict: Verdict,
    /// The counters.
    pub summary: Summary,
    /// The coverage sites that the run reached.
    pub coverage: Coverage,
}

impl Outcome {
    /// The check that gave up, if the run broke no rule. Its verdict then is not
    /// [`Verdict::Violated`].
    #[must_use]
    pub fn undecided(&self) -> Option<String> {
        self.coverage.undecided().filter(|_| !matches!(self.verdict, Verdict::Violated(_)))
    }
}

/// The verdict on a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// No rule was broken.
    Clean,
    /// The faults destroyed more data than Raft tolerates, so the run does not count as a failure.
    Unrecoverable,
    /// A rule was broken.
    Violated(Violation),
}

/// The counters of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// Number of client operations that were answered.
    pub operations: u64,
    /// Number of terms that had a leader.
    pub leaders: u64,
    /// The hash of the trace.
    pub trace_hash: u64,
    /// Number of events in the trace.
    pub trace_events: u64,
    /// Virtual time of the run, in milliseconds.
    pub virtual_millis: u64,
}

/// The kind of a broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Broken {
    /// Something happened that must never happen.
    Safety,
    /// Something that must happen did not happen in time.
    Liveness,
}

/// A broken rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The kind.
    pub broken: Broken,
    /// A description: the rule, a colon, and how it was broken.
    pub what: String,
    /// The indexes of the client exchanges that show the violation.
    #[serde(default)]
    pub exchanges: Vec<usize>,
}

impl Violation {
    /// Something happened that must never happen.
    pub fn safety(what: impl Into<String>) -> Self {
        Self { broken: Broken::Safety, what: what.into(), exchanges: Vec::new() }
    }

    /// Something that must happen did not happen in time.
    pub fn liveness(what: impl Into<String>) -> Self {
        Self { broken: Broken::Liveness, what: what.into(), exchanges: Vec::new() }
    }

    /// Whether this only says that a check gave up. The run continues with the other checks, and
    /// its [`Outcome`] is [undecided](Outcome::undecided).
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        self.what.starts_with(UNDECIDED)
    }
}

/// The index of the exchange that breaks a rule, and a description.
pub type Blame = (usize, String);

impl Violation {
    /// A violation of the rule `promise` by a single exchange.
    #[must_use]
    pub fn blaming(promise: &str, (number, what): Blame) -> Self {
        Self { exchanges: vec![number], ..Self::safety(format!("{promise}: {what}")) }
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Safety => "safety",
            Self::Liveness => "liveness",
        })
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.broken, self.what)
    }
}

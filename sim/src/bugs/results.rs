//! The stored results of trials.
//!
//! A trial is one sweep with one bug, over consecutive seeds. Its first seed is the *base*. The
//! result is written to a file immediately. It stays valid until the code, a planted bug or the
//! number of seeds changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::catalogue::Bug;
use super::{Failure, at};

/// The part of the output of `sim sweep --json` that this module needs.
#[derive(Debug, Deserialize)]
pub(super) struct Sweep {
    /// The number of runs.
    runs: u64,
    failures: Vec<Caught>,
}

/// The part of the output of `sim replay --json` that this module needs.
#[derive(Debug, Deserialize)]
pub(super) struct Replay {
    seed: u64,
    /// This field and `signature` are `None` if the run did not fail.
    failure: Option<FailureOfReplay>,
    signature: Option<String>,
}

#[derive(Debug, Deserialize)]
struct FailureOfReplay {
    kind: String,
    what: String,
}

impl Replay {
    /// The failure of the run, if it failed.
    pub(super) fn caught(self) -> Option<Caught> {
        let Self { seed, failure, signature } = self;
        let FailureOfReplay { kind, what } = failure?;
        Some(Caught { kind, signature: signature?, what, seed, lowest: Vec::new() })
    }
}

/// A run that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Caught {
    /// The kind of failure: `safety`, `crash` and so on.
    pub(super) kind: String,
    /// The rule that was broken, or the panic.
    pub(super) signature: String,
    /// A description of the failure.
    pub(super) what: String,
    pub(super) seed: u64,
    /// The runs with the lowest seeds that failed in the same way.
    #[serde(default, skip_serializing)]
    lowest: Vec<FailedRun>,
}

/// One run of a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
struct FailedRun {
    seed: u64,
}

impl Sweep {
    /// The seeds that failed. The sweep lists only the lowest seeds for each failure signature.
    pub(super) fn failed_seeds(&self) -> BTreeSet<u64> {
        let lowest = self.failures.iter().flat_map(|caught| &caught.lowest);
        lowest.map(|run| run.seed).chain(self.failures.iter().map(|caught| caught.seed)).collect()
    }
}

/// The result of one sweep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Trial {
    /// The first seed. 0 for the replay of a schedule.
    pub(super) base: u64,
    /// The number of seeds until the bug was caught, including the last one. `None` if no seed
    /// caught it.
    pub(super) seeds: Option<u64>,
    /// Whether an earlier seed may also fail. True if the seed was found with several bugs on (see
    /// [`together`](super::together)).
    #[serde(default)]
    pub(super) at_most: bool,
    /// The first run that failed.
    pub(super) caught: Option<Caught>,
    /// The number of runs.
    pub(super) runs: u64,
    pub(super) millis: u64,
    /// The commit of the checkout, if git finds one. Results from older versions of this program
    /// have no commit.
    #[serde(default)]
    pub(super) at: Option<String>,
}

impl Trial {
    pub(super) fn new(sweep: Sweep, base: u64, took: Duration) -> Self {
        // Seeds start in order, and each run continues to its end. So all seeds before the lowest
        // failed one have ended without a failure.
        let caught = sweep.failures.into_iter().min_by_key(|failure| failure.seed);
        let seeds = caught.as_ref().map(|caught| caught.seed.saturating_sub(base) + 1);
        let millis = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        Self { base, seeds, at_most: false, caught, runs: sweep.runs, millis, at: None }
    }

    /// The replay of a schedule.
    pub(super) fn of_replay(replay: Replay, took: Duration) -> Self {
        let failures = replay.caught().into_iter().collect();
        Self { seeds: None, ..Self::new(Sweep { runs: 1, failures }, 0, took) }
    }

    /// Sets the revision of the trial.
    pub(super) fn at(self, revision: Option<String>) -> Self {
        Self { at: revision, ..self }
    }
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { runs, millis, .. } = self;
        match (&self.caught, self.seeds) {
            (Some(caught), Some(seeds)) => write!(f, "{caught}, after {seeds} seeds")?,
            (Some(caught), None) => write!(f, "{caught}")?,
            _ => write!(f, "no failure in {runs} runs")?,
        }
        write!(f, " ({:.1} s)", Duration::from_millis(*millis).as_secs_f64())
    }
}

impl fmt::Display for Caught {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, signature, .. } = self;
        // Some signatures begin with their kind, which must not be repeated.
        let text = signature.strip_prefix(kind.as_str()).unwrap_or(signature);
        write!(f, "{kind}: {}", text.trim_start_matches([':', ' ']))
    }
}

/// The results of all trials of a bug.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Finding {
    pub(super) name: String,
    pub(super) story: String,
    pub(super) expected: String,
    pub(super) scenario: String,
    /// Whether this row is the code without a bug.
    pub(super) control: bool,
    pub(super) status: Status,
    pub(super) trials: Vec<Trial>,
    /// The replay of the bug's schedule, if no trial caught the bug.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) replay: Option<Trial>,
    /// The median number of seeds until the bug is caught. `None` if the median trial did not catch
    /// it.
    pub(super) median: Option<u64>,
}

/// The result for a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Status {
    /// At least one trial caught it, or the replay of its schedule did.
    Caught,
    /// All trials ended, and none caught it.
    Survived,
    /// Some trials are still missing, and the others did not catch it.
    Untried,
}

impl Finding {
    /// The result of `trials` for `bug`. A full measurement has `bases` trials.
    pub(super) fn new(bug: Bug, trials: Vec<Trial>, bases: usize) -> Self {
        let status = match trials.iter().any(|trial| trial.caught.is_some()) {
            true => Status::Caught,
            false if trials.len() < bases => Status::Untried,
            false => Status::Survived,
        };
        let mut seeds: Vec<_> =
            trials.iter().map(|trial| trial.seeds.unwrap_or(u64::MAX)).collect();
        seeds.sort_unstable();
        let middle = seeds.get(seeds.len().saturating_sub(1) / 2).copied();
        Self {
            control: bug.control,
            name: bug.name,
            story: bug.story,
            expected: bug.expected,
            scenario: bug.scenario,
            status,
            median: middle.filter(|seeds| *seeds < u64::MAX),
            trials,
            replay: None,
        }
    }

    /// Adds the replay of the bug's schedule.
    pub(super) fn with_replay(self, replay: Trial) -> Self {
        let status = if replay.caught.is_some() { Status::Caught } else { self.status };
        Self { status, replay: Some(replay), ..self }
    }

    /// Whether the bug was caught, or the code without a bug was clean. Also true if trials are
    /// missing.
    pub(super) fn is_expected(&self) -> bool {
        let wanted = if self.control { Status::Survived } else { Status::Caught };
        self.status == wanted || self.status == Status::Untried
    }

    /// The revisions of the trials, without repetitions. A stored trial may come from an earlier
    /// commit with the same sources.
    pub(super) fn revisions(&self) -> Vec<&str> {
        let mut known = BTreeSet::new();
        let trials = self.trials.iter().chain(&self.replay);
        let revisions = trials.map(|trial| trial.at.as_deref().unwrap_or("–"));
        revisions.filter(|revision| known.insert(*revision)).collect()
    }

    /// The failures that caught the bug, without repetitions.
    pub(super) fn ways(&self) -> Vec<String> {
        let mut ways: Vec<_> = self
            .trials
            .iter()
            .chain(&self.replay)
            .filter_map(|trial| Some(trial.caught.as_ref()?.to_string()))
            .collect();
        ways.sort();
        ways.dedup();
        ways
    }
}

/// The key of a trial.
pub(super) struct Key<'a> {
    /// The digest of the code and the patch. For a replay, it also covers the schedule.
    pub(super) tree: u64,
    pub(super) bug: &'a Bug,
    /// The first seed. For a replay, both `base` and `limit` are 0.
    pub(super) base: u64,
    pub(super) limit: u64,
}

impl fmt::Display for Key<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { tree, bug, base, limit } = self;
        write!(f, "{tree:016x} {} {} {base}+{limit}", bug.name, bug.scenario)
    }
}

/// The trials of this call and of earlier calls, stored in a file.
#[derive(Debug)]
pub(super) struct Results {
    path: PathBuf,
    trials: BTreeMap<String, Trial>,
}

impl Results {
    /// Reads the results from the file at `path`, if it exists. With `fresh`, starts without
    /// results.
    pub(super) fn open(path: &Path, fresh: bool) -> Result<Self, Failure> {
        let trials = match fs::read(path) {
            Ok(bytes) if !fresh => serde_json::from_slice(&bytes).map_err(|error| {
                format!("{}: {error} (--fresh ignores the file)", path.display())
            })?,
            Ok(_) => BTreeMap::new(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeMap::new(),
            Err(error) => return Err(at(path, &error)),
        };
        Ok(Self { path: path.to_owned(), trials })
    }

    pub(super) fn get(&self, key: &Key<'_>) -> Option<&Trial> {
        self.trials.get(&key.to_string())
    }

    /// Adds a trial, and writes all trials to the file.
    pub(super) fn insert(&mut self, key: &Key<'_>, trial: Trial) -> Result<(), Failure> {
        self.trials.insert(key.to_string(), trial);
        let next = self.path.with_extension("json.next");
        let bytes = serde_json::to_vec_pretty(&self.trials)?;
        fs::write(&next, bytes).map_err(|error| at(&next, &error))?;
        fs::rename(&next, &self.path).map_err(|error| at(&self.path, &error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trial(base: u64, failed: &[u64]) -> Trial {
        let failures = failed.iter().map(|seed| {
            let (kind, signature) = ("safety".to_owned(), "safety: durability".to_owned());
            Caught { kind, signature, what: String::new(), seed: *seed, lowest: Vec::new() }
        });
        let sweep = Sweep { runs: 9, failures: failures.collect() };
        Trial::new(sweep, base, Duration::from_secs(1))
    }

    fn found(trials: Vec<Trial>) -> Finding {
        let bug =
            serde_json::from_str(r#"{ "name": "x", "story": "s", "expect": "raft" }"#).unwrap();
        Finding::new(bug, trials, 3)
    }

    #[test]
    fn the_lowest_seed_that_failed_counts() {
        let trial = trial(100, &[107, 104, 109]);
        assert_eq!((trial.seeds, trial.runs), (Some(5), 9));
        assert_eq!(trial.to_string(), "safety: durability, after 5 seeds (1.0 s)");
    }

    #[test]
    fn a_result_without_a_revision_is_still_read() {
        let old = r#"{"base":1,"seeds":null,"caught":null,"runs":9,"millis":1000}"#;
        let old: Trial = serde_json::from_str(old).unwrap();
        assert_eq!(old, trial(1, &[]));
        let new = trial(1, &[]).at(Some("abc".to_owned()));
        assert_eq!(found(vec![old, new.clone(), new]).revisions(), ["–", "abc"]);
    }

    #[test]
    fn the_median_counts_trials_without_a_catch_as_infinite() {
        let finding = found(vec![trial(1, &[3]), trial(1, &[]), trial(1, &[8])]);
        assert_eq!((finding.status, finding.median), (Status::Caught, Some(8)));
        let finding = found(vec![trial(1, &[]), trial(1, &[]), trial(1, &[8])]);
        assert_eq!((finding.status, finding.median), (Status::Caught, None));
    }

    #[test]
    fn a_bug_survives_only_after_all_trials() {
        assert_eq!(found(vec![]).status, Status::Untried);
        assert_eq!(found(vec![trial(1, &[]); 2]).status, Status::Untried);
        assert_eq!(found(vec![trial(1, &[]); 3]).status, Status::Survived);
        assert!(!found(vec![trial(1, &[]); 3]).is_expected());
        let control = Finding::new(Bug::none("swarm".to_owned()), vec![trial(1, &[4])], 1);
        assert!(!control.is_expected());
    }

    #[test]
    fn a_schedule_catches_a_bug_that_survived_all_trials() {
        let failed = r#"{"seed":7,"failure":{"kind":"safety","what":"w"},"signature":"safety: x"}"#;
        let clean = r#"{"seed":7}"#;
        for (output, status) in [(failed, Status::Caught), (clean, Status::Survived)] {
            let replay: Replay = serde_json::from_str(output).unwrap();
            let replay = Trial::of_replay(replay, Duration::from_secs(1));
            let found = found(vec![trial(1, &[]); 3]).with_replay(replay);
            assert_eq!((found.status, found.median), (status, None));
        }
    }
}

//! `cargo sim bugs` measures whether the simulator catches known bugs. It plants the bugs in a copy
//! of the code, and runs seeds with one bug after another.
//!
//! `sim/bugs` contains the bugs ([`catalogue`]). A copy of the workspace ([`scratch`]) is built
//! once with all bugs. For each bug, the copy's `sim sweep` runs consecutive seeds until one fails.
//! The sweep is repeated from several starting seeds, the *bases*. Results are stored
//! ([`results`]), so the next call continues an interrupted measurement. A table shows the results
//! ([`table`]).
//!
//! The first rows of the table are *controls*, which run with all bugs off. If a control fails, the
//! other rows prove nothing. If a bug survives, the checkers or the workload have a gap, or the
//! planted change is not a bug.
//!
//! Some bugs need a rare combination of faults. If no seed catches such a bug, the command replays
//! the schedule named in the bug's catalogue entry. With `--schedules-first`, it begins with that
//! schedule, and runs seeds only if the bug survives it.
//!
//! A schedule *drifts* if a change of the code alters its run, so that it no longer catches its bug.
//! `--schedules-only` detects that. It runs no seeds, so it needs no fully optimised build.
//!
//! With `--together N`, one sweep first runs with `N` bugs on ([`together`]). The number of seeds
//! until a bug is caught is then an upper bound.

#![expect(
    clippy::disallowed_methods,
    reason = "this command builds and starts the simulator, and is not simulated"
)]

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use yakt_sim_engine::cli::output::{print_error, print_json, print_line};
use yakt_sim_engine::world::trace::fnv1a;

mod catalogue;
mod results;
mod scratch;
mod table;
mod together;

use catalogue::Bug;
use results::{Finding, Key, Results, Status, Trial};
use scratch::{Profile, Scratch};

/// The directory of the workspace's copy and of the results, relative to the workspace.
const DIRECTORY: &str = "target/bugs";

/// The file with the table of an earlier measurement.
const TABLE: &str = "sim/bugs/README.md";

/// The distance between two bases. It is greater than the largest `--limit`.
const BASE_STEP: u64 = 1_000_000;

/// An error of this command, with a message for the user.
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Plants known bugs, and counts the seeds until each is caught
#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(crate) struct Args {
    /// Names of bugs [default: all; see --list]
    #[arg(value_name = "BUG")]
    names: Vec<String>,
    /// Number of seeds to run from each base
    #[arg(long, value_name = "SEEDS", default_value_t = 200,
          value_parser = clap::value_parser!(u64).range(1..BASE_STEP))]
    limit: u64,
    /// Number of bases, which are far apart
    #[arg(long, value_name = "COUNT", default_value_t = 3,
          value_parser = clap::value_parser!(u64).range(1..1_000))]
    bases: u64,
    /// Turns on this many bugs at the same time, from one base, and then runs the failed seeds with
    /// each bug alone
    #[arg(long, value_name = "COUNT", default_value_t = 1, conflicts_with = "bases",
          value_parser = clap::value_parser!(u64).range(1..20))]
    together: u64,
    /// Runs no seeds for a bug that its schedule catches
    #[arg(long, conflicts_with = "together")]
    schedules_first: bool,
    /// Only replays the schedule of each bug that has one, and fails if the bug survives it
    #[arg(long, conflicts_with_all = ["together", "schedules_first", "limit", "bases", "time", "markdown"])]
    schedules_only: bool,
    /// Starts nothing new after this time (90s, 30m, 2h); the next call continues
    #[arg(long, value_name = "TIME", value_parser = yakt_sim_engine::cli::text::duration)]
    time: Option<Duration>,
    /// Ignores the results of earlier calls
    #[arg(long)]
    fresh: bool,
    /// Prints the results as JSON
    #[arg(long)]
    json: bool,
    /// Also updates the table between the markers of this file (such as sim/bugs/README.md); rows
    /// of bugs without a new result stay
    #[arg(long, value_name = "FILE")]
    markdown: Option<PathBuf>,
    /// Lists the bugs and exits
    #[arg(long)]
    list: bool,
}

/// Runs the command. Returns success if no control failed and no bug survived.
pub(crate) fn run(args: &Args) -> ExitCode {
    match try_run(args) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            print_error(format_args!("sim: {error}"));
            ExitCode::FAILURE
        }
    }
}

fn try_run(args: &Args) -> Result<bool, Failure> {
    let root = workspace()?;
    let all = catalogue::read(&root)?;
    let names: BTreeSet<_> = all.iter().map(|bug| bug.name.clone()).collect();
    let bugs = chosen(args, all)?;
    if args.list {
        for bug in &bugs {
            print_line(format_args!("{} ({}): {}", bug.name, bug.expected, bug.story))?;
        }
        return Ok(true);
    }
    let directory = root.join(DIRECTORY);
    let profile = if args.schedules_only { Profile::Dev } else { Profile::Sim };
    let scratch = Scratch::new(&root, &directory.join("tree"), profile)?;
    let mut results = Results::open(&directory.join("results.json"), args.fresh)?;
    let deadline = args.time.map(|time| Instant::now() + time);
    let revision = revision(&root);

    let (results, revision) = (&mut results, revision.as_deref());
    let mut search = Search { args, scratch: &scratch, results, deadline, revision, built: false };
    let mut findings = Vec::new();
    if args.schedules_only {
        for bug in bugs {
            findings.extend(search.check_schedule(bug)?);
        }
    } else if args.together > 1 {
        let table = root.join(TABLE);
        let table = fs::read_to_string(&table).map_err(|error| at(&table, &error))?;
        let size = usize::try_from(args.together)?;
        for (position, control) in controls(&bugs).iter().enumerate() {
            findings.push(search.search(position, control)?);
        }
        for group in together::groups(bugs, size, &together::medians(&table)) {
            findings.extend(search.search_together(group)?);
        }
    } else {
        for (position, bug) in with_controls(bugs).into_iter().enumerate() {
            findings.push(search.search(position, &bug)?);
        }
    }

    if let Some(path) = &args.markdown {
        let old = fs::read_to_string(path).map_err(|error| at(path, &error))?;
        let new = table::replace(&old, &findings, &names, args.limit).ok_or_else(|| {
            format!("{} lacks the markers {} and {}", path.display(), table::BEGIN, table::END)
        })?;
        fs::write(path, new).map_err(|error| at(path, &error))?;
    }
    if args.json {
        print_json(&findings)?;
    } else {
        print_line(table::terminal(&findings, args.limit))?;
    }
    Ok(findings.iter().all(Finding::is_expected))
}

/// The workspace that this program was built from.
fn workspace() -> Result<PathBuf, Failure> {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = package.parent().ok_or("the package yakt-sim has no workspace")?;
    if !root.join(catalogue::PATCH).is_file() {
        return Err(format!("there is no {} in {}", catalogue::PATCH, root.display()).into());
    }
    Ok(root.to_owned())
}

fn chosen(args: &Args, mut bugs: Vec<Bug>) -> Result<Vec<Bug>, Failure> {
    if let Some(unknown) = args.names.iter().find(|name| bugs.iter().all(|bug| bug.name != **name))
    {
        return Err(format!("there is no bug {unknown}: see cargo sim bugs --list").into());
    }
    bugs.retain(|bug| args.names.is_empty() || args.names.contains(&bug.name));
    let needs_schedules = args.schedules_only && !args.names.is_empty();
    if let Some(bug) = bugs.iter().find(|bug| needs_schedules && bug.schedule.is_none()) {
        return Err(format!("the bug {} has no schedule: omit --schedules-only", bug.name).into());
    }
    Ok(bugs)
}

/// Adds a control row for each scenario, before the bugs.
fn with_controls(bugs: Vec<Bug>) -> Vec<Bug> {
    controls(&bugs).into_iter().chain(bugs).collect()
}

/// A row without a bug for each scenario that `bugs` use.
fn controls(bugs: &[Bug]) -> Vec<Bug> {
    let scenarios: BTreeSet<_> = bugs.iter().map(|bug| bug.scenario.clone()).collect();
    scenarios.into_iter().map(Bug::none).collect()
}

/// The state of the search during one invocation of the command.
struct Search<'a> {
    args: &'a Args,
    scratch: &'a Scratch,
    results: &'a mut Results,
    deadline: Option<Instant>,
    revision: Option<&'a str>,
    /// Whether the copy has been built with all bugs.
    built: bool,
}

impl Search<'_> {
    fn search(&mut self, position: usize, bug: &Bug) -> Result<Finding, Failure> {
        let mut trials: Vec<Trial> = Vec::new();
        print_error(format_args!("{position:>3} {}", bug.name));
        if let Some(schedule) = &bug.schedule
            && self.args.schedules_first
            && !self.is_late()
        {
            let replay = self.replay(bug, schedule)?;
            if replay.caught.is_some() {
                return Ok(Finding::new(bug.clone(), trials, 0).with_replay(replay));
            }
        }
        for base in (0..self.bases()).map(|step| 1 + step * BASE_STEP) {
            let key = Key { tree: self.scratch.digest(), bug, base, limit: self.args.limit };
            if let Some(known) = self.results.get(&key) {
                trials.push(known.clone());
                continue;
            }
            if self.is_late() {
                break;
            }
            self.build()?;
            let trial = self.scratch.sweep(bug.switch(), &bug.scenario, base, self.args.limit)?;
            let trial = trial.at(self.revision.map(str::to_owned));
            print_error(format_args!("    from {base}: {trial}"));
            self.results.insert(&key, trial.clone())?;
            trials.push(trial);
        }
        let finding = Finding::new(bug.clone(), trials, usize::try_from(self.bases())?);
        match &bug.schedule {
            Some(schedule) if finding.status == Status::Survived && !self.is_late() => {
                Ok(finding.with_replay(self.replay(bug, schedule)?))
            }
            _ => Ok(finding),
        }
    }

    /// Replays the schedule of `bug`, if it has one.
    fn check_schedule(&mut self, bug: Bug) -> Result<Option<Finding>, Failure> {
        let Some(schedule) = &bug.schedule else { return Ok(None) };
        let replay = self.replay(&bug, schedule)?;
        if replay.caught.is_none() {
            print_error(format_args!(
                "the schedule {schedule} no longer catches {}: see \"Repair a schedule\" in {TABLE}",
                bug.name
            ));
        }
        Ok(Some(Finding::new(bug, Vec::new(), 0).with_replay(replay)))
    }

    /// Replays `schedule` with `bug`.
    fn replay(&mut self, bug: &Bug, schedule: &str) -> Result<Trial, Failure> {
        let file = self.scratch.schedule(schedule);
        let content = fs::read(&file).map_err(|error| at(&file, &error))?;
        let key = Key { tree: self.scratch.digest() ^ fnv1a(&content), bug, base: 0, limit: 0 };
        if let Some(known) = self.results.get(&key) {
            return Ok(known.clone());
        }
        self.build()?;
        let trial = self.scratch.replay(bug.switch(), &file)?;
        let trial = trial.at(self.revision.map(str::to_owned));
        print_error(format_args!("    {schedule}: {trial}"));
        self.results.insert(&key, trial.clone())?;
        Ok(trial)
    }

    /// The number of bases.
    fn bases(&self) -> u64 {
        if self.args.together > 1 { 1 } else { self.args.bases }
    }

    /// Tries the bugs of `group` at the same time, then each alone on the seeds that failed. A bug
    /// that none of these seeds catches gets its own full search.
    fn search_together(&mut self, group: Vec<Bug>) -> Result<Vec<Finding>, Failure> {
        let failed = if self.is_late() { BTreeSet::new() } else { self.failed_seeds(&group)? };
        let mut findings = Vec::new();
        for (position, bug) in group.into_iter().enumerate() {
            let trial = if self.is_late() { None } else { self.try_seeds(&bug, &failed)? };
            findings.push(match trial {
                Some(trial) => Finding::new(bug, vec![trial], 1),
                None => self.search(position, &bug)?,
            });
        }
        Ok(findings)
    }

    /// The seeds that fail with all bugs of `group` on.
    fn failed_seeds(&mut self, group: &[Bug]) -> Result<BTreeSet<u64>, Failure> {
        let Some(first) = group.first() else { return Ok(BTreeSet::new()) };
        self.build()?;
        let names = group.iter().map(Bug::switch).collect::<Vec<_>>().join(",");
        print_error(format_args!("together: {names}"));
        let enough = together::SEEDS_PER_BUG * u64::try_from(group.len())?;
        let seeds = (1, self.args.limit);
        let sweep = self.scratch.sweep_until(&names, &first.scenario, seeds, enough)?;
        let seeds = sweep.failed_seeds();
        print_error(format_args!("    {} seeds fail", seeds.len()));
        Ok(seeds)
    }

    /// Runs `seeds` with only `bug` on. Returns the trial of the first seed that fails.
    fn try_seeds(&self, bug: &Bug, seeds: &BTreeSet<u64>) -> Result<Option<Trial>, Failure> {
        for seed in seeds {
            let trial = self.scratch.sweep(bug.switch(), &bug.scenario, *seed, 1)?;
            if trial.caught.is_some() {
                print_error(format_args!("    {} alone: {trial}", bug.name));
                let trial = Trial { base: 1, seeds: Some(*seed), at_most: true, ..trial };
                return Ok(Some(trial.at(self.revision.map(str::to_owned))));
            }
        }
        Ok(None)
    }

    /// Builds the copy with all bugs, unless it has been built.
    fn build(&mut self) -> Result<(), Failure> {
        if !self.built {
            print_error("building the code with all bugs");
            self.scratch.plant()?;
            self.scratch.build()?;
            self.built = true;
        }
        Ok(())
    }

    fn is_late(&self) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }
}

/// The commit of the checkout, with `-dirty` if files differ from it. `None` if git finds no
/// commit.
fn revision(root: &Path) -> Option<String> {
    // Excludes all tags, so that the result is always the commit.
    let describe = ["describe", "--always", "--dirty", "--exclude", "*"];
    let described = scratch::git(root).args(describe).output().ok()?;
    let text = String::from_utf8_lossy(&described.stdout).trim().to_owned();
    (described.status.success() && !text.is_empty()).then_some(text)
}

fn at(path: &Path, error: &io::Error) -> Failure {
    format!("{}: {error}", path.display()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_scenario_is_tried_without_a_bug_first() {
        let bug = |name: &str, scenario: &str| Bug {
            name: name.to_owned(),
            control: false,
            ..Bug::none(scenario.to_owned())
        };
        let rows = with_controls(vec![bug("a", "swarm"), bug("b", "other"), bug("c", "swarm")]);
        let names: Vec<_> = rows.iter().map(|row| row.name.as_str()).collect();
        assert_eq!(names, ["(none: other)", "(none: swarm)", "a", "b", "c"]);
    }
}

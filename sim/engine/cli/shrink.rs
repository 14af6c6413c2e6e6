//! Shrinks the schedule of a failing run.

#![expect(
    clippy::disallowed_methods,
    reason = "the search takes real time, and its result is a file"
)]

use std::fmt;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use indicatif::{ProgressBar, ProgressDrawTarget};
use serde::Serialize;

use super::output::{print_error, print_json, print_line};
use super::text::{self, rough};
use super::{DEFAULT_SCENARIO, Done, Limits, UsageError, draw, file_stem, read_schedule};
use crate::faults::Schedule;
use crate::faults::shrink::{self, Trial};
use crate::load::operation::{self, Operation};
use crate::play::scenario::Sut;
use crate::runner::{Build, Runner, Signature, Wants, Work};

/// The interval between two frames of the spinner.
const TURN: Duration = Duration::from_millis(200);

/// `cargo sim shrink`.
#[derive(Args)]
pub(super) struct Shrink {
    /// The seed that fails
    #[arg(long, value_name = "N", required_unless_present = "file", conflicts_with = "file")]
    seed: Option<u64>,
    /// The scenario of the seed: see the command `list`
    #[arg(long, value_name = "NAME", default_value = DEFAULT_SCENARIO)]
    scenario: String,
    /// A schedule that fails, instead of a seed
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// The file for the smaller schedule [default: SCENARIO-SEED.min.json]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Time limit of the search
    #[arg(long, value_name = "TIME", value_parser = text::duration, default_value = "5m")]
    time: Duration,
    /// Prints the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    limits: Limits,
}

impl Shrink {
    pub(super) fn run(self, system: Sut) -> Done {
        let schedule = match (&self.file, self.seed) {
            (Some(file), _) => read_schedule(file)?,
            (None, Some(seed)) => draw(system, &self.scenario, seed)?,
            (None, None) => unreachable!("clap requires one of them"),
        };
        let runner = self.limits.runner(system)?;
        let started = Instant::now();
        let Some(signature) = signature(&runner, &schedule)? else {
            return Err(
                UsageError("the schedule does not fail, so it cannot be shrunk".into()).into()
            );
        };
        if !self.json {
            print_line(format_args!("{signature}\n  before: {}", Size::of(&schedule)))?;
        }
        let mut search = Search::new(&runner, signature.clone(), started, self.time, &schedule);
        let named = || format!("{}.min.json", file_stem(&schedule.scenario, schedule.seed)).into();
        let out = self.out.unwrap_or_else(named);
        let smallest = shrink::shrink(&pinned(&mut search, schedule.clone(), &out)?, &mut search);
        let runs = search.finish()?;

        let stored = with_requests_if_alike(&runner, &smallest, &signature, &out)?;
        if stored.is_none() {
            print_error("warning: the file keeps seeds, because their requests alone do not fail");
        }
        let smallest = stored.unwrap_or(smallest);
        std::fs::write(&out, Build::stamp(&smallest)?)?;
        let took = started.elapsed();
        let shrunk = Shrunk {
            scenario: &schedule.scenario,
            seed: schedule.seed,
            signature: &signature,
            before: Size::of(&schedule),
            after: Size::of(&smallest),
            runs,
            real_seconds: took.as_secs_f64(),
            time_was_up: took >= self.time,
            reproduce: format!(
                "{} replay {}",
                crate::play::scenario::program(system),
                out.display()
            ),
            file: &out,
        };
        if self.json {
            print_json(&shrunk)?;
        } else {
            let Shrunk { after, runs, reproduce, .. } = &shrunk;
            let end = if shrunk.time_was_up { ", stopped by the time limit" } else { "" };
            print_line(format_args!("  after:  {after} ({runs} runs in {}{end})", rough(took)))?;
            print_line(format_args!("  again:  {reproduce}"))?;
        }
        Ok(0)
    }
}

/// The result of the command.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Shrunk<'a> {
    scenario: &'a str,
    seed: u64,
    /// Identifies the failure. The original and the shrunk schedule have the same signature.
    signature: &'a Signature,
    before: Size,
    after: Size,
    runs: u64,
    real_seconds: f64,
    /// Whether the search ended at its time limit. If so, a smaller schedule may exist.
    time_was_up: bool,
    file: &'a Path,
    reproduce: String,
}

/// The size of a schedule.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Size {
    faults: usize,
    operations: usize,
    duration_millis: u64,
}

impl Size {
    pub(crate) fn of(schedule: &Schedule) -> Self {
        let (faults, operations, duration_millis) = shrink::size(schedule);
        Self { faults, operations, duration_millis }
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { faults, operations, duration_millis } = self;
        let time = rough(Duration::from_millis(*duration_millis));
        write!(f, "faults: {faults}, operations: {operations}, time: {time}")
    }
}

/// `schedule` with requests in place of the operations that a run draws. It is meant for the file `out`.
pub(super) fn with_requests(
    runner: &Runner,
    schedule: &Schedule,
    out: &Path,
) -> io::Result<Schedule> {
    rewritten(runner, schedule, out, operation::store)
}

/// Runs `schedule`, and lets `rewrite` change its clients by the trace, which is kept beside `out`.
fn rewritten(
    runner: &Runner,
    schedule: &Schedule,
    out: &Path,
    rewrite: fn(&mut [Vec<Operation>], &str) -> serde_json::Result<()>,
) -> io::Result<Schedule> {
    let (trace, mut stored) =
        (out.with_extension(format!("{}.trace", std::process::id())), schedule.clone());
    runner.run(&Work::Schedule(schedule), Wants { trace: Some(&trace), ..Wants::default() })?;
    // A run that crashes leaves no trace.
    if trace.exists() {
        rewrite(&mut stored.clients, &std::fs::read_to_string(&trace)?)?;
        std::fs::remove_file(&trace)?;
    }
    Ok(stored)
}

/// `schedule` with the times that its operations have in its run, if it still fails like that.
pub(crate) fn pinned(
    search: &mut Search<'_>,
    schedule: Schedule,
    out: &Path,
) -> io::Result<Schedule> {
    let pinned = rewritten(search.runner, &schedule, out, operation::pin)?;
    Ok(if pinned != schedule && search.fails(&pinned) { pinned } else { schedule })
}

/// Like [`with_requests`]. `None` if the result does not fail with `expected`.
pub(crate) fn with_requests_if_alike(
    runner: &Runner,
    schedule: &Schedule,
    expected: &Signature,
    out: &Path,
) -> io::Result<Option<Schedule>> {
    let stored = with_requests(runner, schedule, out)?;
    let is_alike = stored == *schedule || signature(runner, &stored)?.as_ref() == Some(expected);
    Ok(is_alike.then_some(stored))
}

/// The signature of the failure of `schedule`. `None` if it does not fail.
fn signature(runner: &Runner, schedule: &Schedule) -> io::Result<Option<Signature>> {
    let run = runner.run(&Work::Schedule(schedule), Wants::default())?;
    Ok(run.end.failure().map(|failure| failure.signature()))
}

/// A search for a smaller schedule that fails in the same way.
pub(crate) struct Search<'a> {
    runner: &'a Runner,
    signature: Signature,
    started: Instant,
    time: Duration,
    runs: u64,
    runs_max: u64,
    smallest: String,
    /// The error that ended the search.
    error: Option<io::Error>,
    /// Hidden without a terminal. `None` if the search prints nothing.
    bar: Option<ProgressBar>,
}

impl<'a> Search<'a> {
    fn new(
        runner: &'a Runner,
        signature: Signature,
        started: Instant,
        time: Duration,
        schedule: &Schedule,
    ) -> Self {
        let bar = if io::stderr().is_terminal() {
            ProgressBar::new_spinner()
        } else {
            ProgressBar::with_draw_target(None, ProgressDrawTarget::hidden())
        };
        bar.enable_steady_tick(TURN);
        let smallest = Size::of(schedule).to_string();
        Self { started, time, smallest, bar: Some(bar), ..Self::quiet(runner, signature, u64::MAX) }
    }

    /// A search that prints nothing. Without a time limit, its result is the same on any machine.
    pub(crate) fn quiet(runner: &'a Runner, signature: Signature, runs_max: u64) -> Self {
        let (started, time, smallest) = (Instant::now(), Duration::MAX, String::new());
        Self {
            runner,
            signature,
            started,
            time,
            runs: 1,
            runs_max,
            smallest,
            error: None,
            bar: None,
        }
    }

    /// Returns the number of runs.
    pub(crate) fn finish(self) -> io::Result<u64> {
        self.bar.iter().for_each(ProgressBar::finish_and_clear);
        self.error.map_or(Ok(self.runs), Err)
    }
}

impl Trial for Search<'_> {
    fn fails(&mut self, schedule: &Schedule) -> bool {
        self.runs += 1;
        let fails = match signature(self.runner, schedule) {
            Ok(found) => found.as_ref() == Some(&self.signature),
            Err(error) => {
                self.error.get_or_insert(error);
                false
            }
        };
        let Some(bar) = &self.bar else { return fails };
        if fails {
            self.smallest = Size::of(schedule).to_string();
            if bar.is_hidden() {
                print_error(format_args!("run {}: {}", self.runs, self.smallest));
            }
        }
        bar.set_message(format!("run {}, so far {}", self.runs, self.smallest));
        fails
    }

    fn goes_on(&self) -> bool {
        self.error.is_none() && self.runs < self.runs_max && self.started.elapsed() < self.time
    }
}

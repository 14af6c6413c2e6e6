//! Runs one seed, or one schedule from a file.
//!
//! A run with a report takes more than twice as long, and a clean run needs no report. So only a
//! failed run is repeated to write its report. Runs are deterministic, so the second run fails in
//! the same way.

#![expect(clippy::disallowed_methods, reason = "it writes reports")]

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::output::{print, print_error, print_json};
use super::text::{grouped, indented, rough};
use super::{
    DEFAULT_DIR, DEFAULT_SCENARIO, Done, Limits, exit_code, file_stem, piece, read_schedule,
};
use crate::play::scenario::{Sut, run_command};
use crate::record::{Outcome, UNDECIDED_ADVICE, Verdict};
use crate::runner::{self, Build, End, Failure, Kind, Runner, Wants, Work};

/// `cargo sim run`.
#[derive(Args)]
pub(super) struct RunArgs {
    /// The seed
    #[arg(long, value_name = "N")]
    pub(super) seed: u64,
    /// The scenario: see the command `list`
    #[arg(long, value_name = "NAME", default_value = DEFAULT_SCENARIO)]
    pub(super) scenario: String,
    #[command(flatten)]
    show: Show,
    #[command(flatten)]
    limits: Limits,
}

/// `cargo sim replay`.
#[derive(Args)]
pub(super) struct Replay {
    /// The schedule: see the commands `schedule` and `shrink`
    file: PathBuf,
    /// Writes the schedule with requests in place of the seeds of tools and jobs, and plays that one
    #[arg(long, value_name = "FILE")]
    store: Option<PathBuf>,
    #[command(flatten)]
    show: Show,
    #[command(flatten)]
    limits: Limits,
}

/// The output options of a run. After a crash or a hang, there is a report but no trace.
#[derive(Args)]
struct Show {
    /// Writes a page that shows the run in a browser [default: target/sim/SCENARIO-SEED.html if the
    /// run fails, otherwise none]
    #[arg(long, value_name = "FILE.html")]
    report: Option<PathBuf>,
    /// Writes no page, even if the run fails
    #[arg(long, conflicts_with = "report")]
    no_report: bool,
    /// Writes one line for each event
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Prints the result as JSON
    #[arg(long)]
    json: bool,
}

impl RunArgs {
    pub(super) fn run(self, system: Sut) -> Done {
        let Self { seed, scenario, show, limits } = self;
        let piece = piece(system, &scenario)?;
        let (scenario, command) = (piece.name(), run_command(system, piece.name(), seed));
        show.play(&limits.runner(system)?, Work::Seed(piece, seed), scenario, seed, command)
    }
}

impl Replay {
    pub(super) fn run(self, system: Sut) -> Done {
        let Self { mut file, store, show, limits } = self;
        let mut schedule = read_schedule(&file)?;
        if let Some(out) = store {
            schedule = super::shrink::with_requests(&limits.runner(system)?, &schedule, &out)?;
            std::fs::write(&out, Build::stamp(&schedule)?)?;
            file = out;
        }
        let command =
            format!("{} replay {}", crate::play::scenario::program(system), file.display());
        let work = Work::Schedule(&schedule);
        show.play(&limits.runner(system)?, work, &schedule.scenario, schedule.seed, command)
    }
}

impl Show {
    fn play(
        &self,
        runner: &Runner,
        work: Work<'_>,
        scenario: &str,
        seed: u64,
        command: String,
    ) -> Done {
        let wants = Wants {
            trace: self.trace.as_deref(),
            report: self.report.as_deref(),
            command: Some(&command),
            // The output of a crash is printed immediately, so it is not repeated at the end.
            echo: true,
        };
        let runner::FinishedRun { end, took, report } = runner.run(&work, wants)?;
        let report = match &self.report {
            Some(file) => report.then(|| file.clone()),
            None if self.no_report => None,
            None => show_failure(runner, work, &end, &command, &file_stem(scenario, seed))?,
        };
        let trace = self.trace.as_deref().filter(|_| end.outcome().is_some());
        let failure = end.failure();
        let exit = exit_code(failure.as_ref().map(|failure| failure.kind));
        let outcome = end.outcome();
        let report = report.as_deref();
        let result = Result { scenario, seed, failure, outcome, took, command, report, trace };
        if self.json {
            print_json(&result.json())?;
        } else {
            print(&result)?;
            for (name, wanted, file) in
                [("report", &self.report, report), ("trace", &self.trace, trace)]
            {
                if wanted.is_some() && file.is_none() {
                    print(format_args!("  {name}: none, because the run did not end\n"))?;
                }
            }
        }
        Ok(exit)
    }
}

/// If `end` is a failure, runs `work` again to write a report. `stem` is the name of the page
/// without `.html`.
fn show_failure(
    runner: &Runner,
    work: Work<'_>,
    end: &End,
    command: &str,
    stem: &str,
) -> io::Result<Option<PathBuf>> {
    let Some(failure) = end.failure() else { return Ok(None) };
    std::fs::create_dir_all(DEFAULT_DIR)?;
    let file = Path::new(DEFAULT_DIR).join(format!("{stem}.html"));
    let wants = Wants { report: Some(&file), command: Some(command), ..Wants::default() };
    let again = runner.run(&work, wants)?;
    let hung_both = failure.kind == Kind::Hang && matches!(again.end, End::Hung(_));
    if !hung_both && !again.end.agrees_with(end) {
        print_error(
            "the run was repeated for the report, and ended differently: find the difference with `sweep --twice-every 1`",
        );
    }
    Ok(again.report.then_some(file))
}

/// The result of a run.
struct Result<'a> {
    scenario: &'a str,
    seed: u64,
    failure: Option<Failure>,
    outcome: Option<&'a Outcome>,
    took: Duration,
    command: String,
    /// The files that were written.
    report: Option<&'a Path>,
    trace: Option<&'a Path>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Json<'a> {
    scenario: &'a str,
    seed: u64,
    /// `clean`, `unrecoverable`, `undecided`, or the kind of failure.
    result: String,
    exit_code: u8,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<&'a Failure>,
    /// The key that groups failures with the same cause, as in the output of `sweep --json`.
    #[serde(skip_serializing_if = "Option::is_none")]
    signature: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    outcome: Option<&'a Outcome>,
    real_seconds: f64,
    reproduce: &'a str,
    build: &'a Build,
    #[serde(skip_serializing_if = "Option::is_none")]
    report: Option<&'a Path>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trace: Option<&'a Path>,
}

impl Result<'_> {
    /// The result in one word.
    fn word(&self) -> String {
        match (&self.failure, self.outcome.map(|outcome| &outcome.verdict)) {
            (Some(failure), _) => failure.kind.to_string(),
            (None, _) if self.undecided().is_some() => "undecided".to_owned(),
            (None, Some(Verdict::Unrecoverable)) => "unrecoverable".to_owned(),
            (None, _) => "clean".to_owned(),
        }
    }

    fn undecided(&self) -> Option<String> {
        self.outcome?.undecided()
    }

    fn json(&self) -> Json<'_> {
        Json {
            scenario: self.scenario,
            seed: self.seed,
            result: self.word(),
            exit_code: exit_code(self.failure.as_ref().map(|failure| failure.kind)),
            failure: self.failure.as_ref(),
            signature: self.failure.as_ref().map(|failure| failure.signature().to_string()),
            outcome: self.outcome,
            real_seconds: self.took.as_secs_f64(),
            reproduce: &self.command,
            build: Build::current(),
            report: self.report,
            trace: self.trace,
        }
    }
}

impl fmt::Display for Result<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}, seed {}: {}", self.scenario, self.seed, self.word())?;
        if let Some(failure) = &self.failure {
            f.write_str(&indented(&failure.what, "    "))?;
            match &failure.place {
                // The output of a crash was printed during the run.
                Some(place) => writeln!(f, "    at {place}")?,
                None => f.write_str(&indented(&failure.output, "    "))?,
            }
        }
        if let Some(what) = self.undecided() {
            f.write_str(&indented(&format!("{what}\n{UNDECIDED_ADVICE}"), "    "))?;
        }
        if let Some(outcome) = self.outcome {
            let summary = &outcome.summary;
            writeln!(
                f,
                "  {} operations, {} leaders, {} of virtual time in {}",
                grouped(summary.operations),
                grouped(summary.leaders),
                rough(Duration::from_millis(summary.virtual_millis)),
                rough(self.took),
            )?;
            let (hash, events) = (summary.trace_hash, grouped(summary.trace_events));
            writeln!(f, "  trace {hash:016x}, {events} events")?;
        }
        writeln!(f, "  again: {}", self.command)?;
        if self.failure.is_some() {
            writeln!(f, "  built from: {}", Build::current())?;
        }
        for (name, file) in [("report", self.report), ("trace", self.trace)] {
            if let Some(file) = file {
                writeln!(f, "  {name}: {}", file.display())?;
            }
        }
        Ok(())
    }
}

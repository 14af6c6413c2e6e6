//! Runs many seeds.

#![expect(clippy::disallowed_methods, reason = "it writes reports")]

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::output::{print, print_json};
use super::progress::Progress;
use super::summary::{Missing, Summary};
use super::{
    DEFAULT_DIR, DEFAULT_SCENARIO, Done, EXIT_COVERAGE, Limits, UsageError, file_stem, piece, text,
};
use crate::play;
use crate::play::scenario::Sut;
use crate::runner::sweep::Event;
use crate::runner::{self, Build, Piece, Plan, Runner, Seeds, Wants, Work};

/// The number of seeds if neither `--seeds` nor `--time` is given.
const SEEDS: u64 = 100;

/// Maximum number of reports. Failures with the same cause form a group, which gets one report.
const REPORTS_MAX: usize = 20;

/// `cargo sim sweep`.
#[derive(Args)]
pub(super) struct Sweep {
    /// Number of seeds [default: 100, or as many as fit into --time]
    #[arg(long, value_name = "N")]
    seeds: Option<u64>,
    /// The first seed
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    from: u64,
    /// The scenario (see the command `list`), `all`, or `drawn` for the generated ones except
    /// `hours` and `standard`
    #[arg(long, value_name = "NAME", default_value = DEFAULT_SCENARIO)]
    pub(super) scenario: String,
    /// Number of runs at the same time [default: the number of cores]
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// Starts no new run after this time, such as 10m
    #[arg(long, value_name = "TIME", value_parser = text::duration)]
    time: Option<Duration>,
    /// Runs every N-th seed twice and compares the traces; 0 for none
    #[arg(long, value_name = "N", default_value_t = 20)]
    twice_every: u64,
    /// Starts no new run after N runs have failed
    #[arg(long, value_name = "N")]
    stop_after_failures: Option<u64>,
    /// Fails if a rare event never happened, although the sweep had enough seeds for it, or if a
    /// run is undecided. Also counts the cases in which a checker did not judge
    #[arg(long)]
    coverage: bool,
    /// Prints the result as JSON
    #[arg(long)]
    json: bool,
    /// Writes an HTML report and a schedule for each kind of failure into this directory
    #[arg(long, value_name = "DIR", default_value = DEFAULT_DIR)]
    report_dir: PathBuf,
    /// Writes neither HTML reports nor schedules
    #[arg(long, conflicts_with = "report_dir")]
    no_report: bool,
    #[command(flatten)]
    limits: Limits,
}

impl Sweep {
    /// The sweep that the arguments describe.
    pub(super) fn plan(&self, system: Sut) -> Result<Plan, UsageError> {
        let by_default = if self.time.is_some() { u64::MAX } else { SEEDS };
        Ok(Plan {
            pieces: match self.scenario.as_str() {
                "all" => play::of(system).into_iter().map(Piece::Scenario).collect(),
                "drawn" if play::find(system, "drawn").is_none() => {
                    let mut drawn = play::of(system);
                    drawn.retain(|it| !it.is_special && it.draw(0).is_some());
                    drawn.into_iter().map(Piece::Scenario).collect()
                }
                name => vec![piece(system, name)?],
            },
            seeds: Seeds { base: self.from, count: self.seeds.unwrap_or(by_default) },
            twice_every: self.twice_every,
            time: self.time,
            failures_max: self.stop_after_failures,
            // If the two runs of a seed differ, their traces are kept next to the reports.
            traces: self.report_dir.clone(),
        })
    }

    pub(super) fn run(self, system: Sut) -> Done {
        let plan = self.plan(system)?;
        let runner = self.limits.runner(system)?;
        let runner = match self.jobs {
            Some(jobs) => runner.with_jobs(jobs),
            None => runner,
        };
        let mut progress = Progress::new(&plan);
        let sweep = runner.sweep(&plan, &mut |sweep, event| match event {
            Event::Tick | Event::Ended => progress.show(sweep),
            Event::Failed(case, failure) => progress.report(case, failure),
        })?;
        progress.finish();
        let reports = if self.no_report || sweep.groups.is_empty() {
            Vec::new()
        } else {
            write_reports(system, &runner, &plan, &sweep, &self.report_dir)?
        };

        let missing =
            if self.coverage { Missing::of(system, &sweep, &plan) } else { Missing::default() };
        let exit = match sweep.groups.gravest() {
            Some(kind) => kind.exit_code(),
            None if self.coverage && sweep.undecided > 0 => EXIT_COVERAGE,
            None if missing.is_empty() => 0,
            None => EXIT_COVERAGE,
        };
        let summary = Summary {
            system,
            plan: &plan,
            sweep: &sweep,
            jobs: runner.jobs(),
            missing,
            shows_exemptions: self.coverage,
            reports,
            exit,
        };
        if self.json {
            print_json(&summary.json())?;
        } else {
            print(&summary)?;
        }
        Ok(exit)
    }
}

/// Repeats the first run of each group to write its report.
fn write_reports(
    system: Sut,
    runner: &Runner,
    plan: &Plan,
    sweep: &runner::Sweep,
    dir: &Path,
) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    std::fs::create_dir_all(dir)?;
    let mut written = Vec::new();
    for (_, group) in sweep.groups.iter().take(REPORTS_MAX) {
        let Some(case) = group.cases.first() else { continue };
        let Some(&piece) = plan.pieces.iter().find(|piece| piece.name() == case.scenario) else {
            continue;
        };
        let stem = file_stem(case.scenario, case.seed);
        let file = |end: &str| dir.join(format!("{stem}{end}"));
        if let Some(schedule) = piece.draw(system, case.seed) {
            let path = file(".json");
            std::fs::write(&path, Build::stamp(&schedule)?)?;
            written.push(path);
        }
        let path = file(".html");
        let wants = Wants { report: Some(&path), ..Wants::default() };
        let run = runner.run(&Work::Seed(piece, case.seed), wants)?;
        if run.report {
            written.push(path);
        }
    }
    written.sort();
    written.dedup();
    Ok(written)
}

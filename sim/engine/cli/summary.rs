//! The summary of a sweep.

use std::fmt;
use std::path::PathBuf;

use comfy_table::Table;
use serde::Serialize;

use super::list::{align_numbers, sites, table};
use super::text::{grouped, indented, rough};
use crate::check::exemptions::UNRECOVERABLE;
use crate::play::scenario::{Sut, exemptions_of};
use crate::record::coverage::{Coverage, DECLARED_SEEDS, FAULT_POINT, Site};
use crate::runner::groups::{Case, Group};
use crate::runner::sweep::Stopped;
use crate::runner::{Build, Failure, Plan, Signature, Sweep};

/// A sweep that has ended.
pub(super) struct Summary<'a> {
    pub(super) system: Sut,
    pub(super) plan: &'a Plan,
    pub(super) sweep: &'a Sweep,
    pub(super) jobs: usize,
    /// Empty without `--coverage`.
    pub(super) missing: Missing,
    /// Whether the text has the table of exemptions.
    pub(super) shows_exemptions: bool,
    /// The files that were written.
    pub(super) reports: Vec<PathBuf>,
    pub(super) exit: u8,
}

/// Rare events that should have happened in a sweep, but did not.
#[derive(Default)]
pub(super) struct Missing {
    sites: Vec<Site>,
    /// Coverage sites (named rare events) that the code under test declares.
    declared: Vec<String>,
    /// Parts of the API that no client reached, such as a certain error of a certain request.
    points: Vec<String>,
}

impl Missing {
    pub(super) fn of(system: Sut, sweep: &Sweep, plan: &Plan) -> Self {
        Self {
            sites: sweep.missing(system, plan),
            declared: sweep.missing_declared(system, plan),
            points: sweep.missing_points(system, plan),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sites().next().is_none() && self.points.is_empty()
    }

    /// The names of all missing sites, each with the number of seeds that should suffice to trigger
    /// it.
    fn sites(&self) -> impl Iterator<Item = (&str, u64)> {
        let declared = self.declared.iter().map(|name| (name.as_str(), DECLARED_SEEDS));
        self.sites.iter().map(|site| (site.name(), site.seeds())).chain(declared)
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Json<'a> {
    scenarios: Vec<&'static str>,
    base_seed: u64,
    stopped: Stopped,
    runs: u64,
    runs_twice: u64,
    clean: u64,
    unrecoverable: u64,
    undecided: u64,
    failed: u64,
    operations: u64,
    leaders: u64,
    virtual_seconds: f64,
    real_seconds: f64,
    /// Processor time of all runs.
    core_seconds: f64,
    virtual_seconds_per_core_second: f64,
    seeds_per_second: f64,
    jobs: usize,
    coverage: &'a Coverage,
    coverage_missing: Vec<&'a str>,
    contract_missing: &'a [String],
    failures: Vec<JsonGroup<'a>>,
    /// The number of failures that are in no group, because there were too many groups.
    failures_in_no_group: u64,
    reports: &'a [PathBuf],
    build: &'a Build,
    exit_code: u8,
}

/// Failures with the same signature.
#[derive(Serialize)]
struct JsonGroup<'a> {
    signature: &'a str,
    count: u64,
    /// The case with the lowest seed. `example` and `reproduce` belong to it.
    #[serde(flatten)]
    case: Option<Case>,
    #[serde(flatten)]
    example: &'a Failure,
    reproduce: Option<String>,
    /// The cases with the lowest seeds.
    lowest: &'a [Case],
}

/// The command that repeats the group's first failure.
fn command(system: Sut, group: &Group) -> Option<String> {
    group.cases.first().map(|case| case.command(system, group.example.kind))
}

impl Summary<'_> {
    /// The summary as JSON.
    pub(super) fn json(&self) -> Json<'_> {
        let Self { system, plan, sweep, jobs, missing, reports, exit, .. } = self;
        Json {
            scenarios: plan.pieces.iter().map(|piece| piece.name()).collect(),
            base_seed: plan.seeds.base,
            stopped: sweep.stopped,
            runs: sweep.runs,
            runs_twice: sweep.twice,
            clean: self.clean(),
            unrecoverable: sweep.unrecoverable,
            undecided: sweep.undecided,
            failed: sweep.failed,
            operations: sweep.operations,
            leaders: sweep.leaders,
            virtual_seconds: sweep.virtual_time.as_secs_f64(),
            real_seconds: sweep.elapsed.as_secs_f64(),
            core_seconds: sweep.core_time.as_secs_f64(),
            virtual_seconds_per_core_second: sweep.virtual_per_core(),
            seeds_per_second: sweep.per_second(),
            jobs: *jobs,
            coverage: &sweep.coverage,
            contract_missing: &missing.points,
            coverage_missing: missing.sites().map(|(name, _)| name).collect(),
            failures: sweep
                .groups
                .iter()
                .map(|(signature, group)| group_json(*system, signature, group))
                .collect(),
            failures_in_no_group: sweep.groups.others(),
            reports,
            build: Build::current(),
            exit_code: *exit,
        }
    }

    fn clean(&self) -> u64 {
        let Sweep { runs, failed, unrecoverable, undecided, .. } = *self.sweep;
        runs.saturating_sub(failed + unrecoverable + undecided)
    }

    fn coverage(&self) -> Table {
        let mut rows = table(&["site", "reached", "fired", "due within"]);
        for site in sites(self.system, &self.sweep.coverage) {
            let (name, count) = (site.name.to_owned(), site.count);
            rows.add_row([name, grouped(count.reached), grouped(count.fired), grouped(site.seeds)]);
        }
        for (name, count) in self.sweep.coverage.declared() {
            let due =
                if name.starts_with(FAULT_POINT) { "-".into() } else { grouped(DECLARED_SEEDS) };
            rows.add_row([name, grouped(count.reached), grouped(count.fired), due]);
        }
        align_numbers(&mut rows);
        rows
    }

    /// Writes the kinds of the unrecoverable runs.
    fn write_losses(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let coverage = &self.sweep.coverage;
        let kinds = UNRECOVERABLE.map(|it| (coverage.exemption(&it.name()).reached, it.case()));
        let rescued = (coverage.count(Site::Rescue).fired, Site::Rescue.name().into());
        let mut lines = kinds.into_iter().chain([rescued]).filter(|(runs, _)| *runs > 0);
        lines.try_for_each(|(runs, text)| writeln!(f, "    in {}, {text}", grouped(runs)))
    }

    fn exemptions(&self) -> Table {
        let mut rows = table(&["exemption, and its reason", "runs", "uses"]);
        for row in exemptions_of(self.system) {
            let count = self.sweep.coverage.exemption(&row.name());
            let text = format!("{}\n  {}", row.name(), row.reason);
            rows.add_row([text, grouped(count.reached), grouped(count.fired)]);
        }
        align_numbers(&mut rows);
        rows
    }
}

/// The summary as text.
impl fmt::Display for Summary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { system, plan, sweep, jobs, missing, reports, .. } = self;
        writeln!(f, "{}\n", self.coverage())?;
        if self.shows_exemptions {
            writeln!(f, "{}\n", self.exemptions())?;
        }
        for (signature, group) in sweep.groups.iter() {
            write_group(f, *system, signature, group)?;
        }
        f.write_str(&sweep.undecided_text(*system))?;
        if sweep.groups.others() > 0 {
            writeln!(f, "and {} failures with other signatures\n", grouped(sweep.groups.others()))?;
        }
        if !sweep.groups.is_empty() {
            writeln!(f, "built from: {}", Build::current())?;
        }
        for report in reports {
            writeln!(f, "written: {}", report.display())?;
        }
        for (name, seeds) in missing.sites() {
            writeln!(f, "did not happen, although due within {} seeds: {name}", grouped(seeds))?;
        }
        for point in &missing.points {
            writeln!(f, "no client reached this part of the interface: {point}")?;
        }
        let names: Vec<_> = plan.pieces.iter().map(|piece| piece.name()).collect();
        let end = match sweep.stopped {
            Stopped::Done => "",
            Stopped::Time => ", stopped by the time limit",
            Stopped::Failures => ", stopped after enough failures",
        };
        writeln!(
            f,
            "{}: {} runs, seeds from {}, {} of them played twice{end}",
            names.join(", "),
            grouped(sweep.runs),
            plan.seeds.base,
            grouped(sweep.twice),
        )?;
        let undecided = match sweep.undecided {
            0 => String::new(),
            runs => format!(" {} undecided,", grouped(runs)),
        };
        writeln!(
            f,
            "  {} clean, {} unrecoverable,{undecided} {} failed with {} signatures",
            grouped(self.clean()),
            grouped(sweep.unrecoverable),
            grouped(sweep.failed),
            sweep.groups.len(),
        )?;
        self.write_losses(f)?;
        writeln!(
            f,
            "  {} operations, {} leaders, {} of virtual time",
            grouped(sweep.operations),
            grouped(sweep.leaders),
            rough(sweep.virtual_time),
        )?;
        writeln!(
            f,
            "  {} on {jobs} jobs: {:.1} seeds/s, {:.0} virtual seconds per core-second ({} of \
             processor time)",
            rough(sweep.elapsed),
            sweep.per_second(),
            sweep.virtual_per_core(),
            rough(sweep.core_time),
        )
    }
}

fn group_json<'a>(system: Sut, signature: &'a Signature, group: &'a Group) -> JsonGroup<'a> {
    JsonGroup {
        signature: &signature.text,
        count: group.count,
        case: group.cases.first().copied(),
        example: &group.example,
        reproduce: command(system, group),
        lowest: &group.cases,
    }
}

fn write_group(
    f: &mut fmt::Formatter<'_>,
    system: Sut,
    signature: &Signature,
    group: &Group,
) -> fmt::Result {
    let seeds: Vec<_> = group.cases.iter().map(|case| case.seed.to_string()).collect();
    let seeds = seeds.join(", ");
    writeln!(f, "{signature}")?;
    match group.count {
        1 => writeln!(f, "  1 run, seed {seeds}")?,
        count => {
            let more = if count > group.cases.len() as u64 { ", …" } else { "" };
            writeln!(f, "  {} runs, seeds {seeds}{more}", grouped(count))?;
        }
    }
    f.write_str(&indented(&group.example.what, "    "))?;
    f.write_str(&indented(&group.example.output, "    "))?;
    if let Some(command) = command(system, group) {
        writeln!(f, "  again: {command}")?;
    }
    writeln!(f)
}

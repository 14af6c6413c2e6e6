//! Lists the scenarios and the coverage sites (rare events that sweeps count). Also prints the
//! schedule that a seed generates.

use clap::Args;
use comfy_table::{CellAlignment, Table, presets};
use serde::Serialize;

use super::output::{print, print_json, print_line};
use super::text::grouped;
use super::{DEFAULT_SCENARIO, Done, draw};
use crate::play;
use crate::play::scenario::{Scenario, Sut};
use crate::record::coverage::{Count, Coverage, Site};
use crate::runner::Build;

/// `cargo sim schedule`.
#[derive(Args)]
pub(super) struct Draw {
    /// The seed
    #[arg(long, value_name = "N")]
    seed: u64,
    /// The scenario of the seed: see the command `list`
    #[arg(long, value_name = "NAME", default_value = DEFAULT_SCENARIO)]
    scenario: String,
}

impl Draw {
    pub(super) fn run(self, system: Sut) -> Done {
        print(Build::stamp(&draw(system, &self.scenario, self.seed)?)?)?;
        Ok(0)
    }
}

pub(super) fn table(header: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED).set_header(header);
    table
}

/// Right-aligns all columns except the first, because they contain numbers.
pub(super) fn align_numbers(table: &mut Table) {
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
}

/// `cargo sim list`.
#[derive(Args)]
pub(super) struct List {
    /// Prints the lists as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
struct Json {
    scenarios: Vec<JsonScenario>,
    sites: Vec<JsonSite>,
}

#[derive(Serialize)]
struct JsonScenario {
    name: &'static str,
    /// `drawn` or `scripted`.
    seeds: &'static str,
    about: &'static str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JsonSite {
    name: &'static str,
    due_within_seeds: u64,
}

impl List {
    pub(super) fn run(self, system: Sut) -> Done {
        if self.json {
            print_json(&json(system))?;
        } else {
            print_line(tables(system))?;
        }
        Ok(0)
    }
}

/// `drawn` if the schedules of `scenario` are generated from seeds, and `scripted` if it has a
/// fixed script.
fn kind(scenario: &Scenario) -> &'static str {
    if scenario.draw(0).is_some() { "drawn" } else { "scripted" }
}

/// A site in a table.
pub(super) struct SiteRow {
    pub(super) name: &'static str,
    pub(super) seeds: u64,
    pub(super) count: Count,
}

/// The sites that runs of `system` can reach, with their counts in `coverage`.
pub(super) fn sites(system: Sut, coverage: &Coverage) -> Vec<SiteRow> {
    let reached = Site::ALL.iter().filter(|site| system.reaches(**site));
    reached
        .map(|it| SiteRow { name: it.name(), seeds: it.seeds(), count: coverage.count(*it) })
        .collect()
}

/// The lists as JSON.
fn json(system: Sut) -> Json {
    let scenario = |scenario: &Scenario| JsonScenario {
        name: scenario.name,
        seeds: kind(scenario),
        about: scenario.about,
    };
    let site = |site: &SiteRow| JsonSite { name: site.name, due_within_seeds: site.seeds };
    Json {
        scenarios: play::of(system).iter().map(scenario).collect(),
        sites: sites(system, &Coverage::default()).iter().map(site).collect(),
    }
}

/// The lists as tables.
fn tables(system: Sut) -> String {
    let mut scenarios = table(&["scenario", "kind", "description"]);
    for scenario in play::of(system) {
        scenarios.add_row([scenario.name, kind(&scenario), scenario.about]);
    }
    let mut rows = table(&["site", "due within seeds"]);
    for site in sites(system, &Coverage::default()) {
        rows.add_row([site.name.to_owned(), grouped(site.seeds)]);
    }
    align_numbers(&mut rows);
    format!("{scenarios}\n\n{rows}")
}

//! Formats the findings as a table, for a terminal or for a Markdown file.
//!
//! Each row names the revision at which it was measured. A row stays until its bug is tried again
//! or deleted, so the revisions may differ. The text outside of the markers is never changed.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::time::Duration;

use comfy_table::presets;
use comfy_table::{CellAlignment, ContentArrangement, Table};

use super::catalogue::CONTROL;
use super::results::{Finding, Status, Trial};

/// The marker before the table in a Markdown file.
pub(super) const BEGIN: &str = "<!-- bugs: begin -->";
/// The marker after the table.
pub(super) const END: &str = "<!-- bugs: end -->";

/// The table's width in columns if `COLUMNS` is not set.
const WIDTH: u16 = 160;

const HEADER: [&str; 9] =
    ["bug", "defect", "expected", "caught", "by", "seeds until caught", "median", "time", "at"];

/// The columns of [`HEADER`] that the Markdown table shows. The omitted columns would only repeat
/// `sim/bugs/bugs.json`.
const IN_FILES: [usize; 7] = [0, 3, 4, 5, 6, 7, 8];

/// The table for a terminal.
pub(super) fn terminal(findings: &[Finding], limit: u64) -> String {
    let width = env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok()).unwrap_or(WIDTH);
    let mut table = Table::new();
    table
        .load_style(presets::UTF8_FULL)
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(width)
        .set_header(HEADER);
    for finding in findings {
        table.add_row(cells(finding, limit));
    }
    for column in [6, 7] {
        if let Some(column) = table.column_mut(column) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    format!("{table}\n{}", total(findings))
}

/// Updates the table between the markers in `old`. Returns `None` if a marker is missing. A row
/// without a new result stays if its bug is in `names`.
pub(super) fn replace(
    old: &str,
    findings: &[Finding],
    names: &BTreeSet<String>,
    limit: u64,
) -> Option<String> {
    let (before, rest) = old.split_once(BEGIN)?;
    let (between, after) = rest.split_once(END)?;
    let known = |name: &str| names.contains(name) || name.starts_with(CONTROL);
    let mut rows: BTreeMap<_, _> = between
        .lines()
        .filter_map(|line| Some((line.strip_prefix("| ")?.split_once(" |")?.0, line)))
        .filter(|(name, _)| known(name))
        .map(|(name, line)| (name.to_owned(), format!("{line}\n")))
        .collect();
    for finding in findings {
        if finding.status != Status::Untried || !rows.contains_key(&finding.name) {
            rows.insert(finding.name.clone(), markdown(&cells(finding, limit)));
        }
    }
    let head = markdown(&HEADER.map(str::to_owned)) + &markdown(&HEADER.map(|_| "---".to_owned()));
    let rows: String = rows.into_values().collect();
    Some(format!("{before}{BEGIN}\n{head}{rows}{END}{after}"))
}

/// A row of Markdown.
fn markdown(cells: &[String; 9]) -> String {
    let shown = IN_FILES.map(|column| cells[column].replace('|', "\\|").replace('\n', "<br>"));
    format!("| {} |\n", shown.join(" | "))
}

fn cells(finding: &Finding, limit: u64) -> [String; 9] {
    let Finding { name, story, expected, status, trials, median, control, .. } = finding;
    let hits = trials.iter().filter(|trial| trial.caught.is_some()).count();
    let caught = match status {
        Status::Caught if *control => "NOT CLEAN".to_owned(),
        Status::Caught if hits == 0 => "by its schedule".to_owned(),
        Status::Caught if hits == trials.len() => "yes".to_owned(),
        Status::Caught => format!("{hits} of {}", trials.len()),
        Status::Survived if *control => "clean".to_owned(),
        Status::Survived => "NO".to_owned(),
        Status::Untried => "not tried".to_owned(),
    };
    let by = finding.ways().join("\n");
    let shown =
        |seeds: Option<u64>| seeds.map_or_else(|| format!(">{limit}"), |seeds| seeds.to_string());
    let bound = |trial: &Trial| if trial.at_most { "≤ " } else { "" };
    let seeds: Vec<_> =
        trials.iter().map(|trial| format!("{}{}", bound(trial), shown(trial.seeds))).collect();
    let median = if trials.is_empty() { String::new() } else { shown(*median) };
    let runs = trials.iter().chain(&finding.replay);
    let time = Duration::from_millis(runs.map(|trial| trial.millis).sum());
    let time = format!("{:.0} s", time.as_secs_f64());
    let (seeds, at) = (seeds.join(", "), finding.revisions().join(", "));
    [name.clone(), story.clone(), expected.clone(), caught, by, seeds, median, time, at]
}

fn total(findings: &[Finding]) -> String {
    let bugs = || findings.iter().filter(|finding| !finding.control);
    let count = |status| bugs().filter(|finding| finding.status == status).count();
    let (caught, untried) = (count(Status::Caught), count(Status::Untried));
    let untried = if untried > 0 { format!(", {untried} not tried") } else { String::new() };
    format!("{caught} of {} planted bugs caught{untried}", bugs().count())
}

#[cfg(test)]
mod tests {
    use super::super::catalogue::Bug;
    use super::*;

    fn finding(name: &str, trials: Vec<Trial>) -> Finding {
        let bug = Bug { name: name.to_owned(), control: false, ..Bug::none("swarm".to_owned()) };
        Finding::new(bug, trials, 1)
    }

    fn names(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn trial(at: &str) -> Trial {
        let trial = r#"{"base":1,"seeds":null,"caught":null,"runs":9,"millis":1000}"#;
        serde_json::from_str::<Trial>(trial).unwrap().at(Some(at.to_owned()))
    }

    #[test]
    fn only_rows_with_a_new_result_change() {
        let rows =
            "| a | yes | old |\n| b | yes | old |\n| c | yes | old |\n| gone | yes | old |\n";
        let old = format!("above\n{BEGIN}\n| bug |\n| --- |\n{rows}{END}\nbelow\n");
        let found = [finding("b", vec![trial("abc")]), finding("c", Vec::new())];
        let new = replace(&old, &found, &names(&["a", "b", "c"]), 200).unwrap();
        let head = "| bug | caught | by | seeds until caught | median | time | at |\n\
                    | --- | --- | --- | --- | --- | --- | --- |\n";
        let rows = "| a | yes | old |\n\
                    | b | NO |  | >200 | >200 | 1 s | abc |\n\
                    | c | yes | old |\n";
        assert_eq!(new, format!("above\n{BEGIN}\n{head}{rows}{END}\nbelow\n"));
        assert_eq!(replace(&new, &found, &names(&["a", "b", "c"]), 200).unwrap(), new);
        assert!(replace("no markers", &found, &names(&[]), 200).is_none());
    }

    #[test]
    fn a_bug_that_ran_only_its_schedule_has_no_number_of_seeds() {
        let caught = r#"{"kind":"safety","signature":"order","what":"","seed":1}"#;
        let caught = Some(serde_json::from_str(caught).unwrap());
        let found = finding("x", Vec::new()).with_replay(Trial { caught, ..trial("abc") });
        let row = "| x | by its schedule | safety: order |  |  | 1 s | abc |\n";
        assert_eq!(markdown(&cells(&found, 40)), row);
    }

    #[test]
    fn a_failure_with_bars_and_line_breaks_stays_in_its_row() {
        let caught = r#"{"kind":"crash","signature":"a | b\nc","what":"","seed":1}"#;
        let caught = Some(serde_json::from_str(caught).unwrap());
        let found = finding("x", vec![Trial { caught, ..trial("abc") }]);
        let text = replace(&format!("{BEGIN}{END}"), &[found], &names(&["x"]), 200).unwrap();
        assert!(text.contains("| x | yes | crash: a \\| b<br>c |"), "{text}");
        assert_eq!(text.lines().count(), 5);
    }
}

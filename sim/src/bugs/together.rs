//! Tries several bugs at the same time, which is cheaper than a separate search for each.
//!
//! A sweep with one bug runs up to `--limit` seeds, and most of them find nothing. A group of bugs
//! shares these seeds: all its bugs are on, and one sweep collects the seeds that fail. Then a
//! second sweep for each bug alone runs only those seeds. If none of them fails, a separate search
//! for this bug follows.
//!
//! A run ends at its first failure, so an easily caught bug hides a harder one. A group therefore
//! contains bugs that were caught after similar numbers of seeds in an earlier measurement
//! ([`medians`]).
//!
//! The resulting number of seeds is an upper bound: an earlier seed may fail with the bug alone.

use std::collections::BTreeMap;

use super::catalogue::Bug;
use super::table::{BEGIN, END};

/// Maximum number of failed seeds that are collected for each bug of a group.
pub(super) const SEEDS_PER_BUG: u64 = 4;

/// The column of the median in the Markdown table. Column 0 is the name of the bug.
const MEDIAN_COLUMN: usize = 4;

/// The median number of seeds until each bug was caught, from the table in `text`.
pub(super) fn medians(text: &str) -> BTreeMap<String, u64> {
    let between = text.split_once(BEGIN).and_then(|(_, rest)| rest.split_once(END));
    let rows = between.map(|(rows, _)| rows).unwrap_or_default().lines();
    rows.filter_map(|row| {
        let cells: Vec<_> = row.trim_matches('|').split(" | ").map(str::trim).collect();
        Some(((*cells.first()?).to_owned(), cells.get(MEDIAN_COLUMN)?.parse().ok()?))
    })
    .collect()
}

/// Divides `bugs` into groups of at most `size`. All bugs of a group have the same scenario. Within
/// a scenario, bugs without a known median come first, then the others by descending median.
pub(super) fn groups(
    mut bugs: Vec<Bug>,
    size: usize,
    medians: &BTreeMap<String, u64>,
) -> Vec<Vec<Bug>> {
    let median = |bug: &Bug| medians.get(&bug.name).copied().unwrap_or(u64::MAX);
    bugs.sort_by(|a, b| {
        a.scenario.cmp(&b.scenario).then(median(b).cmp(&median(a))).then(a.name.cmp(&b.name))
    });
    let of_a_scenario = bugs.chunk_by(|a, b| a.scenario == b.scenario);
    of_a_scenario.flat_map(|bugs| bugs.chunks(size.max(1))).map(<[Bug]>::to_vec).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bug(name: &str, scenario: &str) -> Bug {
        Bug { name: name.to_owned(), control: false, ..Bug::none(scenario.to_owned()) }
    }

    #[test]
    fn bugs_with_similar_medians_are_in_one_group() {
        let table = format!(
            "{BEGIN}\n| bug | caught | by | seeds until caught | median | time | at |\n\
             | --- | --- | --- | --- | --- | --- | --- |\n\
             | a | yes | x | 1, 1, 2 | 1 | 3 s | abc |\n\
             | b | yes | x | 90, 80, 9 | 80 | 3 s | abc |\n\
             | c | 2 of 3 | x | 7, –, 6 | 7 | 3 s | abc |\n{END}"
        );
        let medians = medians(&table);
        assert_eq!(medians, [("a", 1), ("b", 80), ("c", 7)].map(|(n, m)| (n.to_owned(), m)).into());
        let bugs = ["a", "b", "c", "new"].map(|name| bug(name, "swarm"));
        let other = bug("d", "hours");
        let all: Vec<_> = bugs.into_iter().chain([other]).collect();
        let names: Vec<Vec<_>> = groups(all, 2, &medians)
            .iter()
            .map(|group| group.iter().map(|bug| bug.name.clone()).collect())
            .collect();
        assert_eq!(names, [vec!["d"], vec!["new", "b"], vec!["c", "a"]]);
    }
}

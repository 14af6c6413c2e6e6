//! Checks that the checkers and tests in `sim/guarantees.md` exist.

#![expect(clippy::disallowed_methods, reason = "it reads the source code")]

use std::fs;
use std::path::Path;

/// The text of all Rust and Python files below `path`. The table of exemptions only names checkers.
fn code(path: &Path) -> String {
    if path.ends_with("target") || path.ends_with("exemptions.rs") {
        String::new()
    } else if path.is_dir() {
        let entries = fs::read_dir(path).expect("a readable folder");
        entries.map(|entry| code(&entry.expect("a readable entry").path())).collect()
    } else if path.extension().is_some_and(|it| it == "rs" || it == "py") {
        fs::read_to_string(path).expect("a readable file")
    } else {
        String::new()
    }
}

fn names(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

#[test]
fn every_guarantee_names_a_checker_or_a_test_that_exists() {
    let read = |folder| code(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder));
    let simulator = ["engine", "kraft", "model"].map(read).concat();
    let all_tests = ["tests", "../tests", "../src"].map(read).concat();
    let is_checker = |name: &&str| {
        [":", "\"", ",", " of "].iter().any(|end| simulator.contains(&format!("\"{name}{end}")))
    };
    let is_test =
        |name: &&str| ["fn", "def"].iter().any(|it| all_tests.contains(&format!("{it} {name}(")));
    let page = include_str!("../guarantees.md").lines();
    let rows: Vec<_> =
        page.filter(|line| line.starts_with("| ") && !line.starts_with("| guarantee |")).collect();
    assert!(rows.len() > 50, "the page has only {} guarantees", rows.len());
    let mut missing = Vec::new();
    for row in rows {
        let [_, _, checkers, tests, _] = row.split('|').collect::<Vec<_>>()[..] else {
            panic!("a row needs three cells: {row}")
        };
        assert!(names(checkers).chain(names(tests)).next().is_some(), "nothing checks {row}");
        missing.extend(names(checkers).filter(|name| !is_checker(name)));
        missing.extend(names(tests).filter(|name| !is_test(name)));
    }
    assert!(missing.is_empty(), "these checkers and tests do not exist: {missing:?}");
}

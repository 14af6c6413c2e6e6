//! Opens the report of a real run in a real browser. The page must load without an error, and must
//! show the violation, the offending operation, and the state of every node at that time. The
//! page's own tests check everything else against a synthetic recording.
//!
//! The test needs Chromium. If the program has an unusual name, set `YAKT_CHROMIUM` to its path.
//! `cargo test --test simulator report -- --ignored` runs it, as `.ci/run browser` does.

#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]
#![expect(clippy::disallowed_methods, reason = "the browser is a real process")]

use std::path::{Path, PathBuf};
use std::process::Command;

use yakt_sim_engine::play::scenario::Script;
use yakt_sim_engine::play::{Wants, find, play};
use yakt_sim_engine::record::recording::{RecordedEvent, RecordedVerdict, Recording};
use yakt_sim_engine::report::render;
use yakt_sim_kraft::SYSTEM;

/// The usual names of the browser.
const USUAL: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

/// Options that let the browser run without a display or a network.
const SWITCHES: [&str; 9] = [
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--virtual-time-budget=10000",
];

fn browser() -> Option<PathBuf> {
    if let Some(named) = std::env::var_os("YAKT_CHROMIUM") {
        return Some(named.into());
    }
    let there = |name: &&&str| Command::new(**name).arg("--version").output().is_ok();
    USUAL.iter().find(there).map(PathBuf::from)
}

/// Opens `page`, and returns the fully rendered document and a screenshot.
fn look(browser: &Path, dir: &Path, page: &str) -> (String, Vec<u8>) {
    let (file, picture) = (dir.join("report.html"), dir.join("report.png"));
    std::fs::write(&file, page).unwrap();
    let open = |more: &str| {
        let mut command = Command::new(browser);
        command.args(SWITCHES).arg(format!("--user-data-dir={}", dir.join("profile").display()));
        command.args(["--window-size=1500,1000", more]).arg(format!("file://{}", file.display()));
        let output =
            command.output().unwrap_or_else(|error| panic!("{}: {error}", browser.display()));
        assert!(output.status.success(), "{}: {output:?}", browser.display());
        String::from_utf8(output.stdout).unwrap()
    };
    let document = open("--dump-dom");
    open(&format!("--screenshot={}", picture.display()));
    (document, std::fs::read(picture).unwrap())
}

/// The recording of a run with faults, changed so that the tenth operation seems to violate
/// linearizability.
fn broken_run() -> Recording {
    let swarm = find(SYSTEM, "swarm").unwrap();
    let wants = Wants { recording: true, ..Wants::default() };
    let mut recording = play(SYSTEM, Script::Seed(swarm, 7), wants).recording.unwrap();
    let what = "linearizability of topic t1: it was there, and then it was not".to_owned();
    recording.verdict = RecordedVerdict { kind: "safety".to_owned(), what: what.clone() };
    recording.operations[9].offending = true;
    let at = recording.operations[9].end.unwrap_or(recording.operations[9].begin);
    let violation =
        RecordedEvent { at, kind: "violation".to_owned(), text: what, ..RecordedEvent::default() };
    recording.events.push(violation);
    recording.events.sort_by(|a, b| a.at.total_cmp(&b.at));
    recording
}

/// The report page derives each node's state from `recording.events`, and the node's metadata from
/// `recording.changes`.
#[test]
fn a_recording_contains_the_state_of_every_node() {
    let recording = broken_run();
    for node in &recording.nodes {
        for kind in ["role", "ballot", "append", "sync", "commit", "apply", "membership"] {
            let is_there = recording
                .events
                .iter()
                .any(|event| event.node.as_ref() == Some(node) && event.kind == kind);
            assert!(is_there, "{node} has no event of the kind {kind}");
        }
    }
    let mut records = recording.changes.iter().flat_map(|change| &change.records);
    assert!(records.any(|record| record["name"] == "TopicRecord"));
    // Each entry is there once, although every node has applied it.
    let entries: Vec<_> = recording.changes.iter().map(|change| change.index).collect();
    assert!(entries.is_sorted_by(|a, b| a < b), "{entries:?}");
}

#[test]
#[ignore = "needs Chromium: see the module"]
fn a_browser_draws_the_run_and_shows_what_broke() {
    let browser = browser().expect("Chromium was not found; set YAKT_CHROMIUM to its path");
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("report");
    std::fs::create_dir_all(&dir).unwrap();
    let recording = broken_run();
    let (document, picture) = look(&browser, &dir, &render(&recording));
    let root = document.split_once("<html").unwrap().1.split_once('>').unwrap().0;
    for (name, value) in [
        ("data-ready", "true".to_owned()),
        ("data-verdict", "safety".to_owned()),
        ("data-nodes", "5".to_owned()),
        ("data-operations", recording.operations.len().to_string()),
        ("data-offending", "1".to_owned()),
        ("data-offending-drawn", "1".to_owned()),
        ("data-violations", "1".to_owned()),
    ] {
        assert!(
            root.contains(&format!("{name}=\"{value}\"")),
            "{name} is not {value} in <html{root}>"
        );
    }
    assert!(!root.contains("data-error"), "<html{root}>");
    assert!(document.contains("it was there, and then it was not"));
    assert_eq!(document.matches("<tr data-node=").count(), 5, "the table has every node");
    // A screenshot of an empty window of this size has only a few thousand bytes.
    assert!(picture.len() > 40_000, "the picture has {} bytes", picture.len());
}

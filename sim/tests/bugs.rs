//! Checks that every planted bug in `sim/bugs` is described, and that the patch with all bugs
//! applies to the code.
//!
//! `cargo sim bugs` measures whether the simulator catches these bugs.

#![expect(clippy::disallowed_methods, reason = "the test reads the repository, and starts git")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// Smallest number of bugs. Fewer would prove little about the checkers.
const BUGS_MIN: usize = 25;

/// The layers of checkers, and `crash` for bugs that need no checker.
const LAYERS: [&str; 7] = ["raft", "state", "clients", "mgmt", "fleet", "liveness", "crash"];

/// Each bug in the patch is guarded by a condition: this prefix, followed by the bug's name.
const SWITCH: &str = "crate::planted(\"";

fn root() -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.parent().expect("the package is in the workspace").to_owned()
}

fn read(name: &str) -> String {
    fs::read_to_string(root().join("sim/bugs").join(name)).expect("sim/bugs can be read")
}

fn list() -> Vec<Value> {
    serde_json::from_str(&read("bugs.json")).expect("a list of bugs")
}

#[test]
fn every_bug_has_a_story_and_an_expected_checker() {
    let bugs = list();
    assert!(bugs.len() >= BUGS_MIN, "the list has only {} bugs", bugs.len());
    for bug in bugs {
        assert!(bug["story"].as_str().unwrap_or_default().len() > 40, "{bug} has no story");
        let layer = bug["expect"].as_str().unwrap_or_default();
        assert!(LAYERS.contains(&layer), "{bug}: {layer:?} is none of {LAYERS:?}");
    }
}

#[test]
fn the_schedules_of_bugs_exist() {
    for bug in list() {
        let Some(schedule) = bug["schedule"].as_str() else { continue };
        let file = root().join("tests/schedules").join(schedule).with_extension("json");
        assert!(file.is_file(), "{} names the schedule {schedule}, which is missing", bug["name"]);
    }
}

#[test]
fn the_list_and_the_patch_have_the_same_bugs() {
    let patch = read("bugs.patch");
    let added = patch.lines().filter(|line| line.starts_with('+'));
    let switches = added.flat_map(|line| line.split(SWITCH).skip(1));
    let planted: BTreeSet<_> = switches.filter_map(|rest| rest.split('"').next()).collect();
    let bugs = list();
    let listed: BTreeSet<_> = bugs.iter().filter_map(|bug| bug["name"].as_str()).collect();
    assert_eq!(planted, listed);
}

#[test]
fn the_patch_changes_the_library_only_and_applies_to_the_code_as_it_is() {
    for file in read("bugs.patch").lines().filter_map(|line| line.strip_prefix("+++ ")) {
        assert!(file.starts_with("b/src/"), "the patch changes {file}, which is outside of src/");
    }
    // Inside another repository, git would skip every file, and report success.
    let root = root();
    let ceiling = root.parent().unwrap_or(&root);
    let checked = Command::new("git")
        .args(["apply", "--check", "sim/bugs/bugs.patch"])
        .current_dir(&root)
        .env("GIT_CEILING_DIRECTORIES", ceiling)
        .env_remove("GIT_DIR")
        .env_remove("GIT_WORK_TREE")
        .env_remove("GIT_INDEX_FILE")
        .output()
        .expect("this test needs git, to check that the patch applies");
    let complaint = String::from_utf8_lossy(&checked.stderr);
    assert!(
        checked.status.success(),
        "sim/bugs/bugs.patch no longer applies; CONTRIBUTING.md says how to repair it:\n{complaint}"
    );
}

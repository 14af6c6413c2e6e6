//! The directories and backups of `examples/app` that `.ci/pin` has recorded: see
//! `tests/formats/locks.py`.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::client::Request;
use super::cluster::Cluster;
use super::formats::{answers, assert_keeps, folders, unpack_cluster};
use super::{PROGRAMS, busy_disk, program, scratch};

/// An unpacked recording, and a cluster of the program `name` that does not run yet.
struct Recording {
    name: &'static str,
    cluster: Cluster,
    answers: Value,
}

fn recordings(name: &'static str) -> impl Iterator<Item = Recording> {
    folders("app").into_iter().map(move |folder| {
        let cluster = Cluster::plan(Path::new(PROGRAMS), scratch(), 3);
        unpack_cluster(&folder, cluster.directory.path());
        Recording { name, cluster, answers: answers(&folder).into() }
    })
}

impl Recording {
    fn command(&self) -> Command {
        let mut command = program(self.name, &self.cluster.directory);
        // The directories belong to the service of this name.
        command.arg0("locks");
        command
    }

    fn succeeds(&self, args: &[&str]) -> Vec<u8> {
        let output = busy_disk::output(self.command().args(args));
        assert!(output.status.success(), "{args:?}: {output:?}");
        output.stdout
    }

    fn start(&mut self, id: u64, flags: &[&str]) {
        let mut command = self.command();
        command.args(self.cluster.command(id).get_args()).args(flags);
        self.cluster.run(id, command);
    }

    fn entries(&self, name: &str) -> &serde_json::Map<String, Value> {
        self.answers[name].as_object().filter(|it| !it.is_empty()).expect(name)
    }

    /// Checks that each running node answers as the release did, and that no token returns.
    fn assert_continues(&self) {
        for addr in self.cluster.addrs() {
            for (lock, old) in self.entries("queries") {
                let new = Request::post("/query", &json!(lock)).ask(addr).expect(200);
                assert_keeps(&new, old, lock);
            }
        }
        let acquire = json!({ "Acquire": { "name": "new", "seconds": 60 } });
        let output = Request::post("/propose", &acquire).ask(self.cluster.node(1).http).expect(200);
        let last = self.answers["lastToken"].as_u64().expect("a token");
        assert!(output["Granted"]["token"].as_u64() > Some(last), "{output}");
    }
}

#[test]
fn every_directory_and_backup_has_the_digest_that_its_release_computed() {
    for recording in recordings("example") {
        for (name, old) in recording.entries("inspected") {
            assert!(old["digest"].is_string());
            let new = serde_json::from_slice(&recording.succeeds(&["inspect", "--json", name]));
            assert_keeps(&new.expect("JSON"), old, name);
        }
    }
}

#[test]
fn the_example_and_its_second_version_continue_on_the_directories_of_a_release() {
    for mut recording in recordings("example").chain(recordings("app")) {
        // All nodes have moved, so each needs every address.
        let all = [1, 2, 3].map(|id| format!("{id}/{}", recording.cluster.node(id).raft));
        (1..=3).for_each(|id| recording.start(id, &["-e", &all.join(",")]));
        recording.cluster.wait_until_whole();
        recording.assert_continues();
    }
}

#[test]
fn a_backup_and_a_restored_directory_keep_their_leases() {
    for mut recording in recordings("example") {
        recording.succeeds(&["restore", "backup", "--data", "today"]);
        for name in ["today", "restored"] {
            let data = &recording.cluster.node(1).data;
            fs::remove_dir_all(data).expect("a directory");
            fs::rename(recording.cluster.directory.path().join(name), data).expect(name);
            recording.start(1, &[]);
            recording.cluster.wait_until_ready(1);
            recording.assert_continues();
            recording.cluster.kill(1);
        }
    }
}

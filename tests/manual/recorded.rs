//! The directories and backups of `examples/app` and `examples/ledger` that `.ci/pin` has recorded:
//! see `tests/formats/locks.py` and `tests/formats/ledger.py`.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use yakt::Remote;
use yakt::app::EventPosition;

use super::client::Request;
use super::cluster::{Cluster, PATIENCE, wait_for};
use super::formats::{answers, assert_keeps, folders, unpack_cluster};
use super::payment_service::{Command as Order, Ledger};
use super::payments::Webhook;
use super::{PROGRAMS, busy_disk, program, scratch};

/// The program of `examples/ledger`.
const LEDGER: &str = "payments";

/// All nodes of a recording, and each majority of them.
const STARTS: [&[u64]; 4] = [&[1, 2, 3], &[1, 2], &[1, 3], &[2, 3]];

/// An unpacked recording, and a cluster of the program `name` that does not run yet.
struct Recording {
    name: &'static str,
    cluster: Cluster,
    answers: Value,
}

fn recordings(name: &'static str) -> impl Iterator<Item = Recording> {
    folders(if name == LEDGER { "ledger" } else { "app" }).into_iter().map(move |folder| {
        let cluster = Cluster::plan(Path::new(PROGRAMS), scratch(), 3);
        unpack_cluster(&folder, cluster.directory.path());
        Recording { name, cluster, answers: answers(&folder).into() }
    })
}

impl Recording {
    fn command(&self) -> Command {
        let mut command = program(self.name, &self.cluster.directory);
        // The directories belong to the service of this name.
        command.arg0(if self.name == LEDGER { "ledger" } else { "locks" });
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

    /// Starts the nodes `ids`, and waits until they are ready.
    fn start_all(&mut self, ids: &[u64], flags: &[&str]) {
        // All nodes have moved, so each needs every address.
        let all = [1, 2, 3].map(|id| format!("{id}/{}", self.cluster.node(id).raft)).join(",");
        ids.iter().for_each(|id| self.start(*id, &[&["-e", &all], flags].concat()));
        ids.iter().for_each(|id| self.cluster.wait_until_ready(*id));
    }

    /// Starts node 1 alone on the directory `name`, which a restore has made.
    fn start_restored(&mut self, name: &str, flags: &[&str]) {
        if name == "today" {
            self.succeeds(&["restore", "backup", "--data", name]);
        }
        let data = &self.cluster.node(1).data;
        fs::remove_dir_all(data).expect("a directory");
        fs::rename(self.cluster.directory.path().join(name), data).expect(name);
        self.start(1, flags);
        self.cluster.wait_until_ready(1);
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
        let output = Request::post("/propose", &acquire).ask(self.cluster.addrs()[0]).expect(200);
        let last = self.answers["lastToken"].as_u64().expect("a token");
        assert!(output["Granted"]["token"].as_u64() > Some(last), "{output}");
    }

    /// Checks that the ledger has its balances, runs its pending effects under their recorded keys,
    /// and streams its events at their recorded positions. A new payment follows them.
    async fn assert_pays(&self, webhook: &Webhook) {
        let addrs = self.cluster.addrs();
        for (key, payment) in self.entries("pending") {
            assert_eq!(webhook.wait_for(payment["id"].as_u64().expect("an id")), *key);
        }
        for &addr in &addrs {
            for (account, old) in self.entries("queries") {
                let query = json!(account.parse::<u64>().expect("an id"));
                assert_eq!(Request::post("/query", &query).ask(addr).expect(200), *old);
            }
            wait_for("an empty outbox", || {
                Request::get("/metrics").ask(addr).text().find("\nyakt_effects_pending 0\n")
            });
        }
        let remote = Remote::<Ledger>::new(addrs.iter().map(ToString::to_string));
        let remote = remote.with_limit(PATIENCE);
        let pay = Order::Pay { from: 1, to: 2, amount: 5, delay_seconds: 0 };
        let id = remote.propose(&pay).await.expect("an output").expect("a payment");
        let mut events = remote.events(Some(EventPosition::START));
        for old in self.answers["events"].as_array().expect("a list") {
            let (position, event) = events.next().await.expect("an event");
            assert_eq!(json!({ "position": position.to_string(), "event": event }), *old);
        }
        assert_eq!(events.next().await.expect("an event").1.id, id);
        assert!(!self.entries("pending").contains_key(&webhook.wait_for(id)));
    }
}

#[test]
fn every_directory_and_backup_has_the_digest_that_its_release_computed() {
    for recording in recordings("example").chain(recordings(LEDGER)) {
        for (name, old) in recording.entries("inspected") {
            assert!(old["digest"].is_string());
            let new = serde_json::from_slice(&recording.succeeds(&["inspect", "--json", name]));
            assert_keeps(&new.expect("JSON"), old, name);
        }
    }
}

#[test]
fn the_example_and_its_second_version_continue_on_the_directories_of_a_release() {
    for ids in STARTS {
        for mut recording in recordings("example").chain(recordings("app")) {
            recording.start_all(ids, &[]);
            recording.assert_continues();
        }
    }
}

#[test]
fn a_backup_and_a_restored_directory_keep_their_leases() {
    for name in ["today", "restored"] {
        for mut recording in recordings("example") {
            recording.start_restored(name, &[]);
            recording.assert_continues();
        }
    }
}

#[tokio::test]
async fn the_directories_of_a_ledger_keep_their_effects_and_events() {
    for ids in STARTS {
        for mut recording in recordings(LEDGER) {
            let webhook = Webhook::start(|_| true);
            recording.start_all(ids, &[&format!("--webhook=http://{}/", webhook.addr)]);
            recording.assert_pays(&webhook).await;
        }
    }
}

#[tokio::test]
async fn a_backup_and_a_restored_directory_keep_their_effects_and_events() {
    for name in ["today", "restored"] {
        for mut recording in recordings(LEDGER) {
            let webhook = Webhook::start(|_| true);
            recording.start_restored(name, &[&format!("--webhook=http://{}/", webhook.addr)]);
            recording.assert_pays(&webhook).await;
        }
    }
}

//! `yakt report` after faults, and the simulator's start from its file.

#![expect(clippy::unwrap_used, reason = "a helper of tests fails its test")]

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
use crate::procedure::{refuses, succeeds};
use crate::{blocks, scratch_dir, shared, yakt};

fn report(cluster: &Cluster, id: u64) -> Value {
    let addr = cluster.node(id).http.to_string();
    succeeds(cluster, &["report", "incident.json", "--force", "--addr", &addr]);
    serde_json::from_slice(&fs::read(cluster.directory.path().join("incident.json")).unwrap())
        .unwrap()
}

/// The events of node `id`, without their times.
fn events(report: &Value, id: u64) -> Vec<Value> {
    let node = report["nodes"].as_array().unwrap().iter().find(|it| it["id"] == id).unwrap();
    node["report"]["events"].as_array().unwrap().iter().map(|it| it["event"].clone()).collect()
}

/// A cluster with a broker and a topic, whose leader has crashed and returned. Returns that node.
fn after_a_crash() -> (Cluster, u64) {
    let mut cluster = Cluster::start(yakt(), scratch_dir(), 3);
    let leader = cluster.leader();
    shared::broker(cluster.node(leader).http);
    shared::topic(cluster.node(leader).http);
    wait_for("the start is in the file", || {
        let file = cluster.node(leader).data.join("yakt.events");
        fs::metadata(file).ok().filter(|it| it.len() > 0)
    });
    cluster.kill(leader);
    let other = leader % 3 + 1;
    wait_for("a peer misses the leader", || {
        let lost = json!({ "linkLost": { "peer": leader } });
        let report = report(&cluster, other);
        [other, other % 3 + 1].iter().any(|id| events(&report, *id).contains(&lost)).then_some(())
    });
    cluster.restart(leader);
    cluster.wait_until_whole();
    shared::topic(cluster.node(other).http);
    (cluster, leader)
}

#[test]
#[ignore = "tier 2"]
fn a_report_shows_a_crash_and_needs_no_leader() {
    let (mut cluster, crashed) = after_a_crash();
    let refused = Request::new("POST", "/create_topic").ask(cluster.node(crashed).http).status;
    let others = [crashed % 3 + 1, (crashed + 1) % 3 + 1];
    assert!(cluster.terminate(others[0]).success());
    cluster.restart(others[0]);
    cluster.wait_until_whole();
    let whole = report(&cluster, crashed);
    let lives = |id| -> Vec<String> {
        let kinds =
            events(&whole, id).into_iter().map(|it| it.as_object().unwrap().keys().next().cloned());
        kinds.flatten().filter(|it| it == "start" || it == "stop").collect()
    };
    assert_eq!(lives(crashed), ["start", "start"]);
    assert_eq!(lives(others[0]), ["start", "stop", "start"]);
    let refusal = json!({ "refusal": { "route": "/create_topic", "status": refused, "count": 1 } });
    assert!(events(&whole, crashed).contains(&refusal), "{:?}", events(&whole, crashed));
    assert_eq!(whole["missing"], json!([]));

    for id in others {
        cluster.kill(id);
    }
    let alone = report(&cluster, crashed);
    for (text, id) in
        alone["missing"].as_array().unwrap().iter().zip((1..=3).filter(|id| *id != crashed))
    {
        assert!(
            text.as_str().unwrap().contains(&format!("node {id}, which did not answer")),
            "{text}"
        );
    }
    assert_eq!(alone["missing"].as_array().unwrap().len(), 2);
    assert_eq!(alone["data"]["commands"].to_string().matches("CreateTopic(CreateTopic").count(), 2);
    refuses(
        &cluster,
        &["restore", "incident.json", "--data", "restored"],
        "a report, not a backup",
    );
    refuses(&cluster, &["report", "incident.json"], "--force");
    fs::write(cluster.directory.path().join("cut.json"), &alone.to_string()[..99]).unwrap();
    refuses(&cluster, &["inspect", "cut.json", "--state"], "the report is incomplete");
}

/// Runs the simulator, which `cargo test` builds beside `yakt`. Returns its exit code and its output.
fn sim(cluster: &Cluster, line: &str) -> (i32, String) {
    let mut command = Command::new(yakt().with_file_name("sim"));
    let output = command.args(line.split(' ')).current_dir(cluster.directory.path()).output();
    let output = output.expect("run `cargo build --bin sim` first");
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

#[test]
#[ignore = "tier 2"]
fn the_simulator_plays_the_commands_and_the_crash_of_a_report() {
    let (cluster, crashed) = after_a_crash();
    let read = |name| fs::read_to_string(cluster.directory.path().join(name)).unwrap();
    let manual = blocks::test(include_str!("../../docs/simulator/incidents.md"), "incident");
    let commands = report(&cluster, 1)["data"]["commands"].as_array().unwrap().clone();
    for line in manual.lines() {
        let (code, said) = sim(&cluster, line.strip_prefix("cargo sim ").unwrap());
        assert_eq!(code, 0, "{line}: {said}");
    }
    assert!(read("incident.html").contains("is down from about this time on"));

    for (seed, target) in [(5, json!("leader")), (1, json!({ "node": crashed }))] {
        let schedule = sim(&cluster, &format!("--start incident.json schedule --seed {seed}")).1;
        let faults: Value = serde_json::from_str(&schedule).unwrap();
        let ends_it =
            |it: &Value| ["kill", "crash"].iter().any(|kind| it["fault"][kind]["target"] == target);
        assert!(faults["faults"].as_array().unwrap().iter().any(ends_it), "{schedule}");
        fs::write(cluster.directory.path().join("one.json"), schedule).unwrap();
    }
    let (code, said) = sim(&cluster, "--start incident.json replay one.json --trace one.trace");
    assert!(
        code == 0 && said.contains("cargo sim --start incident.json replay one.json"),
        "{said}"
    );
    assert_eq!(read("one.trace").matches("played command").count(), commands.len());
    assert!(commands.len() >= 3);

    succeeds(&cluster, &["backup", "now.backup", "--addr", &cluster.node(1).http.to_string()]);
    let (code, said) = sim(&cluster, "--start now.backup run --seed 1 --json");
    // The model has loaded the state once, so it has judged every command after that.
    let loaded = r#""exempt:model:acommandofaswitchoranimport":{"reached":1,"#;
    assert!(code == 0 && said.replace([' ', '\n'], "").contains(loaded), "{said}");
    for (line, reason) in [
        ("replay one.json", "--start"),
        ("--start one.json run --seed 1", "neither a report nor a backup"),
        ("show now.backup", "no recorded events"),
        ("replay incident.json", "a report, not a schedule"),
        ("--start now.backup run --scenario incident_upgrade --seed 1", "previous version"),
    ] {
        let (code, said) = sim(&cluster, line);
        assert!(code == 2 && said.contains(reason), "{line}: {said}");
    }
}

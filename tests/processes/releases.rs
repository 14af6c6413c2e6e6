//! The directories and programs of earlier releases. `recorded` and `tails` open further data.
//! `.ci/release upgrades` builds the programs, and runs the ignored tests.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
use crate::formats::{Release, answers, releases, unpack};
use crate::procedure::{follow, inspect, refuses, succeeds};
use crate::recorded::{Recording, assert_floor};
use crate::writers::{self, Writers};

const HOLD: (&str, &str) = ("YAKT_NODE_HOLD_VERSION", "4");
pub(crate) const SOON: (&str, &str) = ("YAKT_NODE_UPGRADE_AFTER", "1s");

/// A program, and its environment variables.
type Program<'a> = (&'a Path, &'a [(&'a str, &'a str)]);

fn wait_for_the_newest_version(cluster: &Cluster) {
    for node in cluster.up() {
        wait_for("version 5", || (node.cluster()?["activeVersion"]["machine"] == 5).then_some(()));
    }
}

/// Whether `new` has every field of `old`, a record of release 0.1.0. An empty ISR may have gained
/// its last member.
fn keeps(new: &Value, old: &Value) -> bool {
    let is_kept = |(name, value): (&String, &Value)| {
        let gained = name == "ISR" && *value == json!([]) && new["fields"]["leader"] == "";
        new["fields"][name] == *value || (gained && new["fields"][name][1].is_null())
    };
    let fields = old["fields"].as_object().expect("a record");
    new["timestamp"] == old["timestamp"] && fields.iter().all(is_kept)
}

/// Checks that every node has exactly the `records` of release 0.1.0.
fn assert_same_records(cluster: &Cluster, records: &Value) {
    for node in cluster.up() {
        let found = Request::get("/broker_mgmt/0").ask(node.http).expect(200);
        for (name, old) in records.as_object().expect("lists") {
            let [old, new] =
                [old, &found["records"][name]].map(|list| list.as_array().expect("a list"));
            assert_eq!(new.len(), old.len(), "{name}");
            for old in old {
                assert!(new.iter().any(|new| keeps(new, old)), "node {} lacks {old}", node.id);
            }
        }
    }
}

#[test]
#[ignore = "tier 2"]
fn three_directories_of_format_1_open_whole_and_reach_the_same_state() {
    let mut cluster = Cluster::plan(crate::yakt(), crate::scratch_dir(), 4);
    let answers = answers("1");
    let all: Vec<_> = (1..=3).map(|id| format!("{id}/{}", cluster.node(id).raft)).collect();
    for id in 1..=3 {
        unpack(&format!("1/node-{id}"), &cluster.node(id).data).expect("the directory");
    }
    let dir = |id| cluster.node(id).data.to_string_lossy().into_owned();
    let (early, none) = (inspect(&cluster, &dir(1)), inspect(&cluster, &dir(2)));
    assert_eq!((&early["version"]["format"], &none["snapshot"]), (&json!(1), &Value::Null));
    assert!(early["digest"].is_string() && early["digest"] == none["digest"], "{early} {none}");

    // The first start is interrupted. All nodes have moved, so each needs every address.
    for round in 0..2 {
        for id in 1..=3 {
            let mut command = cluster.command(id);
            command.args(["-e", &all.join(",")]);
            cluster.run(id, command);
            if round == 0 {
                wait_for("the open directory", || {
                    cluster.node(id).cluster()?["clusterId"].as_str().map(drop)
                });
                cluster.kill(id);
            }
        }
    }
    cluster.restart(4);
    cluster.wait_until_whole();
    assert_same_records(&cluster, &answers["records"]);
    assert_floor(&cluster);

    // Broker 33 was fenced as the last in-sync replica of a partition.
    let node = cluster.node(4).http;
    let leaderless = || {
        Request::get("/get_partitions?health=leaderless").ask(node).text().matches("[33]").count()
    };
    assert_ne!(leaderless(), 0);
    let back = json!({ "brokerId": 33, "brokerStatus": "ALIVE" });
    Request::post("/update_broker", &back).ask(node).expect(200);
    assert_eq!(leaderless(), 0);
}

#[test]
#[ignore = "tier 2"]
fn a_directory_of_format_1_keeps_its_idempotency_keys() {
    use yakt::machine::{IdempotencyKey, Proposal};
    use yakt_metadata::{Command, CreateTopic, State};

    let directory = crate::scratch::Directory::new(crate::scratch_dir());
    unpack("1/node-1", directory.path()).expect("the directory");
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    let read = yakt::recovery::Survivor::read(&yakt::env::TokioEnv, directory.path());
    let mut state = runtime.block_on(read).expect("intact").state::<State>().expect("the metadata");
    let other = Command::CreateTopic(CreateTopic::empty(
        uuid::Uuid::max(),
        "other".parse().expect("a name"),
    ))
    .into();
    for asked in answers("1")["keyed"].as_array().expect("a list") {
        let request = format!("{}\n{}", asked["path"].as_str().expect("a path"), asked["body"]);
        let fingerprint = xxhash_rust::xxh3::xxh3_64(request.as_bytes());
        let key = IdempotencyKey::new(asked["key"].as_str().expect("a key"), fingerprint).ok();
        let applied = state.apply(&Proposal::new::<State>(state.last_stamp(), key, &other));
        match applied.and_then(|applied| applied.output::<State>()).expect("an output") {
            Some(Ok(reply)) => {
                assert!(keeps(&json!(reply.into_record()), &asked["answer"]), "{asked}");
            }
            Some(Err(refusal)) => {
                assert_eq!(refusal.code.as_str(), asked["answer"]["code"]);
                assert_eq!(refusal.message, asked["answer"]["detail"]);
            }
            None => assert_eq!(asked["answer"]["code"], "idempotency_key_reused"),
        }
    }
}

#[test]
#[ignore = "tier 2"]
fn a_directory_of_format_4_opens_whole_and_passes_its_data_to_a_new_member() {
    let mut cluster = Cluster::plan(crate::yakt(), crate::scratch_dir(), 2);
    unpack("4/directory", &cluster.node(1).data).expect("the directory");
    let answers = answers("4/directory");
    cluster.restart_all();
    cluster.wait_until_whole();
    assert!(!answers.is_empty());
    for node in cluster.nodes() {
        for (path, records) in &answers {
            assert_eq!(
                &Request::get(path).ask(node.http).expect(200)["records"],
                records,
                "{path}"
            );
        }
    }
    let taken = Request::post("/create_topic", &json!({"name": "placed-20"}));
    taken.ask(cluster.node(2).http).expect(409);
    Request::post("/create_topic", &json!({"name": "new"})).ask(cluster.node(2).http).expect(201);

    assert_floor(&cluster);
    cluster.kill(2);
    cluster.restart(2);
    cluster.wait_until_whole();
    let outputs = follow(&mut cluster, "upgrade");
    assert!(
        outputs[0].contains("active: format 6 and machine version 4")
            && outputs[1].contains("now has format 7 and machine version 5"),
        "{outputs:?}"
    );
    assert!(follow(&mut cluster, "upgrade")[1].contains("already has format 7"));
}

/// The release from which a cluster upgrades node by node.
pub(crate) fn last_release() -> Release {
    releases().last().expect("a release")
}

/// The releases from 0.2.0 on whose clusters are below the floor.
fn releases_below_the_floor() -> impl Iterator<Item = Release> {
    releases().filter(|release| (4..6).contains(&release.format))
}

/// The program of `release`.
pub(crate) fn program(release: &str) -> PathBuf {
    Path::new(&std::env::var_os("YAKT_RELEASES").expect("see .ci/release"))
        .join(release)
        .join("yakt")
}

/// Starts node `id` with `program`.
fn start(cluster: &mut Cluster, id: u64, (program, variables): Program<'_>) {
    let mut command = Command::new(program);
    command.args(cluster.command(id).get_args()).envs(variables.iter().copied());
    cluster.run(id, command);
}

/// Restarts node `id` with `program`, and waits for the cluster.
fn change(cluster: &mut Cluster, id: u64, program: Program<'_>) {
    assert!(cluster.terminate(id).success());
    start(cluster, id, program);
    cluster.wait_until_whole();
}

fn take_snapshot(node: SocketAddr) {
    assert_eq!(Request::new("POST", "/cluster/snapshot").ask(node).status, 204);
}

fn transfer(cluster: &Cluster, to: u64) {
    let request = Request::post("/cluster/leader", &json!({ "node": to }));
    request.ask(cluster.node(to).http).expect(200);
}

/// Passes the lead from `from` to `to`, which must win the very next term. A node repeats a failed
/// handover after an ordinary election, so only the term shows the failure.
fn hand_over(cluster: &Cluster, from: u64, to: u64) {
    let term_of = |leader| {
        transfer(cluster, leader);
        let status = cluster.node(leader).cluster().expect("a status");
        assert_eq!(status["leader"], leader);
        status["term"].as_u64().expect("a term")
    };
    let before = term_of(from);
    assert_eq!(term_of(to), before + 1, "the term after the handover from {from} to {to}");
}

/// Makes `leader` send its snapshot to a new node `id` with `program`.
fn replace(cluster: &mut Cluster, leader: u64, id: u64, program: Program<'_>) {
    transfer(cluster, leader);
    let node = cluster.node(leader).http;
    take_snapshot(node);
    cluster.kill(id);
    Request::new("DELETE", &format!("/cluster/nodes/{id}")).ask(node).expect(200);
    fs::remove_dir_all(&cluster.node(id).data).expect("the directory");
    start(cluster, id, program);
    cluster.wait_until_whole();
    let metrics = Request::get("/metrics").ask(cluster.node(id).http).text();
    assert!(
        !metrics.contains("\nyakt_raft_snapshot_index 0\n")
            && metrics.contains("\nyakt_raft_snapshot_index "),
        "{metrics}"
    );
}

/// Five nodes of `program`.
fn five(program: Program<'_>) -> Cluster {
    let mut cluster = Cluster::plan(program.0, crate::scratch_dir(), 5);
    // With the default timeouts, a stall of 80 ms on a busy machine can cost a term.
    cluster.flags = &["--heartbeat-interval", "150"];
    (1..=5).for_each(|id| start(&mut cluster, id, program));
    cluster.wait_until_whole();
    cluster
}

/// Restarts one node after the other with `program`.
fn roll(cluster: &mut Cluster, writers: &Writers, program: Program<'_>) {
    for id in 1..=5 {
        change(cluster, id, program);
        writers.wait_for_progress(50);
    }
}

/// Each node rolls back as the leader, with a log and a snapshot of the new program.
fn roll_back(cluster: &mut Cluster, writers: &Writers, old: Program<'_>) {
    for id in 1..=5 {
        transfer(cluster, id);
        take_snapshot(cluster.node(id).http);
        writers.wait_for_progress(50);
        change(cluster, id, old);
    }
}

/// Checks that `old` exits on the directory of node 4, and that the new program still opens it.
fn assert_no_way_back(cluster: &mut Cluster, old: &Path, code: i32) {
    assert!(cluster.terminate(4).success());
    start(cluster, 4, (old, &[]));
    assert_eq!(cluster.wait(4).code(), Some(code));
    start(cluster, 4, (crate::yakt(), &[]));
    cluster.wait_until_whole();
}

#[test]
#[ignore = "needs the program of the last release"]
fn five_nodes_of_a_pinned_release_roll_forth_and_back_and_then_upgrade_by_themselves() {
    let released = program(last_release().name);
    let (old, new): (Program<'_>, Program<'_>) = ((&released, &[]), (crate::yakt(), &[]));
    let mut cluster = five(old);
    let writers = Writers::start("topic", &cluster.addrs());
    // A leader keeps the last 2,000 entries, so only a longer log needs a snapshot.
    (0..5).for_each(|_| writers.wait_for_progress(500));
    // The new nodes are first a minority, and then a majority. So each program needs the votes of
    // the other one.
    for id in 1..=4 {
        change(&mut cluster, id, new);
        for (from, to) in [(5, id), (id, 5)] {
            hand_over(&cluster, from, to);
            writers.wait_for_progress(50);
        }
    }
    replace(&mut cluster, 5, 4, new);
    replace(&mut cluster, 2, 5, old);
    for id in [1, 5] {
        let addr = cluster.node(id).http.to_string();
        refuses(&cluster, &["upgrade", &addr], "node 5 supports only");
        succeeds(&cluster, &["backup", &format!("mixed-{id}.backup"), "--addr", &addr]);
    }
    change(&mut cluster, 5, new);
    roll_back(&mut cluster, &writers, old);
    assert_floor(&cluster);

    roll(&mut cluster, &writers, (crate::yakt(), &[SOON]));
    wait_for_the_newest_version(&cluster);
    assert_no_way_back(&mut cluster, &released, 5);
    writers.wait_for_progress(50);
    writers::assert_kept(&cluster, &writers.finish());
}

#[test]
#[ignore = "needs the program of the last release"]
fn five_nodes_of_a_pinned_release_keep_the_way_back_while_the_version_is_held() {
    let (released, held) = (program(last_release().name), &[HOLD, SOON]);
    let mut cluster = five((&released, held));
    let writers = Writers::start("topic", &cluster.addrs());
    roll(&mut cluster, &writers, (crate::yakt(), held));
    let hold = "machine version 4 is held by node 1, node 2, node 3, node 4, node 5";
    wait_for(hold, || cluster.node(1).cluster()?["warnings"].to_string().find(hold));
    roll_back(&mut cluster, &writers, (&released, held));
    roll(&mut cluster, &writers, (crate::yakt(), held));
    assert_floor(&cluster);

    roll(&mut cluster, &writers, (crate::yakt(), &[SOON]));
    wait_for_the_newest_version(&cluster);
    writers.wait_for_progress(50);
    writers::assert_kept(&cluster, &writers.finish());
}

#[test]
#[ignore = "needs the program of the last release"]
fn nodes_of_a_pinned_release_share_tokens_and_kafka_state_with_ours() {
    let release = last_release();
    let mut recording = Recording::unpack(&format!("{}/kafka", release.folder()));
    recording.start([&program(release.name), crate::yakt(), crate::yakt()], &[]);
    recording.assert_answers();
    for (leader, asked) in [(1, 2), (2, 1)] {
        recording.lead(leader);
        let name = format!("under-{leader}");
        for (write, body, read) in [
            ("/cluster/tokens", json!({ "name": name, "role": "read" }), "/cluster/tokens"),
            ("/alter_scram_user", json!({ "name": name, "password": "p" }), "/get_scram_users"),
            ("/create_topic", json!({ "name": name, "partitions": 2 }), "/get_topics"),
        ] {
            let answer = Request::post(write, &body).ask(recording.cluster.node(asked).http);
            assert!(answer.status < 300, "{}", answer.text());
            for addr in recording.cluster.addrs() {
                assert!(Request::get(read).ask(addr).text().contains(&name), "{read} at {addr}");
            }
        }
    }
}

/// Kills five nodes of `release` under load, and starts the new program on each directory.
fn stop_and_start(release: &str) -> Cluster {
    let mut cluster = Cluster::start(&program(release), crate::scratch_dir(), 5);
    let writers = Writers::start("topic", &cluster.addrs());
    for id in [1, 3] {
        writers.wait_for_progress(100);
        take_snapshot(cluster.node(id).http);
    }
    writers.wait_for_progress(100);
    cluster.kill_all();
    (1..=5).for_each(|id| start(&mut cluster, id, (crate::yakt(), &[])));
    cluster.wait_until_whole();
    assert_floor(&cluster);
    writers.wait_for_progress(100);
    writers::assert_kept(&cluster, &writers.finish());
    cluster
}

#[test]
#[ignore = "needs the program of release 0.1.0"]
fn five_nodes_of_a_pinned_release_with_format_1_continue_after_a_stop() {
    stop_and_start("0.1.0");
}

#[test]
#[ignore = "needs the programs of the releases from 0.2.0 on"]
fn five_nodes_of_a_pinned_release_below_the_floor_continue_after_a_stop() {
    for release in releases_below_the_floor() {
        let code = if release.format == 4 { 1 } else { 5 };
        assert_no_way_back(&mut stop_and_start(release.name), &program(release.name), code);
    }
}

#[test]
#[ignore = "needs the programs of the releases from 0.2.0 on"]
fn five_nodes_of_a_pinned_release_below_the_floor_roll_through_the_last_release() {
    let last = program(last_release().name);
    for release in releases_below_the_floor() {
        let mut cluster = five((&program(release.name), &[]));
        let writers = Writers::start("topic", &cluster.addrs());
        roll(&mut cluster, &writers, (&last, &[]));
        let status = cluster.node(1).cluster().expect("a status");
        assert_eq!(status["activeVersion"]["format"], release.format);
        roll(&mut cluster, &writers, (crate::yakt(), &[]));
        assert_floor(&cluster);
        writers::assert_kept(&cluster, &writers.finish());
    }
}

#[test]
#[ignore = "needs the programs of the releases from 0.2.0 on"]
fn the_last_node_of_a_pinned_release_below_the_floor_takes_writes_while_the_others_name_the_way() {
    let way = "Stop all nodes, and start the new program on each; or upgrade to 0.5.0 first";
    for release in releases_below_the_floor() {
        let mut cluster = five((&program(release.name), &[]));
        let writers = Writers::start("topic", &[cluster.node(5).http]);
        for id in 1..=4 {
            // A leader that stops hands over to any voter, also to one with the new program.
            transfer(&cluster, id);
            assert!(cluster.terminate(id).success());
            start(&mut cluster, id, (crate::yakt(), &[]));
            let addr = cluster.node(id).http;
            wait_for(way, || Request::get("/readyz").send(addr).ok()?.text().find(way));
            writers.wait_for_progress(50);
            let create = Request::post("/create_topic", &json!({ "name": "refused" }));
            let refusal = create.ask(addr).expect(503);
            assert_eq!(refusal["code"], "no_leader");
            assert!(refusal["detail"].to_string().contains(way), "{refusal}");
        }
        change(&mut cluster, 5, (crate::yakt(), &[]));
        assert_floor(&cluster);
        writers.wait_for_progress(50);
        writers::assert_kept(&cluster, &writers.finish());
    }
}

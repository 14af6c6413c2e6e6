//! Nodes are killed, stopped and started again. Acknowledged writes must survive.

use std::process::Command;
use std::time::Duration;

use serde_json::json;

use crate::client::Request;
use crate::cluster::{Cluster, PATIENCE, wait_for, within};
use crate::writers::{Ledger, Outcome, Writers, assert_kept, create};

/// Leaders killed in one test.
const LEADER_KILLS: u32 = 3;

/// Writes that must succeed before and after each kill.
const PROGRESS: usize = 100;

#[test]
fn no_acknowledged_write_is_lost_when_leaders_are_killed() {
    let mut cluster = crate::five();
    let writers = Writers::start("kill", &cluster.addrs());
    for _ in 0..LEADER_KILLS {
        writers.wait_for_progress(PROGRESS);
        let leader = cluster.leader();
        cluster.kill(leader);
        writers.wait_for_progress(PROGRESS);
        cluster.restart(leader);
        cluster.wait_until_ready(leader);
    }
    cluster.wait_until_whole();
    assert_kept(&cluster, &writers.finish());
}

#[test]
fn no_acknowledged_write_is_lost_when_all_nodes_are_killed() {
    let mut cluster = crate::five();
    let writers = Writers::start("all", &cluster.addrs());
    writers.wait_for_progress(PROGRESS);
    let before = cluster.leader();
    let cluster_id = cluster.node(before).cluster().expect("an answer")["clusterId"].clone();
    cluster.kill_all();
    let ledger = writers.finish();
    cluster.restart_all();
    cluster.wait_until_whole();
    assert_kept(&cluster, &ledger);
    for node in cluster.nodes() {
        assert_eq!(node.cluster().expect("an answer")["clusterId"], cluster_id);
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs LD_PRELOAD")]
fn nodes_on_slow_disks_elect_a_leader_and_health_names_the_disks() {
    let files = crate::scratch::Directory::new(crate::scratch_dir());
    let (library, delay) = (files.path().join("slow_sync.so"), files.path().join("delay"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/slow_sync.c");
    let built = Command::new("cc").args(["-shared", "-fPIC", source, "-o"]).arg(&library).status();
    assert!(built.expect("a C compiler").success());
    let mut cluster = Cluster::plan(crate::yakt(), crate::scratch_dir(), 5);
    for id in 1..=5 {
        let mut command = cluster.command(id);
        command.env("LD_PRELOAD", &library).env("SLOW_SYNC", &delay);
        cluster.run(id, command);
    }
    cluster.wait_until_whole();
    let mut ledger = Ledger::new();
    for millis in [70, 500] {
        std::fs::write(&delay, vec![0; millis]).expect("a scratch file");
        cluster.kill(cluster.leader());
        let leader = cluster.leader();
        write(&cluster, leader, &format!("after-{millis}"), &mut ledger);
        let addr = cluster.node(leader).http.to_string();
        let health = Command::new(crate::yakt()).args(["health", &addr]).output().expect("a run");
        let text = String::from_utf8_lossy(&health.stdout);
        // Nodes with the same problem share a line.
        let mut slow = text.lines().filter_map(|line| line.split_once(": slow disk"));
        assert!(slow.any(|(nodes, _)| nodes.contains(&format!("node {leader}"))), "{text}");
    }
    assert_kept(&cluster, &ledger);
}

#[test]
fn three_nodes_of_five_serve_and_two_do_not() {
    let mut cluster = crate::five();
    let mut ledger = Ledger::new();

    let leader = cluster.leader();
    let follower = cluster.follower().id;
    cluster.kill(leader);
    cluster.kill(follower);
    for node in cluster.up() {
        write(&cluster, node.id, "with-three", &mut ledger);
    }
    assert_kept(&cluster, &ledger);

    let leader = cluster.leader();
    cluster.kill(leader);
    let mut refused = Ledger::new();
    for node in cluster.up() {
        let name = format!("with-two-{}", node.id);
        let write = Request::post("/create_topic", &json!({"name": name}));
        // The outcome may be unknown: a node that has not yet detected the leader's death forwards
        // the write to it.
        let outcome = create(node.http, &name, None);
        assert_ne!(outcome, Outcome::Created, "two nodes of five accepted {name}");
        refused.insert(name, outcome);

        // The bug was: a node without a leader advised a broker to retry its heartbeat with
        // `?consistency=stale`. Only read requests accept this parameter.
        let heartbeat = json!({"brokerId": 1, "brokerEpoch": 0});
        for (request, takes_consistency) in [
            (write, false),
            (Request::post("/broker_heartbeat", &heartbeat), false),
            (Request::get("/watch/0"), false),
            (Request::get("/get_active_brokers"), true),
            (Request::get("/client_mgmt/0"), true),
        ] {
            let answer = request.ask(node.http);
            assert_eq!(answer.status, 503, "{request:?}: {}", answer.text());
            assert_eq!(answer.header("content-type"), Some("application/problem+json"));
            assert_eq!(answer.header("retry-after"), Some("1"));
            assert_eq!(answer.json()["code"], "no_leader");
            let detail = answer.text();
            assert_eq!(detail.contains("consistency=stale"), takes_consistency, "{detail}");
        }
        let created = ledger.iter().find(|(_, outcome)| **outcome == Outcome::Created);
        let topic = format!("/get_topic_by_name/{}", created.expect("an earlier write").0);
        for path in ["/get_active_brokers", "/client_mgmt/0", &topic] {
            let stale = Request::get(&format!("{path}?consistency=stale")).ask(node.http);
            assert_eq!(stale.status, 200, "{path}: {}", stale.text());
        }
        assert_eq!(node.status("/healthz"), 200);
        assert_eq!(node.status("/cluster"), 200);
    }
    ledger.extend(refused);

    cluster.restart_all();
    cluster.wait_until_whole();
    assert_kept(&cluster, &ledger);
    write(&cluster, 1, "with-five", &mut ledger);
    assert_kept(&cluster, &ledger);
}

/// The bug was: `/readyz` answered 200 while only two nodes of five ran. openraft's metrics name
/// the last leader of the term until another one is elected.
#[test]
fn a_node_without_a_leader_is_not_ready() {
    let mut cluster = crate::five();
    let leader = cluster.leader();
    let others: Vec<_> = cluster.up().map(|node| node.id).filter(|id| *id != leader).collect();
    for id in [leader, others[0], others[1]] {
        cluster.kill(id);
    }
    for node in cluster.up() {
        wait_for("a node without a leader is not ready", || {
            (node.status("/readyz") == 503).then_some(())
        });
    }
    cluster.restart_all();
    cluster.wait_until_whole();
}

/// The leader calls an unreachable follower many times a second, but reports it only once.
#[test]
fn a_leader_reports_a_dead_follower_and_does_not_flood_its_log() {
    const WATCHED: Duration = Duration::from_secs(2);
    const LINES_MAX: usize = 10;
    let mut cluster = crate::five();
    let (leader, follower) = (cluster.leader(), cluster.follower().id);
    let before = cluster.node(leader).log_lines();
    cluster.kill(follower);
    let (leader, addr) = (cluster.node(leader), cluster.node(follower).raft.to_string());
    wait_for("the leader reports the follower", || {
        leader.log().lines().skip(before).any(|line| line.contains(&addr)).then_some(())
    });
    std::thread::sleep(WATCHED);
    let lines = leader.log_lines() - before;
    assert!((1..LINES_MAX).contains(&lines), "{lines} lines in {WATCHED:?}");
}

#[test]
fn a_leader_that_lost_its_majority_acknowledges_nothing() {
    let mut cluster = crate::five();
    let mut ledger = Ledger::new();
    write(&cluster, 1, "before", &mut ledger);

    let leader = cluster.leader();
    let others: Vec<_> = cluster.up().map(|node| node.id).filter(|id| *id != leader).collect();
    others.into_iter().take(3).for_each(|id| cluster.kill(id));
    for node in cluster.up() {
        let name = format!("alone-{}", node.id);
        let request = Request::post("/create_topic", &json!({"name": name})).key(&name);
        let answer = request.ask(node.http);
        assert!(matches!(answer.status, 503 | 504), "{}: {}", answer.status, answer.text());
        assert_eq!(answer.header("retry-after"), Some("1"));
        ledger.insert(name, if answer.status == 503 { Outcome::Refused } else { Outcome::Unknown });
        assert_eq!(Request::get("/get_active_brokers").ask(node.http).status, 503);
    }

    cluster.restart_all();
    cluster.wait_until_whole();
    assert_kept(&cluster, &ledger);
    // A retry with the same key resolves an unknown outcome.
    for name in ledger.clone().into_keys().filter(|name| name.starts_with("alone")) {
        let outcome = create(cluster.follower().http, &name, Some(&name));
        assert_eq!(outcome, Outcome::Created, "{name}");
        ledger.insert(name, outcome);
    }
    assert_kept(&cluster, &ledger);
}

#[test]
fn a_leader_that_is_asked_to_stop_hands_over_and_exits_with_zero() {
    let mut cluster = crate::five();
    let writers = Writers::start("term", &cluster.addrs());
    for _ in 0..2 {
        writers.wait_for_progress(PROGRESS);
        let leader = cluster.leader();
        let status = cluster.terminate(leader);
        assert!(status.success(), "node {leader}: {status}");
        writers.wait_for_progress(PROGRESS);
        assert_ne!(cluster.leader(), leader);
        cluster.restart(leader);
        cluster.wait_until_ready(leader);
    }
    assert_kept(&cluster, &writers.finish());
}

/// Creates a topic through node `id`. Repeats this, with new names, until it succeeds.
fn write(cluster: &Cluster, id: u64, prefix: &str, ledger: &mut Ledger) {
    let addr = cluster.node(id).http;
    let mut attempts = 0;
    let created = within(PATIENCE, || {
        let name = format!("{prefix}-{id}-{attempts}");
        attempts += 1;
        let outcome = create(addr, &name, None);
        ledger.insert(name, outcome);
        (outcome == Outcome::Created).then_some(())
    });
    assert!(created.is_some(), "no write through node {id} succeeds");
}

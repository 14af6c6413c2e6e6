//! Faults of networks and clocks, and strangers, which need separate machines. Nodes run in network namespaces,
//! behind firewalls, and with wrong clocks.
//!
//! These tests need root, `ip`, `nft` and `faketime`, so they are ignored by default. Run them with
//! `cargo test --test processes machines -- --ignored`. A test that mounts or adds a device first
//! enters namespaces of its own, so it does not change the machine.

use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::json;

use self::lan::{Lan, RAFT_PORT};
use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
#[cfg(target_os = "linux")]
use crate::name_server::NameServer;
use crate::namespaces::Namespaces;
#[cfg(target_os = "linux")]
use crate::peers::{THREADS_MAX, named, threads};
use crate::{scratch_dir, yakt};

mod exposure;
mod lan;
mod upgrade;

/// The black hole is a firewall rule that silently drops packets of more than this many bytes,
/// headers included. Heartbeats are smaller.
const BLACK_HOLE_BYTES: u32 = 600;

/// A topic's name. Several records with names of this length, written at the same time, make an
/// append that does not fit through the black hole.
fn long_name(number: u32) -> String {
    format!("{number:-<240}")
}

fn narrow(id: u64) -> u8 {
    u8::try_from(id).expect("a small id")
}

/// The bug was: heartbeats passed the black hole, and large appends did not. So the leader
/// continued to lead, and no write succeeded, although four nodes were healthy.
#[test]
#[ignore = "needs root: see the module"]
fn a_leader_behind_a_black_hole_for_large_packets_gives_way() {
    let Some(inside) = Namespaces::enter() else { return };
    let lan = Lan::new(&inside, 1, 5);
    let cluster = lan.cluster();
    let leader = cluster.leader();
    let raft = format!("tcp dport {RAFT_PORT} meta length > {BLACK_HOLE_BYTES}");
    lan.drop_sent(narrow(leader), &raft);
    let follower = (1..=5).find(|id| *id != leader).expect("a follower");
    let http = cluster.node(follower).http;
    let mut number = 0;
    wait_for("a write succeeds", || {
        // Several writes at the same time make an append that does not fit through the black hole.
        let writes: Vec<_> = (0..8)
            .map(|_| {
                number += 1;
                let create = Request::post("/create_topic", &json!({ "name": long_name(number) }));
                std::thread::spawn(move || {
                    create.send(http).is_ok_and(|answer| answer.status == 201)
                })
            })
            .collect();
        let acknowledged = writes.into_iter().filter_map(|write| write.join().ok());
        (acknowledged.filter(|acknowledged| *acknowledged).count() == 8).then_some(())
    });
    let log = cluster.node(leader).log();
    assert!(log.contains("and steps down"), "{log}");
    assert_ne!(cluster.leader(), leader);
    lan.drop_nothing(narrow(leader));
}

/// The bug was: a leader reached a follower, but the follower did not reach the leader. The
/// follower reported that it was ready, although every read and write through it failed.
#[test]
#[ignore = "needs root: see the module"]
fn a_follower_that_does_not_reach_its_leader_is_not_ready() {
    let Some(inside) = Namespaces::enter() else { return };
    let lan = Lan::new(&inside, 2, 3);
    let mut cluster = lan.cluster();
    let (leader, follower) = (cluster.leader(), cluster.follower().id);
    let to_leader = format!("ip daddr {} tcp dport {RAFT_PORT}", lan.addr(narrow(leader)));
    lan.drop_sent(narrow(follower), &to_leader);
    wait_for("the follower is not ready", || {
        (cluster.node(follower).status("/readyz") == 503).then_some(())
    });
    assert_eq!(cluster.node(follower).status("/get_active_brokers"), 503);
    assert_eq!(cluster.node(follower).status("/healthz"), 200);
    lan.drop_nothing(narrow(follower));
    cluster.wait_until_ready(follower);
    assert_eq!(cluster.node(follower).status("/get_active_brokers"), 200);
}

/// The bug was: when the leader died while no name resolved, no election succeeded until names
/// resolved again. Meanwhile the threads of every node increased from 4 to 300.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs root: see the module"]
fn an_election_succeeds_while_no_name_resolves() {
    let Some(inside) = Namespaces::enter() else { return };
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 3);
    let names = NameServer::start(&inside, cluster.directory.path());
    let host = |id| format!("node-{id}.yakt.test");
    for id in 1..=3 {
        let command = named(&cluster, id, host);
        cluster.run(id, command);
    }
    cluster.wait_until_whole();
    assert!(names.questions() > 0, "the nodes ask another name service");
    let leader = cluster.leader();
    let http = cluster.follower().http;
    let create = |name: &str| Request::post("/create_topic", &json!({ "name": name }));
    create("before").ask(http).expect(201);
    names.set_silent(true);
    create("meanwhile").ask(http).expect(201);
    cluster.kill(leader);
    let mut number = 0;
    wait_for("a write succeeds", || {
        number += 1;
        let answer = create(&format!("after-{number}")).send(http).ok()?;
        (answer.status == 201).then_some(())
    });
    // The nodes call the dead leader repeatedly, by a name that does not resolve.
    let before = names.questions();
    wait_for("the name is looked up", || (names.questions() > before + 1).then_some(()));
    for node in cluster.up() {
        let threads = threads(node.pid().expect("it runs"));
        assert!(threads <= THREADS_MAX, "node {} has {threads} threads", node.id);
    }
    names.set_silent(false);
    let command = named(&cluster, leader, host);
    cluster.run(leader, command);
    cluster.wait_until_whole();
}

/// The bug was: a leader's clock showed the year 2200. A single command from this leader
/// permanently moved cluster time to 2106. From then on, offsets did not age, and idempotency keys
/// did not expire.
#[test]
#[ignore = "needs faketime: see the module"]
fn a_leader_whose_clock_is_centuries_ahead_does_not_move_cluster_time() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 3);
    for id in 1..=3 {
        let mut command = cluster.command(id);
        if id == 1 {
            wrong_clock(&mut command);
        }
        cluster.run(id, command);
    }
    cluster.wait_until_whole();
    let http = cluster.node(1).http;
    Request::post("/cluster/leader", &json!({ "node": 1 })).ask(http).expect(200);
    Request::post("/create_topic", &json!({ "name": "t" })).ask(http).expect(201);
    let offset = || Request::get("/client_mgmt/0").ask(http).expect(200)["offset"].clone();
    let first = offset().as_f64().expect("an offset");
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs_f64();
    assert!((first - now).abs() < 120.0, "cluster time is {first}, and the time is {now}");
    wait_for("the node says that its clock is wrong", || {
        cluster.node(1).log().contains("this node's clock differs from a majority's").then_some(())
    });
    wait_for("cluster time goes on", || {
        (offset().as_f64().expect("an offset") > first + 1.0).then_some(())
    });
    // After its clock is corrected, the node works like any other.
    assert!(cluster.terminate(1).success());
    cluster.restart(1);
    cluster.wait_until_whole();
    assert!(offset().as_f64().expect("an offset") < first + 600.0);
}

/// Makes the wall clock of `command` show the year 2200. The wrapper `faketime` is not used,
/// because it would receive the signals that are meant for the node.
fn wrong_clock(command: &mut Command) {
    let libraries = std::fs::read_dir("/usr/lib").expect("a directory of libraries");
    let library = libraries
        .filter_map(|place| Some(place.ok()?.path().join("faketime/libfaketime.so.1")))
        .find(|library| library.exists());
    command.env("LD_PRELOAD", library.expect("libfaketime"));
    command.env("FAKETIME", "@2200-01-01 00:00:00");
    command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
}

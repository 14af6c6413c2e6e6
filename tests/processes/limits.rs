//! The quota, clean stops under load, and the names under which browsers are served.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use serde_json::json;

use crate::client::{Connection, Request, Response};
use crate::cluster::{Cluster, PATIENCE, wait_for, within};
use crate::shared::{broker, registration};
use crate::writers::{Ledger, Outcome, assert_kept};
use crate::{scratch_dir, yakt};

/// A cluster whose nodes have `flags`.
fn with_flags(size: u64, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), size);
    for id in 1..=size {
        let mut command = cluster.command(id);
        command.args(flags);
        cluster.run(id, command);
    }
    cluster.wait_until_whole();
    cluster
}

/// Creates the topic `name`. The name is also the idempotency key, so a busy node is asked again.
fn create(addr: SocketAddr, name: &str, partitions: u32) -> Response {
    let topic = json!({"name": name, "partitions": partitions, "replicationFactor": 3});
    let request = Request::post("/create_topic", &topic).key(name);
    wait_for("a definite answer", || Some(request.ask(addr)).filter(|answer| answer.status < 503))
}

fn gauge(addr: SocketAddr, name: &str) -> u64 {
    let text = Request::get("/metrics").ask(addr).text();
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.unwrap_or_else(|| panic!("no {name} in {text}"))
}

#[test]
#[ignore = "tier 2"]
fn a_full_quota_refuses_growth_on_every_node_and_allows_deletion() {
    let cluster = with_flags(3, &["--quota", "1M"]);
    let (addrs, follower) = (cluster.addrs(), cluster.follower().http);
    let brokers = [(); 3].map(|()| broker(follower));
    // Eight of these thirty topics fit, however the nodes share the requests.
    let answers: Vec<_> = thread::scope(|scope| {
        let ask = |(n, addr): (usize, SocketAddr)| {
            scope.spawn(move || create(addr, &format!("t{n}"), 1_000))
        };
        let asked: Vec<_> = (0..30).zip(addrs.iter().copied().cycle()).map(ask).collect();
        asked.into_iter().map(|thread| thread.join().expect("a client")).collect()
    });
    let (created, refused): (Vec<_>, Vec<_>) = answers.iter().partition(|a| a.status == 201);
    assert_eq!(created.len(), 8);
    for answer in refused {
        let problem = answer.expect(409);
        assert_eq!(problem["code"], "quota_exceeded");
        let detail = problem["detail"].as_str().expect("a text");
        assert!(detail.contains("1048576 bytes") && detail.contains("--quota"), "{detail}");
    }
    let first = created[0].json();
    let name = first["fields"]["name"].as_str().expect("a name");
    for addr in addrs {
        assert_eq!(create(addr, name, 1_000).expect(201), first, "a retry gets its answer");
        assert_eq!(create(addr, "more", 1_000).expect(409)["code"], "quota_exceeded");
        assert_eq!(create(addr, "huge", 20_000).expect(400)["code"], "too_many_partitions");
        Request::get("/get_topic_by_name/more").ask(addr).expect(404);
        assert_eq!(gauge(addr, "yakt_partitions"), 8_000);
        assert_eq!(gauge(addr, "yakt_quota_bytes"), 1 << 20);
        assert!((1_000_000..=1 << 20).contains(&gauge(addr, "yakt_state_bytes")));
    }
    let fence = json!({"brokerId": brokers[0]["brokerId"], "brokerStatus": "FENCED"});
    Request::post("/update_broker", &fence).ask(follower).expect(200);
    Request::new("DELETE", &format!("/delete_topic/{name}")).ask(follower).expect(200);
    create(follower, "more", 1_000).expect(201);
}

#[test]
#[ignore = "tier 2"]
#[cfg(target_os = "linux")]
fn a_node_with_little_memory_refuses_growth_and_starts_again() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    let start = |cluster: &mut Cluster| {
        let (node, mut limited) = (cluster.command(1), Command::new("sh"));
        limited.args(["-c", r#"ulimit -v 500000 && exec "$@""#, "sh"]);
        limited.arg(node.get_program()).args(node.get_args());
        cluster.run(1, limited);
        cluster.wait_until_ready(1);
    };
    start(&mut cluster);
    let addr = cluster.node(1).http;
    for _ in 0..3 {
        Request::post("/register_broker", &registration()).ask(addr).expect(201);
    }
    let statuses: Vec<_> =
        (0..400).map(|n| create(addr, &format!("t{n}"), 10_000).status).collect();
    let created = statuses.iter().take_while(|status| **status == 201).count();
    assert!((50..100).contains(&created), "{created} topics");
    assert!(statuses[created..].iter().all(|status| *status == 409), "{statuses:?}");
    cluster.kill(1);
    start(&mut cluster);
    assert_eq!(create(addr, "more", 10_000).expect(409)["code"], "quota_exceeded");
    assert_eq!(gauge(addr, "yakt_partitions"), 10_000 * created as u64);
    Request::new("DELETE", "/delete_topic/t0").ask(addr).expect(200);
    create(addr, "more", 10_000).expect(201);
}

/// Stops node `id` while clients write and read at every node. Checks every answer.
fn stop_under_load(cluster: &mut Cluster, id: u64, prefix: &str) {
    let (done, created) = (AtomicBool::new(false), AtomicUsize::new(0));
    let client = |(number, addr): (usize, SocketAddr)| {
        let mut ledger = Ledger::new();
        while !done.load(Ordering::Relaxed) {
            let name = format!("{prefix}-{number}-{}", ledger.len());
            // Without an answer, the node has ended before it read the request.
            let write = Request::post("/create_topic", &json!({"name": name})).send(addr);
            let outcome = match write.as_ref().map(|answer| answer.status) {
                Ok(201) => Outcome::Created,
                Ok(503) | Err(_) => Outcome::Refused,
                Ok(_) => panic!("{name} at {addr}: {:?}", write.map(|answer| answer.text())),
            };
            created.fetch_add(usize::from(outcome == Outcome::Created), Ordering::Relaxed);
            let read = Request::get(&format!("/get_topic_by_name/{name}")).send(addr);
            ledger.insert(name, outcome);
            let Ok(read) = read else { break };
            assert!(read.status < 500 || read.text().contains("is stopping"), "{}", read.text());
        }
        ledger
    };
    let progress = || {
        let goal = created.load(Ordering::Relaxed) + 50;
        within(PATIENCE, || (created.load(Ordering::Relaxed) > goal).then_some(()))
    };
    let addrs = cluster.addrs();
    let ledger: Ledger = thread::scope(|scope| {
        let clients = (0..12).zip(addrs.into_iter().cycle());
        let clients: Vec<_> = clients.map(|at| scope.spawn(move || client(at))).collect();
        let (before, status, after) = (progress(), cluster.terminate(id), progress());
        done.store(true, Ordering::Relaxed);
        assert!(before.is_some() && status.success() && after.is_some(), "{status}");
        clients.into_iter().flat_map(|client| client.join().expect("a client")).collect()
    });
    assert_kept(cluster, &ledger);
}

#[test]
#[ignore = "tier 2"]
fn a_clean_stop_leaves_no_write_with_an_unknown_outcome() {
    let mut cluster = with_flags(3, &["--heartbeat-interval", "150"]);
    let follower = cluster.follower().id;
    stop_under_load(&mut cluster, follower, "follower");
    let mut command = cluster.command(follower);
    command.args(["--heartbeat-interval", "150"]);
    cluster.run(follower, command);
    cluster.wait_until_whole();
    let leader = cluster.leader();
    stop_under_load(&mut cluster, leader, "leader");
}

#[test]
#[ignore = "tier 2"]
fn a_browser_is_served_only_under_a_known_name() {
    let cluster = with_flags(2, &["--http-name", "Console.example", "--http-name", "b.example"]);
    let addr = cluster.node(1).http;
    let ask = |line: &str, host: &str, header: &str| {
        let head = format!("{line} HTTP/1.1\r\nhost: {host}:{}\r\n{header}\r\n\r\n", addr.port());
        let mut connection = Connection::open(addr, PATIENCE).expect("a connection");
        connection.exchange(head.as_bytes(), PATIENCE).expect("an answer")
    };
    let browser = "user-agent: Mozilla/5.0 (X11; Linux x86_64) Firefox/128.0";
    let origin = format!("origin: http://other.example:{}", addr.port());
    for header in [browser, &origin, "sec-fetch-site: same-origin", "user-agent: curl/8.5.0"] {
        for line in ["DELETE /cluster/nodes/2", "GET /cluster", "GET /", "GET /no_such_path"] {
            let problem = ask(line, "other.example", header).expect(403);
            assert_eq!(problem["code"], "unknown_host");
            assert!(problem["detail"].as_str().is_some_and(|text| text.contains("--http-name")));
        }
    }
    for host in ["127.0.0.1", "[::1]", "localhost", "a.localhost", "console.example", "b.example."]
    {
        let nodes = ask("GET /cluster", host, browser).expect(200)["nodes"].clone();
        assert_eq!(nodes.as_array().map(Vec::len), Some(2), "{host}");
        let own = format!("origin: http://{host}:{}", addr.port());
        assert_eq!(
            ask("DELETE /cluster/nodes/9", host, &own).expect(404)["code"],
            "unknown_member"
        );
    }
}

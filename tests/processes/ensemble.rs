//! Mistakes in `-e`, the list of nodes to join, and nodes that wait for a cluster.

use std::process::Command;

use crate::client::Request;
use crate::cluster::{Cluster, Process, wait_for};
use crate::scratch::{Directory, Ports};
use crate::{scratch_dir, yakt};

/// Starts node `id` of `cluster` with `-e ensemble`.
fn start_with(cluster: &mut Cluster, id: u64, ensemble: &str) {
    let node = cluster.node(id);
    let mut command = Command::new(yakt());
    command.args(["node", "-i", &id.to_string(), "-a", &node.raft.to_string(), "-e", ensemble]);
    command.arg("--data").arg(&node.data);
    cluster.run(id, command);
}

/// Waits until node `id` logs that it waits for a cluster, with `answer` in the same line.
fn wait_for_answer(cluster: &Cluster, id: u64, answer: &str) {
    wait_for(answer, || {
        let log = cluster.node(id).log();
        let mut lines = log.lines().filter(|line| line.contains("waiting for a cluster to join"));
        lines.any(|line| line.contains(answer)).then_some(())
    });
}

/// The bug was: in all of these cases, the node waited without a log line.
#[test]
#[ignore = "tier 2"]
fn a_waiting_node_logs_each_address_and_its_answer() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 3);
    cluster.restart(1);
    cluster.wait_until_ready(1);
    let http = cluster.node(1).http;
    let unused = cluster.ports.raft(4);
    start_with(&mut cluster, 2, &format!("1/{http},4/{unused},5/no-such-host.invalid:5010"));
    wait_for_answer(
        &cluster,
        2,
        &format!("{http}: the peer answers in HTTP, so this is not its Raft port"),
    );
    wait_for_answer(&cluster, 2, &format!("{unused}: Connection refused"));
    wait_for_answer(&cluster, 2, "the name in no-such-host.invalid:5010 cannot be resolved");
    // A line every few seconds, not one for each attempt.
    let lines = cluster.node(2).log_lines();
    assert!(lines < 40, "{}", cluster.node(2).log());
}

/// The bug was: if all nodes named each other, they waited forever, and their logs reported that
/// the others were down.
#[test]
#[ignore = "tier 2"]
fn nodes_that_wait_for_each_other_say_so() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 2);
    let [first, second] = [1, 2].map(|id| cluster.node(id).raft);
    start_with(&mut cluster, 1, &format!("2/{second}"));
    start_with(&mut cluster, 2, &format!("1/{first}"));
    wait_for_answer(&cluster, 1, &format!("{second}: node 2 is also waiting for a cluster"));
    wait_for_answer(&cluster, 2, &format!("{first}: node 1 is also waiting for a cluster"));
    assert!(cluster.node(1).log().contains("start one node without -e"));
    // The log line recommends this remedy.
    assert!(cluster.terminate(1).success());
    cluster.restart(1);
    cluster.wait_until_whole();
}

/// The bug was: a node was started without `-e` by mistake, and created a cluster. When it was
/// started with `-e` later, it stayed alone, and accepted writes that no other node ever received.
#[test]
#[ignore = "tier 2"]
fn a_lone_founder_stops_when_a_named_node_belongs_to_another_cluster() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 2);
    for id in [1, 2] {
        let node = cluster.node(id);
        let mut command = Command::new(yakt());
        command.args(["node", "-i", &id.to_string(), "-a", &node.raft.to_string()]);
        command.arg("--data").arg(&node.data);
        cluster.run(id, command);
        cluster.wait_until_ready(id);
    }
    assert!(cluster.terminate(2).success());
    // Node 2 starts again, now with the -e that was forgotten.
    cluster.restart(2);
    let status = cluster.wait(2);
    assert_eq!(status.code(), Some(1));
    let log = cluster.node(2).log();
    let addr = cluster.node(1).raft;
    assert!(log.contains(&format!("is alone in, and {addr} belongs to cluster")), "{log}");
    std::fs::remove_dir_all(&cluster.node(2).data).expect("its directory");
    cluster.restart(2);
    cluster.wait_until_whole();
}

/// A node that founded a cluster keeps serving while the nodes in its `-e` are down, because they
/// may join soon. It stops if one of them belongs to another cluster.
#[test]
#[ignore = "tier 2"]
fn a_lone_founder_serves_while_named_nodes_are_down_and_says_so() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 2);
    cluster.restart(1);
    cluster.wait_until_ready(1);
    assert!(cluster.terminate(1).success());
    let second = cluster.node(2).raft;
    start_with(&mut cluster, 1, &format!("2/{second}"));
    wait_for("a warning", || {
        let log = cluster.node(1).log();
        log.contains("this node is alone in the cluster that it founded").then_some(())
    });
    cluster.wait_until_ready(1);
    cluster.restart(2);
    cluster.wait_until_whole();
}

/// The bug was: the second `yakt up` mistook the nodes of the first cluster for its own, and
/// reported "3 nodes are ready".
#[test]
#[ignore = "tier 2"]
fn a_second_up_on_used_ports_fails_and_names_the_address() {
    let (ports, directory) = (Ports::new(), Directory::new(scratch_dir()));
    let up = |name: &str| {
        let mut command = Command::new(yakt());
        command.args(["up", "--nodes", "3", "--port", &ports.first().to_string(), "--data"]);
        command.arg(directory.path().join(name));
        Process::start(&mut command, &directory.path().join(format!("{name}.log")))
    };
    let mut first = up("first");
    wait_for("three nodes are up", || first.log().contains("up: 1 2 3").then_some(()));
    let mut second = up("second");
    assert_eq!(second.wait().code(), Some(1), "{}", second.log());
    let log = second.log();
    assert!(log.contains("cannot listen on 127.0.0.1:"), "{log}");
    assert!(!log.contains("nodes are ready"), "{log}");
    // The first cluster is not affected.
    assert_eq!(Request::get("/readyz").ask(ports.http(1)).status, 200);
    first.terminate();
    assert!(first.wait().success(), "{}", first.log());
}

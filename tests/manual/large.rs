//! The peak memory of a service with a large state, on real processes.

use std::time::Duration;

use serde_json::json;

use super::client::Request;
use super::cluster::{Cluster, Process, within};
use super::{PROGRAMS, program, scratch};

const STATE_MIB: u64 = 1_000;

/// More entries than a node keeps after a snapshot, so that a new node needs the snapshot.
const ENTRIES: u64 = 2_100;

/// Longest time for one step, on a busy machine.
const LIMIT: Duration = Duration::from_mins(10);

/// The most memory that the process has used, in MiB. `None` if it has ended.
fn peak(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kib = status.split_once("VmHWM:")?.1.split_whitespace().next()?;
    Some(kib.parse::<u64>().ok()? >> 10)
}

/// Starts the node `id`, and waits until it has served a read.
fn start(cluster: &mut Cluster, id: u64) {
    let mut node = cluster.command(id);
    node.env("PROGRAM", "ledger");
    cluster.run(id, node);
    let read = Request::post("/query", &json!(null));
    within(LIMIT, || read.send(cluster.node(id).http).ok().filter(|it| it.status == 200)).unwrap();
}

fn peak_of_node(cluster: &Cluster, id: u64) -> u64 {
    cluster.node(id).pid().and_then(peak).expect("the node runs")
}

/// Makes a backup of node 1, and returns the peak of the command.
fn back_up(cluster: &Cluster) -> u64 {
    let mut command = program("ledger", &cluster.directory);
    command.args(["backup", "b", &format!("--addr={}", cluster.node(1).http)]);
    let mut backup = Process::start(&mut command, &cluster.directory.path().join("backup.log"));
    let mut most = 0;
    let ended = within(LIMIT, || {
        most = most.max(peak(backup.pid()).unwrap_or(0));
        backup.ended()
    });
    assert!(ended.unwrap().success(), "{}", backup.log());
    most
}

#[test]
#[ignore = "needs 4 GB of memory, and 5 GB on the disk"]
fn a_restart_a_backup_and_a_join_need_little_more_memory_than_the_state() {
    let mut cluster = Cluster::plan(PROGRAMS.as_ref(), scratch(), 2);
    cluster.flags = &["--heartbeat-interval", "1s"];
    start(&mut cluster, 1);
    let addr = cluster.node(1).http;
    let commands = (0..ENTRIES).map(|_| json!({ "Deposit": 1 }));
    for command in commands.chain((0..10).map(|_| json!({ "Grow": STATE_MIB / 10 }))) {
        Request::post("/propose", &command).ask(addr).expect(200);
    }
    // The snapshot takes longer than its request.
    let status = Request::new("POST", "/cluster/snapshot").ask(addr).status;
    assert!([204, 504].contains(&status), "{status}");
    let metrics = || Request::get("/metrics").ask(addr).text();
    within(LIMIT, || (!metrics().contains("yakt_raft_purged_index 0\n")).then_some(())).unwrap();
    assert!(cluster.terminate(1).success());

    start(&mut cluster, 1);
    let mut peaks = vec![("restart", peak_of_node(&cluster, 1))];
    start(&mut cluster, 2);
    peaks.push(("join, receiver", peak_of_node(&cluster, 2)));
    peaks.push(("join, sender", peak_of_node(&cluster, 1)));
    peaks.push(("backup, command", back_up(&cluster)));
    peaks.push(("backup, node", peak_of_node(&cluster, 1)));
    println!("peaks in MiB: {peaks:?}");
    assert!(peaks.iter().all(|(_, mib)| *mib <= STATE_MIB * 13 / 10), "{peaks:?}");
    for (id, step) in
        [(1, "decoding the"), (1, "sending a"), (2, "receiving a"), (2, "decoding the")]
    {
        let log = cluster.node(id).log();
        assert!(log.lines().any(|it| it.contains(step) && it.contains("50%")), "{step}: {log}");
    }
}

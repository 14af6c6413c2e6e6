//! Directories that were restored from an older copy, and offsets that this cluster's history never
//! issued.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
use crate::procedure::{refuses, succeeds};
use crate::shared::Shared;
use crate::writers::{Outcome, create, topics};

/// Number of topics that one call of `write` creates.
const WRITES: usize = 20;

/// Number of leadership transfers after the restore. The lost history had fewer terms.
const TRANSFERS: u64 = 12;

fn copy(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    fs::create_dir_all(to).expect("a directory");
    for file in fs::read_dir(from).expect("a directory") {
        let file = file.expect("a file");
        fs::copy(file.path(), to.join(file.file_name())).expect("a copy");
    }
}

fn write(cluster: &Cluster, id: u64, prefix: &str) {
    for n in 0..WRITES {
        let (addr, name) = (cluster.node(id).http, format!("{prefix}-{n}"));
        wait_for("a write succeeds", || {
            (create(addr, &name, Some(&name)) == Outcome::Created).then_some(())
        });
    }
}

/// The bug was: nodes 4 and 5 truncated entries that they had applied, but kept the state, and
/// returned it to clients. It happened in these steps:
///
/// 1. Five nodes commit some writes and are stopped.
/// 2. The directories of nodes 1 to 3 are replaced with copies from before the writes.
/// 3. Nodes 1 to 3 start. They elect a leader in a term that was used before, and write at indices
///    that were used before.
/// 4. Nodes 4 and 5 start. Their logs may contain another entry with the same term and index.
#[test]
#[ignore = "tier 2"]
fn a_node_whose_applied_entries_were_replaced_stops_and_says_how_to_recover() {
    let mut cluster = crate::five();
    let backup = |id: u64, cluster: &Cluster| {
        let to = cluster.directory.path().join(format!("backup-{id}"));
        (cluster.node(id).data.clone(), to)
    };
    for id in 1..=5 {
        assert!(cluster.terminate(id).success());
    }
    for id in 1..=3 {
        let (data, to) = backup(id, &cluster);
        copy(&data, &to);
    }
    cluster.restart_all();
    cluster.wait_until_whole();
    write(&cluster, 1, "lost");
    for id in 1..=5 {
        assert!(cluster.terminate(id).success());
    }
    for id in 1..=3 {
        let (data, to) = backup(id, &cluster);
        copy(&to, &data);
    }
    for id in 1..=3 {
        cluster.restart(id);
    }
    for id in 1..=3 {
        cluster.wait_until_ready(id);
    }
    write(&cluster, 2, "restored");
    // Makes the term higher than any in the lost history. Otherwise node 4 could be elected, and
    // nodes 1 to 3 would stop.
    for n in 0..TRANSFERS {
        let next = json!({"node": n % 2 + 1});
        Request::post("/cluster/leader", &next).ask(cluster.node(3).http).expect(200);
    }
    write(&cluster, 3, "transferred");
    for id in [4, 5] {
        cluster.restart(id);
        let status = cluster.wait(id);
        assert_eq!(status.code(), Some(4), "{}", cluster.node(id).log());
        let log = cluster.node(id).log();
        assert!(log.contains("two histories of one cluster"), "{log}");
        assert!(log.contains("Keep this directory"), "{log}");
    }
    // The others continue, and the two nodes join again with empty directories.
    write(&cluster, 3, "later");
    for id in [4, 5] {
        let path = format!("/cluster/nodes/{id}");
        Request::new("DELETE", &path).ask(cluster.node(1).http).expect(200);
        fs::remove_dir_all(&cluster.node(id).data).expect("a directory");
        cluster.restart(id);
    }
    cluster.wait_until_whole();
}

/// Runs `damage` on the directory of a follower. Then the directory lacks entries that the follower
/// has acknowledged to the leader. The follower must stop, and can join again with an empty
/// directory.
fn assert_damaged_follower_stops(damage: impl Fn(&Path, &Path)) {
    let mut cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 3);
    let (leader, follower) = (cluster.leader(), cluster.follower().id);
    let (data, old) =
        (cluster.node(follower).data.clone(), cluster.directory.path().join("old-copy"));
    assert!(cluster.terminate(follower).success());
    copy(&data, &old);
    cluster.restart(follower);
    cluster.wait_until_ready(follower);
    write(&cluster, follower, "acknowledged");
    // A majority without the follower may have committed these writes.
    wait_for("the leader knows that the follower has all entries", || {
        let view = cluster.node(leader).cluster()?;
        let members = view["nodes"].as_array()?;
        let matched = members.iter().find(|node| node["id"] == follower)?["matched"].as_u64()?;
        (matched >= view["committed"].as_u64()?).then_some(())
    });
    cluster.kill(follower);
    damage(&data, &old);
    assert_eq!(
        cluster.leader(),
        leader,
        "only the leader that received the acknowledgement can detect the loss"
    );
    cluster.restart(follower);
    assert_eq!(cluster.wait(follower).code(), Some(4), "{}", cluster.node(follower).log());
    let log = cluster.node(follower).log();
    assert!(log.contains("this node lost entries that it had acknowledged"), "{log}");

    // Another leader cannot detect the loss, so the directory itself must prevent the next start.
    let other = (1..=3).find(|id| ![leader, follower].contains(id)).expect("a third node");
    let next = json!({ "node": other });
    Request::post("/cluster/leader", &next).ask(cluster.node(leader).http).expect(200);
    cluster.restart(follower);
    assert_eq!(cluster.wait(follower).code(), Some(4), "{}", cluster.node(follower).log());
    let log = cluster.node(follower).log();
    assert!(log.contains("this directory lacks entries"), "{log}");

    let path = format!("/cluster/nodes/{follower}");
    Request::new("DELETE", &path).ask(cluster.node(leader).http).expect(200);
    fs::remove_dir_all(&data).expect("a directory");
    let mut command = std::process::Command::new(crate::yakt());
    let node = cluster.node(follower);
    command.args(["node", "-i", &follower.to_string(), "-a", &node.raft.to_string()]);
    command.arg("--data").arg(&data);
    command.args(["-e", &cluster.node(leader).raft.to_string()]);
    cluster.run(follower, command);
    cluster.wait_until_whole();
}

/// The bug was: the leader sent the same append 9,000 times a second, and logged nothing.
#[test]
#[ignore = "tier 2"]
fn a_follower_on_an_old_copy_of_its_directory_stops() {
    assert_damaged_follower_stops(|data, old| copy(old, data));
}

/// If the last record of a log is corrupted, the node mistakes the damage for a torn write at its
/// next start, and drops the record.
#[test]
#[ignore = "tier 2"]
fn a_follower_whose_last_log_record_rotted_stops() {
    assert_damaged_follower_stops(|data, _| {
        let file = data.join("yakt.log.0");
        let mut bytes = fs::read(&file).expect("the log");
        let last = bytes.iter().rposition(|byte| *byte != 0).expect("a record");
        bytes[last] ^= 1;
        fs::write(&file, bytes).expect("the log");
    });
}

/// Stops all nodes. Copies the directories of `ids`, or `returns` them to these copies.
fn stop_and_copy(cluster: &mut Cluster, ids: &[u64], returns: bool) {
    for id in cluster.up().map(|node| node.id).collect::<Vec<_>>() {
        assert!(cluster.terminate(id).success());
    }
    for id in ids {
        let (data, old) =
            (&cluster.node(*id).data, cluster.directory.path().join(format!("old-{id}")));
        if returns { copy(&old, data) } else { copy(data, &old) }
    }
}

/// Waits until the node `id` exits as the witness of a loss. Returns its last line.
fn exit_of_witness(cluster: &mut Cluster, id: u64) -> String {
    assert_eq!(cluster.wait(id).code(), Some(4), "{}", cluster.node(id).log());
    let line = cluster.node(id).log().lines().last().expect("a line").to_owned();
    assert!(line.contains("Keep this directory") && !line.contains("empty"), "{line}");
    line
}

#[test]
#[ignore = "tier 2"]
fn health_names_a_loss_until_its_witness_is_dismissed() {
    let mut cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 3);
    let addr = cluster.node(1).http.to_string();
    stop_and_copy(&mut cluster, &[1, 2], false);
    cluster.restart_all();
    cluster.wait_until_whole();
    write(&cluster, 3, "lost");
    let term =
        |cluster: &Cluster, id| cluster.node(id).cluster().expect("a status")["term"].as_u64();
    let lost_term = term(&cluster, 3);
    stop_and_copy(&mut cluster, &[1, 2], true);
    (1..=2).for_each(|id| cluster.restart(id));
    write(&cluster, 1, "later");
    // Otherwise node 3 could be elected, and the others would stop.
    while term(&cluster, 1) <= lost_term {
        let next = json!({ "node": 3 - cluster.leader() });
        Request::post("/cluster/leader", &next).ask(cluster.node(1).http);
    }
    write(&cluster, 1, "transferred");
    let dismiss = ["dismiss", &addr, "--node", "3"];
    refuses(&cluster, &dismiss, "unknown_witness");

    for _ in 0..2 {
        cluster.restart(3);
        exit_of_witness(&mut cluster, 3);
    }
    succeeds(&cluster, &["remove", &addr, "--node", "3"]);
    stop_and_copy(&mut cluster, &[], false);
    (1..=2).for_each(|id| cluster.restart(id));
    (1..=2).for_each(|id| cluster.wait_until_ready(id));
    refuses(&cluster, &["health", &addr], "`yakt dismiss --node 3`");
    assert!(Request::get("/metrics").ask(cluster.node(1).http).text().contains("yakt_witnesses 1"));

    refuses(&cluster, &dismiss, "give --yes");
    for _ in 0..2 {
        succeeds(&cluster, &[&dismiss[..], &["--yes"]].concat());
    }
    cluster.restart(3);
    exit_of_witness(&mut cluster, 3);
    succeeds(&cluster, &["health", &addr]);
}

/// The only voter leads the same term twice, so both logs have the same terms and indices.
#[test]
#[ignore = "tier 2"]
fn a_witness_takes_no_entry_of_a_repeated_term_and_its_writes_can_be_recovered() {
    let mut cluster = Cluster::plan(crate::yakt(), crate::scratch_dir(), 2);
    let start = |cluster: &mut Cluster, id| {
        let mut command = cluster.command(id);
        command.args((id == 2).then_some("--non-voter"));
        cluster.run(id, command);
    };
    let start_both = |cluster: &mut Cluster| {
        (1..=2).for_each(|id| start(cluster, id));
        (1..=2).for_each(|id| cluster.wait_until_ready(id));
    };
    start_both(&mut cluster);
    stop_and_copy(&mut cluster, &[1], false);
    start_both(&mut cluster);
    write(&cluster, 1, "lost");
    cluster.wait_until_ready(2);
    stop_and_copy(&mut cluster, &[1], true);
    start(&mut cluster, 1);
    (0..3).for_each(|round| write(&cluster, 1, &format!("later-{round}")));

    start(&mut cluster, 2);
    // The comparison at its start may come before the leader's first append.
    let line = exit_of_witness(&mut cluster, 2);
    assert!(line.contains("has another content") || line.contains("two histories"), "{line}");
    refuses(&cluster, &["health", &cluster.node(1).http.to_string()], "may have lost");
    cluster.terminate(1);
    succeeds(&cluster, &["recover", &cluster.node(2).data.display().to_string(), "--yes"]);
    cluster.restart(2);
    cluster.wait_until_ready(2);
    let names = topics(cluster.node(2).http, "").expect("the topics");
    assert!(names.len() == WRITES && names.keys().all(|it| it.starts_with("lost")), "{names:?}");
    succeeds(&cluster, &["health", &cluster.node(2).http.to_string()]);
}

fn poll(offset: f64, query: &str) -> Value {
    let shared = Shared::new();
    let path = format!("/broker_mgmt/{offset}?{query}");
    Request::get(&path).ask(shared.follower()).expect(200)
}

/// A diff from an offset of another history would be empty, and the poller would keep deleted
/// objects.
#[test]
#[ignore = "tier 2"]
fn an_offset_that_this_history_never_issued_gets_no_diff() {
    let _held = Shared::new();
    let first = poll(0.0, "");
    let offset = first["offset"].as_f64().expect("an offset");
    let history = first["history"].as_str().expect("a history").to_owned();
    for foreign in [offset * 1_000.0, offset + 3_600.0, offset - 590.0, 1.0] {
        for query in ["mode=diff", &format!("history={history}"), "mode=diff&consistency=stale"] {
            assert_eq!(poll(foreign, query)["snapshot"], "complete", "{foreign} {query}");
        }
    }
    assert_eq!(poll(offset, &format!("mode=diff&history={history}"))["snapshot"], "diff");
    assert_eq!(poll(offset, "mode=diff")["snapshot"], "diff");
    assert_eq!(poll(offset, "mode=diff&history=0123456789abcdef")["snapshot"], "complete");
    assert_eq!(poll(offset, "history=0123456789abcdef")["snapshot"], "complete");
    let shared = Shared::new();
    let refused = Request::get("/broker_mgmt/0?history=x").ask(shared.follower());
    assert_eq!((refused.status, &refused.json()["code"]), (400, &json!("invalid_query")));
}

/// The bug was: every poll of an idle cluster appended an entry to the log.
#[test]
#[ignore = "tier 2"]
fn polls_of_an_idle_cluster_append_an_entry_a_second_at_most() {
    const POLLS: u64 = 300;
    let mut cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 1);
    cluster.wait_until_whole();
    let addr = cluster.node(1).http;
    let committed = || cluster.node(1).cluster().expect("an answer")["committed"].as_u64();
    let begun = std::time::Instant::now();
    let before = committed().expect("an index");
    for _ in 0..POLLS {
        Request::get("/broker_mgmt/0").ask(addr).expect(200);
    }
    let appended = committed().expect("an index") - before;
    let seconds = begun.elapsed().as_secs();
    assert!(appended <= 2 * (seconds + 1), "{appended} entries for {POLLS} polls in {seconds} s");
}

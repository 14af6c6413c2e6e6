//! Backups, restores and recoveries, as `docs/operations` describes them.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
use crate::procedure::{follow, inspect, refuses, succeeds, yakt};
use crate::writers::{self, Writers};

/// Three nodes with the default directories, `yakt-data/node-N`.
fn three() -> Cluster {
    let mut cluster = Cluster::plan(crate::yakt(), crate::scratch_dir(), 3);
    (1..=3).for_each(|id| start(&mut cluster, id));
    cluster.wait_until_whole();
    cluster
}

fn start(cluster: &mut Cluster, id: u64) {
    let (id_text, raft) = (id.to_string(), cluster.node(id).raft.to_string());
    let mut command = yakt(cluster, &["node", "-i", &id_text, "-a", &raft]);
    if id > 1 {
        command.args(["-e", &format!("1/{}", cluster.node(1).raft)]);
    }
    cluster.run(id, command);
}

fn create(cluster: &Cluster, id: u64, name: &str) {
    Request::post("/create_topic", &json!({ "name": name })).ask(cluster.node(id).http).expect(201);
}

fn status(cluster: &Cluster, id: u64) -> Value {
    cluster.node(id).cluster().expect("a status")
}

fn files(dir: &Path) -> Vec<Vec<u8>> {
    let mut paths: Vec<_> =
        fs::read_dir(dir).expect("a directory").map(|it| it.expect("a file").path()).collect();
    paths.sort();
    paths.iter().map(|path| fs::read(path).expect("a file")).collect()
}

#[test]
#[ignore = "tier 2"]
fn a_restore_has_every_write_before_the_backup_and_is_another_cluster() {
    let mut cluster = three();
    let before = Writers::start("before", &cluster.addrs());
    let meanwhile = Writers::start("meanwhile", &cluster.addrs());
    before.wait_for_progress(50);
    let ledger = before.finish();
    assert!(follow(&mut cluster, "backup")[1].contains("an intact backup"));
    meanwhile.finish();
    create(&cluster, 1, "lost");
    let old = status(&cluster, 1);
    let poll = Request::get("/client_mgmt/0").ask(cluster.node(1).http).expect(200);
    (1..=3).for_each(|id| cluster.kill(id));

    follow(&mut cluster, "restore");
    cluster.wait_until_whole();
    writers::assert_kept(&cluster, &ledger);
    assert!(cluster.nodes().iter().all(|node| !node.log().contains("cannot be resolved")));
    let (new, node) = (status(&cluster, 3), cluster.node(3).http);
    assert_ne!(new["clusterId"], old["clusterId"]);
    assert_eq!(new["permanentId"], old["clusterId"]);
    Request::get("/get_topic_by_name/lost").ask(node).expect(404);
    create(&cluster, 2, "later");
    let diff = Request::get(&format!("/client_mgmt/{}?mode=diff", poll["offset"]));
    assert_eq!(diff.ask(node).expect(200)["snapshot"], "complete");

    // A node of the old cluster returns to its address. It neither joins nor stops the others.
    cluster.kill(3);
    start(&mut cluster, 3);
    wait_for("the refusal", || cluster.node(3).log().contains("belongs to cluster").then_some(()));
    create(&cluster, 1, "unharmed");
    assert_eq!(status(&cluster, 3)["clusterId"], old["clusterId"]);

    // `yakt up` does not ignore a restored directory.
    let restored = succeeds(&cluster, &["restore", "monday.backup", "--data", "my data/node-1"]);
    assert!(restored.contains("--data 'my data/node-1'`"), "{restored}");
    refuses(&cluster, &["up", "--data", "my data/node-1"], "the directory of one node");
    refuses(&cluster, &["restore", "my data/node-1"], "yakt recover");
}

#[test]
#[ignore = "tier 2"]
fn a_damaged_backup_is_refused_and_nothing_is_overwritten() {
    let mut cluster = three();
    create(&cluster, 1, "orders");
    follow(&mut cluster, "backup");
    let (folder, addr) = (cluster.directory.path().to_owned(), cluster.node(1).http.to_string());
    let whole = fs::read(folder.join("monday.backup")).expect("the backup");
    refuses(&cluster, &["backup", "monday.backup", "--addr", &addr], "the file exists");
    refuses(&cluster, &["backup", "missing/file", "--addr", &addr], "missing/file");

    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    let cases = [
        (&whole[..whole.len() - 1], "incomplete"),
        (&flipped, "checksum"),
        (b"{}", "not a backup"),
    ];
    for (bytes, reason) in cases {
        fs::write(folder.join("bad"), bytes).expect("a file");
        refuses(&cluster, &["inspect", "bad"], reason);
        refuses(&cluster, &["restore", "bad", "--data", "new"], reason);
        assert!(!folder.join("new").exists());
    }
    refuses(&cluster, &["restore", "monday.backup"], "in use");
    refuses(&cluster, &["inspect", "yakt-data/node-1"], "in use");
    refuses(&cluster, &["inspect", "yakt-data"], "name the directory of one node");

    cluster.kill(2);
    let before = files(&folder.join("yakt-data/node-2"));
    refuses(&cluster, &["restore", "monday.backup", "-i", "2"], "already contains data");
    let outputs = follow(&mut cluster, "inspect");
    assert!(outputs[0].contains("the intact directory of node 2"), "{}", outputs[0]);
    let record: Value = serde_json::from_str(&outputs[1]).expect("one record");
    assert_eq!(record["fields"]["name"], "orders");
    assert!(files(&folder.join("yakt-data/node-2")) == before, "the directory was changed");
    assert!(fs::read(folder.join("monday.backup")).expect("the backup") == whole);
}

#[test]
#[ignore = "tier 2"]
fn the_newest_survivor_continues_after_the_loss_of_a_majority() {
    let mut cluster = three();
    let old = status(&cluster, 1);
    cluster.kill(3);
    let recover = ["recover", "yakt-data/node-3", "--yes"];
    refuses(&cluster, &recover, "still leads this cluster");
    // A writer at the survivor would repeat its last write for a minute.
    let writers = Writers::start("topic", &[cluster.node(1).http; 2]);
    writers.wait_for_progress(50);
    // Each of these writes needed both nodes.
    cluster.kill(1);
    let ledger = writers.finish();
    wait_for("the leader's absence", || status(&cluster, 2)["leader"].is_null().then_some(()));
    refuses(&cluster, &recover, "other members still run: node 2");
    cluster.kill(2);

    let both = ["recover", "yakt-data/node-3", "yakt-data/node-2"];
    refuses(&cluster, &both, "give --yes to make node 2 in yakt-data/node-2 the only voter");
    let plan = succeeds(&cluster, &[&both[..], &["--dry-run"]].concat());
    assert!(plan.contains("no acknowledged change is lost"), "{plan}");
    assert_eq!(inspect(&cluster, "yakt-data/node-2")["clusterId"], old["clusterId"]);

    assert!(follow(&mut cluster, "recover")[0].contains("may be lost"));
    cluster.wait_until_whole();
    writers::assert_kept(&cluster, &ledger);
    create(&cluster, 3, "later");
    let new = status(&cluster, 3);
    assert_ne!(new["clusterId"], old["clusterId"]);
    assert_eq!(new["permanentId"], old["permanentId"]);
}

#[test]
#[ignore = "tier 2"]
fn a_backup_passes_through_pipes() {
    let cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 1);
    create(&cluster, 1, "orders");
    let (folder, addr) = (cluster.directory.path(), cluster.node(1).http.to_string());
    for script in [
        "y backup - | y inspect --records -",
        "y backup - | y restore - --data new && y inspect --records new",
        "y backup /dev/stdout | y inspect --records /dev/stdin",
        "y backup /dev/stdout > file && y inspect --records - < file",
        "mkfifo fifo; y backup fifo & y inspect --records fifo && wait $!",
    ] {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!(r#"y() {{ "$0" "$@"; }}; {script}"#)]).arg(crate::yakt());
        let output = shell.current_dir(folder).env("YAKT_ADDR", &addr).output().expect("a shell");
        let has_topic = String::from_utf8_lossy(&output.stdout).contains("orders");
        assert!(output.status.success() && has_topic, "{script}: {output:?}");
    }
    assert!(!folder.join("-").exists());
    refuses(&cluster, &["restore", "-"], "standard input: it is empty");

    let mut command = yakt(&cluster, &["backup", "-", "--addr", &addr]);
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let output = command.stdout(Stdio::from(writer)).output().expect("the binary");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains("Broken pipe"), "{said}");
}

#[test]
#[ignore = "tier 2"]
fn one_backup_on_three_nodes_gives_one_cluster() {
    let mut cluster = three();
    create(&cluster, 1, "orders");
    follow(&mut cluster, "backup");
    (1..=3).for_each(|id| cluster.kill(id));
    let all: Vec<_> = cluster.nodes().iter().map(|it| format!("{}/{}", it.id, it.raft)).collect();
    let start = |cluster: &mut Cluster, id: u64, folder: &str| {
        let (id_text, data) = (id.to_string(), format!("{folder}-{id}"));
        let args = ["node", "-i", &id_text, "--data", &data, "-e", &all.join(",")];
        cluster.run(id, yakt(cluster, &args));
    };
    for id in ["1", "2", "3"] {
        let data = format!("restored-{id}");
        succeeds(&cluster, &["restore", "monday.backup", "-i", id, "--data", &data]);
    }
    (1..=3).for_each(|id| start(&mut cluster, id, "restored"));
    let serves = |id: &u64| cluster.node(*id).status("/readyz") == 200;
    let winner = wait_for("one node serves", || (1..=3).find(serves));
    create(&cluster, winner, "later");
    let losers = (1..=3).filter(|id| *id != winner);
    for id in losers.clone() {
        assert_eq!(cluster.wait(id).code(), Some(1));
        let remedy = format!("an empty directory and -e {}", cluster.node(winner).raft);
        assert!(cluster.node(id).log().contains(&remedy));
        assert_eq!(inspect(&cluster, &format!("restored-{id}"))["node"], id);
    }
    let addrs = cluster.nodes().iter().map(|it| it.http.to_string()).collect::<Vec<_>>().join(",");
    refuses(&cluster, &["health", &addrs], "has not joined the restored");
    losers.for_each(|id| start(&mut cluster, id, "empty"));
    cluster.wait_until_whole();
    succeeds(&cluster, &["health", &addrs]);
    for addr in cluster.addrs() {
        for name in ["orders", "later"] {
            Request::get(&format!("/get_topic_by_name/{name}")).ask(addr).expect(200);
        }
    }
}

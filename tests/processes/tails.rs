//! Five directories of each release, whose logs end at different entries: see
//! `tests/formats/tails.py`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
use crate::formats::{answers, folders, unpack};
use crate::procedure::inspect;
use crate::recorded::{assert_floor, ensemble};
use crate::writers::topics;

fn unpacked(folder: &str) -> Cluster {
    let cluster = Cluster::plan(crate::yakt(), crate::scratch_dir(), 5);
    for node in cluster.nodes() {
        unpack(&format!("{folder}/node-{}", node.id), &node.data).expect(folder);
    }
    cluster
}

fn inspect_all(cluster: &Cluster) -> [Value; 5] {
    [1, 2, 3, 4, 5].map(|id| inspect(cluster, &format!("node-{id}")))
}

fn start(cluster: &mut Cluster, ids: &[u64]) {
    for &id in ids {
        let mut command = cluster.command(id);
        command.arg(ensemble(cluster));
        cluster.run(id, command);
    }
    for id in ids {
        cluster.wait_until_ready(*id);
    }
    assert_floor(cluster);
}

/// Checks that each running node has the `acknowledged` topics, on the replicas that the release
/// chose.
fn assert_has(cluster: &Cluster, acknowledged: &Map<String, Value>) {
    assert!(acknowledged.contains_key("on-three-nodes"));
    for node in cluster.up() {
        let records = &Request::get("/client_mgmt/0").ask(node.http).expect(200)["records"];
        let all = |kind: &str| records[kind].as_array().expect(kind).iter().map(|it| &it["fields"]);
        for (name, replicas) in acknowledged {
            let topic = all("TopicRecord").find(|it| it["name"] == **name).expect(name);
            let found: BTreeMap<_, _> = all("PartitionRecord")
                .filter(|it| it["topicUUID"] == topic["topicUUID"])
                .map(|it| (it["partitionId"].as_u64(), &it["replicas"]))
                .collect();
            assert_eq!(
                json!(found.values().collect::<Vec<_>>()),
                *replicas,
                "{name} at {}",
                node.id
            );
        }
    }
}

/// Makes one more write, and checks that all directories then have the same state.
fn assert_agree(mut cluster: Cluster) {
    cluster.wait_until_whole();
    let leader = cluster.node(cluster.leader());
    Request::post("/create_topic", &json!({ "name": "new" })).ask(leader.http).expect(201);
    wait_for("all nodes have the whole log", || {
        let status = leader.cluster()?;
        status["nodes"]
            .as_array()?
            .iter()
            .all(|it| it["matched"] == status["committed"])
            .then_some(())
    });
    cluster.kill_all();
    let all = inspect_all(&cluster);
    let digests: BTreeSet<_> =
        all.iter().map(|it| it["digest"].as_str().expect("a digest")).collect();
    assert_eq!(digests.len(), 1, "{all:#?}");
}

#[test]
#[ignore = "tier 2"]
fn the_recorded_logs_differ_in_their_tails_and_snapshots() {
    for folder in folders("tails") {
        let all = inspect_all(&unpacked(&folder));
        let ends = all.each_ref().map(|it| it["last"]["index"].as_u64().expect("an index"));
        assert!(ends.is_sorted_by(|a, b| a > b), "{folder}: {ends:?}");
        assert!(all[2]["committed"].as_u64() < Some(ends[2]), "{folder}: {}", all[2]);
        let snapshots: BTreeSet<_> = all.iter().map(|it| it["snapshot"].as_u64()).collect();
        assert_eq!(snapshots.len(), 4, "{folder}: {snapshots:?}");
    }
}

#[test]
fn five_directories_keep_every_acknowledged_write_and_agree() {
    for folder in folders("tails") {
        let mut cluster = unpacked(&folder);
        start(&mut cluster, &[1, 2, 3, 4, 5]);
        assert_has(&cluster, &answers(&folder));
        assert_agree(cluster);
    }
}

#[test]
#[ignore = "tier 2"]
fn the_three_shortest_logs_keep_every_acknowledged_write_and_cut_the_longer_ones() {
    for folder in folders("tails") {
        let mut cluster = unpacked(&folder);
        for ids in [&[3, 4, 5][..], &[1, 2]] {
            start(&mut cluster, ids);
            assert_has(&cluster, &answers(&folder));
        }
        let found = topics(cluster.node(1).http, "").expect("an answer");
        assert!(!found.contains_key("on-two-nodes") && !found.contains_key("on-one-node"));
        assert_agree(cluster);
    }
}

//! `yakt health` says `healthy` only if that is true.

use serde_json::json;

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
use crate::procedure::{refuses, succeeds};
use crate::shared::broker;
use crate::{scratch_dir, yakt};

fn start(cluster: &mut Cluster, id: u64, quota: &str) {
    let mut command = cluster.command(id);
    command.args(["--quota", quota]);
    cluster.run(id, command);
}

#[test]
fn a_quota_that_refuses_writes_is_reported_through_every_node_until_there_is_room() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 2);
    (1..=2).for_each(|id| start(&mut cluster, id, "1M"));
    cluster.wait_until_whole();
    let follower = cluster.follower().http;
    let health = ["health", &follower.to_string()];
    broker(follower);
    let create = |name: &str, partitions: u32| {
        let topic = json!({"name": name, "partitions": partitions, "replicationFactor": 1});
        Request::post("/create_topic", &topic).ask(follower).status
    };
    assert_eq!(create("larger-than-the-quota", 10_000), 409);
    succeeds(&cluster, &health);
    assert_eq!(["a", "b", "c"].map(|name| create(name, 3_000)), [201, 201, 409]);
    refuses(&cluster, &health, "the quota is full");
    assert_eq!(["d", "e"].map(|name| create(name, 3_000)), [409; 2]);
    let warnings = || cluster.node(cluster.leader()).log().matches("the quota is full").count();
    wait_for("a warning", || (warnings() > 0).then_some(()));
    assert!(warnings() < 3, "each refusal has its own line");
    Request::new("DELETE", "/delete_topic/a").ask(follower).expect(200);
    succeeds(&cluster, &health);

    // No write is refused here.
    cluster.kill(2);
    start(&mut cluster, 2, "300K");
    cluster.wait_until_whole();
    Request::get("/get_topic_by_name/b").ask(cluster.node(2).http).expect(200);
    refuses(&cluster, &["health", &cluster.node(1).http.to_string()], "node 2: the quota is full");
}

#[test]
fn addresses_of_different_clusters_are_noticed() {
    let clusters = [(); 2].map(|()| Cluster::start(yakt(), scratch_dir(), 1));
    let [one, other] = clusters.each_ref().map(|cluster| cluster.node(1).http.to_string());
    for command in ["health", "status"] {
        succeeds(&clusters[0], &[command, &one, &one]);
        refuses(&clusters[0], &[command, &one, &other], "2 different clusters");
        refuses(&clusters[0], &[command, "--json", &other, &one], "2 different clusters");
    }
}

//! Configs mean what they mean in Kafka.

use serde_json::json;

use crate::client::Request;
use crate::cluster::Cluster;

const TOPIC: [&str; 2] = ["TOPIC", "orders"];
const ALL_BROKERS: [&str; 2] = ["BROKER", ""];

/// One node with the topic `orders`. It is not shared, because the tests change cluster defaults.
fn start() -> Cluster {
    let cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 1);
    let answer =
        Request::post("/create_topic", &json!({"name": "orders"})).ask(cluster.node(1).http);
    assert!(answer.status < 300, "{}", answer.text());
    cluster
}

/// Changes one config. Returns the status.
fn alter(cluster: &Cluster, owner: [&str; 2], operation: &str, name: &str, value: &str) -> u16 {
    let change = json!({"name": name, "operation": operation, "value": value});
    let body = json!({"resourceType": owner[0], "resourceName": owner[1], "configs": [change]});
    Request::post("/alter_configs", &body).ask(cluster.node(1).http).status
}

fn in_force(cluster: &Cluster, name: &str) -> String {
    let request = Request::get("/describe_configs?resourceType=TOPIC&resourceName=orders");
    let answer = request.ask(cluster.node(1).http).expect(200);
    let mut configs = answer["configs"].as_array().expect("a list").iter();
    let config = configs.find(|config| config["name"] == name).expect("the config");
    config["value"].as_str().expect("a value").to_owned()
}

#[test]
fn an_append_starts_from_the_default_of_the_cluster() {
    let cluster = start();
    assert_eq!(alter(&cluster, ALL_BROKERS, "SET", "log.cleanup.policy", "compact"), 200);
    assert_eq!(alter(&cluster, TOPIC, "APPEND", "cleanup.policy", "compact"), 200);
    assert_eq!(in_force(&cluster, "cleanup.policy"), "compact");
}

#[test]
fn values_are_checked_as_kafka_checks_them() {
    let cluster = start();
    assert_eq!(alter(&cluster, TOPIC, "SET", "compression.gzip.level", "0"), 400);
    assert_eq!(alter(&cluster, TOPIC, "SET", "cleanup.policy", "compact,"), 400);
    assert_eq!(alter(&cluster, TOPIC, "SET", "preallocate", "TRUE"), 200);
    assert_eq!(in_force(&cluster, "preallocate"), "true");
}

#[test]
fn no_topic_is_deleted_while_deletion_is_disabled() {
    let cluster = start();
    let delete = || Request::new("DELETE", "/delete_topic/orders").ask(cluster.node(1).http);
    assert_eq!(alter(&cluster, ALL_BROKERS, "SET", "delete.topic.enable", "false"), 200);
    assert!(delete().expect(409).to_string().contains("topic_deletion_disabled"));
    assert_eq!(alter(&cluster, ALL_BROKERS, "SET", "delete.topic.enable", "true"), 200);
    delete().expect(200);
}

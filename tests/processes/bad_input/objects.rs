//! Requests that conflict with the current metadata.

use serde_json::{Value, json};

use super::endpoints::UNKNOWN;
use super::{assert_all_well, assert_problem};
use crate::client::Request;
use crate::shared::{Shared, broker, fresh_id, fresh_name, topic};

#[test]
#[ignore = "tier 2"]
fn an_unknown_thing_is_not_found() {
    let shared = Shared::new();
    let addr = shared.follower();
    let unknown = fresh_id();
    let uuid = topic(addr)["topicUUID"].clone();
    for name in [json!(unknown), json!(UNKNOWN)] {
        let text = name.as_str().map_or_else(|| name.to_string(), str::to_owned);
        let partition = |field: &str| json!({"partitionId": 0, "topicUUID": uuid, field: [name]});
        let requests = [
            Request::get(&format!("/get_broker_by_id/{text}")),
            Request::get(&format!("/get_broker_by_id/{text}?consistency=stale")),
            Request::new("DELETE", &format!("/unregister_broker/{text}")),
            Request::new("POST", &format!("/unregister_broker/{text}")),
            Request::json("POST", "/update_broker", &json!({"brokerId": name})),
            Request::json("PUT", "/update_broker", &json!({"brokerId": name, "epoch": 3})),
            Request::post("/register_producer", &json!({"brokerId": name})),
            Request::post("/create_partition", &partition("replicas")),
            Request::post("/create_partition", &partition("ISR")),
        ];
        for request in requests {
            assert_problem(&request.ask(addr), 404, "unknown_broker");
        }
    }
    let partition = json!({"partitionId": 0, "topicUUID": UNKNOWN});
    assert_problem(&Request::post("/create_partition", &partition).ask(addr), 404, "unknown_topic");
    for name in [fresh_name("none"), "%00".to_owned(), "%F0%9F%A6%80".to_owned(), "n".repeat(5_000)]
    {
        for request in [
            Request::get(&format!("/get_topic_by_name/{name}")),
            Request::get(&format!("/describe_topic/{name}")),
            Request::get(&format!("/describe_configs?resourceType=TOPIC&resourceName={name}")),
            Request::new("DELETE", &format!("/delete_topic/{name}")),
            Request::new("POST", &format!("/delete_topic/{name}")).key(&fresh_name("key")),
        ] {
            assert_problem(&request.ask(addr), 404, "unknown_topic");
        }
    }
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_conflict_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    let post = |path: &str, body: &Value| Request::post(path, body).ask(addr);

    let live = broker(addr);
    let (id, uuid) = (&live["brokerId"], &live["internalUUID"]);
    let again = json!({"brokerId": id, "brokerHost": "other", "brokerPort": 1});
    assert_problem(&post("/register_broker", &again), 409, "duplicate_broker");
    let topic = topic(addr);
    assert_problem(&post("/create_topic", &json!({"name": topic["name"]})), 409, "duplicate_topic");
    let partition = json!({"partitionId": 7, "topicUUID": topic["topicUUID"], "replicas": [id]});
    post("/create_partition", &partition).expect(201);
    assert_problem(&post("/create_partition", &partition), 409, "duplicate_partition");
    let producer = json!({"brokerId": id, "producerId": fresh_id()});
    post("/register_producer", &producer).expect(201);
    assert_problem(&post("/register_producer", &producer), 409, "duplicate_producer");

    let update = |change: Value| {
        let mut body = change;
        body["brokerId"] = uuid.clone();
        post("/update_broker", &body)
    };
    assert_problem(&update(json!({"epoch": 1})), 409, "stale_epoch");
    update(json!({"epoch": 0, "brokerStatus": "FENCED"})).expect(200);
    assert_problem(&update(json!({"epoch": 0, "brokerHost": "late"})), 409, "stale_epoch");
    assert_problem(&update(json!({"brokerStatus": "INIT"})), 409, "illegal_status");
    let in_sync =
        json!({"partitionId": 8, "topicUUID": topic["topicUUID"], "replicas": [id], "ISR": [id]});
    assert_problem(&post("/create_partition", &in_sync), 409, "broker_fenced");

    for (field, ids, code) in [
        ("replicas", json!([id, id]), "invalid_replicas"),
        ("ISR", json!([id]), "invalid_isr"),
        ("removingReplicas", json!([id]), "invalid_reassignment"),
        ("addingReplicas", json!([id]), "invalid_reassignment"),
    ] {
        let body = json!({"partitionId": 9, "topicUUID": topic["topicUUID"], field: ids});
        assert_problem(&post("/create_partition", &body), 400, code);
    }
    let leader = json!({"partitionId": 9, "topicUUID": topic["topicUUID"], "leader": id});
    assert_problem(&post("/create_partition", &leader), 400, "invalid_leader");

    Request::new("DELETE", &format!("/unregister_broker/{id}")).ask(addr).expect(200);
    for method in ["DELETE", "POST"] {
        let answer = Request::new(method, &format!("/unregister_broker/{id}")).ask(addr);
        assert_problem(&answer, 409, "broker_closed");
    }
    assert_problem(&update(json!({})), 409, "broker_closed");
    assert_problem(&post("/register_producer", &json!({"brokerId": id})), 409, "broker_closed");
    let body = json!({"partitionId": 9, "topicUUID": topic["topicUUID"], "replicas": [uuid]});
    assert_problem(&post("/create_partition", &body), 409, "broker_closed");
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_change_that_does_not_fit_a_partition_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    let post = |path: &str, body: &Value| Request::post(path, body).ask(addr);
    let (live, topic) = (broker(addr), topic(addr));
    let (id, uuid) = (&live["brokerId"], &topic["topicUUID"]);
    let partition = json!({"topicUUID": uuid, "partitionId": 0, "replicas": [id]});
    post("/create_partition", &partition).expect(201);

    let alter = json!({"topicUUID": uuid, "partitionId": 0, "brokerId": id,
        "brokerEpoch": live["brokerEpoch"], "leaderEpoch": 0, "partitionEpoch": 0, "ISR": [id]});
    let grow = json!({"topicUUID": uuid, "partitions": 2});
    let elect = json!({"partitions": [{"topicUUID": uuid, "partitionId": 0}]});
    for (path, base, field, value, status, code) in [
        ("/alter_partition", &alter, "partitionId", json!(1), 404, "unknown_partition"),
        ("/alter_partition", &alter, "leaderEpoch", json!(1), 409, "future_epoch"),
        ("/alter_partition", &alter, "ISR", json!([id, id]), 400, "invalid_isr"),
        ("/reassign_partition", &partition, "replicas", json!([id, id]), 400, "invalid_assignment"),
        ("/reassign_partition", &partition, "replicas", json!(null), 409, "no_reassignment"),
        ("/create_partitions", &grow, "topicUUID", json!(UNKNOWN), 404, "unknown_topic"),
        ("/create_partitions", &grow, "partitions", json!(1), 400, "invalid_partition_count"),
        ("/elect_leaders", &elect, "electionType", json!("UNCLEAN"), 409, "election_not_needed"),
    ] {
        let mut body = base.clone();
        body[field] = value;
        assert_problem(&post(path, &body), status, code);
    }
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn an_unknown_session_config_or_feature_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    let session = json!({"brokerId": fresh_id(), "brokerEpoch": 0});
    let config = json!({"resourceType": "BROKER", "resourceName": "",
        "configs": [{"name": "no.such.config", "operation": "DELETE"}]});
    let feature = json!({"name": "unknown", "featureLevel": 1});
    for (path, body, status, code) in [
        ("/broker_heartbeat", &session, 409, "stale_broker_epoch"),
        ("/allocate_producer_ids", &session, 409, "stale_broker_epoch"),
        ("/alter_configs", &config, 400, "invalid_config"),
        ("/update_feature", &feature, 409, "unsupported_version"),
    ] {
        assert_problem(&Request::post(path, body).ask(addr), status, code);
    }
    assert_all_well(&shared);
}

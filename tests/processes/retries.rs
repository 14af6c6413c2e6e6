//! Requests that could hit another object, or get another caller's answer.

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::Cluster;
use crate::procedure::succeeds;
use crate::{scratch_dir, yakt};

const ADMIN: &str = "the-admin-token-of-the-tests-of-retries";

#[test]
#[ignore = "tier 2"]
fn an_idempotency_key_belongs_to_its_caller() {
    let mut cluster = Cluster::start(yakt(), scratch_dir(), 1);
    let http = cluster.node(1).http;
    let broker = json!({ "brokerId": 1, "brokerHost": "h", "brokerPort": 1 });
    Request::post("/register_broker", &broker).ask(http).expect(201);
    let issue = |token: &str, key: &str| {
        let request = Request::post("/register_producer", &json!({ "brokerId": 1 })).key(key);
        let answer = request.header("authorization", &format!("Bearer {token}")).ask(http);
        answer.expect(201)["fields"]["producerId"].clone()
    };
    let of_anonymous = issue("unchecked", "earlier");

    cluster.terminate(1);
    let token = cluster.directory.path().join("token");
    std::fs::write(&token, ADMIN).expect("a file");
    let mut secured = cluster.command(1);
    secured.args(["--auth", "--admin-token-file"]).arg(token);
    cluster.run(1, secured);
    cluster.wait_until_ready(1);
    let [alice, bob] = ["alice", "bob"].map(|name| {
        let create = Request::post("/cluster/tokens", &json!({ "name": name, "role": "write" }));
        let created = create.header("authorization", &format!("Bearer {ADMIN}")).ask(http);
        created.expect(201)["secret"].as_str().expect("a secret").to_owned()
    });
    let [first, second, retry] = [&alice, &bob, &alice].map(|token| issue(token, "request-1"));
    assert!(first != second && first == retry, "{first} {second} {retry}");
    assert!([&alice, &bob].iter().all(|token| issue(token, "earlier") == of_anonymous));
}

#[test]
#[ignore = "tier 2"]
fn a_deletion_hits_only_the_topic_that_was_meant() {
    let cluster = Cluster::start(yakt(), scratch_dir(), 1);
    let http = cluster.node(1).http;
    let create = |name: &str| {
        let created = Request::post("/create_topic", &json!({ "name": name })).ask(http);
        created.expect(201)["fields"]["topicUUID"].as_str().expect("a UUID").to_owned()
    };
    let delete = |text: &str| Request::new("POST", &format!("/delete_topic/{text}"));
    let found = |name: &str| -> Value {
        Request::get(&format!("/get_topic_by_name/{name}")).ask(http).json()["fields"]["name"]
            .clone()
    };
    let uuid = create("victim");
    create(&uuid);
    assert_eq!(found(&uuid), uuid);
    let refusal = delete(&uuid).ask(http).expect(400);
    assert!(refusal["detail"].to_string().contains(&format!("name:{uuid}")), "{refusal}");
    let command = ["topics", "delete", &uuid, "--addr", &http.to_string()];
    succeeds(&cluster, &command);
    assert_eq!([found("victim"), found(&uuid)], [json!("victim"), Value::Null]);

    // The nodes forget a key after ten minutes.
    let late = delete("victim").key("late").header("yakt-retry-age", "601");
    assert_eq!(late.ask(http).expect(504)["code"], "outcome_unknown");
    let first = delete(&format!("urn:uuid:{uuid}")).key("k").ask(http).expect(200);
    create("victim");
    let retry = delete(&format!("urn:uuid:{uuid}")).key("k").header("yakt-retry-age", "1");
    assert_eq!((retry.ask(http).expect(200), found("victim")), (first, json!("victim")));
}

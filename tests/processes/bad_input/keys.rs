//! Wrong and reused idempotency keys.

use serde_json::json;

use super::endpoints::endpoints;
use super::{assert_all_well, assert_problem};
use crate::client::Request;
use crate::shared::{Shared, broker, fresh_id, fresh_name, registration};

#[test]
#[ignore = "tier 2"]
fn a_bad_idempotency_key_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    // A heartbeat needs no key, because it can be repeated.
    for endpoint in endpoints().iter().filter(|endpoint| endpoint.path != "/broker_heartbeat") {
        let request = Request::json(endpoint.method, endpoint.path, &endpoint.good);
        for key in ["", " ", &"k".repeat(256), &"k".repeat(10_000), "ключ", "a\tb"] {
            assert_problem(&request.clone().key(key).ask(addr), 400, "invalid_idempotency_key");
        }
        assert_problem(
            &request.clone().key("a").key("a").ask(addr),
            400,
            "invalid_idempotency_key",
        );
    }
    for endpoint in ["unregister_broker", "delete_topic"] {
        let path = format!("/{endpoint}/{}", fresh_id());
        for method in ["DELETE", "POST"] {
            let answer = Request::new(method, &path).key(&"k".repeat(256)).ask(addr);
            assert_problem(&answer, 400, "invalid_idempotency_key");
        }
    }

    let longest = format!("{:k<255}", fresh_name("longest"));
    let body = json!({"name": fresh_name("keyed")});
    let record = Request::post("/create_topic", &body).key(&longest).ask(addr).expect(201);
    assert_eq!(Request::post("/create_topic", &body).key(&longest).ask(addr).expect(201), record);
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_key_belongs_to_one_request() {
    let shared = Shared::new();
    let addr = shared.follower();
    let (key, body) = (fresh_name("key"), json!({"name": fresh_name("first")}));
    let record = Request::post("/create_topic", &body).key(&key).ask(addr).expect(201);
    let live = broker(addr);
    let unregister = Request::new("DELETE", &format!("/unregister_broker/{}", live["brokerId"]));
    let others = [
        Request::post("/create_topic", &json!({"name": fresh_name("second")})),
        Request::post("/create_topic", &json!({"name": body["name"], "more": 1})),
        Request::post("/register_broker", &registration()),
        Request::post("/register_producer", &json!({"brokerId": live["brokerId"]})),
        unregister,
        Request::new("DELETE", &format!("/delete_topic/{}", fresh_name("none"))),
    ];
    for other in others {
        assert_problem(&other.key(&key).ask(addr), 409, "idempotency_key_reused");
    }
    assert_eq!(Request::post("/create_topic", &body).key(&key).ask(addr).expect(201), record);

    // A refusal is remembered like a success.
    let key = fresh_name("key");
    let name = json!(fresh_id());
    let update = Request::post("/update_broker", &json!({"brokerId": name})).key(&key);
    let refusal = update.ask(addr);
    assert_problem(&refusal, 404, "unknown_broker");
    let register = json!({"brokerId": name, "brokerHost": "h", "brokerPort": 1});
    Request::post("/register_broker", &register).ask(addr).expect(201);
    assert_eq!(update.ask(addr).json(), refusal.json());
    assert_all_well(&shared);
}

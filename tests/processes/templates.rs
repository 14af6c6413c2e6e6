//! Requests that contain every field of a record, with placeholders in those that the server sets.

use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::client::{Request, Response};
use crate::shared::{Shared, broker, fresh_id, fresh_name};

fn send(addr: SocketAddr, path: &str, name: &str, fields: &Value, timestamp: &Value) -> Response {
    let record =
        json!({"type": "metadata", "name": name, "fields": fields, "timestamp": timestamp});
    Request::post(path, &record).ask(addr)
}

fn is_uuid(value: &Value) -> bool {
    value.as_str().is_some_and(|text| uuid::Uuid::try_parse(text).is_ok())
}

#[test]
#[ignore = "tier 2"]
fn the_server_chooses_each_of_its_fields_that_holds_a_placeholder() {
    let shared = Shared::new();
    let addr = shared.follower();
    for blank in [json!(""), json!(null), json!(0), json!("set by the server")] {
        let created = |path, name, fields: Value| {
            let record = send(addr, path, name, &fields, &blank).expect(201);
            assert!(record["timestamp"].as_f64() > Some(1e9), "{record}");
            record["fields"].clone()
        };
        let mut registration = json!({
            "internalUUID": blank, "brokerId": fresh_id(), "brokerHost": "h", "brokerPort": "9092",
            "securityProtocol": "TCP", "brokerStatus": blank, "rackId": "", "epoch": blank,
        });
        let broker = created("/register_broker", "RegisterBrokerRecord", registration.clone());
        assert!(is_uuid(&broker["internalUUID"]), "{broker}");
        assert_eq!((&broker["brokerStatus"], &broker["epoch"]), (&json!("ALIVE"), &json!(0)));
        registration["brokerId"] = json!(fresh_id());
        registration["sessionTimeoutMs"] = json!(9_000);
        let flat = Request::post("/register_broker", &registration).ask(addr).expect(201);
        assert!(is_uuid(&flat["fields"]["internalUUID"]), "{flat}");

        let topic = json!({"topicUUID": blank, "name": fresh_name("template")});
        let topic = created("/create_topic", "TopicRecord", topic);
        assert!(is_uuid(&topic["topicUUID"]), "{topic}");
        let (id, uuid) = (&broker["brokerId"], &broker["internalUUID"]);
        let partition = json!({
            "partitionId": 0, "topicUUID": topic["topicUUID"], "replicas": [id], "ISR": [id],
            "removingReplicas": [], "addingReplicas": [], "leader": uuid, "partitionEpoch": blank,
        });
        assert_eq!(created("/create_partition", "PartitionRecord", partition)["partitionEpoch"], 0);

        let producer = json!({"brokerId": uuid, "brokerEpoch": blank, "producerId": blank});
        let issue = || created("/register_producer", "ProducerIdsRecord", producer.clone());
        assert!(issue()["producerId"].as_u64() < issue()["producerId"].as_u64());

        let status = if blank.is_string() { json!("") } else { blank.clone() };
        for epoch in 1..=2 {
            let change = json!({
                "internalUUID": blank, "brokerId": uuid, "brokerHost": "other", "brokerPort": "9093",
                "securityProtocol": "TCP", "brokerStatus": status, "epoch": blank,
            });
            let changed =
                send(addr, "/update_broker", "RegistrationChangeBrokerRecord", &change, &blank);
            let fields = &changed.expect(200)["fields"];
            assert_eq!(
                (&fields["brokerStatus"], &fields["epoch"]),
                (&json!("ALIVE"), &json!(epoch))
            );
        }
    }
}

#[test]
#[ignore = "tier 2"]
fn zero_is_a_value_in_a_record_that_was_read_from_the_server() {
    let shared = Shared::new();
    let addr = shared.follower();
    let read = broker(addr);
    Request::post("/update_broker", &read).ask(addr).expect(200);
    assert_eq!(Request::post("/update_broker", &read).ask(addr).expect(409)["code"], "stale_epoch");

    let mut producer = json!({"brokerId": read["brokerId"]});
    Request::post("/register_producer", &producer).ask(addr).expect(201);
    producer["producerId"] = json!(0);
    let refused = Request::post("/register_producer", &producer).ask(addr).expect(409);
    assert_eq!(refused["code"], "duplicate_producer");
}

#[test]
#[ignore = "tier 2"]
fn a_change_that_names_its_broker_only_by_a_placeholder_is_refused() {
    let shared = Shared::new();
    let change = json!({"internalUUID": "7f5161cb", "brokerPort": 1});
    let refused = Request::post("/update_broker", &change).ask(shared.follower()).expect(400);
    assert!(refused["detail"].to_string().contains("a UUID in internalUUID"), "{refused}");
}

//! Other ways to send a call: as a check that must change nothing, and as people spell it.

use hyper::Method;
use serde_json::{Map, Value, json};
use yakt_metadata::{RegisterBrokerRecord, State};
use yakt_sim_engine::record::request::{Raw, Request};

use super::calls::Call;

/// Adds `validateOnly` to the query of a write.
pub(super) fn validate_only(request: &mut Request) {
    if request.method != Method::GET {
        request.path.push_str("?validateOnly=true");
    }
}

/// Sends the body with a byte order mark, names in `snake_case`, numbers as strings, and a field
/// that means nothing. Checkers see the plain body, so the result must be the same.
pub(super) fn respell(request: &mut Request) {
    // A key is bound to the spelling.
    let Some(Value::Object(fields)) = request.body.as_ref().filter(|_| request.key.is_none())
    else {
        return;
    };
    let mut fields = respelled(fields);
    // With an unknown field, a missing `replicas` does not cancel a move.
    if request.path != "/reassign_partition" {
        fields.insert("comment".to_owned(), json!("by hand"));
    }
    let bytes = format!("\u{feff}{}", Value::Object(fields)).into();
    request.raw = Some(Raw { content_type: Some("application/json"), bytes });
}

fn respelled(fields: &Map<String, Value>) -> Map<String, Value> {
    fn value_of(value: &Value) -> Value {
        match value {
            Value::Number(_) | Value::Bool(_) => json!(value.to_string()),
            Value::Array(items) => items.iter().map(value_of).collect(),
            other => other.clone(),
        }
    }
    let snake = |name: &str| {
        let marked = name.chars().flat_map(|c| [c.is_uppercase().then_some('_'), Some(c)]);
        marked.flatten().collect::<String>().to_lowercase()
    };
    fields.iter().map(|(name, value)| (snake(name), value_of(value))).collect()
}

/// Writes that would disturb the fleet, so they are sent only as checks.
pub(super) fn only_to_validate(state: &State) -> Vec<Call> {
    let bare = |method, path: String| Call::new(Request { method, ..Request::get(path) });
    let mut calls = vec![
        Call::post(
            "/register_broker",
            json!({ "brokerId": 98, "brokerHost": "h", "brokerPort": 1 }),
        ),
        Call::post("/cluster/leader", json!({ "node": 1 })),
        bare(Method::DELETE, "/cluster/nodes/1".to_owned()),
        bare(Method::POST, "/cluster/snapshot".to_owned()),
        bare(Method::POST, "/cluster/upgrade".to_owned()),
    ];
    if let Some(broker) = state.brokers().next() {
        let RegisterBrokerRecord { broker_id, broker_epoch, .. } = &broker.fields;
        let update = json!({ "brokerId": broker_id, "brokerStatus": "FENCED" });
        let session = json!({ "brokerId": broker_id, "brokerEpoch": broker_epoch });
        calls.extend([
            Call::new(Request {
                method: Method::PUT,
                ..Request::post("/update_broker", update.clone())
            }),
            Call::post("/update_broker", update),
            bare(Method::DELETE, format!("/unregister_broker/{broker_id}")),
            bare(Method::POST, format!("/unregister_broker/{broker_id}")),
            Call::post("/register_producer", json!({ "brokerId": broker_id })),
            Call::post("/allocate_producer_ids", session.clone()),
            Call::post("/broker_heartbeat", session),
        ]);
    }
    if let Some(topic) = state.topics().next() {
        let uuid = topic.fields.uuid;
        calls.extend([
            bare(Method::DELETE, format!("/delete_topic/{uuid}")),
            bare(Method::POST, format!("/delete_topic/{uuid}")),
            Call::post("/create_partition", json!({ "topicUUID": uuid, "partitionId": 77 })),
            Call::post("/create_partitions", json!({ "topicUUID": uuid, "partitions": 12 })),
        ]);
    }
    calls
}

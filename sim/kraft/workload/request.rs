//! The HTTP requests of the plan's writes: their bodies, and the other forms that the contract
//! allows.
//!
//! The session provides the references to brokers, because it knows their UUIDs.

use hyper::Method;
use serde_json::{Map, Value, json};
use yakt_metadata::limits::TOPIC_NAME_CHARS_MAX;
use yakt_sim_engine::record::request::Request;

use super::plan::{Action, Form, PROTOCOLS, Placement, STATUSES};

/// The brokers and topics that a session knows.
pub(super) trait Known {
    /// The reference to `broker` in a body.
    fn reference(&self, broker: u32) -> Value;

    /// The reference to `broker` in a path.
    fn name(&self, broker: u32) -> String;

    /// The last epoch of `broker` that the client received.
    fn epoch(&self, broker: u32) -> Option<u64>;

    /// The UUID of `topic`, if the client received it.
    fn topic(&self, topic: u32) -> Option<String>;
}

/// The name of a topic of [`Action::Bulk`]. It has the largest allowed length.
pub(super) fn long_name(topic: u32) -> String {
    let mut name = format!("t{topic}-");
    name.extend(std::iter::repeat_n('x', TOPIC_NAME_CHARS_MAX - name.len()));
    name
}

fn host(number: u8) -> String {
    format!("host-{number}.example")
}

fn protocol(number: u8) -> &'static str {
    PROTOCOLS[usize::from(number) % PROTOCOLS.len()]
}

/// The HTTP request of the write `action`. `None` if the client lacks a UUID for it, or if `action`
/// is not a write.
pub(super) fn of(action: &Action, known: &impl Known) -> Option<Request> {
    Some(match action {
        Action::CreateTopic(topic) => {
            Request::post("/create_topic", json!({ "name": format!("t{topic}") }))
        }
        Action::CreatePartition { topic, number, replicas } => {
            let replicas: Vec<_> = replicas.iter().map(|broker| known.reference(*broker)).collect();
            let body = json!({ "topicUUID": known.topic(*topic)?, "partitionId": number, "replicas": replicas });
            Request::post("/create_partition", body)
        }
        Action::Place(placement) => Request::post("/create_partition", place(placement, known)?),
        Action::RegisterBroker { broker, port } => {
            let body = json!({ "brokerId": broker, "brokerHost": "h", "brokerPort": port });
            Request::post("/register_broker", body)
        }
        Action::Enlist { broker, port, host: number, rack, protocol: name } => {
            let mut body =
                json!({ "brokerId": broker, "brokerHost": host(*number), "brokerPort": port });
            if let Some(rack) = rack {
                body["rackId"] = json!(format!("rack {rack}"));
            }
            if let Some(name) = name {
                body["securityProtocol"] = json!(protocol(*name));
            }
            Request::post("/register_broker", body)
        }
        Action::UpdateBroker { broker, port, fenced, guarded } => {
            let mut body = json!({ "brokerId": known.reference(*broker) });
            if let Some(port) = port {
                body["brokerPort"] = json!(port);
            }
            if let Some(fenced) = fenced {
                body["brokerStatus"] = json!(if *fenced { "FENCED" } else { "ALIVE" });
            }
            if let Some(epoch) = known.epoch(*broker).filter(|_| *guarded) {
                body["epoch"] = json!(epoch);
            }
            Request::post("/update_broker", body)
        }
        Action::Alter { broker, host: number, protocol: name, status, guarded } => {
            let mut body = json!({ "brokerId": known.reference(*broker) });
            if let Some(number) = number {
                body["brokerHost"] = json!(host(*number));
            }
            if let Some(name) = name {
                body["securityProtocol"] = json!(protocol(*name));
            }
            if let Some(status) = status {
                body["brokerStatus"] = json!(STATUSES[usize::from(*status) % STATUSES.len()]);
            }
            if let Some(epoch) = known.epoch(*broker).filter(|_| *guarded) {
                body["epoch"] = json!(epoch);
            }
            Request::post("/update_broker", body)
        }
        Action::CloseBroker(broker) => {
            Request::post(format!("/unregister_broker/{}", known.name(*broker)), Value::Null)
        }
        Action::RegisterProducer(broker) => {
            Request::post("/register_producer", json!({ "brokerId": known.reference(*broker) }))
        }
        Action::ProduceAs { broker, producer } => {
            let body = json!({ "brokerId": known.reference(*broker), "producerId": producer });
            Request::post("/register_producer", body)
        }
        _ => return None,
    })
}

fn place(placement: &Placement, known: &impl Known) -> Option<Value> {
    let Placement { topic, number, replicas, isr, removing, adding, leader } = placement;
    let brokers = |brokers: &[u32]| -> Value {
        brokers.iter().map(|broker| known.reference(*broker)).collect::<Vec<_>>().into()
    };
    let mut body = json!({ "topicUUID": known.topic(*topic)?, "partitionId": number, "replicas": brokers(replicas) });
    for (field, list) in [("ISR", isr), ("removingReplicas", removing), ("addingReplicas", adding)]
    {
        if let Some(list) = list {
            body[field] = brokers(list);
        }
    }
    match leader {
        None => {}
        Some(0) => body["leader"] = json!(""),
        Some(broker) => body["leader"] = known.reference(*broker),
    }
    Some(body)
}

/// Returns the record type that `path` accepts, and its alternative HTTP method, if any.
fn endpoint(path: &str) -> (&'static str, Option<Method>) {
    match path.split('?').next().unwrap_or_default() {
        "/update_broker" => ("RegistrationChangeBrokerRecord", Some(Method::PUT)),
        "/register_broker" => ("RegisterBrokerRecord", None),
        "/create_topic" => ("TopicRecord", None),
        "/create_partition" => ("PartitionRecord", None),
        "/register_producer" => ("ProducerIdsRecord", None),
        path if path.starts_with("/unregister_broker/") => ("", Some(Method::DELETE)),
        _ => ("", None),
    }
}

/// The optional fields of `record`.
fn optional(record: &str) -> &'static [&'static str] {
    match record {
        "RegistrationChangeBrokerRecord" => &[
            "internalUUID",
            "brokerHost",
            "brokerPort",
            "securityProtocol",
            "brokerStatus",
            "epoch",
        ],
        "RegisterBrokerRecord" => &["securityProtocol", "rackId"],
        "PartitionRecord" => &["replicas", "ISR", "removingReplicas", "addingReplicas", "leader"],
        "ProducerIdsRecord" => &["producerId"],
        _ => &[],
    }
}

/// Fields of `record` that only the server sets, with values that it would never choose.
fn server_set(record: &str) -> Value {
    let uuid = "00000000-0000-4000-8000-000000000000";
    match record {
        "RegisterBrokerRecord" => {
            json!({ "internalUUID": uuid, "brokerStatus": "FENCED", "epoch": 77 })
        }
        "RegistrationChangeBrokerRecord" => json!({ "rackId": "elsewhere" }),
        "TopicRecord" => json!({ "topicUUID": uuid }),
        "PartitionRecord" => json!({ "partitionEpoch": 77 }),
        "ProducerIdsRecord" => json!({ "brokerEpoch": 77 }),
        _ => json!({}),
    }
}

/// Puts placeholders into the fields of `record` that the server sets, unless they have values.
fn leave_blank(fields: &mut Map<String, Value>, record: &str) {
    let placeholders: &[(&str, &str)] = match record {
        "RegisterBrokerRecord" => &[("internalUUID", ""), ("brokerStatus", ""), ("epoch", "")],
        // A blank status would turn a guard with the epoch 0 into a placeholder.
        "RegistrationChangeBrokerRecord" if !fields.contains_key("epoch") => {
            &[("brokerStatus", ""), ("epoch", "unknown")]
        }
        "ProducerIdsRecord" => &[("producerId", "unknown")],
        _ => &[],
    };
    for (name, placeholder) in placeholders {
        fields.entry(*name).or_insert(json!(placeholder));
    }
}

/// Returns `request` in another form. A request without this form stays as it is.
pub(super) fn in_form(request: Request, form: Form) -> Request {
    let (record, method) = endpoint(&request.path);
    match form {
        Form::Method => match method {
            Some(method) => Request { method, ..request },
            None => request,
        },
        Form::Gzip => Request { accept_encoding: Some("gzip"), ..request },
        Form::Zstd => Request { accept_encoding: Some("zstd"), ..request },
        Form::Defaults => with_defaults(request),
        // The session handles these forms.
        Form::Uuid | Form::Foreign => request,
        Form::Envelope | Form::InternalUuid | Form::Text | Form::Nulls | Form::Whole => {
            match request.body {
                Some(Value::Object(fields)) if !record.is_empty() => {
                    let body = Some(with_fields(fields, record, form));
                    Request { body, ..request }
                }
                _ => request,
            }
        }
    }
}

fn with_fields(mut fields: Map<String, Value>, record: &str, form: Form) -> Value {
    match form {
        Form::Envelope => {
            leave_blank(&mut fields, record);
            return json!({ "type": "metadata", "name": record, "fields": fields, "timestamp": 1.5 });
        }
        Form::InternalUuid
            if record == "RegistrationChangeBrokerRecord" && fields["brokerId"].is_string() =>
        {
            let uuid = fields.remove("brokerId").unwrap_or_default();
            fields.insert("internalUUID".to_owned(), uuid);
            fields.insert("brokerId".to_owned(), Value::Null);
        }
        Form::Text => {
            if let Some(port) = fields.get_mut("brokerPort").filter(|port| port.is_number()) {
                *port = json!(port.to_string());
            }
            leave_blank(&mut fields, record);
        }
        Form::Nulls => {
            for field in optional(record) {
                let value = fields.entry(*field).or_insert(Value::Null);
                if value.as_array().is_some_and(Vec::is_empty) && *field == "replicas" {
                    *value = Value::Null;
                }
            }
        }
        Form::Whole => {
            if let Value::Object(set) = server_set(record) {
                for (name, value) in set {
                    fields.entry(name).or_insert(value);
                }
            }
            leave_blank(&mut fields, record);
        }
        _ => {}
    }
    fields.into()
}

/// If `request` is a read, adds the omitted query parameters with their default values.
fn with_defaults(request: Request) -> Request {
    let path = request.path.as_str();
    if request.method != Method::GET {
        return request;
    }
    let mut defaults = Vec::new();
    let reads = ["/get_active_brokers", "/get_broker_by_id/", "/get_topic_by_name/"];
    let polls = ["/broker_mgmt/", "/client_mgmt/"];
    let is = |starts: &[&str]| starts.iter().any(|start| path.starts_with(start));
    if (is(&reads) || is(&polls)) && !path.contains("consistency=") {
        defaults.push("consistency=linearizable");
    }
    if is(&polls) && !path.contains("mode=") {
        defaults.push("mode=snapshot");
    }
    if defaults.is_empty() {
        return request;
    }
    let separator = if path.contains('?') { "&" } else { "?" };
    let path = format!("{path}{separator}{}", defaults.join("&"));
    Request { path, ..request }
}

/// The keyed `request`, sent to another path that accepts the same body. `None` if there is no such
/// path. While the cluster remembers the key, it must refuse this request.
pub(super) fn elsewhere(request: &Request) -> Option<Request> {
    let path = request.path.as_str();
    if let Some(broker) = path.strip_prefix("/unregister_broker/") {
        let other = if broker == "1" { "2" } else { "1" };
        return Some(Request { path: format!("/unregister_broker/{other}"), ..request.clone() });
    }
    let is_flat = request.body.as_ref()?["fields"].is_null();
    let has_id = request.body.as_ref()?.get("brokerId").is_some_and(|id| !id.is_null());
    let (method, other) = match path {
        "/register_broker" | "/update_broker" => (Method::POST, "/register_producer"),
        "/register_producer" => (Method::PUT, "/update_broker"),
        _ => return None,
    };
    (is_flat && has_id).then(|| Request { method, path: other.to_owned(), ..request.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_has_every_form_that_the_contract_allows() {
        let update =
            || Request::post("/update_broker", json!({ "brokerId": "u", "brokerPort": 7 }));
        let body = |form| in_form(update(), form).body.unwrap_or_default();
        assert_eq!(in_form(update(), Form::Method).method, Method::PUT);
        assert_eq!(body(Form::Text)["brokerPort"], "7");
        assert_eq!(body(Form::InternalUuid)["internalUUID"], "u");
        assert!(body(Form::InternalUuid)["brokerId"].is_null());
        assert_eq!(body(Form::Envelope)["fields"]["brokerId"], "u");
        assert!(body(Form::Nulls).get("brokerStatus").is_some_and(Value::is_null));
        assert_eq!(body(Form::Whole)["rackId"], "elsewhere");
        let poll = in_form(Request::get("/broker_mgmt/0"), Form::Defaults);
        assert_eq!(poll.path, "/broker_mgmt/0?consistency=linearizable&mode=snapshot");
        let diff = in_form(Request::get("/broker_mgmt/0?mode=diff"), Form::Defaults);
        assert_eq!(diff.path, "/broker_mgmt/0?mode=diff&consistency=linearizable");
        assert_eq!(long_name(7).len(), TOPIC_NAME_CHARS_MAX);
    }

    #[test]
    fn a_body_that_two_paths_take_is_sent_to_the_other() {
        let close = Request::post("/unregister_broker/1", Value::Null);
        assert_eq!(elsewhere(&close).map(|other| other.path), Some("/unregister_broker/2".into()));
        let produce = Request::post("/register_producer", json!({ "brokerId": 1 }));
        assert_eq!(elsewhere(&produce).map(|other| other.path), Some("/update_broker".into()));
        let topic = Request::post("/create_topic", json!({ "name": "t" }));
        assert!(elsewhere(&topic).is_none());
    }
}

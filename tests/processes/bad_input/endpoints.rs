//! The endpoints that take a body, with bad values for each field.

use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::client::{Request, Response};
use crate::shared::{fresh_id, fresh_name, registration};

/// A UUID that no object has.
pub(super) const UNKNOWN: &str = "00000000-0000-4000-8000-000000000000";

/// An endpoint that takes a body.
pub(super) struct Endpoint {
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    /// The record name to use if the body is wrapped in an envelope, `{"name":…,"fields":…}`.
    /// `None` if the endpoint takes no envelope.
    pub(super) record: Option<&'static str>,
    /// A valid body, if the objects in it exist.
    pub(super) good: Value,
    pub(super) required: &'static [&'static str],
    /// Fields with invalid values.
    pub(super) bad: Vec<(&'static str, Vec<Value>)>,
}

impl Endpoint {
    pub(super) fn send(&self, addr: SocketAddr, body: impl Into<Vec<u8>>) -> Response {
        self.request().header("content-type", "application/json").body(body).ask(addr)
    }

    pub(super) fn request(&self) -> Request {
        Request::new(self.method, self.path)
    }

    /// The valid body with one changed field.
    pub(super) fn with(&self, field: &str, value: &Value) -> Value {
        let mut body = self.good.clone();
        body[field] = value.clone();
        body
    }
}

fn bad_ids() -> Vec<Value> {
    bad_numbers(2_147_483_647)
}

/// Values that are not integers from 0 to `max`.
fn bad_numbers(max: u64) -> Vec<Value> {
    [json!(-1), json!(1.5), json!(max + 1), json!(u64::MAX), json!(1e300), json!(true)]
        .into_iter()
        .chain([json!([]), json!({}), json!("x"), json!("")])
        .collect()
}

/// A text without digits is no bad id, but a placeholder.
fn bad_producer_ids() -> Vec<Value> {
    let others = bad_numbers((1 << 53) - 1).into_iter().filter(|value| !value.is_string());
    others.chain([json!("7x")]).collect()
}

fn bad_uuids() -> Vec<Value> {
    vec![json!(1), json!("x"), json!(""), json!(null), json!([]), json!({}), json!("0".repeat(33))]
}

fn bad_lists() -> Vec<Value> {
    vec![json!(1), json!("x"), json!({}), json!(["x"]), json!([-1]), json!([null]), json!([[1]])]
}

fn bad_hosts() -> Vec<Value> {
    vec![json!(5), json!(""), json!("a b"), json!("a\u{0}"), json!([]), json!("h".repeat(256))]
}

fn bad_ports() -> Vec<Value> {
    let numbers = [json!(0), json!(65_536), json!(-1), json!(1.5), json!(true), json!([])];
    let texts = ["0", "65536", "-1", "+1", "", "x", "9092 ", "1e3"].map(Value::from);
    numbers.into_iter().chain(texts).collect()
}

pub(super) fn endpoints() -> Vec<Endpoint> {
    record_endpoints()
        .into_iter()
        .chain(fleet_endpoints())
        .chain(setting_endpoints())
        .chain(migration_endpoints())
        .collect()
}

/// The endpoints that take a record.
fn record_endpoints() -> Vec<Endpoint> {
    let mut broker_refs = bad_ids();
    broker_refs.push(json!("1x"));
    let protocols = vec![json!(1), json!(""), json!("a b"), json!("p".repeat(65)), json!({})];
    let update = |method| Endpoint {
        method,
        path: "/update_broker",
        record: Some("RegistrationChangeBrokerRecord"),
        good: json!({"brokerId": UNKNOWN}),
        required: &["brokerId"],
        bad: vec![
            ("brokerId", broker_refs.clone()),
            ("brokerHost", bad_hosts()),
            ("brokerPort", bad_ports()),
            ("securityProtocol", protocols.clone()),
            ("brokerStatus", vec![json!("alive"), json!("GONE"), json!(" "), json!(1), json!([])]),
            ("epoch", vec![json!(-1), json!("0x"), json!(1.5), json!(1_u64 << 53), json!([])]),
        ],
    };
    vec![
        Endpoint {
            method: "POST",
            path: "/register_broker",
            record: Some("RegisterBrokerRecord"),
            good: registration(),
            required: &["brokerId", "brokerHost", "brokerPort"],
            bad: vec![
                ("brokerId", [bad_ids(), vec![json!(null), json!("-1"), json!(UNKNOWN)]].concat()),
                ("brokerHost", [bad_hosts(), vec![json!(null)]].concat()),
                ("brokerPort", [bad_ports(), vec![json!(null)]].concat()),
                ("securityProtocol", protocols.clone()),
                ("rackId", vec![json!(1), json!([]), json!("a\nb"), json!("r".repeat(256))]),
                ("sessionTimeoutMs", vec![json!(0), json!(499), json!(3_600_001), json!("9 s")]),
                ("listeners", vec![json!(1), json!([1]), json!([{}])]),
                ("logDirs", vec![json!(1), json!(["x"]), json!({})]),
                ("features", vec![json!(1), json!({"a": 1}), json!({"a": {"min": 2, "max": 1}})]),
            ],
        },
        update("POST"),
        update("PUT"),
        Endpoint {
            method: "POST",
            path: "/create_topic",
            record: Some("TopicRecord"),
            good: json!({"name": fresh_name("unused")}),
            required: &["name"],
            bad: vec![
                (
                    "name",
                    [
                        json!(1),
                        json!(null),
                        json!([]),
                        json!({}),
                        json!("n".repeat(250)),
                        json!("n".repeat(50_000)),
                    ]
                    .into_iter()
                    .chain(
                        ["", ".", "..", "a b", "a/b", "é", "a\u{0}", "\u{202e}"].map(Value::from),
                    )
                    .collect(),
                ),
                ("partitions", bad_numbers(u64::from(u32::MAX))),
                ("replicationFactor", bad_numbers(u64::from(u16::MAX))),
                ("assignments", vec![json!(1), json!([1]), json!([["x"]]), json!({})]),
                ("configs", vec![json!(1), json!([]), json!({"retention.ms": []})]),
                ("validateOnly", vec![json!(1), json!("yes"), json!([])]),
            ],
        },
        Endpoint {
            method: "POST",
            path: "/create_partition",
            record: Some("PartitionRecord"),
            good: json!({"partitionId": 0, "topicUUID": UNKNOWN}),
            required: &["partitionId", "topicUUID"],
            bad: vec![
                ("partitionId", [bad_ids(), vec![json!(null), json!("1.5")]].concat()),
                ("topicUUID", bad_uuids()),
                ("replicas", bad_lists()),
                ("ISR", bad_lists()),
                ("removingReplicas", bad_lists()),
                ("addingReplicas", bad_lists()),
                ("leader", vec![json!(-1), json!("x"), json!(true), json!([]), json!({})]),
            ],
        },
        Endpoint {
            method: "POST",
            path: "/register_producer",
            record: Some("ProducerIdsRecord"),
            good: json!({"brokerId": UNKNOWN}),
            required: &["brokerId"],
            bad: vec![
                ("brokerId", [broker_refs, vec![json!(null)]].concat()),
                ("producerId", bad_producer_ids()),
            ],
        },
    ]
}

/// An endpoint that takes no envelope.
fn plain(
    path: &'static str,
    good: Value,
    required: &'static [&'static str],
    bad: Vec<(&'static str, Vec<Value>)>,
) -> Endpoint {
    Endpoint { method: "POST", path, record: None, good, required, bad }
}

/// Values that are not record offsets.
fn bad_offsets() -> Vec<Value> {
    bad_numbers((1 << 53) - 1)
}

fn bad_flags() -> Vec<Value> {
    vec![json!(1), json!("yes"), json!([])]
}

/// The endpoints of brokers with sessions, and of partitions.
fn fleet_endpoints() -> Vec<Endpoint> {
    let partition = json!({"topicUUID": UNKNOWN, "partitionId": 0});
    let with = |fields: Value| {
        let mut body = partition.clone();
        let fields = fields.as_object().expect("an object").clone();
        body.as_object_mut().expect("an object").extend(fields);
        body
    };
    vec![
        plain(
            "/broker_heartbeat",
            json!({"brokerId": fresh_id(), "brokerEpoch": 0}),
            &["brokerId", "brokerEpoch"],
            vec![
                ("brokerId", bad_ids()),
                ("brokerEpoch", bad_offsets()),
                ("metadataOffset", bad_offsets()),
                ("wantFence", bad_flags()),
                ("wantShutDown", bad_flags()),
            ],
        ),
        plain(
            "/alter_partition",
            with(json!({"brokerId": 1, "brokerEpoch": 0, "leaderEpoch": 0, "partitionEpoch": 0,
                "ISR": [1]})),
            &["topicUUID", "partitionId", "brokerId", "brokerEpoch", "leaderEpoch", "ISR"],
            vec![
                ("topicUUID", bad_uuids()),
                ("partitionId", bad_ids()),
                ("leaderEpoch", bad_ids()),
                ("partitionEpoch", bad_ids()),
                ("ISR", bad_lists()),
                ("recovering", bad_flags()),
            ],
        ),
        plain(
            "/elect_leaders",
            json!({"electionType": "PREFERRED", "partitions": [partition]}),
            &["electionType", "partitions"],
            vec![
                ("electionType", vec![json!("preferred"), json!(1), json!(null)]),
                ("partitions", vec![json!([]), json!(1), json!([1]), json!([{}]), json!({})]),
            ],
        ),
        plain(
            "/elect_unclean_leaders",
            json!({"partitions": [partition]}),
            &["partitions"],
            vec![
                ("partitions", vec![json!([]), json!([{}]), json!([partition, partition])]),
                ("offset", vec![json!("x"), json!([])]),
            ],
        ),
        plain(
            "/repair_partitions",
            json!({"brokers": [fresh_id()], "offset": 1}),
            &["brokers", "offset"],
            vec![("brokers", bad_lists()), ("offset", vec![json!("x"), json!([])])],
        ),
        plain(
            "/reassign_partition",
            with(json!({"replicas": [1]})),
            &["topicUUID", "partitionId"],
            vec![("partitionId", bad_ids()), ("replicas", bad_lists())],
        ),
    ]
}

/// The endpoints of topics, configs, features and producer ids.
fn setting_endpoints() -> Vec<Endpoint> {
    vec![
        plain(
            "/create_partitions",
            json!({"topicUUID": UNKNOWN, "partitions": 3}),
            &["topicUUID", "partitions"],
            vec![
                ("partitions", bad_numbers(u64::from(u32::MAX))),
                ("assignments", vec![json!(1), json!([1]), json!([["x"]]), json!({})]),
            ],
        ),
        plain(
            "/alter_configs",
            json!({"resourceType": "TOPIC", "resourceName": "unknown", "configs": []}),
            &["resourceType", "resourceName", "configs"],
            vec![
                ("resourceType", vec![json!("topic"), json!(1), json!(null)]),
                ("resourceName", vec![json!(null), json!([])]),
                (
                    "configs",
                    vec![
                        json!([{"name": "retention.ms"}]),
                        json!([{"name": "retention.ms", "operation": "SET"}]),
                        json!([{"name": "", "operation": "DELETE"}]),
                        json!({}),
                    ],
                ),
            ],
        ),
        plain(
            "/update_feature",
            json!({"name": "unknown", "featureLevel": 1}),
            &["name", "featureLevel"],
            vec![
                ("name", vec![json!(""), json!(1)]),
                ("featureLevel", bad_numbers(u64::from(u16::MAX))),
                ("allowDowngrade", bad_flags()),
            ],
        ),
        plain(
            "/allocate_producer_ids",
            json!({"brokerId": fresh_id(), "brokerEpoch": 0}),
            &["brokerId", "brokerEpoch"],
            vec![("brokerId", bad_ids()), ("brokerEpoch", bad_offsets())],
        ),
    ]
}

/// The endpoints that must name Kafka's controllers.
fn migration_endpoints() -> Vec<Endpoint> {
    let exported = json!({"id": 1, "directory": UNKNOWN, "host": "h", "port": 1});
    let endpoint = |path, names: &'static [&'static str], one: Value| {
        let bad = [bad_lists(), vec![json!([one, one])]].concat();
        plain(path, json!({names[0]: [one]}), names, vec![(names[0], bad)])
    };
    vec![
        endpoint("/retire_signposts", &["controllers"], json!(1)),
        endpoint("/confirm_stopped", &["ids"], json!(1)),
        endpoint("/freeze_kafka", &["controllers"], exported),
    ]
}

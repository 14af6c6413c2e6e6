//! Standalone requests to the nodes. Together they exercise every part of the HTTP API that the
//! fleet of simulated brokers needs.
//!
//! Many of them must be refused, whatever happens at the same time. A node that accepts one of them
//! has lost a check that protects the brokers' data.
//!
//! Requests that could harm a partition target *scratch topics*, to which no producer writes.

use serde_json::{Value, json};
use yakt_metadata::{PartitionId, PartitionRecord, RegisterBrokerRecord, State, Uuid};
use yakt_sim_engine::record::request::{Answer, Request};

use super::plan::{SCRATCH, is_scratch};

/// A topic that never exists.
const NO_TOPIC: Uuid = Uuid::from_u128(0xdead);

/// A broker id that is never registered.
const NO_BROKER: u32 = 99;

/// An idempotency key shared by requests that must be refused. Every request after the first
/// therefore reuses a known key.
const KEY: &str = "reused";

/// A request. The oracle judges its answer. Some requests must also be refused in every state.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) request: Request,
    expected: Option<Expected>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// Any error.
    Refusal,
    /// An error with this code.
    Code(&'static str),
}

impl Call {
    pub(super) const fn new(request: Request) -> Self {
        Self { request, expected: None }
    }

    fn get(path: impl Into<String>) -> Self {
        Self::new(Request::get(path))
    }

    pub(super) fn post(path: &str, body: Value) -> Self {
        Self::new(Request::post(path, body))
    }

    /// The same request, which every node must refuse.
    fn refused(self) -> Self {
        Self { expected: Some(Expected::Refusal), ..self }
    }

    /// The same request, which every node must refuse with `code`.
    fn refused_with(self, code: &'static str) -> Self {
        Self { expected: Some(Expected::Code(code)), ..self }
    }

    /// Checks the answer.
    ///
    /// # Errors
    ///
    /// The rule that is broken.
    pub(super) fn check(&self, answer: &Answer) -> Result<(), String> {
        let Some(expected) = self.expected.filter(|_| !answer.status.is_server_error()) else {
            return Ok(());
        };
        let is_right = match expected {
            Expected::Refusal => !answer.status.is_success(),
            Expected::Code(code) => answer.body["code"] == code,
        };
        let Request { method, path, body, .. } = &self.request;
        let body = body.clone().unwrap_or_default();
        is_right.then_some(()).ok_or_else(|| {
            format!("refusals: {method} {path} {body} needs {expected:?}, and got {answer:?}")
        })
    }
}

/// The requests that make sense in `state`.
pub(super) fn of(state: &State) -> Vec<Call> {
    let mut refused = refused();
    let is_usual = |it: &PartitionRecord| it.leader.is_some() && !it.recovering;
    if let Some(led) = state.partitions().find(|partition| is_usual(&partition.fields)) {
        refused.extend(refused_isrs(state, &led.fields));
    }
    refused.extend(state.brokers().next().into_iter().flat_map(|b| refused_sessions(&b.fields)));
    let reused = refused.iter().filter(|call| call.request.method != hyper::Method::GET).cloned();
    let reused = reused.map(|call| Call::new(call.request.keyed(KEY)).refused());
    let reused: Vec<_> = reused.collect();
    let mut calls = reads(state);
    calls.extend(refused);
    calls.extend(reused);
    calls.extend(settings());
    calls.extend(scratch_topics(state));
    if let Some(active) = state.brokers().find(|broker| broker.fields.is_active()) {
        let RegisterBrokerRecord { broker_id, broker_epoch, .. } = &active.fields;
        let owner = json!({ "brokerId": broker_id, "brokerEpoch": broker_epoch });
        calls.push(Call::post("/allocate_producer_ids", owner));
        calls.push(Call::post("/register_producer", json!({ "brokerId": broker_id })));
    }
    calls
}

fn reads(state: &State) -> Vec<Call> {
    let topic = state.topics().next().map_or("none", |topic| topic.fields.name.as_str());
    let mut paths = vec![
        format!("/describe_topic/{SCRATCH}4?first=2&limit=3"),
        format!("/describe_configs?resourceType=TOPIC&resourceName={SCRATCH}1"),
        "/describe_configs?resourceType=BROKER&resourceName=1".to_owned(),
        "/describe_configs?resourceType=BROKER".to_owned(),
        "/get_topics?limit=2".to_owned(),
        format!("/get_topics?prefix=f&limit=2&after={topic}"),
        format!("/describe_topic/{topic}?first=0&limit=1"),
        "/describe_topic/none".to_owned(),
        format!("/get_partitions?prefix=f&limit=2&after={topic}/0"),
        "/get_partitions?health=leaderless".to_owned(),
        "/get_partitions?health=underReplicated".to_owned(),
        "/get_partitions?health=healthy".to_owned(),
        "/get_producers?after=1&limit=2".to_owned(),
        "/describe_configs?resourceType=TOPIC&resourceName=none".to_owned(),
        format!("/describe_configs?resourceType=BROKER&resourceName={NO_BROKER}"),
        "/broker_mgmt/0?mode=diff&wait=1".to_owned(),
        "/client_mgmt/0?mode=diff&wait=1".to_owned(),
    ];
    for path in [
        "/get_brokers?".to_owned(),
        "/describe_brokers?".to_owned(),
        "/get_partitions?".to_owned(),
        "/get_producers?".to_owned(),
        "/get_features?".to_owned(),
        "/get_reassignments?".to_owned(),
        "/get_topics?".to_owned(),
        format!("/describe_topic/{topic}?"),
        format!("/describe_configs?resourceType=TOPIC&resourceName={topic}&"),
    ] {
        for consistency in ["linearizable", "stale"] {
            paths.push(format!("{path}consistency={consistency}"));
        }
    }
    paths.into_iter().map(Call::get).collect()
}

/// Requests that contradict themselves, or name objects that do not exist.
fn refused() -> Vec<Call> {
    let name = json!({ "topicUUID": NO_TOPIC, "partitionId": 0 });
    let config = json!([{ "name": "retention.ms", "operation": "SET", "value": "1" }]);
    let configs = |resource: &str, name: &str| json!({ "resourceType": resource, "resourceName": name, "configs": config });
    let feature = |name: &str, level: u32, allow: Value| json!({ "name": name, "featureLevel": level, "allowDowngrade": allow });
    let create = |name: &str, fields: Value| {
        let mut body = json!({ "name": name, "validateOnly": null });
        body.as_object_mut().into_iter().for_each(|body| {
            body.extend(fields.as_object().cloned().unwrap_or_default());
        });
        Call::post("/create_topic", body)
    };
    let register = |dirs: &[u128]| {
        let dirs: Vec<_> = dirs.iter().map(|dir| Uuid::from_u128(*dir)).collect();
        let listener =
            json!({ "name": "A", "host": "h", "port": 1, "securityProtocol": "PLAINTEXT" });
        Call::post(
            "/register_broker",
            json!({
                "brokerId": NO_BROKER, "brokerHost": "h", "brokerPort": 1,
                "internalUUID": Uuid::from_u128(0xbad), "sessionTimeoutMs": 9_000,
                "listeners": [listener], "logDirs": dirs, "features": {},
            }),
        )
    };
    vec![
        Call::post("/alter_configs", configs("TOPIC", "none")).refused_with("unknown_topic"),
        Call::post("/alter_configs", configs("BROKER", "99")).refused(),
        Call::post("/create_partitions", json!({ "topicUUID": NO_TOPIC, "partitions": 9 }))
            .refused_with("unknown_topic"),
        Call::new(Request::delete("/delete_topic/none")).refused_with("unknown_topic"),
        Call::new(Request { method: hyper::Method::POST, ..Request::get("/delete_topic/none") })
            .refused_with("unknown_topic"),
        Call::post("/elect_leaders", json!({ "electionType": "UNCLEAN", "partitions": [name] }))
            .refused_with("unknown_topic"),
        Call::post("/reassign_partition", name.clone()).refused_with("unknown_topic"),
        Call::post("/update_feature", feature("group.version", 99, Value::Null))
            .refused_with("unsupported_version"),
        Call::post("/update_feature", feature("metadata.version", 7, json!(false)))
            .refused_with("lossy_downgrade"),
        register(&[1_000]).refused_with("unsupported_version"),
        register(&[1_000, 1_000]).refused_with("invalid_registration"),
        create("refused", json!({ "partitions": 10_001, "replicationFactor": 1 })).refused(),
        create("refused", json!({ "partitions": null, "replicationFactor": 60 })).refused(),
        create("refused", json!({ "assignments": [[NO_BROKER]] })).refused(),
        create("refused", json!({ "configs": { "no.such.config": "1" } })).refused(),
    ]
}

/// Requests that use the id of `broker` with a wrong broker epoch, or try to register the id again.
fn refused_sessions(broker: &RegisterBrokerRecord) -> Vec<Call> {
    let RegisterBrokerRecord { broker_id, broker_epoch, .. } = broker;
    // A broker epoch is a record offset, and a registration writes several records. So no later
    // registration can have the epoch `broker_epoch + 1`.
    let stale = json!({ "brokerId": broker_id, "brokerEpoch": broker_epoch.get() + 1 });
    let mut short = stale.clone();
    short["metadataOffset"] = Value::Null;
    short["wantShutDown"] = Value::Null;
    let mut heartbeat = stale.clone();
    heartbeat["metadataOffset"] = json!(broker_epoch);
    heartbeat["wantFence"] = json!(true);
    heartbeat["wantShutDown"] = json!(true);
    let namesake = json!({
        "brokerId": broker_id, "brokerHost": "h", "brokerPort": 1,
        "sessionTimeoutMs": null, "internalUUID": null, "listeners": null, "logDirs": null,
        "features": null,
    });
    vec![
        Call::post("/broker_heartbeat", short).refused_with("stale_broker_epoch"),
        Call::post("/broker_heartbeat", heartbeat).refused_with("stale_broker_epoch"),
        Call::post("/allocate_producer_ids", stale).refused_with("stale_broker_epoch"),
        Call::post("/register_broker", namesake).refused_with("duplicate_broker"),
    ]
}

/// ISR changes that come too late, come from a broker that does not lead, or name a replica that is
/// not eligible for the ISR.
fn refused_isrs(state: &State, partition: &PartitionRecord) -> Vec<Call> {
    let leader = partition.leader.and_then(|uuid| state.broker(&uuid.into()));
    let Some(leader) = leader.map(|broker| &broker.fields) else { return Vec::new() };
    let (leader_epoch, partition_epoch) =
        (partition.leader_epoch.get(), partition.partition_epoch.get());
    let right = json!({
        "topicUUID": partition.topic, "partitionId": partition.partition_id,
        "brokerId": leader.broker_id, "brokerEpoch": leader.broker_epoch,
        "leaderEpoch": leader_epoch, "partitionEpoch": partition_epoch, "ISR": partition.isr,
    });
    let but = |field: &str, value: Value| {
        let mut body = right.clone();
        body[field] = value;
        Call::post("/alter_partition", body)
    };
    let mut calls = vec![
        but("brokerEpoch", json!(leader.broker_epoch.get() + 1)).refused_with("stale_broker_epoch"),
        but("topicUUID", json!(NO_TOPIC)).refused(),
        but("partitionId", json!(1_000_000)).refused(),
        but("partitionEpoch", json!(partition_epoch + 1_000)).refused(),
        but("ISR", json!([])).refused(),
        but("ISR", json!([leader.broker_id, NO_BROKER])).refused(),
        but("recovering", json!(true)).refused(),
    ];
    if let Some(earlier) = leader_epoch.checked_sub(1) {
        calls.push(but("leaderEpoch", json!(earlier)).refused());
    }
    if let Some(earlier) = partition_epoch.checked_sub(1) {
        calls.push(but("partitionEpoch", json!(earlier)).refused());
    }
    // A closed incarnation must not enter the ISR. Even if it was in sync, the broker may have a
    // different disk now.
    let former = state.all_brokers().find(|broker| {
        let other = broker.fields.broker_id != leader.broker_id;
        other && broker.fields.is_closed() && partition.replicas.contains(&broker.fields.broker_id)
    });
    if let Some(former) = former {
        calls.push(but("ISR", json!([leader.uuid, former.fields.uuid])).refused());
    }
    let other = state.brokers().find(|broker| broker.fields.broker_id != leader.broker_id);
    if let Some(other) = other.map(|other| &other.fields) {
        let mut body = right.clone();
        body["brokerId"] = json!(other.broker_id);
        body["brokerEpoch"] = json!(other.broker_epoch);
        body["ISR"] = json!([other.broker_id]);
        // Even if this broker has become the leader since, the request's leader epoch is then
        // stale.
        calls.push(Call::post("/alter_partition", body).refused());
    }
    calls
}

/// Configs and features that change nothing for the brokers of the fleet.
fn settings() -> Vec<Call> {
    let configs = |resource: &str, name: &str, configs: Value| {
        let body = json!({ "resourceType": resource, "resourceName": name, "configs": configs });
        Call::post("/alter_configs", body)
    };
    let policy = |operation: &str| json!([{ "name": "cleanup.policy", "operation": operation, "value": "compact" }]);
    let feature = |level: u32| {
        let body =
            json!({ "name": "group.version", "featureLevel": level, "allowDowngrade": true });
        Call::post("/update_feature", body)
    };
    let scratch = format!("{SCRATCH}1");
    let threads = json!([{ "name": "num.io.threads", "operation": "SET", "value": "9" }]);
    vec![
        configs("TOPIC", &scratch, policy("APPEND")),
        configs("TOPIC", &scratch, policy("SUBTRACT")),
        configs("BROKER", "1", threads.clone()),
        configs("BROKER", "", threads),
        configs("BROKER", "", json!([{ "name": "num.io.threads", "operation": "DELETE" }])),
        configs(
            "BROKER",
            "",
            json!([{ "name": "log.cleanup.policy", "operation": "SET", "value": "compact" }]),
        ),
        configs(
            "TOPIC",
            &scratch,
            json!([
                { "name": "cleanup.policy", "operation": "DELETE" },
                { "name": "retention.ms", "operation": "SET", "value": "1000" },
            ]),
        ),
        feature(0),
        feature(1),
    ]
}

/// Creates, changes and deletes scratch topics.
fn scratch_topics(state: &State) -> Vec<Call> {
    let create = |name: String, mut body: Value| {
        body["name"] = json!(name);
        Call::post("/create_topic", body)
    };
    let unclean = json!({ "unclean.leader.election.enable": "true" });
    let scratch = |number: u32| format!("{SCRATCH}{number}");
    let dotted = |name: &str| format!("{SCRATCH}{name}");
    let mut calls = vec![
        create(scratch(1), json!({ "partitions": 1, "replicationFactor": 1, "configs": unclean })),
        create(scratch(2), json!({ "assignments": [[1, 2], [3, 4]], "configs": unclean })),
        create(scratch(3), json!({ "partitions": 1, "validateOnly": true })),
        create(scratch(4), json!({ "partitions": 7, "replicationFactor": 2 })),
        Call::new(Request::delete(format!("/delete_topic/{}", scratch(4)))),
        create(dotted("a.b"), json!({ "partitions": 1, "replicationFactor": null })),
        create(dotted("a_b"), json!({ "partitions": null, "replicationFactor": 1 })),
        Call::new(Request::delete(format!("/delete_topic/{}", scratch(1)))),
        Call::post(&format!("/delete_topic/{}", scratch(2)), Value::Null),
    ];
    let uuids: Vec<_> = state.brokers().map(|broker| broker.fields.uuid).take(2).collect();
    if let [one, two] = uuids[..] {
        calls.push(create(scratch(3), json!({ "assignments": [[one, two]] })));
    }
    let is_led = |partition: &PartitionRecord| partition.leader.is_some();
    let scratched: Vec<_> = state
        .partitions()
        .map(|partition| partition.fields)
        .filter(|it| state.topic(&it.topic).is_some_and(|t| is_scratch(t.fields.name.as_str())))
        .collect();
    // Partitions without a leader are rare, so include one if it exists.
    let rare = scratched.iter().find(|partition| !is_led(partition));
    for partition in scratched.first().into_iter().chain(rare) {
        calls.extend(changed(state, partition, &uuids));
    }
    calls
}

fn changed(state: &State, partition: &PartitionRecord, uuids: &[Uuid]) -> Vec<Call> {
    let topic = partition.topic;
    let name = json!({ "topicUUID": topic, "partitionId": partition.partition_id });
    let elect = |election: &str, name: &Value| {
        let body = json!({ "electionType": election, "partitions": [name] });
        Call::post("/elect_leaders", body)
    };
    let reassign = |replicas: Value| {
        let mut body = name.clone();
        body["replicas"] = replicas;
        Call::post("/reassign_partition", body)
    };
    let count = state.partitions_of(&topic, PartitionId::MIN).count();
    let grow = |count: usize, assignments: Value| {
        let body = json!({ "topicUUID": topic, "partitions": count, "assignments": assignments });
        Call::post("/create_partitions", body)
    };
    let nowhere = json!({ "topicUUID": topic, "partitionId": 1_000_000 });
    let mut calls = vec![
        elect("PREFERRED", &name),
        elect("UNCLEAN", &name),
        elect("PREFERRED", &nowhere).refused(),
        reassign(json!([1, 2, 3])),
        reassign(json!([4, 5])),
        reassign(json!(uuids)),
        reassign(Value::Null),
        Call::post("/reassign_partition", nowhere).refused(),
        grow(count, Value::Null).refused(),
    ];
    if count < 4 {
        let replicas = partition.replicas.len().min(uuids.len());
        calls.push(grow(count + 1, Value::Null));
        calls.push(grow(count + 1, json!([uuids[..replicas].to_vec()])));
        calls.push(grow(count + 1, json!([(1..=replicas).collect::<Vec<_>>()])));
    }
    calls
}

#[cfg(test)]
mod tests {
    use hyper::StatusCode;

    use super::*;

    #[test]
    fn a_request_that_should_be_refused_and_succeeds_is_caught() {
        let call = Call::post("/alter_partition", json!({})).refused_with("not_leader");
        let answer = |status, code: &str| Answer { status, body: json!({ "code": code }) };
        assert_eq!(call.check(&answer(StatusCode::CONFLICT, "not_leader")), Ok(()));
        assert_eq!(call.check(&answer(StatusCode::SERVICE_UNAVAILABLE, "no_leader")), Ok(()));
        assert!(call.check(&answer(StatusCode::CONFLICT, "unknown_topic")).is_err());
        assert!(call.check(&answer(StatusCode::OK, "")).unwrap_err().contains("alter_partition"));
        let any = call.refused();
        assert_eq!(any.check(&answer(StatusCode::CONFLICT, "unknown_topic")), Ok(()));
        assert!(any.check(&answer(StatusCode::OK, "")).is_err());
    }
}

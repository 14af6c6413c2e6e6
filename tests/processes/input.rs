//! A request has the result that its author meant, or a 400 that names the cause.

use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::client::{Request, Response};
use crate::cluster::Cluster;

/// One node with the brokers 1 to 4, and the topic `t` with one partition on broker 1.
fn start() -> (Cluster, SocketAddr, Value) {
    let cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 1);
    let addr = cluster.node(1).http;
    for id in 1..=4 {
        post(
            addr,
            "/register_broker",
            &json!({"brokerId": id, "brokerHost": "h", "brokerPort": 1}),
        )
        .expect(201);
    }
    let topic =
        post(addr, "/create_topic", &json!({"name": "t", "assignments": [[1]]})).expect(201);
    (cluster, addr, topic["fields"]["topicUUID"].clone())
}

fn post(addr: SocketAddr, path: &str, body: &Value) -> Response {
    Request::post(path, body).ask(addr)
}

fn partitions(addr: SocketAddr, topic: &str) -> Vec<Value> {
    let answer = Request::get(&format!("/describe_topic/{topic}")).ask(addr).expect(200);
    let records = answer["records"]["PartitionRecord"].as_array().expect("a list");
    records.iter().map(|record| record["fields"].clone()).collect()
}

fn detail(answer: &Response) -> String {
    answer.expect(400)["detail"].as_str().expect("a text").to_owned()
}

#[test]
#[ignore = "tier 2"]
fn other_spellings_have_the_result_of_the_right_one() {
    let (_cluster, addr, _) = start();
    for (name, body) in [
        ("a", json!({"name": "a", "partitions": 2, "replication_factor": 3})),
        ("b", json!({"Name": "b", "numPartitions": "2", "replication.factor": "3"})),
        ("c", json!({"topic": "c", "partitions": 2, "replicas": 3})),
        ("d", json!({"name": "TopicRecord", "Fields": {"name": "d", "PARTITIONS": 2, "rf": 3}})),
    ] {
        let answer = post(addr, "/create_topic", &body);
        assert_eq!((answer.status, answer.header("warning")), (201, None), "{}", answer.text());
        let sizes = partitions(addr, name).into_iter().map(|it| it["ISR"].as_array().map(Vec::len));
        assert_eq!(sizes.collect::<Vec<_>>(), [Some(3); 2], "{body}");
    }
    let body = json!({"broker_id": "11", "host": "h", "port": 1, "rack": "r", "internal_uuid": ""});
    let fields = post(addr, "/register_broker", &body).expect(201)["fields"].clone();
    assert_eq!((&fields["brokerId"], &fields["rackId"]), (&json!(11), &json!("r")));
    let listed = Request::get("/get_partitions?Health=leaderless").ask(addr).expect(200);
    assert_eq!(listed["records"]["PartitionRecord"], json!([]));
}

#[test]
#[ignore = "tier 2"]
fn a_doubtful_name_is_refused_and_changes_nothing() {
    let (_cluster, addr, uuid) = start();
    let reassign = |name: &str| {
        post(
            addr,
            "/reassign_partition",
            &json!({"topicUUID": uuid, "partitionId": 0, name: [2, 3]}),
        )
    };
    reassign("replicas").expect(200);
    for name in ["replica", "targetReplicas", "brokers"] {
        assert!(detail(&reassign(name)).contains("did you mean replicas?"), "{name}");
    }
    let cancel = json!({"topicUUID": uuid, "partitionId": 0, "replicas": null});
    assert!(detail(&post(addr, "/reassign_partition?replicas=4", &cancel)).contains("in the body"));
    let bare = json!({"topicUUID": uuid, "partitionId": 0});
    assert!(detail(&post(addr, "/reassign_partition?to=4", &bare)).contains("mean replicas?"));
    let config = json!({"name": "retention.ms", "operation": "SET", "value": "1", "dryRun": true});
    let nested = json!({"resourceType": "TOPIC", "resourceName": "t", "configs": [config]});
    assert!(detail(&post(addr, "/alter_configs", &nested)).contains("at the top of the body"));
    let both = json!({"topicUUID": uuid, "partitionId": 0, "replicas": null, "newReplicas": [4]});
    assert!(detail(&post(addr, "/reassign_partition", &both)).contains("did you mean replicas?"));
    assert!(
        detail(&post(addr, "/reassign_partition", &json!({"fields": both})))
            .contains("no envelope")
    );
    assert_eq!(partitions(addr, "t")[0]["addingReplicas"], json!([2, 3]));
    for (path, known) in [
        ("/get_partitions?helth=leaderless", "health"),
        ("/get_partitions?offline=true", "health"),
        ("/plan_moves?broker=1", "drain"),
        ("/watch/0?kind=TopicRecord", "kinds"),
    ] {
        assert!(detail(&Request::get(path).ask(addr)).ends_with(&format!("did you mean {known}?")));
    }
    for (body, cause) in [
        (json!({"name": "x", "partitons": 2}), "did you mean partitions?"),
        (json!({"name": "x", "partitions": 2, "numPartitions": 3}), "a second value"),
        (json!({"name": "x", "validateOnyl": true}), "did you mean validateOnly?"),
        (json!({"name": "x", "checkOnly": true}), "did you mean validateOnly?"),
        (json!({"name": "x", "options": {"validateOnly": true}}), "beside it"),
        (json!({"name": "x", "retention.ms": 5}), "send it in `configs`"),
        (json!({"name": "x", "retentionMs": 5}), "send it in `configs`"),
        (json!({"name": "x", "cleanup_policy": "compact"}), "send it in `configs`"),
        (json!({"name": "x", "settings": {}}), "did you mean configs?"),
        (json!({"fields": {"name": "x"}, "partitions": 2}), "belongs into `fields`"),
    ] {
        let detail = detail(&post(addr, "/create_topic", &body));
        assert!(detail.contains(cause), "{body}: {detail}");
    }
    Request::get("/get_topic_by_name/x").ask(addr).expect(404);
    let rack = post(addr, "/update_broker", &json!({"brokerId": 1, "rackId": "z"}));
    assert_eq!(rack.header("warning"), Some("299 - \"this endpoint ignores: rackId\""));
    let body = json!({
        "brokerId": 9, "brokerHost": "h", "brokerPort": 1, "sessionTimeoutMs": 9_000,
        "incarnationId": "f1Fhy34CSfSUfQZRFtf4Zw",
    });
    assert!(detail(&post(addr, "/register_broker", &body)).contains("is not a UUID"));
}

#[test]
#[ignore = "tier 2"]
fn another_name_is_ignored_with_a_warning() {
    let (_cluster, addr, _) = start();
    let answer =
        post(addr, "/create_topic?trace=1", &json!({"name": "x", "topicUUID": "", "owner": "me"}));
    assert_eq!(answer.status, 201);
    assert_eq!(answer.header("warning"), Some("299 - \"this endpoint ignores: trace, owner\""));
    let answer = Request::get("/get_topics?_=17&limit=1").ask(addr);
    assert_eq!(answer.header("warning"), Some("299 - \"this endpoint ignores: _\""));
    // A client may send a whole broker back.
    let broker = Request::get("/get_broker_by_id/1").ask(addr).expect(200);
    post(addr, "/update_broker", &broker["fields"]).expect(200);
}

#[test]
#[ignore = "tier 2"]
fn a_byte_order_mark_and_typed_config_values_are_accepted() {
    let (_cluster, addr, _) = start();
    let configs =
        json!({"retention.ms": 1000, "preallocate": true, "min.cleanable.dirty.ratio": 0.25});
    let text = json!({"name": "x", "configs": configs}).to_string();
    let send = |bytes: Vec<u8>| Request::post("/create_topic", &Value::Null).body(bytes).ask(addr);
    let utf_16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(detail(&send(utf_16)).contains("UTF-16"));
    send(format!("\u{feff}{text}").into_bytes()).expect(201);
    let described =
        Request::get("/describe_configs?resourceType=TOPIC&resourceName=x").ask(addr).expect(200);
    for (name, value) in
        [("retention.ms", "1000"), ("preallocate", "true"), ("min.cleanable.dirty.ratio", "0.25")]
    {
        let mut configs = described["configs"].as_array().expect("a list").iter();
        assert_eq!(configs.find(|it| it["name"] == name).expect("the config")["value"], value);
    }
    let change = json!({"name": "num.io.threads", "operation": "SET", "value": 9});
    let body = json!({"resourceType": "BROKER", "resourceName": 1, "configs": [change]});
    assert_eq!(post(addr, "/alter_configs", &body).expect(200)["fields"]["value"], "9");
}

#[test]
#[ignore = "tier 2"]
fn every_write_honours_validate_only() {
    let (_cluster, addr, uuid) = start();
    let session =
        json!({"brokerId": 7, "brokerHost": "h", "brokerPort": 1, "sessionTimeoutMs": 3_600_000});
    let epoch =
        post(addr, "/register_broker", &session).expect(201)["fields"]["brokerEpoch"].clone();
    let first =
        Request::get("/get_broker_by_id/1").ask(addr).expect(200)["fields"]["brokerEpoch"].clone();
    let name = json!({"topicUUID": uuid, "partitionId": 0});
    let config = json!({"name": "retention.ms", "operation": "SET", "value": "1"});
    let writes = [
        ("/register_broker", json!({"brokerId": 9, "brokerHost": "h", "brokerPort": 1}), 200),
        ("/update_broker", json!({"brokerId": 1, "brokerStatus": "FENCED"}), 200),
        ("/unregister_broker/1", json!({}), 200),
        ("/broker_heartbeat", json!({"brokerId": 7, "brokerEpoch": epoch}), 200),
        ("/create_topic", json!({"name": "x", "partitions": 1}), 200),
        ("/create_topic", json!({"name": "t"}), 409),
        ("/create_partitions", json!({"topicUUID": uuid, "partitions": 2}), 200),
        ("/create_partition", json!({"topicUUID": uuid, "partitionId": 1}), 200),
        ("/delete_topic/t", json!({}), 200),
        (
            "/alter_partition",
            json!({"topicUUID": uuid, "partitionId": 0, "brokerId": 1, "brokerEpoch": first, "leaderEpoch": 0, "partitionEpoch": 0, "ISR": [1]}),
            200,
        ),
        ("/elect_leaders", json!({"electionType": "PREFERRED", "partitions": [name]}), 409),
        ("/reassign_partition", json!({"topicUUID": uuid, "partitionId": 0, "replicas": [2]}), 200),
        (
            "/alter_configs",
            json!({"resourceType": "TOPIC", "resourceName": "t", "configs": [config]}),
            200,
        ),
        (
            "/update_feature",
            json!({"name": "group.version", "featureLevel": 0, "allowDowngrade": true}),
            200,
        ),
        ("/register_producer", json!({"brokerId": 1}), 200),
        ("/allocate_producer_ids", json!({"brokerId": 1, "brokerEpoch": first}), 200),
    ];
    let everything = || Request::get("/broker_mgmt/0").ask(addr).expect(200)["records"].clone();
    let before = everything();
    for (path, body, status) in writes {
        post(addr, &format!("{path}?validateOnly=true"), &body).expect(status);
        for (name, value) in [("validateOnly", json!(true)), ("dry_run", json!("true"))] {
            let mut body = body.clone();
            body[name] = value;
            Request::post(path, &body).key("same").ask(addr).expect(status);
        }
        assert_eq!(everything(), before, "{path}");
    }
    let envelope = json!({"fields": {"name": "x"}, "validateOnly": true});
    post(addr, "/create_topic", &envelope).expect(200);
    Request::new("DELETE", "/delete_topic/t").body("validateOnly=true").ask(addr).expect(400);
    assert_eq!(everything(), before);
}

#[test]
#[ignore = "tier 2"]
fn an_operator_can_check_a_request() {
    let cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 3);
    let (addr, follower) = (cluster.node(1).http, cluster.follower().id);
    let members = || {
        cluster
            .node(1)
            .cluster()
            .map(|it| (it["nodes"].as_array().map(Vec::len), it["leader"] == follower))
    };
    let remove = |id: u64| {
        Request::new("DELETE", &format!("/cluster/nodes/{id}?validateOnly=true")).ask(addr)
    };
    remove(follower).expect(200);
    remove(9).expect(404);
    post(addr, "/cluster/leader", &json!({"node": follower, "validateOnly": true})).expect(200);
    post(addr, "/cluster/upgrade", &json!({"validateOnly": true})).expect(200);
    assert_eq!(members(), Some((Some(3), false)));
}

//! Kafka mode and its listener, without Java. `tests/kafka` has the tests with real brokers.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, PATIENCE, wait_for};
use crate::procedure::{refuses, succeeds};
use crate::watches::Stream;
use crate::{scratch_dir, yakt};

const CLUSTER_ID: &str = "-1Sh-9_ISia_zwGINzRvyQ";

/// An `ApiVersions` request of version 0 with its size, and with the correlation id 7.
const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff];

fn listener(cluster: &Cluster) -> SocketAddr {
    let raft = cluster.node(1).raft;
    SocketAddr::new(raft.ip(), raft.port() + 2)
}

/// Starts node 1 with a listener for brokers, and with further `flags`.
fn start(cluster: &mut Cluster, flags: &[&str]) {
    let mut command = cluster.command(1);
    command.arg(format!("--kafka={}", listener(cluster))).args(flags);
    cluster.run(1, command);
}

/// Waits until node 1 is a controller, and returns the state of Kafka mode.
fn announced(cluster: &Cluster) -> Value {
    wait_for("the node is a controller", || {
        let answer = Request::get("/describe_kafka").send(cluster.node(1).http).ok()?;
        (answer.status == 200).then(|| answer.json()).filter(|it| it["controllers"][0].is_object())
    })
}

/// Sends `bytes`, and returns the first frame of the answer. `None` if the connection is closed.
fn exchange(stream: &mut TcpStream, bytes: &[u8]) -> Option<Vec<u8>> {
    stream.write_all(bytes).ok()?;
    let mut size = [0; 4];
    stream.read_exact(&mut size).ok()?;
    let mut frame = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut frame).ok().map(|()| frame)
}

/// A request with its size. It has one array of `items`, and then a timeout.
fn list_request(key: u8, version: u8, items: impl ExactSizeIterator<Item = Vec<u8>>) -> Vec<u8> {
    let length = |length: usize| u32::try_from(length).expect("a legal length").to_be_bytes();
    let mut frame = vec![0, key, 0, version, 0, 0, 0, 7, 0xff, 0xff];
    frame.extend(length(items.len()));
    items.for_each(|item| frame.extend_from_slice(&item));
    frame.extend([0; 4]);
    [&length(frame.len())[..], &frame].concat()
}

#[test]
fn large_requests_cause_no_election() {
    const TOPICS: u32 = 400_000;
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 3);
    let port = |raft: SocketAddr| SocketAddr::new(raft.ip(), raft.port() + 2);
    for id in 1..=3 {
        let mut command = cluster.command(id);
        // Other tests share the processors, so the nodes are more patient than by default.
        command.arg("--heartbeat-interval=100");
        command.arg(format!("--kafka={}", port(cluster.node(id).raft)));
        cluster.run(id, command);
    }
    cluster.wait_until_whole();
    wait_for("all are controllers", || announced(&cluster)["controllers"].get(2).map(drop));
    let leader = cluster.node(cluster.leader());
    let terms = || -> Vec<_> {
        cluster.up().map(|node| node.cluster().expect("a status")["term"].clone()).collect()
    };
    let before = terms();

    let names = (0..TOPICS).map(|number| format!("\0\x07{number:07}").into_bytes());
    let mut stream = TcpStream::connect(port(leader.raft)).expect("a connection");
    let deleted = exchange(&mut stream, &list_request(20, 1, names)).expect("an answer");
    assert_eq!(deleted[8..12], TOPICS.to_be_bytes());
    assert!(deleted.ends_with(b"0399999\0\x03"), "the last topic is unknown");
    assert_eq!(terms(), before, "after a deletion of many topics");

    // Each of these names is compared with the fields of the request.
    let mut topic: Value = (0..4_000).map(|number| (format!("a{number}_name"), 1)).collect();
    topic["name"] = "empty".into();
    let answer = Request::post("/create_topic", &topic).limit(PATIENCE).ask(leader.http);
    assert_eq!(answer.expect(409)["code"], "harms_kafka");
    assert_eq!(terms(), before, "after a body with many unknown names");
}

#[test]
fn a_bad_frame_closes_its_connection_and_the_log_names_the_cause() {
    // A request to create topics, which announces a million of them and then ends.
    let truncated = [0, 0, 0, 14, 0, 19, 0, 2, 0, 0, 0, 7, 0xff, 0xff, 0, 0x0f, 0, 0];
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    for (bytes, cause) in [
        (&b"GET / HTTP/1.1\r\n\r\n"[..], "it speaks HTTP"),
        (&[0x16, 3, 1, 2, 0, 1], "it speaks TLS"),
        (&[0x7f, 0xff, 0xff, 0xff], "exceeds 16777216"),
        (&[0, 0, 0, 8, 0, 3, 0, 1, 0, 0, 0, 7], "takes this controller for a broker"),
        (&[0, 0, 0, 8, 0, 1, 0, 12, 0, 0, 0, 7], "Kafka 3.9 or later"),
        (&truncated, "it ends inside a field"),
    ] {
        // A node logs one bad frame in 30 s.
        start(&mut cluster, &[]);
        cluster.wait_until_ready(1);
        let connect = || TcpStream::connect(listener(&cluster)).expect("a connection");
        let mut bystander = connect();
        assert_eq!(exchange(&mut connect(), bytes), None, "{cause}");
        wait_for(cause, || cluster.node(1).log().contains(cause).then_some(()));
        let answer = exchange(&mut bystander, &API_VERSIONS).expect("an answer");
        assert_eq!(answer[..6], [0, 0, 0, 7, 0, 0]);
        cluster.kill(1);
    }
}

#[test]
fn a_client_from_the_future_learns_the_versions_and_connections_are_limited() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    start(&mut cluster, &["--kafka-connections=1"]);
    announced(&cluster);
    let connect = || TcpStream::connect(listener(&cluster)).expect("a connection");
    let (mut first, mut too_new) = (connect(), API_VERSIONS);
    too_new[7] = 99;
    let answer = exchange(&mut first, &too_new).expect("an answer");
    // The error 35, and a list in the form of version 0.
    assert_eq!(answer[..10], [0, 0, 0, 7, 0, 35, 0, 0, 0, 36]);
    // Clients guess the release from these keys.
    for key in [38, 39, 40, 80, 81] {
        assert!(answer[10..].chunks(6).any(|api| api[1] == key), "{key}");
    }
    assert_eq!(exchange(&mut connect(), &API_VERSIONS), None);
    drop(first);
    wait_for("the slot is free", || exchange(&mut connect(), &API_VERSIONS));
}

#[test]
fn a_broker_with_the_id_of_a_node_is_told_no_leader() {
    use yakt_controller::kafka::protocol::quorum::{
        FetchPartition, FetchRequest, FetchTopic, ReplicaState,
    };
    use yakt_controller::kafka::protocol::{METADATA_TOPIC_ID, decode_response, encode_request};

    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    start(&mut cluster, &[]);
    announced(&cluster);
    let mut stream = TcpStream::connect(listener(&cluster)).expect("a connection");
    let mut fetch = |id| {
        let topic =
            FetchTopic { id: METADATA_TOPIC_ID, partitions: vec![FetchPartition::default()] };
        let replica = ReplicaState { id, epoch: -1 };
        let request = FetchRequest { replica, topics: vec![topic], ..FetchRequest::default() };
        let frame = encode_request(&request, 17, 0);
        let size = u32::try_from(frame.len()).expect("a short frame").to_be_bytes();
        let answer = exchange(&mut stream, &[&size[..], &frame].concat()).expect("an answer");
        let (_, answer) = decode_response::<FetchRequest>(&answer, 17).expect("a response");
        (answer.topics[0].partitions[0].error, answer.topics[0].partitions[0].leader.id)
    };
    assert_eq!([fetch(1), fetch(3001)], [(74, 3001), (119, -1)]);
    wait_for("the log has the reason", || {
        cluster.node(1).log().contains("need different ids").then_some(())
    });
}

#[test]
fn a_node_with_another_cluster_id_or_kafka_id_stops() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    start(&mut cluster, &["--cluster-id", CLUSTER_ID, "--kafka-listener-name", "Quorum"]);
    let status = announced(&cluster);
    assert_eq!(status["clusterId"], CLUSTER_ID);
    assert_eq!(status["controllers"][0]["listenerName"], "QUORUM");
    cluster.kill(1);
    for (flag, reason) in [
        ("--cluster-id=q1Sh-9_ISia_zwGINzRvyQ", "its Kafka cluster id is -1Sh"),
        ("--kafka-id-offset=100", "brokers know node 1 as 3001"),
    ] {
        start(&mut cluster, &[flag]);
        assert_eq!(cluster.wait(1).code(), Some(1));
        assert!(cluster.node(1).log().contains(reason), "{}", cluster.node(1).log());
    }
    start(&mut cluster, &["--cluster-id", "--kafka-authorizer"]);
    assert_eq!(cluster.wait(1).code(), Some(2));
    assert!(cluster.node(1).log().contains("is the id missing?"));
}

#[test]
fn a_used_cluster_lists_its_obstacles_and_keeps_its_records() {
    let mut cluster = Cluster::start(yakt(), scratch_dir(), 1);
    let http = cluster.node(1).http;
    let post = |path: &str, body: Value| Request::post(path, &body).ask(http);
    let addr = format!("--addr={http}");
    refuses(&cluster, &["kafka", "enable", &addr], "start every node with --kafka");
    let broker = json!({ "brokerId": 1, "brokerHost": "h", "brokerPort": 9092 });
    post("/register_broker", broker.clone()).expect(201);
    post("/create_topic", json!({ "name": "kept", "partitions": 2 })).expect(201);
    // The search for obstacles takes several parts, and finds them in the last one.
    for number in 0..40 {
        post("/create_topic", json!({ "name": format!("t{number}"), "partitions": 1 })).expect(201);
    }
    post("/create_topic", json!({ "name": "empty" })).expect(201);
    let gap =
        post("/create_topic", json!({ "name": "gap" })).expect(201)["fields"]["topicUUID"].clone();
    let partition = |id: u32| json!({ "topicUUID": gap, "partitionId": id, "replicas": [1] });
    post("/create_partition", partition(1)).expect(201);
    cluster.kill(1);
    start(&mut cluster, &[]);
    cluster.wait_until_ready(1);

    for repair in ["yakt brokers remove 1", "yakt topics delete empty", "partition 1, but not 0"] {
        refuses(&cluster, &["kafka", "enable", &addr], repair);
    }
    assert_eq!(post("/enable_kafka", json!({})).expect(409)["code"], "kafka_mode_off");
    post("/create_partition", partition(0)).expect(201);
    succeeds(&cluster, &["brokers", "remove", "1", &addr]);
    let refusal = post("/enable_kafka", json!({})).expect(409).to_string();
    assert!(refusal.contains("topic empty has no partition"), "{refusal}");
    succeeds(&cluster, &["topics", "delete", "empty", &addr]);
    succeeds(&cluster, &["kafka", "enable", &addr]);
    let id = announced(&cluster)["clusterId"].as_str().expect("an id").to_owned();
    assert!(
        succeeds(&cluster, &["kafka", "config", &addr]).contains(&format!("--cluster-id={id}"))
    );
    refuses(&cluster, &["kafka", "config", "--broker-id=3001", &addr], "Kafka id of node 1");

    Request::get("/get_topic_by_name/kept").ask(http).expect(200);
    for (path, body) in [
        ("/register_broker", broker),
        ("/broker_heartbeat", json!({ "brokerId": 1, "brokerEpoch": 0 })),
        ("/create_topic", json!({ "name": "empty" })),
        ("/create_topic", json!({ "name": "__cluster_metadata", "partitions": 1 })),
        ("/create_partition", partition(3)),
    ] {
        assert_eq!(post(path, body).expect(409)["code"], "harms_kafka", "{path}");
    }
}

#[test]
fn a_cluster_keeps_the_release_and_the_text_that_founded_it() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    let addr = format!("--addr={}", cluster.node(1).http);
    for release in ["4.4.0", "3.9"] {
        start(&mut cluster, &["--cluster-id", "Zoë's cluster", "--kafka-release", release]);
        assert_eq!(announced(&cluster)["clusterId"], "Zoë's cluster");
        assert!(succeeds(&cluster, &["kafka", "config", &addr]).contains(r"='Zoë'\''s cluster' "));
        let all = Request::get("/broker_mgmt/0").ask(cluster.node(1).http).expect(200);
        let features = all["records"]["FeatureLevelRecord"].as_array().expect("features");
        let levels: Value =
            features.iter().map(|it| it["fields"]["featureLevel"].clone()).collect();
        assert_eq!(levels, json!([0, 1, 1, 33, 2, 1, 2]));
        cluster.kill(1);
    }
}

#[test]
fn a_complete_watch_shows_users_without_keys_and_then_a_no_op() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    start(&mut cluster, &[]);
    announced(&cluster);
    let http = cluster.node(1).http;
    let now = || Request::get("/broker_mgmt/0").ask(http).expect(200)["offset"].clone();
    let mut stream = Stream::open(http, &format!("/watch/0?complete=true&since={}", now()), "");
    let user = json!({ "name": "alice", "password": "secret", "mechanism": "SCRAM-SHA-256" });
    assert!(Request::post("/alter_scram_user", &user).ask(http).status < 300);
    let since = now();
    // An empty transaction precedes the first user.
    let is_user = |batch: &Value| batch["records"][2]["name"] == "ScramRecord";
    let first = wait_for("the user", || Some(stream.next_batch()).filter(is_user));
    assert_eq!(
        first["records"][2]["fields"],
        json!({ "name": "alice", "mechanism": "SCRAM-SHA-256", "exists": true })
    );

    let second = stream.next_batch();
    assert_eq!(second["records"][0]["name"], "NoOpRecord");
    assert_eq!(second["offset"].as_u64(), first["offset"].as_u64().map(|it| it + 3));
    let diff = Request::get(&format!("/broker_mgmt/{since}?mode=diff")).ask(http).expect(200);
    assert_eq!(diff["upserted"], json!({}));
}

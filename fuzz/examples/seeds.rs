//! Writes the seeds of all fuzz targets to `corpus/`. Run it in the directory `fuzz`:
//! `cargo run --example seeds`.

use std::io;
use std::path::Path;
use std::sync::Arc;

use serde::Serialize;
use yakt::env::TokioEnv;
use yakt::machine::{IdempotencyKey, Proposal, Replicated, Timestamp};
use yakt::metadata::{LeaderChoice, SecurityProtocol, Uuid};
use yakt_base::codec::encode_versioned;
use yakt_cluster::raft::network::frame;
use yakt_cluster::raft::network::message::{Call, Hello, Request, Response, Return};
use yakt_cluster::raft::storage::Identity;
use yakt_cluster::raft::wire::Wired;
use yakt_cluster::raft::{Ballot, EntryId, LogEntry, Payload, Peer, SharedProposal};
use yakt_controller::kafka::protocol::APIS;
use yakt_fuzz::codec::{Kind, input};
use yakt_fuzz::folder::{self, Files};
use yakt_fuzz::frames::{self, Way};
use yakt_fuzz::recovery::{STEP_BYTES, Step};
use yakt_metadata::{Command, CreatePartition, CreateTopic, RegisterBroker, State};

fn main() {
    codec();
    commands();
    commands_of_sessions();
    commands_of_elections();
    commands_of_settings();
    folder();
    kafka();
    recovery();
    router();
}

/// The folders of real controllers: whole, with only the log, and with only the checkpoint.
fn folder() {
    let written =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/processes/kafka_folders/written");
    for release in ["3.9.2", "4.3.1"] {
        let (dir, mut all) = (written.join(release), Files::new());
        let inner = std::fs::read_dir(dir.join("__cluster_metadata-0")).expect("a folder");
        for path in inner.map(|it| it.expect("a file").path()).chain([dir.join("meta.properties")])
        {
            let name = path.file_name().expect("a name").to_string_lossy().into_owned();
            all.insert(name, std::fs::read(path).expect("a file"));
        }
        for (kind, omitted) in
            [("both", None), ("log", Some("checkpoint")), ("checkpoint", Some("log"))]
        {
            let mut files = all.clone();
            files.retain(|name, _| name.rsplit('.').next() != omitted);
            seed("folder", &format!("{release}-{kind}"), folder::input(&files));
        }
    }
}

/// For each kind of request: its header in the newest version, and a body of empty lists.
fn kafka() {
    for api in APIS {
        let head = [api.key, *api.versions.end()].map(i16::to_be_bytes);
        seed("kafka", api.name, [head.as_flattened(), &[0; 7], &[1; 64]].concat());
    }
    for (name, input) in yakt_fuzz::kafka::requests::stories() {
        seed("kafka", name, input);
    }
}

fn codec() {
    let register = Command::RegisterBroker(RegisterBroker {
        uuid: Uuid::from_u128(1),
        broker_id: 1.try_into().expect("legal"),
        host: "localhost".parse().expect("legal"),
        port: "9092".parse().expect("legal"),
        security_protocol: SecurityProtocol::default(),
        rack_id: "rack".parse().expect("legal"),
        session: None,
    });
    let topic = CreateTopic::empty(Uuid::from_u128(2), "topic".parse().expect("legal"));
    let topic = Command::CreateTopic(topic);
    let partition = Command::CreatePartition(CreatePartition {
        topic: Uuid::from_u128(2),
        partition_id: 0.try_into().expect("legal"),
        replicas: vec![Uuid::from_u128(1).into()],
        isr: None,
        removing: vec![],
        adding: vec![],
        leader: LeaderChoice::Preferred,
    });
    let clock = |n| Timestamp::from_micros(1_700_000_000_000_000 + n);
    let key = IdempotencyKey::new("a key", 7).ok();
    let proposal = Proposal::new::<State>(clock(0), key, &register.into());
    let mut state = Replicated::<State>::default();
    let applied = state.apply(&proposal).expect("the command can be decoded");
    for (n, change) in [topic, partition].into_iter().enumerate() {
        state.run(clock(1 + n as u64), &change.into()).expect("applied");
    }

    seed("codec", "state", input(Kind::State, &state.encode()));
    seed("codec", "command", input(Kind::Command, proposal.command.as_ref().expect("a command")));
    value("applied", Kind::Applied, &applied);
    value("proposal", Kind::Proposal, &proposal);
    value("ballot", Kind::Ballot, &Wired(Ballot::new_committed(3, 2)));
    let id = EntryId::new_term_index(3, 9);
    let payload = Payload::Normal(SharedProposal(Arc::new(proposal.clone())));
    value("log-entry", Kind::LogEntry, &Wired(LogEntry { log_id: id, payload }));
    let directory = Uuid::from_u128(3);
    let identity = Identity { cluster: Uuid::from_u128(4), node: 1, directory, founder: true };
    value("identity", Kind::Identity, &identity);

    let hello = Hello { cluster: Some(identity.cluster), to: Some((2, directory)) };
    let call = Call::<TokioEnv> {
        number: 1,
        request: Request::Propose { command: proposal.command, key: proposal.key },
    };
    let peer = Peer { raft: "127.0.0.1:5010".into(), http: "127.0.0.1:5011".into(), directory };
    let join =
        Call::<TokioEnv> { number: 2, request: Request::Join { node: 1, peer, passed_on: false } };
    let answer = Return::<TokioEnv> { number: 1, response: Response::Applied(Arc::new(applied)) };
    value("hello", Kind::Hello, &hello);
    value("call", Kind::Call, &call);
    value("return", Kind::Return, &answer);
    let encode = |frames: &[io::Result<Vec<u8>>]| {
        frames.iter().flat_map(|frame| frame.as_ref().expect("small").clone()).collect::<Vec<_>>()
    };
    let there = encode(&[frame::encode(&hello), frame::encode(&call), frame::encode(&join)]);
    let back = encode(&[frame::encode(&answer), frame::encode(&answer)]);
    seed("frames", "there", frames::input(Way::There, 0, &there));
    seed("frames", "back", frames::input(Way::Back, 7, &back));
    seed("frames", "cut-off", frames::input(Way::There, 30, &there[..there.len() - 1]));
    seed("frames", "cut-off-length", frames::input(Way::Back, 30, &[&back[..], &[7, 0]].concat()));
    let huge = [&back[..], &u32::MAX.to_le_bytes(), &back[4..]].concat();
    seed("frames", "too-large", frames::input(Way::Back, 120, &huge));
    // A frame announces an allowed length, but most of its body never arrives. The reader must not
    // reserve memory for the missing bytes.
    let absent = [&(2_u32 << 20).to_le_bytes()[..], &back[4..]].concat();
    seed("frames", "absent", frames::input(Way::Back, 121, &absent));
    seed("frames", "not-a-message", frames::input(Way::There, 1, &[&there[..], &back].concat()));
}

fn commands() {
    const SNAPSHOT: [u8; 8] = [0; 8];
    const CHECK: [u8; 8] = [7, 0, 0, 0, 0, 0, 0, 0];
    let brokers = [[1, 10, 0, 0, 0, 0, 0, 0], [1, 10, 0, 1, 1, 0, 0, 0], [1, 10, 0, 2, 0, 0, 0, 0]];
    let topic = [4, 1, 0, 0, 0, 0, 0, 0];
    let partition = [5, 1, 0, 0x10, 0b111, 0, 0, 0];
    let moving = [5, 1, 0, 0x20, 0b111, 0b011, 0x41, 161];
    let producer = [6, 1, 200, 1, 0, 0, 0, 0];
    let fence = [2, 1, 0, 0, 1, 0, 0, 0];
    let close = [3, 1, 0, 1, 0, 0, 0, 0];
    let again = [1, 250, 0, 1, 0, 0, 0, 0];
    let stale = [2, 1, 0, 0, 3, 1, 8, 0];
    let back = [2, 200, 0, 0, 3, 7, 0, 0];
    let lead = [topic, partition, moving, producer, CHECK, producer, SNAPSHOT];
    seed("commands", "partitions", [&brokers[..], &lead[..]].concat().concat());
    let failover =
        [topic, partition, fence, CHECK, close, SNAPSHOT, again, CHECK, stale, back, producer];
    seed("commands", "failover", [&brokers[..], &failover[..]].concat().concat());
}

fn commands_of_sessions() {
    let steps: &[[u8; 8]] = &[
        [1, 1, 0, 0, 2, 0, 0, 0],   // register broker 0 with a session
        [1, 1, 0, 1, 2, 0, 0, 0],   // register broker 1 with a session
        [1, 1, 0, 2, 2, 0, 0, 0],   // register broker 2 with a session
        [9, 1, 0, 0, 1, 0, 0, 0],   // unfence broker 0
        [9, 1, 0, 1, 1, 0, 0, 0],   // unfence broker 1
        [9, 1, 0, 2, 1, 0, 0, 0],   // unfence broker 2
        [4, 1, 0, 0, 0, 0, 0, 0],   // create a topic
        [5, 1, 0, 0, 7, 0, 0, 0],   // create a partition on all brokers
        [19, 1, 0, 0, 1, 0, 0, 0],  // allocate producer ids
        [9, 1, 0, 0, 2, 0, 0, 0],   // begin the shutdown of broker 0
        [7, 1, 0, 0, 0, 0, 0, 0],   // check
        [9, 1, 0, 0, 0, 0, 0, 0],   // fence it
        [9, 1, 0, 0, 1, 224, 0, 0], // unfence it with a wrong epoch
        [8, 1, 0, 0, 0, 0, 0, 0],   // tick
        [1, 1, 0, 0, 2, 0, 0, 0],   // replace it
    ];
    seed("commands", "sessions", steps.concat());
}

fn commands_of_elections() {
    let steps: &[[u8; 8]] = &[
        [1, 1, 0, 0, 0, 0, 0, 0],   // register broker 0
        [1, 1, 0, 1, 0, 0, 0, 0],   // register broker 1
        [1, 1, 0, 2, 0, 0, 0, 0],   // register broker 2
        [4, 1, 0, 0, 0, 0, 0, 0],   // create a topic
        [5, 1, 0, 0, 7, 0, 0, 0],   // create a partition on all brokers
        [12, 1, 0, 0, 3, 0, 0, 0],  // shrink the ISR
        [15, 1, 0, 0, 35, 0, 0, 0], // reassign to brokers 1 and 0
        [14, 1, 0, 0, 0, 0, 0, 0],  // elect the preferred leader
        [15, 1, 0, 0, 7, 0, 0, 0],  // begin to add broker 2
        [7, 1, 0, 0, 0, 0, 0, 0],   // check
        [15, 1, 0, 0, 0, 0, 0, 0],  // cancel the reassignment
        [12, 1, 0, 0, 1, 0, 0, 0],  // shrink the ISR to the leader
        [2, 1, 0, 1, 1, 0, 0, 0],   // fence the leader
        [14, 1, 0, 0, 1, 0, 0, 0],  // elect an unclean leader
    ];
    seed("commands", "elections", steps.concat());
}

fn commands_of_settings() {
    let steps: &[[u8; 8]] = &[
        [1, 1, 0, 0, 0, 0, 0, 0],   // register broker 0
        [1, 1, 0, 1, 0, 0, 0, 0],   // register broker 1
        [1, 1, 0, 2, 0, 0, 0, 0],   // register broker 2
        [4, 1, 0, 0, 0, 67, 2, 0],  // create a topic by counts
        [4, 1, 0, 1, 0, 194, 3, 1], // create a topic by assignments
        [16, 1, 0, 0, 2, 0, 0, 0],  // add partitions by count
        [16, 1, 0, 1, 1, 6, 0, 0],  // add a partition by assignment
        [18, 1, 0, 8, 0, 3, 0, 0],  // set a config of a topic
        [18, 1, 0, 0, 1, 2, 0, 0],  // set a default of all brokers
        [7, 1, 0, 0, 0, 0, 0, 0],   // check
        [18, 1, 0, 0, 1, 0, 0, 0],  // delete the default
        [19, 1, 0, 1, 1, 1, 0, 0],  // lower the level of a feature
        [19, 1, 0, 1, 2, 0, 0, 0],  // raise it
        [17, 1, 0, 0, 0, 0, 0, 0],  // delete a topic
    ];
    seed("commands", "settings", steps.concat());
}

/// Histories of a data directory, step by step: see [`Step`].
fn recovery() {
    use Step::{
        Append, Committed, Crash, Flip, Fuse, Kill, Purge, Reopen, Snapshot, Truncate, Vote,
    };
    let step = |kind: Step, args: &[u8]| {
        let mut step = [0; STEP_BYTES];
        step[0] = kind as u8;
        step[1..=args.len()].copy_from_slice(args);
        step
    };
    let work = [
        step(Append, &[3, 20]),
        step(Vote, &[2, 1]),
        step(Append, &[15, 200, 1]),
        step(Committed, &[4]),
        step(Truncate, &[7]),
        step(Append, &[5, 100, 2]),
        step(Snapshot, &[5, 0, 40]),
        step(Purge, &[5]),
    ];
    let with = |more: &[[u8; STEP_BYTES]]| [&work[..], more, &work[..]].concat();
    let lives = [
        ("reopened", with(&[step(Reopen, &[])])),
        ("killed", with(&[step(Kill, &[])])),
        ("purged-beyond-the-end", with(&[step(Purge, &[9, 1]), step(Kill, &[])])),
        // The log refuses to truncate committed entries. This target once mistook the refusal for a
        // power loss.
        ("truncated-too-far", with(&[step(Truncate, &[200])])),
        ("big-snapshot", with(&[step(Snapshot, &[0, 0, 128, 1]), step(Reopen, &[])])),
        // The node once accepted this damage, and mistook the directory for another node's.
        ("rotten-identity", with(&[step(Reopen, &[]), step(Flip, &[99, 210, 0, 3])])),
        ("rotten-when-killed", with(&[step(Flip, &[0, 4, 0, 3]), step(Kill, &[])])),
        // The node once sent this damaged snapshot to others.
        ("rotten-snapshot", with(&[step(Flip, &[0, 132, 0, 3]), step(Reopen, &[])])),
        ("rotten-at-work", [with(&[step(Flip, &[0, 2, 0, 3])]), work.to_vec()].concat()),
    ];
    for (name, steps) in lives {
        seed("recovery", name, steps.concat());
    }
    let survivors = ["nothing", "everything", "beginning", "all-but-one", "one", "subset"];
    for (number, name) in (0..).zip(survivors) {
        let mut steps = vec![step(Fuse, &[4, 0, number, 3])];
        let crash = step(Crash, &[number, 7, 0, 1]);
        steps.extend(with(&[crash, step(Fuse, &[40, 0, number, 9, 0, 1])]));
        seed("recovery", &format!("left-{name}"), steps.concat());
    }
}

/// Seeds of `router` that are POST requests: the name, the path and the body.
const POSTS: &[(&str, &str, &str)] = &[
    (
        "register-session",
        "/register_broker",
        r#"{"brokerId":4,"brokerHost":"h","brokerPort":1,"sessionTimeoutMs":9000,"listeners":[{"name":"EXTERNAL","host":"h","port":"9093","securityProtocol":"SSL"}],"logDirs":["00000000-0000-0000-0000-000000000100"],"features":{"group.version":{"min":1,"max":1},"metadata.version":{"min":7,"max":25},"transaction.version":{"min":1,"max":2}}}"#,
    ),
    ("heartbeat", "/broker_heartbeat", r#"{"brokerId":5,"brokerEpoch":3,"metadataOffset":9}"#),
    ("heartbeat-fence", "/broker_heartbeat", r#"{"brokerId":1,"brokerEpoch":0,"wantFence":true}"#),
    (
        "heartbeat-stop",
        "/broker_heartbeat",
        r#"{"brokerId":1,"brokerEpoch":0,"wantShutDown":true}"#,
    ),
    (
        "create-topic-placed",
        "/create_topic",
        r#"{"name":"a","partitions":3,"replicationFactor":2,"configs":{"retention.ms":"1"}}"#,
    ),
    (
        "validate-topic",
        "/create_topic",
        r#"{"name":"a","assignments":[[1,2]],"validateOnly":true}"#,
    ),
    (
        "create-partitions",
        "/create_partitions",
        r#"{"topicUUID":"00000000-0000-0000-0000-000000000001","partitions":3,"assignments":[[2,1]]}"#,
    ),
    ("delete-topic-by-uuid", "/delete_topic/00000000-0000-0000-0000-000000000001", ""),
    ("unregister-broker-post", "/unregister_broker/2", ""),
    (
        "alter-partition",
        "/alter_partition",
        r#"{"topicUUID":"00000000-0000-0000-0000-000000000001","partitionId":0,"brokerId":1,"brokerEpoch":0,"leaderEpoch":0,"partitionEpoch":0,"ISR":[1],"recovering":false}"#,
    ),
    (
        "elect-preferred",
        "/elect_leaders",
        r#"{"electionType":"PREFERRED","partitions":[{"topicUUID":"00000000-0000-0000-0000-000000000001","partitionId":2}]}"#,
    ),
    (
        "elect-unclean",
        "/elect_leaders",
        r#"{"electionType":"UNCLEAN","partitions":[{"topicUUID":"00000000-0000-0000-0000-000000000001","partitionId":0}]}"#,
    ),
    (
        "reassign-partition",
        "/reassign_partition",
        r#"{"topicUUID":"00000000-0000-0000-0000-000000000001","partitionId":0,"replicas":[2,5]}"#,
    ),
    (
        "alter-topic-configs",
        "/alter_configs",
        r#"{"resourceType":"TOPIC","resourceName":"topic","configs":[{"name":"cleanup.policy","operation":"APPEND","value":"compact"},{"name":"retention.ms","operation":"DELETE"}]}"#,
    ),
    (
        "alter-broker-configs",
        "/alter_configs",
        r#"{"resourceType":"BROKER","resourceName":"","configs":[{"name":"num.partitions","operation":"SET","value":"2"}]}"#,
    ),
    (
        "update-feature",
        "/update_feature",
        r#"{"name":"transaction.version","featureLevel":1,"allowDowngrade":true}"#,
    ),
    ("create-token", "/cluster/tokens", r#"{"name":"reader","role":"read"}"#),
    ("enable-kafka", "/enable_kafka", "{}"),
    ("take-over-kafka", "/take_over_kafka", "{}"),
    ("hand-back-kafka", "/hand_back_kafka", r#"{"controllers":[100]}"#),
    ("confirm-stopped", "/confirm_stopped", r#"{"ids":[100]}"#),
    ("retire-signposts", "/retire_signposts", r#"{"controllers":[100]}"#),
    (
        "freeze-kafka",
        "/freeze_kafka",
        r#"{"controllers":[{"id":100,"directory":"3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10","host":"h","port":1}]}"#,
    ),
    ("thaw-kafka", "/thaw_kafka", "{}"),
    ("alter-scram-user", "/alter_scram_user", r#"{"name":"alice","password":"sesame"}"#),
    ("allocate-producer-ids", "/allocate_producer_ids", r#"{"brokerId":1,"brokerEpoch":0}"#),
];

/// Seeds of `router`: the name and the whole request.
const REQUESTS: &[(&str, &str)] = &[
    ("update-broker-put", "PUT /update_broker\ncontent-type: application/json\n\n{\"brokerId\":1}"),
    ("delete-topic", "DELETE /delete_topic/topic"),
    ("all-brokers", "GET /get_brokers"),
    ("describe-brokers", "GET /describe_brokers"),
    ("topics", "GET /get_topics?prefix=t&after=a&limit=1"),
    ("describe-topic", "GET /describe_topic/topic?first=0&limit=1"),
    ("partitions", "GET /get_partitions?prefix=t&health=healthy&after=topic/0&limit=1"),
    ("reassignments", "GET /get_reassignments"),
    ("topic-configs", "GET /describe_configs?resourceType=TOPIC&resourceName=topic"),
    ("broker-configs", "GET /describe_configs?resourceType=BROKER&resourceName=1"),
    ("features", "GET /get_features"),
    ("producers", "GET /get_producers?after=0&limit=1"),
    ("poll-wait", "GET /broker_mgmt/NOW?mode=diff&wait=2"),
    ("poll-history", "GET /client_mgmt/NOW?mode=diff&history=0123456789abcdef"),
    ("poll-gzip", "GET /broker_mgmt/0\naccept-encoding: gzip"),
    ("poll-zstd", "GET /broker_mgmt/0\naccept-encoding: zstd"),
    ("watch", "GET /watch/0"),
    ("watch-kinds", "GET /watch/0?kinds=TopicRecord,PartitionRecord&since=1700000000"),
    ("watch-topic", "GET /watch/0?topicUUID=00000000-0000-0000-0000-000000000001"),
    ("watch-snapshot", "GET /watch/2?history=0123456789abcdef"),
    ("watch-again", "GET /watch/0\nlast-event-id: 3"),
    ("cluster-watch", "GET /cluster/watch"),
    ("console", "GET /\nif-none-match: \"0\""),
    ("console-file-unknown", "GET /console/page.js"),
    ("openapi", "GET /openapi.json"),
    ("docs", "GET /docs"),
    ("origin-member", "GET /cluster\norigin: http://localhost:5011"),
    ("origin-foreign", "POST /delete_topic/topic\norigin: http://a\nsec-fetch-site: cross-site"),
    ("host-illegal", "HEAD /cluster\nhost: a b"),
    ("healthy", "GET /healthz"),
    ("caller", "GET /cluster/caller"),
    ("elections", "GET /cluster/elections"),
    ("tokens", "GET /cluster/tokens"),
    ("revoke-token", "DELETE /cluster/tokens/reader"),
    ("describe-health", "GET /describe_health"),
    ("describe-kafka", "GET /describe_kafka"),
    ("delegation-tokens", "GET /get_delegation_tokens"),
    ("scram-users", "GET /get_scram_users"),
    ("plan-moves", "GET /plan_moves?drain=1"),
    ("watch-complete", "GET /watch/0?complete=true"),
];

fn router() {
    const BROKER: &str = r#"{"brokerId":4,"brokerHost":"localhost","brokerPort":"9092","securityProtocol":"PLAINTEXT","rackId":"r"}"#;
    const PARTITION: &str = r#"{"type":"metadata","name":"PartitionRecord","fields":{"partitionId":1,"topicUUID":"00000000-0000-0000-0000-000000000001","replicas":[1,2],"ISR":[1],"removingReplicas":[],"addingReplicas":[],"leader":""},"timestamp":0.5}"#;
    let post = |path: &str, body: &str| {
        format!("POST {path}\ncontent-type: application/json\nidempotency-key: a\n\n{body}")
    };
    let mut seeds = vec![
        ("register-broker", post("/register_broker", BROKER)),
        (
            "update-broker",
            post("/update_broker", r#"{"brokerId":1,"brokerStatus":"FENCED","epoch":0}"#),
        ),
        ("create-topic", post("/create_topic", r#"{"name":"another"}"#)),
        ("create-topic-again", post("/create_topic", r#"{"name":"topic"}"#)),
        ("register-broker-again", post("/register_broker", &BROKER.replace('4', "3"))),
        (
            "update-broker-unknown",
            post("/update_broker", r#"{"brokerId":9,"brokerStatus":"FENCED"}"#),
        ),
        ("create-partition", post("/create_partition", PARTITION)),
        ("register-producer", post("/register_producer", r#"{"brokerId":1}"#)),
        ("unregister-broker", "DELETE /unregister_broker/1".to_owned()),
        ("topic", "GET /get_topic_by_name/topic".to_owned()),
        ("topic-unknown", "GET /get_topic_by_name/a%20b?consistency=stale".to_owned()),
        ("brokers", "GET /get_active_brokers".to_owned()),
        ("broker", "GET /get_broker_by_id/1".to_owned()),
        ("broker-by-uuid", "GET /get_broker_by_id/00000000-0000-0000-0000-000000000003".to_owned()),
        // The node once sent a plain-text answer to a path that is not UTF-8.
        ("topic-not-utf8", "GET /get_topic_by_name/%c0".to_owned()),
        ("broker-mgmt", "GET /broker_mgmt/1700000000.000001?mode=diff".to_owned()),
        ("client-mgmt", "GET /client_mgmt/1e9".to_owned()),
        ("cluster", "HEAD /cluster".to_owned()),
        ("remove-node", "DELETE /cluster/nodes/1".to_owned()),
        ("leader", post("/cluster/leader", r#"{"node":1}"#)),
        ("snapshot", "POST /cluster/snapshot".to_owned()),
        ("upgrade", "POST /cluster/upgrade".to_owned()),
        ("backup", "GET /cluster/backup".to_owned()),
        ("metrics", "GET /metrics".to_owned()),
        ("ready", "GET /readyz".to_owned()),
    ];
    seeds.extend(POSTS.iter().map(|&(name, path, body)| (name, post(path, body))));
    seeds.extend(REQUESTS.iter().map(|&(name, request)| (name, request.to_owned())));
    let inputs: Vec<_> = seeds.iter().map(|(_, request)| request.as_bytes()).collect();
    let uncovered = yakt_fuzz::router::uncovered(&inputs);
    assert!(uncovered.is_empty(), "these operations need a seed: {uncovered:?}");
    for (name, request) in seeds {
        seed("router", name, request.into_bytes());
    }
}

fn value<T: Serialize>(name: &str, kind: Kind, value: &T) {
    seed("codec", name, input(kind, &encode_versioned(value)));
}

fn seed(target: &str, name: &str, bytes: Vec<u8>) {
    match target {
        "codec" => yakt_fuzz::codec::run(&bytes),
        "commands" => yakt_fuzz::commands::run(&bytes),
        "folder" => folder::run(&bytes),
        "frames" => frames::run(&bytes),
        "kafka" => yakt_fuzz::kafka::run(&bytes),
        "recovery" => yakt_fuzz::recovery::run(&bytes),
        _ => yakt_fuzz::router::run(&bytes),
    }
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target);
    std::fs::create_dir_all(&directory).expect("a directory for the corpus");
    std::fs::write(directory.join(name), bytes).expect("a seed to be written");
}

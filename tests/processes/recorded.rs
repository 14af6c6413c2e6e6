//! The directories and backups that `.ci/pin` has recorded: see `tests/formats/capture.py`.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use serde_json::{Map, Value, json};
use yakt_controller::kafka::protocol::batch::Batch;
use yakt_controller::kafka::protocol::quorum::{
    FetchPartition, FetchRequest, FetchSnapshotRequest, FetchTopic, FetchedPartition,
    SnapshotPartition, SnapshotTopic,
};
use yakt_controller::kafka::protocol::records::LogRecord;
use yakt_controller::kafka::protocol::{METADATA_TOPIC, METADATA_TOPIC_ID};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
use crate::formats::{answers, assert_keeps, folders, unpack_cluster};
use crate::kafka_client::{call, listener};
use crate::procedure::{inspect, succeeds, yakt};

/// The recorded clusters of the metadata.
const KINDS: [&str; 5] = ["http", "kafka", "shadow", "taken-over", "healing"];

/// An unpacked recording, and a cluster that does not run yet.
pub(crate) struct Recording {
    pub(crate) cluster: Cluster,
    answers: Map<String, Value>,
}

/// The recordings of one kind of cluster, of all releases.
fn recordings(kind: &str) -> impl Iterator<Item = Recording> {
    folders(kind).into_iter().map(|folder| Recording::unpack(&folder))
}

/// The flag with the addresses of all nodes. Recorded nodes have moved, so each needs it.
pub(crate) fn ensemble(cluster: &Cluster) -> String {
    let all: Vec<_> = cluster.nodes().iter().map(|it| format!("{}/{}", it.id, it.raft)).collect();
    format!("--ensemble={}", all.join(","))
}

/// Checks that the running nodes have the oldest version that they serve.
pub(crate) fn assert_floor(cluster: &Cluster) {
    for node in cluster.up() {
        let active = &node.cluster().expect("a status")["activeVersion"];
        assert_eq!(*active, json!({ "format": 6, "machine": 4 }), "node {}", node.id);
    }
}

/// Whether the nodes activate the floor on this recording. They then write its SCRAM users again,
/// which HTTP shows as a later record of `kraft.version`.
fn is_below_floor(answers: &Map<String, Value>) -> bool {
    answers["inspected"]["backup"]["version"]["machine"].as_u64() < Some(4)
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

/// The records that an idle cluster does not change. It writes no-ops.
fn lasting(bytes: &[u8]) -> Vec<LogRecord> {
    let batches = Batch::read_all(bytes).expect("batches");
    let mut records: Vec<_> = batches.into_iter().flat_map(|batch| batch.records).collect();
    while records.pop_if(|last| matches!(last, LogRecord::NoOp(_))).is_some() {}
    records.retain(|record| !matches!(record, LogRecord::SnapshotHeader(_)));
    records
}

fn fetch(addr: SocketAddr, offset: i64) -> FetchedPartition {
    let mut asked = FetchPartition { offset, ..FetchPartition::default() };
    wait_for("the leader serves records", || {
        let topics = vec![FetchTopic { id: METADATA_TOPIC_ID, partitions: vec![asked.clone()] }];
        let mut answer = call(addr, &FetchRequest { topics, ..FetchRequest::default() });
        let partition = answer.topics.pop()?.partitions.pop()?;
        asked.leader_epoch = partition.leader.epoch;
        (partition.error == 0).then_some(partition)
    })
}

impl Recording {
    pub(crate) fn unpack(folder: &str) -> Self {
        let cluster = Cluster::plan(crate::yakt(), crate::scratch_dir(), 3);
        unpack_cluster(folder, cluster.directory.path());
        let mut answers = answers(folder);
        if is_below_floor(&answers) {
            let features = "/~1broker_mgmt~10/records/FeatureLevelRecord";
            let features = answers["reads"].pointer_mut(features).and_then(Value::as_array_mut);
            let features = features.expect("a list").iter_mut();
            for record in features.filter(|it| it["fields"]["name"] == "kraft.version") {
                record.as_object_mut().expect("a record").remove("timestamp");
            }
        }
        Self { cluster, answers }
    }

    /// Starts each node with its program, and with `flags`.
    pub(crate) fn start(&mut self, programs: [&Path; 3], flags: &[&str]) {
        self.start_some(&(1..).zip(programs).collect::<Vec<_>>(), flags);
        self.cluster.wait_until_whole();
    }

    /// Starts these nodes, and waits until they have reached the floor.
    fn start_some(&mut self, nodes: &[(u64, &Path)], flags: &[&str]) {
        let cluster = &mut self.cluster;
        for &(id, program) in nodes {
            let mut command = std::process::Command::new(program);
            command.args(cluster.command(id).get_args()).arg(ensemble(cluster)).args(flags);
            // Another advertised listener would add records.
            if let Some(former) = self.answers["listeners"].get(id.to_string()) {
                command.arg(format!("--kafka={}", listener(cluster.node(id))));
                command.args(["--kafka-advertise", text(former)]);
                command.args(["--kafka-authorizer", "--kafka-super-users=User:ANONYMOUS"]);
            }
            cluster.run(id, command);
        }
        for (id, _) in nodes {
            cluster.wait_until_ready(*id);
        }
        if nodes.iter().any(|(_, program)| *program == crate::yakt()) {
            assert_floor(cluster);
        }
    }

    /// Makes node `id` the leader, and returns its listener for brokers.
    pub(crate) fn lead(&self, id: u64) -> SocketAddr {
        let node = self.cluster.node(id);
        Request::post("/cluster/leader", &json!({ "node": id })).ask(node.http).expect(200);
        listener(node)
    }

    fn entries(&self, name: &str) -> &Map<String, Value> {
        self.answers[name].as_object().filter(|it| !it.is_empty()).expect(name)
    }

    /// Checks that each node answers as the release did.
    pub(crate) fn assert_answers(&self) {
        for node in self.cluster.up() {
            for (path, old) in self.entries("reads") {
                assert_keeps(&Request::get(path).ask(node.http).expect(200), old, path);
            }
        }
    }

    /// Checks that `bytes` have the records of the file `name`. Only the floor may add some.
    fn assert_batches(&self, name: &str, bytes: &[u8]) {
        let old = lasting(&fs::read(self.cluster.directory.path().join(name)).expect(name));
        let mut new = lasting(bytes);
        let repeated = new.split_off(old.len().min(new.len()));
        assert_eq!(new, old, "{name}");
        assert!(repeated.is_empty() || is_below_floor(&self.answers), "{name}: {repeated:?}");
        for record in repeated {
            let is_empty = matches!(
                record,
                LogRecord::NoOp(_) | LogRecord::BeginTransaction(_) | LogRecord::EndTransaction(_)
            );
            assert!(is_empty || old.contains(&record), "{record:?}");
        }
    }
}

#[test]
fn every_directory_and_backup_has_the_digest_that_its_release_computed() {
    for recording in KINDS.into_iter().flat_map(recordings) {
        for (name, old) in recording.entries("inspected") {
            assert!(old["digest"].is_string());
            assert_keeps(&inspect(&recording.cluster, name), old, name);
        }
    }
}

#[test]
fn the_log_and_the_state_are_printed_as_json_without_secrets() {
    for Recording { cluster, .. } in recordings("kafka") {
        let [log, state] =
            ["--log", "--state"].map(|it| succeeds(&cluster, &["inspect", "node-1", it]));
        for json in log.lines().chain([state.as_str()]) {
            assert!(serde_json::from_str::<Value>(json).expect(json)["unreadable"].is_null());
        }
        for text in [log, state] {
            assert!(text.contains("password") && text.contains("Scram"));
            assert!(!text.contains("\"example\"") && !text.contains("salt"));
        }
    }
}

#[test]
fn the_directories_of_a_cluster_open_whole_and_take_writes() {
    for mut recording in recordings("http") {
        recording.start([crate::yakt(); 3], &[]);
        recording.assert_answers();
        let addr = recording.cluster.node(3).http;
        Request::post("/create_topic", &json!({ "name": "new" })).ask(addr).expect(201);
    }
}

#[test]
#[ignore = "tier 2"]
fn each_majority_of_a_recording_opens_whole() {
    for ids in [[1, 2], [1, 3], [2, 3]] {
        for mut recording in KINDS.into_iter().flat_map(recordings) {
            recording.start_some(&ids.map(|id| (id, crate::yakt())), &[]);
            recording.assert_answers();
        }
    }
}

#[test]
fn a_shadow_still_only_reads_and_a_cluster_that_has_taken_over_takes_writes() {
    for (kind, status, code) in [("shadow", 409, Some("not_in_control")), ("taken-over", 201, None)]
    {
        for mut recording in recordings(kind) {
            recording.start([crate::yakt(); 3], &[]);
            recording.assert_answers();
            let create = Request::post("/create_topic", &json!({ "name": "new", "partitions": 1 }));
            let answer = create.ask(recording.cluster.node(3).http).expect(status);
            assert_eq!(answer["code"].as_str(), code);
        }
    }
}

#[test]
fn a_paused_job_stays_paused_and_begins_its_next_move_when_it_resumes() {
    let all = recordings("http").chain(recordings("kafka"));
    let with_jobs: Vec<_> =
        all.filter(|it| it.entries("reads").contains_key("/get_jobs")).collect();
    assert!(!with_jobs.is_empty());
    for mut recording in with_jobs {
        recording.start([crate::yakt(); 3], &[]);
        let addr = recording.cluster.node(3).http;
        let last_job = || {
            let mut answer = Request::get("/get_jobs").ask(addr).expect(200);
            answer["jobs"].as_array_mut().and_then(Vec::pop).expect("a job")
        };
        let job = last_job();
        assert_keeps(&job, &json!({ "state": "paused", "moving": 1 }), "the job");
        // The recorded limit holds the second move back.
        let resume = json!({ "id": job["id"], "action": "resume", "maxMoves": 100 });
        Request::post("/alter_job", &resume).ask(addr).expect(200);
        let job = wait_for("the next move", || Some(last_job()).filter(|it| it["moving"] == 2));
        assert_keeps(&job, &json!({ "state": "running", "throttle": 1 << 20 }), "the job");
    }
}

#[test]
fn healing_stays_on_and_keeps_its_job() {
    for mut recording in recordings("healing") {
        recording.start([crate::yakt(); 3], &["--kafka-session-timeout=3600000"]);
        recording.assert_answers();
        let addr = recording.cluster.node(3).http;
        let get = |path| Request::get(path).ask(addr).expect(200);
        assert_eq!(get("/describe_healing")["enabled"], true);
        let job = json!({ "state": "running", "scope": "down_broker", "moving": 1 });
        assert_keeps(&get("/get_jobs")["jobs"], &json!([job]), "the jobs");
        // Two brokers are down. Only a leader that heals notes that they are now too many.
        let limit = Request::post("/alter_healing", &json!({ "maxDown": 1 }));
        assert_eq!(limit.ask(addr).status, 204);
        wait_for("a hold", || get("/get_history").to_string().find("brokers 3,5 are down"));
    }
}

#[test]
fn a_broker_fetches_the_bytes_that_the_release_served() {
    for mut recording in recordings("kafka").chain(recordings("taken-over")) {
        recording.start([crate::yakt(); 3], &[]);
        recording.assert_answers();
        let addr = recording.lead(1);
        let log = fetch(addr, fetch(addr, 0).log_start_offset + 1).records.expect("records");
        recording.assert_batches("fetched-log", &log);
        for id in 1..=3 {
            let addr = recording.lead(id);
            let FetchedPartition { snapshot, leader, .. } = fetch(addr, 0);
            let asked =
                SnapshotPartition { leader_epoch: leader.epoch, snapshot, ..Default::default() };
            let topics =
                vec![SnapshotTopic { name: METADATA_TOPIC.to_owned(), partitions: vec![asked] }];
            let answer = call(addr, &FetchSnapshotRequest { topics, ..Default::default() });
            recording.assert_batches("fetched-snapshot", &answer.topics[0].partitions[0].bytes);
        }
    }
}

#[test]
fn a_backup_and_a_restored_directory_keep_their_topics_and_tokens() {
    for mut recording in recordings("http").chain(recordings("kafka")) {
        succeeds(&recording.cluster, &["restore", "backup", "--data", "today", "--keep-tokens"]);
        succeeds(&recording.cluster, &["restore", "backup", "--data", "wary"]);
        let (tokens, reads) =
            (recording.entries("tokens").clone(), recording.entries("reads").clone());
        let cluster = &mut recording.cluster;
        let (data, addr) = (cluster.node(1).data.clone(), cluster.node(1).http);
        let admin = cluster.directory.path().join("admin.token");
        fs::write(&admin, succeeds(cluster, &["tokens", "random"])).expect("a file");
        for name in ["today", "restored", "wary"] {
            fs::remove_dir_all(&data).expect("a directory");
            fs::rename(cluster.directory.path().join(name), &data).expect(name);
            let mut command = cluster.command(1);
            command.args(["--auth", "--admin-token-file"]).arg(&admin);
            cluster.run(1, command);
            cluster.wait_until_ready(1);
            let secret = fs::read_to_string(&admin).expect("a token");
            let status = Request::get("/cluster");
            let status = status.header("authorization", &format!("Bearer {}", secret.trim()));
            assert_eq!(status.ask(addr).expect(200)["activeVersion"]["machine"], 4, "{name}");
            for (secret, role) in &tokens {
                let get = |path| {
                    Request::get(path)
                        .header("authorization", &format!("Bearer {secret}"))
                        .ask(addr)
                };
                if role.is_null() || name == "wary" {
                    get("/get_topics").expect(401);
                    continue;
                }
                assert_eq!(get("/cluster/caller").expect(200)["role"], *role);
                assert_keeps(&get("/get_topics").expect(200), &reads["/get_topics"], name);
            }
            cluster.kill(1);
        }
    }
}

#[test]
fn the_nodes_and_backups_of_a_release_can_be_exported() {
    for Recording { cluster, .. } in
        ["kafka", "shadow", "taken-over"].into_iter().flat_map(recordings)
    {
        let records = |path: &str| {
            let all = succeeds(&cluster, &["inspect", "--records", path]);
            let all = all.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
            let kept =
                all.filter(|it| ["TopicRecord", "ConfigRecord"].contains(&text(&it["name"])));
            kept.map(|it| it["fields"].clone()).collect::<Vec<_>>()
        };
        for source in ["node-1", "backup"] {
            let dir = format!("from-{source}");
            let export = ["kafka", "export", &dir, "--controllers=9@h:1", "--from", source];
            let refusal = yakt(&cluster, &export).output().expect("the binary");
            let refusal = String::from_utf8_lossy(&refusal.stderr);
            let (_, lost) = refusal.trim_end().rsplit_once("add --lost ").expect("the advice");
            succeeds(&cluster, &[&export[..], &["--lost", lost]].concat());
            assert_eq!(records(&format!("{dir}/9")), records(source));
        }
    }
}

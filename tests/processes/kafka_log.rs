//! The log, the epochs and the sessions that a broker sees while the nodes come and go.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::json;
use yakt::metadata::Uuid;
use yakt_cluster::raft::config::LOG_ENTRIES_KEPT;
use yakt_controller::kafka::protocol::admin::{
    ConfigEdit, CreateTopicsRequest, EditedResource, IncrementalAlterConfigsRequest, NewTopic,
};
use yakt_controller::kafka::protocol::batch::Batch;
use yakt_controller::kafka::protocol::brokers::{
    BrokerHeartbeatRequest, BrokerListener, BrokerRegistrationRequest,
};
use yakt_controller::kafka::protocol::quorum::{
    DescribeQuorumRequest, FeatureLevels, FetchPartition, FetchRequest, FetchTopic,
    FetchedPartition, PartitionIndex, QuorumTopic, ReplicaState,
};
use yakt_controller::kafka::protocol::records::LogRecord;
use yakt_controller::kafka::protocol::{METADATA_TOPIC, METADATA_TOPIC_ID, resource};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for, within};
use crate::kafka_client::{call, listener};
use crate::{scratch_dir, yakt};

const CLUSTER_ID: &str = "q1Sh-9_ISia_zwGINzRvyQ";

/// A session that outlasts a test, in milliseconds.
const LONG_SESSION: u32 = 3_600_000;

/// Nodes with listeners for brokers.
struct Quorum {
    cluster: Cluster,
    session: u32,
}

impl Quorum {
    fn new(size: u64, session: u32) -> Self {
        let mut quorum = Self { cluster: Cluster::plan(yakt(), scratch_dir(), size), session };
        quorum.start_missing();
        wait_for("all are controllers", || {
            let status = Request::get("/describe_kafka").ask(quorum.http()).json();
            (status["controllers"].as_array()?.len() as u64 == size).then_some(())
        });
        quorum
    }

    fn start_missing(&mut self) {
        for id in 1..=self.cluster.nodes().len() as u64 {
            if !self.cluster.node(id).is_up() {
                let mut command = self.cluster.command(id);
                command.arg(format!("--kafka={}", listener(self.cluster.node(id))));
                command.arg(format!("--kafka-session-timeout={}", self.session));
                command.args(["--cluster-id", CLUSTER_ID, "--heartbeat-interval=100"]);
                self.cluster.run(id, command);
            }
        }
        self.cluster.wait_until_whole();
    }

    /// Kills the running nodes, each right after a snapshot of all changes.
    fn snapshot_and_kill(&mut self) {
        let up: Vec<_> = self.cluster.up().map(|node| (node.id, node.http)).collect();
        for (_, http) in &up {
            Request::get("/describe_kafka").ask(*http).expect(200);
        }
        for (id, http) in up {
            assert_eq!(Request::post("/cluster/snapshot", &json!({})).ask(http).status, 204);
            self.cluster.kill(id);
        }
    }

    fn http(&self) -> SocketAddr {
        self.cluster.node(self.cluster.leader()).http
    }

    fn kafka(&self) -> SocketAddr {
        listener(self.cluster.node(self.cluster.leader()))
    }

    fn lead(&self, id: u64) {
        Request::post("/cluster/leader", &json!({ "node": id })).ask(self.http()).expect(200);
        wait_for("the node leads", || (self.cluster.leader() == id).then_some(()));
    }

    /// Registers and unfences a process of broker `id`. Returns its heartbeat.
    fn register(&self, id: i32, process: u64) -> BrokerHeartbeatRequest {
        let levels = |name| FeatureLevels { name: format!("{name}.version"), min: 0, max: 29 };
        let uuid = |low| Uuid::from_u64_pair(id.unsigned_abs().into(), low);
        let request = BrokerRegistrationRequest {
            broker_id: id,
            cluster_id: CLUSTER_ID.to_owned(),
            incarnation: uuid(process),
            listeners: vec![BrokerListener {
                name: "MAIN".to_owned(),
                host: "localhost".to_owned(),
                port: 9092,
                protocol: 0,
            }],
            features: ["group", "kraft", "metadata", "share", "streams", "transaction"]
                .map(levels)
                .into(),
            log_dirs: vec![uuid(0)],
            ..Default::default()
        };
        let broker_epoch = wait_for("a registration", || {
            Some(call(self.kafka(), &request).broker_epoch).filter(|it| *it > 0)
        });
        let beat = BrokerHeartbeatRequest {
            broker_id: id,
            broker_epoch,
            last_offset: broker_epoch,
            ..Default::default()
        };
        wait_for("the broker is active", || (!call(self.kafka(), &beat).is_fenced).then_some(()));
        beat
    }

    /// The leader's answer to `broker`.
    fn fetch(&self, broker: i32, offset: i64) -> FetchedPartition {
        let mut asked = FetchPartition { offset, ..Default::default() };
        wait_for("the leader answers", || {
            let topics =
                vec![FetchTopic { id: METADATA_TOPIC_ID, partitions: vec![asked.clone()] }];
            let request = FetchRequest {
                topics,
                replica: ReplicaState { id: broker, epoch: -1 },
                ..Default::default()
            };
            let partition = call(self.kafka(), &request).topics.pop()?.partitions.pop()?;
            asked.leader_epoch = partition.leader.epoch;
            (partition.error == 0).then_some(partition)
        })
    }

    /// The records from `offset` on, each with its epoch.
    fn log(&self, mut offset: i64) -> Vec<(i32, LogRecord)> {
        let mut log = Vec::new();
        wait_for("the end of the log", || {
            let answer = self.fetch(1, offset);
            assert_eq!(answer.snapshot.end_offset, -1, "a snapshot at {offset}");
            for batch in Batch::read_all(&answer.records?).expect("batches") {
                assert_eq!(batch.offset, offset);
                offset += i64::try_from(batch.records.len()).expect("a count");
                log.extend(batch.records.into_iter().map(|record| (batch.epoch, record)));
            }
            (offset == answer.high_watermark).then_some(())
        });
        log
    }
}

fn create(http: SocketAddr, name: &str, partitions: u32) {
    let topic = json!({ "name": name, "partitions": partitions });
    Request::post("/create_topic", &topic).header("idempotency-key", name).ask(http).expect(201);
}

#[test]
#[ignore = "tier 2"]
fn every_leader_serves_the_same_records_and_epochs_after_snapshots_and_kills() {
    let mut quorum = Quorum::new(3, LONG_SESSION);
    let from = quorum.register(1, 1).broker_epoch + 1;
    for id in [2, 3, 1] {
        quorum.lead(id);
        create(quorum.http(), &format!("large-{id}"), 1_500);
    }
    // Node 3 will install a Raft snapshot, so it never sees these records.
    quorum.cluster.kill(3);
    for round in 0..=LOG_ENTRIES_KEPT / 50 {
        let topic = |n| NewTopic {
            name: format!("t-{round}-{n}"),
            partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        let request = CreateTopicsRequest {
            topics: (0..50).map(topic).collect(),
            timeout_ms: 30_000,
            validate_only: false,
        };
        assert!(call(quorum.kafka(), &request).topics.iter().all(|topic| topic.error == 0));
    }
    let before = quorum.log(from);
    assert!(before.is_sorted_by_key(|it| it.0) && before.chunk_by(|a, b| a.0 == b.0).count() >= 4);
    assert_eq!(Request::post("/cluster/snapshot", &json!({})).ask(quorum.http()).status, 204);
    wait_for("the leader purges its log", || {
        let metrics = Request::get("/metrics").ask(quorum.http()).text();
        (!metrics.contains("yakt_raft_purged_index 0")).then_some(())
    });
    quorum.start_missing();
    quorum.snapshot_and_kill();
    quorum.start_missing();
    for id in [3, 2, 1] {
        quorum.lead(id);
        let snapshot = quorum.fetch(2, 0).snapshot;
        let log = quorum.log(from);
        assert!(log.starts_with(&before), "node {id}");
        assert!(quorum.log(from + 700).starts_with(&before[700..]), "node {id}, inside a command");
        assert_eq!(
            snapshot.epoch,
            log[usize::try_from(snapshot.end_offset - from - 1).expect("a place")].0
        );
    }
    let archived = |id| -> u64 {
        let file = |number| quorum.cluster.node(id).data.join(format!("yakt.records.{number}"));
        (0..5).map(|number| file(number).metadata().expect("a file").len()).sum()
    };
    assert!(archived(3) + 50 * LOG_ENTRIES_KEPT < archived(1), "node 3 had no gap");
}

#[test]
#[ignore = "tier 2"]
fn the_latest_100_mib_survive_a_restart_outside_of_backups() {
    // Each round writes a little more than 1 MiB.
    const ROUNDS: usize = 130;
    let mut quorum = Quorum::new(1, LONG_SESSION);
    let kafka = quorum.kafka();
    let edit = |number| ConfigEdit {
        name: format!("plugin.text{number}"),
        operation: 0,
        value: Some("x".repeat(29_128)),
    };
    let resources = vec![EditedResource {
        kind: resource::BROKER,
        name: String::new(),
        configs: (0..4).map(edit).collect(),
    }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let round = |_| {
        let start = quorum.fetch(1, 0).high_watermark;
        (0..9).for_each(|_| assert_eq!(call(kafka, &request).resources[0].error, 0));
        start
    };
    let starts: Vec<_> = (0..ROUNDS).map(round).collect();
    quorum.snapshot_and_kill();
    quorum.start_missing();
    for start in &starts[ROUNDS - 100..] {
        assert!(quorum.fetch(1, *start).records.is_some_and(|bytes| bytes.len() >= 1 << 20));
    }
    assert!(quorum.fetch(1, starts[0]).snapshot.end_offset > 0);
    let backup = Request::get("/cluster/backup").ask(quorum.http());
    assert!(backup.status == 200 && backup.body.len() < 1 << 20);
}

#[test]
#[ignore = "tier 2"]
fn health_names_a_running_broker_that_got_a_snapshot_until_it_registers_again() {
    let mut quorum = Quorum::new(1, LONG_SESSION);
    let beat = quorum.register(1, 1);
    quorum.snapshot_and_kill();
    for number in 0..5 {
        let file = quorum.cluster.node(1).data.join(format!("yakt.records.{number}"));
        std::fs::remove_file(file).expect("a file of the archive");
    }
    quorum.start_missing();
    let is_named = |quorum: &Quorum| {
        let health = Request::get("/describe_health").ask(quorum.http()).expect(200);
        health.to_string().contains("restart broker 1")
    };
    assert!(quorum.fetch(1, 0).snapshot.end_offset > 0 && !is_named(&quorum));
    assert!(quorum.fetch(1, beat.broker_epoch + 1).snapshot.end_offset > 0 && is_named(&quorum));
    quorum.snapshot_and_kill();
    quorum.start_missing();
    assert!(is_named(&quorum));
    let last = BrokerHeartbeatRequest { want_shut_down: true, ..beat };
    wait_for("the broker may stop", || call(quorum.kafka(), &last).should_shut_down.then_some(()));
    quorum.register(1, 2);
    assert!(!is_named(&quorum));
}

#[test]
#[ignore = "tier 2"]
fn heartbeats_without_fetches_raise_the_epoch_for_good() {
    let quorum = Quorum::new(3, LONG_SESSION);
    let beat = quorum.register(1, 1);
    let before = quorum.log(beat.broker_epoch);
    let raised = wait_for("a raised epoch", || {
        call(quorum.kafka(), &beat);
        Some(quorum.fetch(2, 0).leader.epoch).filter(|epoch| *epoch > 1 << 20)
    });
    create(quorum.http(), "later", 1);
    quorum.lead(quorum.cluster.follower().id);
    assert!(quorum.fetch(2, 0).leader.epoch > raised);
    let log = quorum.log(beat.broker_epoch);
    assert!(log.starts_with(&before) && log.last().is_some_and(|last| last.0 >= raised));
}

#[test]
#[ignore = "tier 2"]
fn a_dead_broker_is_fenced_although_no_leader_lasts_a_session() {
    let mut quorum = Quorum::new(3, 9_000);
    let living = quorum.register(1, 1);
    let from = quorum.register(2, 1).broker_epoch + 1;
    let fenced = (0..6).find_map(|_| {
        quorum.cluster.kill(quorum.cluster.leader());
        quorum.start_missing();
        within(Duration::from_secs(5), || {
            call(quorum.kafka(), &living);
            quorum.log(from).into_iter().find_map(|(_, record)| match record {
                LogRecord::RegisterBroker(it) if it.is_fenced => Some(it.broker_id),
                _ => None,
            })
        })
    });
    assert_eq!(fenced, Some(2));
}

#[test]
#[ignore = "tier 2"]
fn voters_keep_the_time_at_which_they_were_current() {
    let mut quorum = Quorum::new(3, LONG_SESSION);
    quorum.register(1, 1);
    let (http, kafka, is_done) = (quorum.http(), quorum.kafka(), AtomicBool::new(false));
    let times = || {
        let topic = QuorumTopic {
            name: METADATA_TOPIC.to_owned(),
            partitions: vec![PartitionIndex::default()],
        };
        let answer = call(kafka, &DescribeQuorumRequest { topics: vec![topic] });
        let partition = &answer.topics[0].partitions[0];
        assert_eq!([answer.message.as_deref(), partition.message.as_deref()], [Some(""); 2]);
        partition.voters.iter().map(|it| it.caught_up_ms.min(it.fetched_ms)).collect::<Vec<_>>()
    };
    let first = wait_for("all are current", || Some(times()).filter(|all| !all.contains(&-1)));
    std::thread::scope(|threads| {
        threads.spawn(|| {
            (0..300).for_each(|n| create(http, &format!("t{n}"), 1));
            is_done.store(true, Ordering::Relaxed);
        });
        wait_for("the writes end", || {
            assert!(!times().contains(&-1));
            is_done.load(Ordering::Relaxed).then_some(())
        });
    });
    let dead = quorum.cluster.follower().id;
    quorum.cluster.kill(dead);
    let place = usize::try_from(dead - 1).expect("a place");
    let last = wait_for("the dead voter falls behind", || {
        Some(times()).filter(|all| all.iter().filter(|it| **it > all[place] + 500).count() == 2)
    });
    assert!(last[place] > first[place]);
    assert!(quorum.cluster.nodes().iter().all(|node| !node.log().contains("with --kafka")));
}

//! A node that leads a cluster of one, with some metadata.

use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, Request, StatusCode};
use http_body_util::BodyExt as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tower::ServiceExt as _;
use yakt::env::rt;
use yakt::machine::Timestamp;
use yakt::metadata::{FeatureRange, LeaderChoice, RackId, SecurityProtocol, Uuid};
use yakt::node::{NodeOptions, REQUEST_DEADLINE, RunError};
use yakt_cluster::raft::config::RaftOptions;
use yakt_controller::service::Node;
use yakt_metadata::{
    Command, CreatePartition, CreateTopic, FEATURES, RegisterBroker, RegisterProducer, Session,
    UnregisterBroker,
};

use crate::recovery::disk::Disk;
use crate::recovery::env::DiskEnv;

/// Pause between two readiness checks. Time is virtual, so the pause costs nothing.
const PAUSE: Duration = Duration::from_millis(10);

/// Longest time that the node may take to start, in virtual time.
const START_LIMIT: Duration = Duration::from_secs(30);

/// Longest time that an answer may take, in virtual time. A poll waits up to 60 s for a change.
const ANSWER_LIMIT: Duration = Duration::from_secs(70);

/// Virtual time for which a stream of events is read. This is long enough for the events that
/// `/cluster/watch` and a filtered `/watch` send after 1 s.
const STREAM_TIME: Duration = Duration::from_secs(2);

/// Size of a log file in bytes. It is small, because the disk is in memory and each new file is
/// preallocated in full.
const LOG_FILE_BYTES: u64 = 64 << 10;

/// Number of brokers without a session. The last one is closed.
pub const BROKERS: u32 = 3;

/// The id of the broker with a session. This broker is already fenced, so a session timeout changes
/// nothing.
const SESSION_BROKER: u32 = 5;

/// The UUID of the broker or topic with this number. Broker 1 and the only topic have `…0001`.
pub fn uuid(number: u32) -> Uuid {
    Uuid::from_u128(u128::from(number))
}

/// The state of the log, which shows whether a request wrote anything.
#[derive(Clone, Debug, PartialEq)]
struct Mark {
    stamp: Timestamp,
    last_log_index: Option<u64>,
    snapshot_index: Option<u64>,
}

/// A node with a disk in memory. The time of its runtime advances only when all tasks wait.
pub struct Host {
    node: Node<DiskEnv>,
    running: JoinHandle<Result<(), RunError>>,
    router: Router,
    start: Mark,
    /// The last field, so that the runtime is dropped after the parts that use it.
    runtime: Runtime,
}

impl Host {
    /// Starts a node, and creates its metadata.
    pub fn start() -> Self {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .expect("a runtime");
        let disk = Disk::default();
        let life = disk.boot();
        let mut options = NodeOptions::new(1, "127.0.0.1:5010", "127.0.0.1:5011", "memory");
        options.raft = RaftOptions::DEFAULT.with_log_segment_bytes(LOG_FILE_BYTES);
        let node = Node::new(DiskEnv { disk, life }, options);
        // The router installs the controller, which must happen before the node runs.
        let router = yakt_controller::http::router(node.clone());
        let runs = node.clone();
        let running = runtime.spawn(async move { runs.run().await });
        runtime.block_on(async {
            let ready = async {
                while !node.is_ready() {
                    rt::sleep::<DiskEnv>(PAUSE).await;
                }
            };
            rt::timeout::<DiskEnv, _>(START_LIMIT, ready)
                .await
                .expect("a node that is alone becomes the leader");
            for change in contents() {
                let output = node.propose(&change.into(), None, REQUEST_DEADLINE).await;
                output.expect("it leads").expect("the contents are legal");
            }
        });
        let start = mark(&node);
        Self { node, running, router, start, runtime }
    }

    /// The answer to `request`. A stream of events is endless, so only its beginning is returned.
    ///
    /// # Panics
    ///
    /// When any other answer does not end in time.
    pub fn ask(&self, request: Request<Body>) -> (StatusCode, HeaderMap, Bytes) {
        let router = self.router.clone();
        let answer = async move {
            let (head, body) = router.oneshot(request).await.expect("infallible").into_parts();
            let is_stream =
                head.headers.get("content-type").is_some_and(|kind| kind == "text/event-stream");
            let body = if is_stream {
                first_events(body).await
            } else {
                body.collect().await.expect("the body is whole").to_bytes()
            };
            (head.status, head.headers, body)
        };
        let answer = self.runtime.block_on(rt::timeout::<DiskEnv, _>(ANSWER_LIMIT, answer));
        answer.expect("the answer ends in time")
    }

    /// The offset of a poller that knows all the metadata.
    pub(super) fn offset(&self) -> String {
        serde_json::to_string(&self.start.stamp).expect("a stamp is a number")
    }

    /// Panics if the node has stopped or broken an invariant.
    pub fn check(&self) {
        assert!(!self.running.is_finished(), "the node has stopped");
        if self.has_written() {
            let image = self.node.image().expect("it has started");
            image.state.check_invariants().expect("every invariant holds");
        }
    }

    /// Whether any request has written to the log.
    pub fn has_written(&self) -> bool {
        mark(&self.node) != self.start
    }
}

/// The bytes that a stream sends within [`STREAM_TIME`].
async fn first_events(mut body: Body) -> Bytes {
    let mut events = Vec::<u8>::new();
    let read = async {
        while let Some(frame) = body.frame().await {
            if let Ok(data) = frame.expect("the stream does not fail").into_data() {
                events.extend_from_slice(&data);
            }
        }
    };
    rt::timeout::<DiskEnv, _>(STREAM_TIME, read).await;
    events.into()
}

fn mark(node: &Node<DiskEnv>) -> Mark {
    let image = node.image().expect("it has started");
    let metrics = node.raft().expect("it has started").metrics();
    let metrics = metrics.borrow_watched();
    Mark {
        stamp: image.state.last_stamp(),
        last_log_index: metrics.last_log_index,
        snapshot_index: metrics.snapshot.as_ref().map(openraft::LogId::index),
    }
}

/// The metadata that every request finds:
///
/// - Brokers 1 and 2 are alive, 3 is closed, and 5 is fenced. Their broker epochs are 0 to 3.
/// - A topic has partitions 0 and 2 on brokers 1 and 2. Only partition 0 has its preferred leader.
/// - One producer id is issued.
fn contents() -> Vec<Command> {
    let broker = |number: u32| {
        Command::RegisterBroker(RegisterBroker {
            uuid: uuid(number),
            broker_id: number.try_into().expect("a legal id"),
            host: "host".parse().expect("a legal host"),
            port: "9092".parse().expect("a legal port"),
            security_protocol: SecurityProtocol::default(),
            rack_id: RackId::default(),
            session: (number == SESSION_BROKER).then(session),
        })
    };
    let partition = |id: u32, leader| {
        Command::CreatePartition(CreatePartition {
            topic: uuid(1),
            partition_id: id.try_into().expect("a legal id"),
            replicas: vec![uuid(1).into(), uuid(2).into()],
            isr: None,
            removing: Vec::new(),
            adding: Vec::new(),
            leader,
        })
    };
    let closed = UnregisterBroker { broker: uuid(BROKERS).into(), epoch: None };
    let mut changes: Vec<_> = (1..=BROKERS).chain([SESSION_BROKER]).map(broker).collect();
    changes.extend([
        Command::UnregisterBroker(closed),
        Command::CreateTopic(CreateTopic::empty(uuid(1), "topic".parse().expect("a legal name"))),
        partition(0, LeaderChoice::Preferred),
        partition(2, LeaderChoice::Broker(uuid(2).into())),
        Command::RegisterProducer(RegisterProducer { broker: uuid(1).into(), producer_id: None }),
    ]);
    changes
}

/// The session of a broker that supports every level of every feature.
fn session() -> Session {
    let features = FEATURES.iter().map(|feature| {
        let range = FeatureRange::new(feature.level_min, feature.level_max).expect("a legal range");
        (feature.name.parse().expect("a legal name"), range)
    });
    Session {
        timeout: 9_000_u32.try_into().expect("a legal timeout"),
        listeners: Vec::new(),
        log_dirs: vec![uuid(100)],
        features: features.collect(),
        replaces: None,
    }
}

//! A node that leads a cluster of one in Kafka mode, with two active brokers and a topic.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Mutex, mpsc};
use yakt::access::Secret;
use yakt::env::rt;
use yakt::metadata::Uuid;
use yakt::node::NodeOptions;
use yakt_cluster::raft::config::RaftOptions;
use yakt_controller::kafka::protocol::batch::Batch;
use yakt_controller::kafka::protocol::{Request, decode_response};
use yakt_controller::kafka::{self, KafkaOptions};
use yakt_controller::service::Node;

use super::requests::{self, CLUSTER_ID};
use crate::recovery::disk::Disk;
use crate::recovery::env::{DiskEnv, Door};

/// The virtual time in which the node starts and turns Kafka mode on.
const START_TIME: Duration = Duration::from_secs(3);

/// Longest time that an answer may take, in virtual time. A fetch waits up to 5 s.
const ANSWER_LIMIT: Duration = Duration::from_mins(1);

/// The size of a log file and of a connection's buffer. Both are in memory.
const BUFFER_BYTES: u16 = u16::MAX;

/// The longest session timeout, so that waiting fetches seldom let a broker expire.
const SESSION_MILLIS: u32 = 3_600_000;

pub(super) struct Host {
    pub(super) topic: Uuid,
    /// The broker epoch of broker 1.
    pub(super) epoch: i64,
    node: Node<DiskEnv>,
    door: mpsc::Sender<DuplexStream>,
    /// The last field, so that the runtime is dropped after the parts that use it.
    runtime: Runtime,
}

fn listener_options() -> KafkaOptions {
    let mut options = KafkaOptions::new("127.0.0.1:5012");
    options.authorizes = Some(true);
    options.authorizer.super_users.insert("User:ANONYMOUS".to_owned());
    options.token_secret = Some(Secret::new("the key of the tokens".to_owned()));
    options.cluster_id = CLUSTER_ID.parse().ok();
    options.session_timeout = SESSION_MILLIS.try_into().expect("a legal timeout");
    options
}

impl Host {
    pub(super) fn start() -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let (runtime, disk) = (runtime.expect("a runtime"), Disk::default());
        let mut options = NodeOptions::new(1, "127.0.0.1:5010", "127.0.0.1:5011", "memory");
        options.raft = RaftOptions::DEFAULT.with_log_segment_bytes(u64::from(BUFFER_BYTES) + 1);
        let node = Node::new(DiskEnv { life: disk.boot(), disk }, options);
        let (door, arrivals) = mpsc::channel(1);
        let brokers = Door(Some(Mutex::new(arrivals)));
        runtime.spawn(kafka::run(node.clone(), Door::default(), brokers, listener_options()));
        runtime.block_on(async { rt::sleep::<DiskEnv>(START_TIME).await });
        let mut host = Self { topic: Uuid::nil(), epoch: 0, node, door, runtime };
        for id in [2, 1] {
            host.epoch = host.call(&requests::registration(id)).broker_epoch;
            assert!(!host.call(&requests::heartbeat(id, host.epoch)).is_fenced);
        }
        host.topic = host.call(&requests::creation("orders")).topics[0].id;
        assert!(!host.topic.is_nil(), "the topic is refused");
        host
    }

    /// The answer to `frame` on a new connection. `None` if the node closes that connection.
    pub(super) fn ask(&self, frame: &[u8]) -> Option<Vec<u8>> {
        let (mut own, other) = tokio::io::duplex(BUFFER_BYTES.into());
        let exchange = async {
            self.door.send(other).await.expect("the node runs");
            own.write_u32(frame.len().try_into().map_err(io::Error::other)?).await?;
            own.write_all(frame).await?;
            let mut answer = vec![0; own.read_u32().await? as usize];
            own.read_exact(&mut answer).await.map(|_| answer)
        };
        let answer = self.runtime.block_on(rt::timeout::<DiskEnv, _>(ANSWER_LIMIT, exchange));
        answer.expect("the answer ends in time").ok()
    }

    fn call<R: Request>(&self, request: &R) -> R::Response {
        let answer = self.ask(&requests::frame(request)).expect("an answer");
        decode_response::<R>(&answer, *R::API.versions.end()).expect("a well-formed answer").1
    }

    pub(super) fn next_offset(&self) -> i64 {
        self.node.image().expect("it has started").state.next_offset().get().cast_signed()
    }

    /// Checks the state, and reads the records from `offset` on as a broker does.
    pub(super) fn check_since(&self, offset: i64) {
        let state = self.node.image().expect("it has started");
        state.state.check_invariants().expect("every invariant holds");
        let fetch = |epoch| self.call(&requests::fetch(offset, epoch)).topics.remove(0).partitions;
        let fetched = fetch(fetch(0)[0].leader.epoch).remove(0);
        let batches = Batch::read_all(fetched.records.as_deref().unwrap_or_default());
        let first = batches.expect("a broker can read the records").first().map(|it| it.offset);
        assert_eq!(first, Some(offset), "{fetched:?}");
    }
}

//! A scripted voter of Kafka. It is also the listener of broker 1, and sends its heartbeats.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{sleep, spawn};
use std::time::Duration;

use yakt::metadata::Uuid;
use yakt_controller::kafka::protocol::batch::{Batch, BatchWriter};
use yakt_controller::kafka::protocol::records::{
    FeatureLevelRecord, LogRecord, RegisterBrokerRecord, SnapshotFooterRecord, SnapshotHeaderRecord,
};
use yakt_controller::kafka::protocol::{
    Header, METADATA_TOPIC_ID, Request, admin, brokers, code, decode_response, election,
    encode_request, quorum,
};

pub(super) const ID: i32 = 100;

/// The wait of a fetch without records.
const IDLE: Duration = Duration::from_millis(100);

/// The state of the voter, which a test may change.
#[derive(Default)]
pub(super) struct Script {
    /// The lines of its file. `None` denies `DescribeConfigs`.
    pub(super) file: Option<String>,
    pub(super) is_down: bool,
    /// The error of `DescribeQuorum`.
    pub(super) quorum_error: i16,
    /// Whether it fetches nothing from a node.
    pub(super) is_idle: bool,
    /// Further voters, which have never fetched.
    pub(super) dead: Vec<i32>,
    /// The number of records that the broker lacks.
    pub(super) broker_lag: i64,
    /// Its own level of `metadata.version`.
    pub(super) level: i16,
    pub(super) leader: quorum::Leader,
    /// The keys of all requests.
    pub(super) asked: std::collections::BTreeSet<i16>,
    port: u16,
    leader_port: u16,
    leader_host: String,
    /// The number of the leader's endpoints that it holds, and that its log gives a voter.
    endpoints: usize,
    sealed_endpoints: usize,
    /// The last epoch and the end of its log.
    position: (i32, i64),
}

pub(super) struct Voter {
    pub(super) addr: SocketAddr,
    script: Arc<Mutex<Script>>,
}

fn receive(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let mut size = [0; 4];
    stream.read_exact(&mut size).ok()?;
    let mut frame = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut frame).ok().map(|()| frame)
}

fn send(stream: &mut TcpStream, frame: &[u8]) -> Option<()> {
    stream.write_all(&[&u32::try_from(frame.len()).ok()?.to_be_bytes(), frame].concat()).ok()
}

fn reply<R: Request>(frame: &[u8], answer: impl FnOnce(R) -> R::Response) -> Option<Vec<u8>> {
    let ((header, rest), mut bytes) = (Header::read(frame).ok()?, Vec::new());
    header.respond::<R>(&answer(header.body(rest).ok()?), &mut bytes);
    Some(bytes)
}

impl Voter {
    pub(super) fn start(file: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let addr = listener.local_addr().expect("an address");
        let mut script = Script {
            file: Some(file.into()),
            port: addr.port(),
            position: (1, 2),
            level: 25,
            ..Script::default()
        };
        script.lead(1);
        let script = Arc::new(Mutex::new(script));
        let (served, observed) = (Arc::clone(&script), Arc::clone(&script));
        spawn(move || {
            for stream in listener.incoming().flatten() {
                let script = Arc::clone(&served);
                spawn(move || serve(stream, &script));
            }
        });
        spawn(move || {
            loop {
                observe(&observed);
                sleep(IDLE);
            }
        });
        Self { addr, script }
    }

    pub(super) fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().expect("no panic")
    }
}

impl Drop for Voter {
    /// Another test may get the ports of the nodes.
    fn drop(&mut self) {
        if let Ok(mut script) = self.script.lock() {
            script.is_down = true;
        }
    }
}

fn serve(mut stream: TcpStream, script: &Mutex<Script>) -> Option<()> {
    loop {
        let frame = receive(&mut stream)?;
        let (header, rest) = Header::read(&frame).ok()?;
        if header.key == 1 && header.body::<quorum::FetchRequest>(rest).ok()?.max_wait_ms > 1 {
            sleep(IDLE);
        }
        let mut script = script.lock().ok().filter(|it| !it.is_down)?;
        script.asked.insert(header.key);
        send(&mut stream, &script.answer(header.key, &frame)?)?;
    }
}

/// Fetches once from the node that leads. A record that makes this controller a voter elects it.
fn observe(script: &Mutex<Script>) -> Option<()> {
    let now = script.lock().ok().filter(|it| it.leader.id > ID && !it.is_down && !it.is_idle)?;
    let ((last_epoch, offset), leader_epoch, port) =
        (now.position, now.leader.epoch, now.leader_port);
    drop(now);
    let asked = quorum::FetchPartition {
        leader_epoch,
        offset,
        last_epoch,
        max_bytes: 1 << 20,
        directory: Uuid::max(),
        ..Default::default()
    };
    let request = quorum::FetchRequest {
        replica: quorum::ReplicaState { id: ID, epoch: -1 },
        topics: vec![quorum::FetchTopic { id: METADATA_TOPIC_ID, partitions: vec![asked] }],
        ..Default::default()
    };
    let stream = &mut TcpStream::connect(("127.0.0.1", port)).ok()?;
    send(stream, &encode_request(&request, 17, 0))?;
    let mut answer = decode_response::<quorum::FetchRequest>(&receive(stream)?, 17).ok()?.1;
    let beat = brokers::BrokerHeartbeatRequest {
        broker_id: 1,
        broker_epoch: 1,
        last_offset: offset - 1,
        ..Default::default()
    };
    send(stream, &encode_request(&beat, 1, 1)).and_then(|()| receive(stream))?;
    let mut script = script.lock().ok()?;
    for batch in Batch::read_all(&answer.topics.pop()?.partitions.pop()?.records?).ok()? {
        script.position = (batch.epoch, batch.offset + i64::try_from(batch.records.len()).ok()?);
        if let LogRecord::Voters(it) = batch.records.last()? {
            script.sealed_endpoints = it.voters[0].endpoints.len();
            if it.voters[0].id == ID {
                script.lead(leader_epoch + 1);
            }
        }
    }
    Some(())
}

impl Script {
    pub(super) const fn lead(&mut self, epoch: i32) {
        (self.leader, self.leader_port) = (quorum::Leader { id: ID, epoch }, self.port);
    }

    fn answer(&mut self, key: i16, frame: &[u8]) -> Option<Vec<u8>> {
        match key {
            1 => reply(frame, |it: quorum::FetchRequest| self.fetch(&it.topics[0].partitions[0])),
            18 => reply(frame, |_: quorum::ApiVersionsRequest| {
                let (name, max) = ("metadata.version".into(), self.level);
                let finalized = vec![quorum::FinalizedFeature { name, max, min: max }];
                quorum::ApiVersionsResponse { finalized, ..Default::default() }
            }),
            32 => reply(frame, |_: admin::DescribeConfigsRequest| self.configs()),
            52 => reply(frame, |it: election::VoteRequest| {
                let leader_epoch = it.topics[0].partitions[0].epoch;
                let is_granted = leader_epoch > self.leader.epoch;
                if is_granted {
                    self.leader = quorum::Leader { id: -1, epoch: leader_epoch };
                }
                let partitions =
                    vec![election::Voted { leader_epoch, is_granted, ..Default::default() }];
                election::VoteResponse {
                    topics: vec![election::VotedTopic { name: String::new(), partitions }],
                    ..Default::default()
                }
            }),
            53 => reply(frame, |it: election::BeginQuorumEpochRequest| {
                let election::Begin { leader_id: id, leader_epoch: epoch, .. } =
                    it.topics[0].partitions[0];
                let named = it.endpoints.iter().find(|it| it.name == "CONTROLLER");
                let (count, port) = named
                    .map_or((self.sealed_endpoints, self.leader_port), |own| {
                        (it.endpoints.len(), own.port)
                    });
                let leader = quorum::Leader { id, epoch };
                if epoch >= self.leader.epoch {
                    // Kafka exits when it hears of two leaders of one epoch.
                    self.is_down |=
                        epoch == self.leader.epoch && ![-1, id].contains(&self.leader.id);
                    if leader != self.leader || count > self.endpoints {
                        if let Some(own) = named {
                            self.leader_host.clone_from(&own.host);
                        }
                        (self.leader, self.leader_port, self.endpoints) = (leader, port, count);
                    }
                }
                let partitions = vec![election::Begun {
                    leader_id: self.leader.id,
                    leader_epoch: self.leader.epoch,
                    ..Default::default()
                }];
                election::BeginQuorumEpochResponse {
                    topics: vec![election::BegunTopic { name: String::new(), partitions }],
                    endpoints: vec![quorum::NodeEndpoint {
                        id: self.leader.id,
                        host: self.leader_host.clone(),
                        port: self.leader_port,
                    }],
                    ..Default::default()
                }
            }),
            55 => reply(frame, |_: quorum::DescribeQuorumRequest| self.quorum()),
            59 => reply(frame, |_: quorum::FetchSnapshotRequest| self.snapshot()),
            60 => reply(frame, |_: quorum::DescribeClusterRequest| {
                quorum::DescribeClusterResponse { cluster_id: "old".into(), ..Default::default() }
            }),
            _ => None,
        }
    }

    fn snapshot(&self) -> quorum::FetchSnapshotResponse {
        let listener = brokers::BrokerListener {
            name: "PLAINTEXT".into(),
            host: "127.0.0.1".into(),
            port: self.port,
            protocol: 0,
        };
        let broker = RegisterBrokerRecord {
            broker_id: 1,
            broker_epoch: 1,
            incarnation: Uuid::max(),
            listeners: vec![listener],
            log_dirs: vec![Uuid::max()],
            ..Default::default()
        };
        let mut writer = BatchWriter::new(0, 1);
        writer.push(&LogRecord::SnapshotHeader(SnapshotHeaderRecord::default()), 0);
        writer.push(
            &LogRecord::FeatureLevel(FeatureLevelRecord {
                name: "metadata.version".into(),
                level: 25,
            }),
            0,
        );
        writer.push(&LogRecord::RegisterBroker(broker), 0);
        writer.push(&LogRecord::SnapshotFooter(SnapshotFooterRecord::default()), 0);
        let bytes = writer.finish();
        let size = bytes.len().try_into().expect("a small snapshot");
        let partitions = vec![quorum::Chunk { size, bytes: bytes.into(), ..Default::default() }];
        quorum::FetchSnapshotResponse {
            topics: vec![quorum::ChunkTopic { name: String::new(), partitions }],
            ..Default::default()
        }
    }

    fn fetch(&self, asked: &quorum::FetchPartition) -> quorum::FetchResponse {
        let serves = self.leader == quorum::Leader { id: ID, epoch: asked.leader_epoch };
        let partition = quorum::FetchedPartition {
            error: if serves { code::NONE } else { code::FENCED_LEADER_EPOCH },
            leader: self.leader.clone(),
            high_watermark: self.position.1,
            snapshot: if serves && asked.offset == 0 {
                quorum::SnapshotId { end_offset: 2, epoch: 1 }
            } else {
                quorum::SnapshotId::default()
            },
            ..Default::default()
        };
        let leader = quorum::BrokerEndpoint {
            id: self.leader.id,
            host: "127.0.0.1".into(),
            port: self.leader_port.into(),
            rack: None,
        };
        quorum::FetchResponse {
            topics: vec![quorum::FetchedTopic {
                id: METADATA_TOPIC_ID,
                partitions: vec![partition],
            }],
            endpoints: Vec::from_iter((leader.id >= 0).then_some(leader)),
            ..Default::default()
        }
    }

    fn quorum(&self) -> quorum::DescribeQuorumResponse {
        let ids = || [ID].into_iter().chain(self.dead.clone());
        let voter = |id| quorum::QuorumReplica {
            id,
            fetched_ms: if id == ID { 60_000 } else { -1 },
            ..Default::default()
        };
        let endpoint = quorum::Endpoint {
            name: "CONTROLLER".into(),
            host: "127.0.0.1".into(),
            port: self.port,
        };
        let described = quorum::Quorum {
            leader_id: self.leader.id,
            leader_epoch: self.leader.epoch,
            voters: ids().map(voter).collect(),
            observers: vec![quorum::QuorumReplica {
                id: 1,
                end_offset: self.position.1 - self.broker_lag,
                ..Default::default()
            }],
            ..Default::default()
        };
        quorum::DescribeQuorumResponse {
            error: self.quorum_error,
            topics: vec![quorum::DescribedTopic {
                name: String::new(),
                partitions: vec![described],
            }],
            nodes: ids()
                .map(|id| quorum::QuorumNode { id, listeners: vec![endpoint.clone()] })
                .collect(),
            ..Default::default()
        }
    }

    /// As in Kafka, the values of secrets and of the authorizer's settings are hidden.
    fn configs(&self) -> admin::DescribeConfigsResponse {
        let lines = self.file.iter().flat_map(|it| it.lines()).filter_map(|it| it.split_once('='));
        let configs = lines.map(|(name, value)| {
            let is_secret = ["super.", "allow.", "secret"].iter().any(|it| name.contains(it));
            admin::DescribedConfig {
                name: name.into(),
                value: (!is_secret).then(|| value.into()),
                is_secret,
                source: 4,
                ..Default::default()
            }
        });
        let error =
            if self.file.is_some() { code::NONE } else { code::CLUSTER_AUTHORIZATION_FAILED };
        let resources = vec![admin::DescribedResource {
            error,
            configs: configs.collect(),
            ..Default::default()
        }];
        admin::DescribeConfigsResponse { throttle_ms: 0, resources }
    }
}

//! Kafka's folders: `yakt kafka import`, `yakt kafka export` and `yakt inspect`.
//!
//! `written/` has log directories of real controllers, after `populate` of `tests/kafka/kraft.py`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use yakt::metadata::Uuid;
use yakt_controller::kafka::protocol::METADATA_TOPIC_ID;
use yakt_controller::kafka::protocol::batch::{Batch, BatchWriter};
use yakt_controller::kafka::protocol::brokers::BrokerListener;
use yakt_controller::kafka::protocol::quorum::{
    FetchPartition, FetchRequest, FetchTopic, FetchedPartition, ReplicaState,
};
use yakt_controller::kafka::protocol::records::{self, LogRecord};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
use crate::kafka_client::{call, listener};
use crate::{procedure, scratch_dir, yakt};

mod bad_input;
mod export;
mod import;

const INNER: &str = "__cluster_metadata-0";
const FIRST_LOG: &str = "00000000000000000000.log";
const META: &str = "../meta.properties";

/// "Zoë's cluster", as Java writes it.
const CLUSTER_ID: &str = r"Zo\u00EB's cluster";

/// The epoch of the first records of a [`Folder`].
const EPOCH: i32 = 7;

/// A directory for folders, and room for two nodes.
struct Site(Cluster);

impl Site {
    fn new() -> Self {
        Self(Cluster::plan(yakt(), scratch_dir(), 2))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.directory.path().join(name)
    }

    /// Calls `run` with the words of `line`. A command that can ask a cluster asks node 1.
    fn with_words<T>(&self, line: &str, run: impl FnOnce(&[&str]) -> T) -> T {
        let addr = format!("--addr={}", self.0.node(1).http);
        let is_local = line.starts_with("inspect") || line.starts_with("restore");
        run(&line.split(' ').chain((!is_local).then_some(&*addr)).collect::<Vec<_>>())
    }

    fn run(&self, line: &str) -> String {
        self.with_words(line, |words| procedure::succeeds(&self.0, words))
    }

    fn says(&self, line: &str, expected: &str) {
        let said = self.run(line);
        assert!(said.contains(expected), "{line}: {said}");
    }

    fn refuses(&self, line: &str, expected: &str) {
        self.with_words(line, |words| procedure::refuses(&self.0, words, expected));
    }

    fn inspect(&self, name: &str) -> Value {
        procedure::inspect(&self.0, name)
    }

    fn get(&self, path: &str) -> Value {
        Request::get(path).ask(self.0.node(1).http).expect(200)
    }

    fn start(&mut self, id: u64) {
        let mut command = self.0.command(id);
        command.arg(format!("--kafka={}", listener(self.0.node(id))));
        self.0.run(id, command);
        self.0.wait_until_ready(id);
        wait_for("the node is a controller", || {
            self.get("/describe_kafka")["controllers"]
                .as_array()?
                .iter()
                .any(|it| it["node"] == id)
                .then_some(())
        });
    }

    /// Starts node 1 on an import of `sources`.
    fn rescue(&mut self, sources: &str) {
        self.run(&format!("kafka import {sources} --data node-1 --session-timeout 3600000"));
        self.start(1);
    }

    /// The answer of node 1 to broker 1, whose log ends at this position.
    fn fetch(&self, last_epoch: i32, offset: i64) -> FetchedPartition {
        let ask = |leader_epoch| {
            let partitions =
                vec![FetchPartition { leader_epoch, offset, last_epoch, ..Default::default() }];
            let topics = vec![FetchTopic { id: METADATA_TOPIC_ID, partitions }];
            let request = FetchRequest {
                topics,
                replica: ReplicaState { id: 1, epoch: -1 },
                ..Default::default()
            };
            call(listener(self.0.node(1)), &request).topics.remove(0).partitions.remove(0)
        };
        ask(ask(last_epoch).leader.epoch)
    }

    /// A log directory of broker 1, with a log of [`contents`].
    fn folder(&self, name: &str) -> Folder {
        let mut folder = Folder { inner: self.path(name).join(INNER), end: 0 };
        fs::create_dir_all(&folder.inner).expect("a directory");
        folder.write(META, format!("#comment\nversion=1\nnode.id=1\ncluster.id={CLUSTER_ID}\n"));
        folder.write(FIRST_LOG, "");
        for records in contents().chunks(2) {
            folder.append(EPOCH, records);
        }
        folder
    }

    /// A log directory of `broker`, in a cluster that also has the brokers 2 and 3.
    fn folder_of(&self, broker: i32, name: &str) -> Folder {
        let mut folder = self.folder(name);
        folder.write(META, format!("version=1\nnode.id={broker}\ncluster.id={CLUSTER_ID}\n"));
        folder.append(EPOCH, &[registration(2, 6), registration(3, 7)]);
        folder
    }

    /// The name of the checkpoint in the log directory `name`, and its records.
    fn checkpoint(&self, name: &str) -> (String, Vec<LogRecord>) {
        let (path, bytes) = files(&self.path(name).join(INNER)).pop_first().expect("a checkpoint");
        let batches = Batch::read_all(&bytes).expect("batches");
        (path.display().to_string(), batches.into_iter().flat_map(|it| it.records).collect())
    }
}

struct Folder {
    inner: PathBuf,
    end: i64,
}

impl Folder {
    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::write(self.inner.join(name), bytes).expect("a file");
    }

    fn edit(&self, name: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = fs::read(self.inner.join(name)).expect("a file");
        change(&mut bytes);
        self.write(name, bytes);
    }

    fn append(&mut self, epoch: i32, records: &[LogRecord]) {
        self.edit(FIRST_LOG, |log| log.extend(batch(self.end, epoch, records)));
        self.end += i64::try_from(records.len()).expect("a count");
    }

    /// Writes a checkpoint, and returns its name.
    fn snapshot(&self, end: i64, epoch: i32, records: &[LogRecord]) -> String {
        let header = [LogRecord::SnapshotHeader(records::SnapshotHeaderRecord::default())];
        let footer = [LogRecord::SnapshotFooter(records::SnapshotFooterRecord::default())];
        let name = format!("{end:020}-{epoch:010}.checkpoint");
        self.write(&name, batch(0, epoch, &[&header, records, &footer].concat()));
        name
    }
}

fn batch(offset: i64, epoch: i32, records: &[LogRecord]) -> Vec<u8> {
    let mut writer = BatchWriter::new(offset, epoch);
    for record in records {
        writer.push(record, 1_700_000_000_000);
    }
    writer.finish()
}

fn listeners(name: &str) -> Vec<BrokerListener> {
    vec![BrokerListener {
        name: name.to_owned(),
        host: "broker.invalid".to_owned(),
        port: 9092,
        protocol: 0,
    }]
}

fn level(level: i16) -> LogRecord {
    LogRecord::FeatureLevel(records::FeatureLevelRecord {
        name: "metadata.version".to_owned(),
        level,
    })
}

/// Six records: a level, broker 1 with the epoch 1, producer ids, a password, and the topic `orders`.
fn contents() -> Vec<LogRecord> {
    let ids = records::ProducerIdsRecord { broker_id: 1, broker_epoch: 1, next_id: 5_000 };
    let head = [level(25), registration(1, 1), LogRecord::ProducerIds(ids), password("1")];
    [&head[..], &topic("orders")].concat()
}

fn registration(broker_id: i32, broker_epoch: i64) -> LogRecord {
    LogRecord::RegisterBroker(records::RegisterBrokerRecord {
        broker_id,
        broker_epoch,
        incarnation: Uuid::from_u128(broker_id.unsigned_abs().into()),
        listeners: listeners("MAIN"),
        ..Default::default()
    })
}

fn password(broker: &str) -> LogRecord {
    let (name, value) =
        ("listener.name.main.ssl.key.password".to_owned(), Some("key-secret".to_owned()));
    LogRecord::Config(records::ConfigRecord { kind: 4, resource: broker.to_owned(), name, value })
}

fn topic(name: &str) -> [LogRecord; 2] {
    let id = Uuid::from_slice(format!("{name:16}").as_bytes()).expect("a short name");
    let partition = records::PartitionRecord {
        topic: id,
        replicas: vec![1],
        isr: vec![1],
        leader: 1,
        directories: vec![Uuid::nil()],
        ..Default::default()
    };
    [
        LogRecord::Topic(records::TopicRecord { name: name.to_owned(), id }),
        LogRecord::Partition(partition),
    ]
}

/// All files below `dir`, by their paths from there.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(dir).expect("a directory") {
        let name = PathBuf::from(entry.expect("an entry").file_name());
        let path = dir.join(&name);
        if path.is_dir() {
            all.extend(files(&path).into_iter().map(|(inner, bytes)| (name.join(inner), bytes)));
        } else {
            all.insert(name, fs::read(path).expect("a file"));
        }
    }
    all
}

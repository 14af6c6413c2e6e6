//! Tests of the way from Kafka's bytes into the state, and back to a reader, without a node.

use bytes::Bytes;
use yakt_base::codec::{Parts, encode_versioned};
use yakt_base::machine::{Machine, Snapshot, Timestamp};
use yakt_cluster::env::TokioEnv;
use yakt_metadata::{
    Claim, Command, Inherited, KafkaVoter, Position, State, Submission, Succession, Switch,
    TransferPiece, Uuid,
};

use super::parse::Parser;
use super::pending::{Pending, SnapshotReader};
use super::steps::Packer;
use crate::kafka::number::long;
use crate::kafka::options::KafkaOptions;
use crate::kafka::protocol::batch::{Batch, BatchWriter, EncodedRecord};
use crate::kafka::protocol::brokers::BrokerListener;
use crate::kafka::protocol::records::{self, LogRecord};
use crate::kafka::snapshots;
use crate::kafka::{encoder, render};

mod arrivals;
mod inheriting;
mod phases;
mod salvaging;
mod secrets;
mod spellings;
mod users;

const TOPIC: Uuid = Uuid::from_u128(500);

fn parser() -> Parser {
    Parser::new(&KafkaOptions::new(""))
}

fn level(name: &str, level: i16) -> LogRecord {
    LogRecord::FeatureLevel(records::FeatureLevelRecord { name: name.into(), level })
}

fn directory(broker: i32) -> Uuid {
    Uuid::from_u64_pair(7, broker.unsigned_abs().into())
}

fn broker(broker_id: i32, broker_epoch: i64) -> LogRecord {
    LogRecord::RegisterBroker(records::RegisterBrokerRecord {
        broker_id,
        broker_epoch,
        incarnation: Uuid::from_u64_pair(8, broker_epoch.unsigned_abs()),
        listeners: vec![BrokerListener {
            name: "A".into(),
            host: "h".into(),
            port: 1,
            protocol: 0,
        }],
        log_dirs: vec![directory(broker_id)],
        ..Default::default()
    })
}

fn fence(broker_id: i32, fenced: i8) -> LogRecord {
    LogRecord::BrokerChange(records::BrokerChangeRecord { broker_id, fenced, ..Default::default() })
}

fn topic(name: &str, id: Uuid) -> LogRecord {
    LogRecord::Topic(records::TopicRecord { name: name.into(), id })
}

fn partition(replicas: &[i32]) -> records::PartitionRecord {
    records::PartitionRecord {
        topic: TOPIC,
        replicas: replicas.into(),
        isr: replicas.into(),
        leader: replicas[0],
        directories: replicas.iter().copied().map(directory).collect(),
        ..Default::default()
    }
}

fn change(edit: impl FnOnce(&mut records::PartitionChangeRecord)) -> LogRecord {
    let mut record = records::PartitionChangeRecord { topic: TOPIC, ..Default::default() };
    edit(&mut record);
    LogRecord::PartitionChange(record)
}

fn config(kind: i8, resource: &str, name: &str, value: &str) -> LogRecord {
    LogRecord::Config(records::ConfigRecord {
        kind,
        resource: resource.into(),
        name: name.into(),
        value: Some(value.into()),
    })
}

fn no_op() -> LogRecord {
    LogRecord::NoOp(records::NoOpRecord {})
}

fn voters() -> Vec<KafkaVoter> {
    let own = KafkaOptions::new("old:9093").controller(1).unwrap();
    vec![parser().voter(0, Uuid::nil(), &[render::endpoint(&own)]).unwrap()]
}

/// A state, and the records that its leader has fetched.
struct Shadow {
    state: State,
    pending: Pending,
    clock: u64,
}

impl Shadow {
    /// Brokers 1 to 3, and one partition on all of them, in six records of epoch 1.
    fn new() -> Self {
        let mut this = Self {
            state: State::new(),
            pending: Pending::new(parser(), Position::default()),
            clock: 1_000_000,
        };
        this.step(Switch::Shadow).unwrap();
        this.run(&Command::Announce(KafkaOptions::new("h:1").controller(1).unwrap())).unwrap();
        this.step(Switch::Meet {
            cluster_id: "c".into(),
            voters: voters(),
            leader: (voters()[0].id, 1),
        })
        .unwrap();
        this.commit(&[
            level("metadata.version", 30),
            broker(1, 1),
            broker(2, 2),
            broker(3, 3),
            topic("t", TOPIC),
            LogRecord::Partition(partition(&[1, 2, 3])),
        ])
        .unwrap();
        this
    }

    fn own(&self) -> &Succession {
        &self.state.kafka().unwrap().succession
    }

    fn tick(&mut self) -> Timestamp {
        self.clock += 1;
        Timestamp::from_micros(self.clock)
    }

    fn run(&mut self, change: &Command) -> Result<(), String> {
        self.submit(&change.clone().into())
    }

    /// Applies a command, and checks that a node could restart from the state.
    fn submit(&mut self, change: &Submission) -> Result<(), String> {
        let (now, before) = (self.tick(), encode_versioned(&self.state.written()));
        let outcome = self.state.apply(now, change);
        self.state.check_invariants(now).unwrap();
        let after = encode_versioned(&self.state.written());
        let read = State::read(&mut Parts::of(&after).unwrap(), now).unwrap();
        assert!(encode_versioned(&read.written()) == after && (outcome.is_ok() || before == after));
        outcome.map(drop).map_err(|rejection| rejection.message)
    }

    fn step(&mut self, step: Switch) -> Result<(), String> {
        self.run(&Command::Switch {
            turn: self.state.kafka().map_or(0, |it| it.succession.turn),
            step,
        })
    }

    fn deliver(
        &mut self,
        records: Vec<Inherited>,
        step: impl FnOnce(TransferPiece) -> Switch,
    ) -> Result<(), String> {
        let mut packer = Packer::new::<TokioEnv>().with(records).unwrap();
        packer.take_full().into_iter().try_for_each(|it| self.step(Switch::Receive(it)))?;
        self.step(step(packer.close()))
    }

    fn bytes(&self, epoch: i32, records: &[LogRecord]) -> Bytes {
        let mut writer = BatchWriter::new(long(self.pending.end().end), epoch);
        for record in records {
            writer.push(record, 0);
        }
        writer.finish().into()
    }

    fn fetch(&mut self, epoch: i32, records: &[LogRecord]) {
        self.pending.extend(self.bytes(epoch, records)).unwrap();
    }

    fn store(&mut self, high_watermark: u64) -> Result<(), String> {
        let (from, records) = (self.pending.start(), self.pending.take(high_watermark));
        let stored =
            self.deliver(records, |transfer| Switch::Inherit { from, snapshot: None, transfer });
        stored.inspect_err(|_| self.pending = Pending::new(parser(), from))
    }

    fn commit(&mut self, records: &[LogRecord]) -> Result<(), String> {
        self.fetch(1, records);
        self.store(u64::MAX)
    }

    fn load(&mut self, other: &State) -> Result<(), String> {
        let (mut reader, mut records) = (SnapshotReader::new(parser()), Vec::new());
        for chunk in snapshots::encode(other, 1).chunks(100) {
            reader.feed(Bytes::copy_from_slice(chunk), |it| {
                records.push(it);
                Ok(())
            })?;
        }
        reader.finish()?;
        let (from, snapshot) = (self.state.kafka_position(), Some(other.kafka_position()));
        self.deliver(records, |transfer| Switch::Inherit { from, snapshot, transfer })
    }

    fn seal(&mut self, epoch: i32) -> Result<(), String> {
        let (from, claim) = (self.pending.start(), Claim { epoch, node: 1 });
        let pending = std::mem::replace(&mut self.pending, Pending::new(parser(), from));
        let seal =
            EncodedRecord::of(&LogRecord::LeaderChange(records::LeaderChangeRecord::default()));
        self.deliver(pending.sealed(epoch, [vec![seal]]), |transfer| Switch::Seal {
            from,
            claim,
            transfer,
        })?;
        self.pending = Pending::new(parser(), self.own().tail.as_ref().unwrap().end);
        Ok(())
    }

    fn take_over(&mut self) {
        self.lead();
        self.arrive();
    }

    fn arrive(&mut self) {
        for id in self.state.absent_brokers().collect::<Vec<_>>() {
            self.step(Switch::Arrive(id)).unwrap();
        }
    }

    /// Takes over. No broker has arrived yet.
    fn lead(&mut self) {
        self.step(Switch::Stand)
            .and_then(|()| self.seal(9))
            .and_then(|()| self.step(Switch::Lead))
            .unwrap();
    }

    fn activate(&mut self, version: u32) {
        let now = self.tick();
        self.state.upgrade_to(now, version);
        self.state.check_invariants(now).unwrap();
    }

    fn restore(&mut self) {
        let now = self.tick();
        self.state.resume_after_loss(now);
        self.state.check_invariants(now).unwrap();
    }

    /// The data records of a snapshot for brokers.
    fn image(&self) -> Vec<LogRecord> {
        let batches = Batch::read_all(&snapshots::encode(&self.state, 0)).unwrap();
        batches
            .into_iter()
            .flat_map(|it| it.records)
            .filter(|it| it.control_type().is_none())
            .collect()
    }

    fn partition(&self) -> records::PartitionRecord {
        self.image()
            .into_iter()
            .find_map(|it| if let LogRecord::Partition(it) = it { Some(it) } else { None })
            .unwrap()
    }

    fn log(&self, from: u64) -> Vec<EncodedRecord> {
        encoder::log(&self.state, from.try_into().unwrap()).unwrap().map(|it| it.1).collect()
    }
}

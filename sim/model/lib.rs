//! A second, plain implementation of the metadata. It keeps objects in lists, searches them
//! linearly, and answers in JSON. Its rules come from `docs/api` and from Kafka's controller.
//!
//! The simulator, `tests/metadata_model` and the fuzz target `commands` compare the metadata with
//! this model.

#![allow(missing_docs, reason = "most public names are only for the other crates")]

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

use serde_json::{Value, json};
use yakt_base::machine::{IdempotencyKey, Proposal, Timestamp};
use yakt_controller::kafka::inspect::Proposed;
use yakt_controller::kafka::protocol::records::{LogRecord, NoOpRecord};
use yakt_metadata::{BrokerRef, Command, ElectLeaders, Election, ElectionCause, JobChange, Uuid};

use self::brokers::Broker;
use self::features::Feature;
pub use self::full_isr::Members;
use self::jobs::{Jobs, Promises};
use self::kafka::Kafka;
pub use self::partitions::Partition;
pub use self::placement::{Placed, placed};
use self::settings::Config;

mod ballot;
mod brokers;
mod diff;
mod directories;
mod divergence;
mod elections;
mod features;
mod findings;
mod full_isr;
mod guard_rails;
pub mod jobs;
pub mod kafka;
mod marks;
mod minimum;
mod partitions;
mod placement;
mod repair;
mod reply;
mod settings;
mod spelling;
mod start;
mod topics;

/// A JSON record, nothing if no caller reads the answer, or the code of a rejection.
pub type Answer = Result<Option<Value>, &'static str>;

const RETENTION: u64 = 600_000_000;
const CLOCK_MAX: u64 = (1 << 32) * 1_000_000 - (1 << 40);

pub const NO_OP: LogRecord = LogRecord::NoOp(NoOpRecord {});

/// The way by which a change has come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Route {
    Http,
    /// Kafka's protocol, without a broker in between.
    Direct,
    /// A broker has checked the change.
    Forwarded,
}

/// An entry of the log, with all its values.
#[derive(Clone, Debug)]
pub struct Input {
    pub clock: Timestamp,
    pub key: Option<IdempotencyKey>,
    pub content: Proposed,
}

impl Input {
    /// `None` if the command needs a later version of the machine than `active`.
    pub fn proposal(&self, active: u32) -> Option<Proposal> {
        let mut proposal = Proposal::tick(self.clock);
        proposal.command = self.content.encode(active).ok()?;
        proposal.key = self.key.clone().filter(|_| proposal.command.is_some());
        Some(proposal)
    }
}

/// The election that an operator has asked for, if a node has answered it with the choices in `content`.
pub fn election_behind(content: &Proposed) -> Option<Command> {
    let Proposed::Plain(Command::InstallLeaders(chosen)) = content else { return None };
    let ElectionCause::Request(partitions) = chosen.cause.clone() else { return None };
    Some(Command::ElectLeaders(ElectLeaders { partitions, election: Election::Unclean }))
}

/// The command about jobs in `content`, if it has one.
pub const fn job_change_in(content: &Proposed) -> Option<&JobChange> {
    if let Proposed::Plain(Command::Job(change)) = content { Some(change) } else { None }
}

#[derive(Clone, Debug, Default)]
pub struct Model {
    /// The active version of the machine. The model knows the rules from version 4 on.
    pub version: u32,
    pub now: u64,
    /// The offset of the next record.
    pub records: u64,
    /// The records of the last command. Their order has no meaning.
    pub batch: Vec<Value>,
    /// The same records as Kafka's brokers get them. Empty outside Kafka mode.
    pub fetched: Vec<LogRecord>,
    /// The stamp of the last record.
    pub(crate) last_change: u64,
    pub kafka: Option<Kafka>,
    /// The brokers that have lost a log directory, in the order of their latest losses.
    losses: Vec<u32>,
    /// The replicas that have lost their directories, by partition and broker, until they are in sync.
    marks: BTreeMap<((Uuid, u32), u32), marks::FormerPlace>,
    pub members: Members,
    pub findings: findings::Findings,
    pub rescue: divergence::Rescue,
    /// The rule that the placement of the last command broke.
    pub misplaced: Option<String>,
    pub jobs: Jobs,
    /// `None` before the first command about jobs.
    pub promises: Option<Promises>,
    /// The promise of jobs that a command has broken.
    pub broken_promise: Option<String>,
    /// Every incarnation, in the order of registration.
    brokers: Vec<Broker>,
    changes: Vec<Arc<Value>>,
    /// UUID, name, stamp.
    topics: Vec<(Uuid, String, u64)>,
    /// The stamp and the record of each deletion of a topic.
    removed: Vec<(u64, Arc<Value>)>,
    pub partitions: Vec<Partition>,
    /// Id, record.
    producers: Vec<(u64, Value)>,
    /// The first producer id after the latest block of ids, and the block's record.
    block: Option<(u64, Value)>,
    configs: Vec<Config>,
    features: Vec<Feature>,
    rails: guard_rails::Rails,
    /// The stamp, fingerprint and answer of the last command with each idempotency key. Expired
    /// entries are ignored, but stay.
    answers: BTreeMap<String, (u64, u64, Answer)>,
}

fn envelope(name: &str, fields: &Value, stamp: u64) -> Value {
    #[expect(clippy::cast_precision_loss, reason = "exact below 2^53 µs")]
    let timestamp = stamp as f64 / 1e6;
    json!({"type": "metadata", "name": name, "fields": fields, "timestamp": timestamp})
}

/// Converts a timestamp in JSON to microseconds.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "saturating")]
pub fn micros(seconds: &Value) -> Option<u64> {
    seconds.as_f64().map(|seconds| (seconds * 1e6).round() as u64)
}

impl Model {
    /// Applies a command. The model does not place replicas itself. It takes the replicas of new
    /// partitions from `placed`, and judges them.
    pub fn apply(&mut self, command: &Input, placed: &Placed) -> Answer {
        self.once(command, |model| model.run_and_judge(&command.content, placed))
    }

    /// Calls `run` at the time of `command`, unless its key has an answer.
    fn once(&mut self, command: &Input, run: impl FnOnce(&mut Self) -> Answer) -> Answer {
        let clock = command.clock.micros();
        self.now = if clock > self.now && clock <= CLOCK_MAX { clock } else { self.now + 1 };
        (self.batch, self.fetched, self.misplaced) = (vec![], vec![], None);
        let Some(key) = command.key.as_ref().filter(|_| command.content != Proposed::Tick) else {
            return run(self);
        };
        match self.answers.get(key.key()).cloned() {
            Some((stamp, print, answer)) if self.now - stamp <= RETENTION => {
                if print == key.fingerprint() { answer } else { Err("idempotency_key_reused") }
            }
            _ => {
                let answer = run(self);
                let entry = (self.now, key.fingerprint(), answer.clone());
                self.answers.insert(key.key().to_owned(), entry);
                answer
            }
        }
    }

    /// Like [`run`](Self::run), and holds the result against the promises of jobs.
    fn run_and_judge(&mut self, content: &Proposed, placed: &Placed) -> Answer {
        let first = job_change_in(content).map(|_| Promises::new(self));
        let Some(mut promises) = self.promises.take().or(first) else {
            return self.run(content, placed);
        };
        let (before, answer) = (self.copy(), self.run(content, placed));
        if answer.is_ok()
            && let Err(broken) = promises.check(&before, content, self)
        {
            self.broken_promise.get_or_insert(broken);
        }
        self.promises = Some(promises);
        answer
    }

    /// The answer that `change` would get. Changes nothing.
    pub fn preview(&mut self, change: &Command) -> Answer {
        self.copy().run(&Proposed::Plain(change.clone()), &Placed::new())
    }

    /// A copy for trials. It lacks the last records, and the large idempotency table.
    #[must_use]
    pub fn copy(&mut self) -> Self {
        let left = (take(&mut self.answers), take(&mut self.batch), take(&mut self.fetched));
        let copy = self.clone();
        (self.answers, self.batch, self.fetched) = left;
        copy
    }

    /// Applies the content of a command at the present time.
    pub fn run(&mut self, content: &Proposed, placed: &Placed) -> Answer {
        match content {
            Proposed::Tick => Ok(None),
            _ if self.lacks_control_for(content) => Err("not_in_control"),
            Proposed::Plain(change) if self.would_harm_kafka(change) => Err("harms_kafka"),
            Proposed::Trusted(_) if self.kafka.is_none() => Err("kafka_mode_off"),
            Proposed::Plain(change) | Proposed::Trusted(change) => self.change(change, placed),
            Proposed::Resume => {
                self.resume();
                Ok(None)
            }
        }
    }

    /// Writes a record, and returns it. Kafka's brokers get it as `fetched`.
    fn write(&mut self, record: Value, fetched: LogRecord) -> Value {
        self.last_change = self.now;
        self.fetched.extend(self.kafka.is_some().then_some(fetched));
        self.records += 1;
        self.batch.push(record.clone());
        record
    }

    pub fn broker(&self, broker: &BrokerRef) -> Option<Value> {
        self.position(broker).map(|at| self.brokers[at].record())
    }

    /// The number of records in a complete snapshot, plus the configs that were reset to their
    /// defaults.
    pub fn object_count(&self) -> usize {
        self.brokers.len()
            + self.changes.len()
            + self.topics.len()
            + self.partitions.len()
            + self.producers.len()
            + usize::from(self.block.is_some())
            + self.configs.len()
            + self.features.len()
    }

    /// The snapshot as `broker_mgmt` shows it.
    pub fn image(&self, complete: bool) -> Value {
        let mut brokers: Vec<_> = self.brokers.iter().collect();
        let last = |broker: &Broker| {
            self.latest(broker.id).is_some_and(|latest| latest.uuid == broker.uuid)
        };
        brokers.retain(|broker| complete || broker.status != "CLOSED");
        brokers.sort_by_key(|broker| {
            if last(broker) { (0, broker.id, Uuid::nil()) } else { (1, 0, broker.uuid) }
        });
        let mut topics: Vec<_> = self.topics.iter().collect();
        topics.sort();
        let mut partitions: Vec<_> = self.partitions.iter().collect();
        partitions.sort_by_key(|partition| (partition.topic, partition.id));
        let mut producers: Vec<_> = self.producers.iter().collect();
        producers.sort_by_key(|producer| producer.0);
        let mut image = json!({
            "RegisterBrokerRecord": brokers.into_iter().map(Broker::record).collect::<Value>(),
            "TopicRecord": topics.into_iter().map(topics::record).collect::<Value>(),
            "PartitionRecord":
                partitions.into_iter().map(|p| self.partition_record(p)).collect::<Value>(),
            "ProducerIdsRecord": producers.into_iter().map(|p| p.1.clone()).collect::<Value>(),
        });
        if complete {
            image["RegistrationChangeBrokerRecord"] =
                self.changes.iter().map(|it| Value::clone(it)).collect();
        }
        let mut add = |name: &str, records: Vec<Value>| {
            if !records.is_empty() {
                image[name] = records.into();
            }
        };
        add("ProducerIdBlockRecord", self.block.iter().map(|block| block.1.clone()).collect());
        let mut configs: Vec<_> = self.configs.iter().filter(|c| c.value.is_some()).collect();
        configs.sort_by_key(|config| config.order());
        add("ConfigRecord", configs.into_iter().map(Config::record).collect());
        let mut features: Vec<_> = self.features.iter().collect();
        features.sort_by_key(|feature| feature.name.clone());
        add("FeatureLevelRecord", features.into_iter().map(Feature::record).collect());
        image
    }
}

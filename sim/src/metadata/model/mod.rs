//! A second, plain implementation of the metadata. It keeps objects in lists, searches them
//! linearly, and answers in JSON. Its rules come from `docs/api.md` and from Kafka's controller.
//!
//! The simulator, `tests/metadata_model` and the fuzz target `commands` share this folder. The
//! latter two include it by its path, so its code must not refer to the rest of the simulator.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use yakt::machine::{IdempotencyKey, Timestamp};
use yakt::metadata::{BrokerRef, Change, Uuid};

use self::brokers::Broker;
use self::partitions::Partition;
pub(crate) use self::placement::{Placed, placed};
use self::settings::{Config, Feature};

mod brokers;
mod diff;
mod partitions;
mod placement;
mod settings;
mod topics;

/// A JSON record, nothing for a tick, or the code of a rejection.
pub(crate) type Answer = Result<Option<Value>, &'static str>;

const RETENTION: u64 = 600_000_000;
const CLOCK_MAX: u64 = (1 << 32) * 1_000_000 - (1 << 40);

/// The first version of the machine with the revised rules for brokers, placement, moves and
/// features.
const REVISED_SINCE: u32 = 2;

/// The first version of the machine that treats configs as Kafka does.
const KAFKA_CONFIGS_SINCE: u32 = 2;

/// A command with all its values.
#[derive(Clone, Debug)]
pub(crate) struct Command {
    pub(crate) clock: Timestamp,
    pub(crate) key: Option<IdempotencyKey>,
    /// `None` for a tick.
    pub(crate) change: Option<Change>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    /// The active version of the machine.
    pub(crate) version: u32,
    pub(crate) now: u64,
    /// The offset of the next record.
    pub(crate) records: u64,
    /// The records of the last command. Their order has no meaning.
    pub(crate) batch: Vec<Value>,
    /// The rule that the placement of the last command broke.
    pub(crate) misplaced: Option<String>,
    /// Every incarnation, in the order of registration.
    brokers: Vec<Broker>,
    changes: Vec<Value>,
    /// UUID, name, stamp.
    topics: Vec<(Uuid, String, u64)>,
    /// The stamp and the record of each deletion of a topic.
    removed: Vec<(u64, Value)>,
    partitions: Vec<Partition>,
    /// Id, record.
    producers: Vec<(u64, Value)>,
    /// The first producer id after the latest block of ids, and the block's record.
    block: Option<(u64, Value)>,
    configs: Vec<Config>,
    features: Vec<Feature>,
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
pub(crate) fn micros(seconds: &Value) -> Option<u64> {
    seconds.as_f64().map(|seconds| (seconds * 1e6).round() as u64)
}

impl Model {
    /// Applies a command. The model does not place replicas itself. It takes the replicas of new
    /// partitions from `placed`, and judges them.
    pub(crate) fn apply(&mut self, command: &Command, placed: &Placed) -> Answer {
        let clock = command.clock.micros();
        self.now = if clock > self.now && clock <= CLOCK_MAX { clock } else { self.now + 1 };
        (self.batch, self.misplaced) = (vec![], None);
        let Some(change) = &command.change else { return Ok(None) };
        let Some(key) = &command.key else { return self.change(change, placed) };
        match self.answers.get(key.key()).cloned() {
            Some((stamp, print, answer)) if self.now - stamp <= RETENTION => {
                if print == key.fingerprint() { answer } else { Err("idempotency_key_reused") }
            }
            _ => {
                let answer = self.change(change, placed);
                let entry = (self.now, key.fingerprint(), answer.clone());
                self.answers.insert(key.key().to_owned(), entry);
                answer
            }
        }
    }

    /// The answer that `change` would get. Changes nothing.
    pub(crate) fn preview(&mut self, change: &Change) -> Answer {
        // The idempotency table is large, and a change does not read it.
        let answers = std::mem::take(&mut self.answers);
        let answer = self.clone().change(change, &Placed::new());
        self.answers = answers;
        answer
    }

    fn is_revised(&self) -> bool {
        (REVISED_SINCE..).contains(&self.version)
    }

    fn has_kafka_configs(&self) -> bool {
        (KAFKA_CONFIGS_SINCE..).contains(&self.version)
    }

    /// Writes a record, and returns it.
    fn write(&mut self, record: Value) -> Value {
        self.records += 1;
        self.batch.push(record.clone());
        record
    }

    fn change(&mut self, change: &Change, placed: &Placed) -> Answer {
        match change {
            Change::RegisterBroker(change) => self.register(change),
            Change::UpdateBroker(change) => self.update(change),
            Change::UnregisterBroker(change) => self.unregister(change),
            Change::FenceBroker(session) => self.fence(*session),
            Change::UnfenceBroker(session) => self.unfence(*session),
            Change::BeginShutdown(session) => self.begin_shutdown(*session),
            Change::CreateTopic(change) => self.create_topic(change, placed),
            Change::CreatePartitions(change) => self.create_partitions(change, placed),
            Change::DeleteTopic(change) => self.delete_topic(change.topic),
            Change::CreatePartition(change) => self.create_partition(change),
            Change::AlterPartition(change) => self.alter_partition(change),
            Change::ElectLeaders(change) => self.elect_leaders(change),
            Change::ReassignPartition(change) => self.reassign(change),
            Change::RegisterProducer(change) => self.register_producer(change),
            Change::AllocateProducerIds(change) => self.allocate(change.broker),
            Change::AlterConfigs(change) => self.alter_configs(change),
            Change::UpdateFeature(change) => self.update_feature(change),
        }
    }

    pub(crate) fn broker(&self, broker: &BrokerRef) -> Option<Value> {
        self.position(broker).map(|at| self.brokers[at].record())
    }

    /// The number of records in a complete snapshot, plus the configs that were reset to their
    /// defaults.
    pub(crate) fn object_count(&self) -> usize {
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
    pub(crate) fn image(&self, complete: bool) -> Value {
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
            image["RegistrationChangeBrokerRecord"] = self.changes.clone().into();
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

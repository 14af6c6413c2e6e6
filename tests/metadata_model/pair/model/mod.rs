//! A second, plain implementation of the metadata. It keeps objects in lists, searches them
//! linearly, and answers in JSON.

use serde_json::{Value, json};
use yakt::metadata::{BrokerRef, Change, State, Uuid};

use self::brokers::Broker;
use self::partitions::Partition;
use self::settings::{Config, Feature};
use super::plan::Command;

mod brokers;
mod partitions;
mod settings;
mod topics;

/// A JSON record, nothing for a tick, or the code of a rejection.
pub(crate) type Answer = Result<Option<Value>, &'static str>;

const RETENTION: u64 = 600_000_000;
const CLOCK_MAX: u64 = (1 << 32) * 1_000_000 - (1 << 40);

#[derive(Default)]
pub(crate) struct Model {
    pub(crate) now: u64,
    /// The number of records that were written.
    pub(crate) records: u64,
    /// Every incarnation, in the order of registration.
    brokers: Vec<Broker>,
    changes: Vec<Value>,
    /// UUID, name, stamp.
    topics: Vec<(Uuid, String, u64)>,
    partitions: Vec<Partition>,
    /// Id, record.
    producers: Vec<(u64, Value)>,
    /// The first producer id after the latest block of ids, and the block's record.
    block: Option<(u64, Value)>,
    configs: Vec<Config>,
    features: Vec<Feature>,
    /// The stamp, key, fingerprint and answer of each command with an idempotency key. Expired
    /// entries are ignored, but stay in the list.
    answers: Vec<(u64, String, u64, Answer)>,
}

fn envelope(name: &str, fields: &Value, stamp: u64) -> Value {
    #[expect(clippy::cast_precision_loss, reason = "exact below 2^53 µs")]
    let timestamp = stamp as f64 / 1e6;
    json!({"type": "metadata", "name": name, "fields": fields, "timestamp": timestamp})
}

impl Model {
    /// Applies a command. `after` is the real state after the command. The model does not place
    /// replicas itself. It copies the replicas of new partitions from `after`, and validates them.
    pub(crate) fn apply(&mut self, command: &Command, after: &State) -> Answer {
        let clock = command.clock.micros();
        self.now = if clock > self.now && clock <= CLOCK_MAX { clock } else { self.now + 1 };
        let Some(change) = &command.change else { return Ok(None) };
        let Some(key) = &command.key else { return self.change(change, after) };
        let known = self.answers.iter().rev().find(|known| known.1 == key.key()).cloned();
        match known {
            Some((stamp, _, print, answer)) if self.now - stamp <= RETENTION => {
                if print == key.fingerprint() { answer } else { Err("idempotency_key_reused") }
            }
            _ => {
                let answer = self.change(change, after);
                let entry = (self.now, key.key().to_owned(), key.fingerprint(), answer.clone());
                self.answers.push(entry);
                answer
            }
        }
    }

    fn change(&mut self, change: &Change, after: &State) -> Answer {
        match change {
            Change::RegisterBroker(change) => self.register(change),
            Change::UpdateBroker(change) => self.update(change),
            Change::UnregisterBroker(change) => self.unregister(change),
            Change::FenceBroker(session) => self.set_status(*session, "FENCED", false),
            Change::UnfenceBroker(session) => self.set_status(*session, "ALIVE", false),
            Change::BeginShutdown(session) => self.set_status(*session, "UNFENCED", true),
            Change::CreateTopic(change) => self.create_topic(change, after),
            Change::CreatePartitions(change) => self.create_partitions(change, after),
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
            self.position(&BrokerRef::Id(broker.id.try_into().unwrap()))
                == self.position(&broker.uuid.into())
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

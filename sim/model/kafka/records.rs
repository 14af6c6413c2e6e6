//! The model's objects as Kafka's records, and the comparison of such records.

use std::collections::BTreeMap;
use std::mem::discriminant;

use serde_json::Value;
use yakt_controller::kafka::protocol::batch::Batch;
use yakt_controller::kafka::protocol::brokers::BrokerListener;
use yakt_controller::kafka::protocol::quorum::{Endpoint, FeatureLevels};
use yakt_controller::kafka::protocol::records as wire;
use yakt_controller::kafka::protocol::records::LogRecord;
use yakt_metadata::{
    ConfigResource, FeatureName, FeatureRange, KafkaController, Listener, RegisteredController,
    Uuid,
};

use super::super::brokers::Broker;
use super::super::features::{Feature, KRAFT, METADATA};
use super::super::partitions::Partition;
use super::super::settings::Config;
use super::super::{Model, NO_OP};

/// Kafka's security protocols, by id.
pub const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

fn ints(ids: &[u32]) -> Vec<i32> {
    ids.iter().map(|id| id.cast_signed()).collect()
}

fn listener(it: &Listener) -> BrokerListener {
    let protocol = (0..).zip(PROTOCOLS).find(|(_, name)| *name == it.security_protocol.as_str());
    let (name, host) = (it.name.to_string(), it.host.to_string());
    BrokerListener { name, host, port: it.port.get(), protocol: protocol.map_or(0, |it| it.0) }
}

fn levels((name, it): (&FeatureName, &FeatureRange)) -> FeatureLevels {
    FeatureLevels {
        name: name.to_string(),
        min: it.min().cast_signed(),
        max: it.max().cast_signed(),
    }
}

pub(crate) fn topic((id, name, _): &(Uuid, String, u64)) -> LogRecord {
    LogRecord::Topic(wire::TopicRecord { name: name.clone(), id: *id })
}

/// Kafka's kind and name of the owner of a config, and the config's name.
pub(super) fn key(resource: &ConfigResource, name: &str) -> (i8, String, String) {
    match resource {
        ConfigResource::Topic(topic) => (2, topic.to_string(), name.to_owned()),
        ConfigResource::Broker(id) => {
            (4, id.map(|id| id.to_string()).unwrap_or_default(), name.to_owned())
        }
    }
}

pub(super) fn config(
    (kind, resource, name): (i8, String, String),
    value: Option<String>,
) -> LogRecord {
    LogRecord::Config(wire::ConfigRecord { kind, resource, name, value })
}

pub(super) fn voters(all: &BTreeMap<u64, KafkaController>) -> LogRecord {
    let voters = all.values().map(|it| wire::Voter {
        id: it.id.get().cast_signed(),
        directory: Uuid::from_u64_pair(1, it.node),
        endpoints: vec![Endpoint {
            name: it.listener_name.to_string(),
            host: it.host.to_string(),
            port: it.port.get(),
        }],
        kraft_levels: wire::Levels { min: 0, max: 1 },
    });
    LogRecord::Voters(wire::VotersRecord { version: 0, voters: voters.collect() })
}

pub(super) fn controller(it: &RegisteredController) -> LogRecord {
    LogRecord::RegisterController(wire::RegisterControllerRecord {
        id: it.id.get().cast_signed(),
        incarnation: it.incarnation,
        can_migrate: false,
        listeners: it.listeners.iter().map(listener).collect(),
        features: it.features.iter().map(levels).collect(),
    })
}

impl Broker {
    pub(crate) fn fetched(&self) -> LogRecord {
        let (broker_id, broker_epoch) = (self.id.cast_signed(), self.registered_at.cast_signed());
        if self.status == "CLOSED" {
            return LogRecord::UnregisterBroker(wire::UnregisterBrokerRecord {
                broker_id,
                broker_epoch,
            });
        }
        let form = if self.cordoned.is_some() {
            LogRecord::BrokerWithCordons
        } else {
            LogRecord::RegisterBroker
        };
        form(wire::RegisterBrokerRecord {
            broker_id,
            is_migrating: false,
            incarnation: self.uuid,
            broker_epoch,
            listeners: self.session.iter().flat_map(|it| &it.listeners).map(listener).collect(),
            features: self.session.iter().flat_map(|it| &it.features).map(levels).collect(),
            rack: (!self.rack.is_empty()).then(|| self.rack.clone()),
            is_fenced: self.status == "FENCED",
            in_controlled_shutdown: self.shuts_down,
            log_dirs: self.directories().to_vec(),
            cordoned_dirs: self.cordoned.clone(),
        })
    }
}

impl Config {
    pub(crate) fn fetched(&self) -> LogRecord {
        config(key(&self.resource, &self.name), self.value.clone())
    }
}

impl Feature {
    /// Brokers learn `kraft.version` from a control record.
    pub(crate) fn fetched(&self) -> LogRecord {
        let record =
            wire::FeatureLevelRecord { name: self.name.clone(), level: self.level.cast_signed() };
        if self.name == KRAFT { NO_OP } else { LogRecord::FeatureLevel(record) }
    }
}

impl Model {
    pub(in super::super) fn fetched_partition(&self, it: &Partition) -> LogRecord {
        let form =
            if self.has_level(23) { LogRecord::Partition } else { LogRecord::PartitionWithoutElr };
        form(wire::PartitionRecord {
            index: it.id.cast_signed(),
            topic: it.topic,
            replicas: ints(&it.replicas),
            isr: ints(&it.isr),
            removing: ints(&it.removing),
            adding: ints(&it.adding),
            leader: it.leader.map_or(-1, u32::cast_signed),
            recovery_state: it.recovering.into(),
            leader_epoch: it.leader_epoch.cast_signed(),
            partition_epoch: it.epoch.cast_signed(),
            directories: it.replicas.iter().map(|id| it.directory(*id)).collect(),
            elr: (!it.elr.is_empty()).then(|| ints(&it.elr)),
            last_known_elr: it.last_leader.map(|id| ints(&[id])),
        })
    }

    pub(in super::super) fn fetched_block(&self, record: &Value) -> LogRecord {
        let fields = &record["fields"];
        let uuid = fields["brokerId"].as_str().and_then(|it| it.parse().ok());
        let broker = self.brokers.iter().find(|it| Some(it.uuid) == uuid);
        LogRecord::ProducerIds(wire::ProducerIdsRecord {
            broker_id: broker.map_or(-1, |it| it.id.cast_signed()),
            broker_epoch: fields["brokerEpoch"].as_i64().unwrap_or_default(),
            next_id: fields["nextProducerId"].as_i64().unwrap_or_default(),
        })
    }

    /// The record of each object, in an order that a broker accepts. Empty outside Kafka mode.
    pub fn snapshot(&self) -> Vec<LogRecord> {
        let Some(kafka) = &self.kafka else { return vec![] };
        let mut features: Vec<_> = self.features.iter().filter(|it| it.level > 0).collect();
        features.sort_by_key(|it| it.name != METADATA);
        let mut partitions: Vec<_> = self.partitions.iter().collect();
        partitions.sort_by_key(|it| it.id);
        let mut all = vec![voters(&kafka.voters)];
        all.extend(features.into_iter().map(Feature::fetched));
        all.extend(self.brokers.iter().filter(|it| it.status != "CLOSED").map(Broker::fetched));
        all.extend(self.block.iter().map(|it| self.fetched_block(&it.1)));
        all.extend(self.topics.iter().map(topic));
        all.extend(partitions.into_iter().map(|it| self.fetched_partition(it)));
        all.extend(self.configs.iter().filter(|it| it.value.is_some()).map(Config::fetched));
        all.extend(kafka.hidden.clone().into_iter().map(|(key, value)| config(key, Some(value))));
        all.extend(kafka.security.records().chain(kafka.controllers.values().map(controller)));
        all
    }

    /// Checks that the snapshot in `bytes` has exactly the model's objects.
    pub fn check_snapshot(&self, bytes: &[u8]) -> Result<(), String> {
        let batches = Batch::read_all(bytes).map_err(|error| error.to_string())?;
        let found: Vec<_> = batches.into_iter().flat_map(|it| it.records).collect();
        let last_timestamp_ms = (self.last_change / 1_000).cast_signed();
        let mut expected = self.snapshot();
        expected.extend([
            LogRecord::SnapshotHeader(wire::SnapshotHeaderRecord { version: 0, last_timestamp_ms }),
            LogRecord::KRaftVersion(wire::KRaftVersionRecord { version: 0, level: 1 }),
            LogRecord::SnapshotFooter(wire::SnapshotFooterRecord { version: 0 }),
        ]);
        same_set(&found, &expected).map_err(|what| format!("a snapshot for brokers {what}"))
    }
}

fn same_set(found: &[LogRecord], expected: &[LogRecord]) -> Result<(), String> {
    let (mut missing, mut surplus) = (expected.iter().collect::<Vec<_>>(), vec![]);
    for record in found {
        match missing.iter().position(|it| *it == record) {
            Some(at) => drop(missing.remove(at)),
            None => surplus.push(record),
        }
    }
    if missing.is_empty() && surplus.is_empty() {
        return Ok(());
    }
    Err(format!("differs\nsurplus: {surplus:?}\nmissing: {missing:?}"))
}

/// Compares the records of one command. Only neighbours of the same kind may swap their places.
pub fn same_records(found: &[LogRecord], expected: &[LogRecord]) -> Result<(), String> {
    same_set(found, expected).map_err(|what| format!("the log for brokers {what}"))?;
    let runs = |all| <[LogRecord]>::chunk_by(all, |a, b| discriminant(a) == discriminant(b));
    if runs(found).zip(runs(expected)).all(|(one, other)| same_set(one, other).is_ok()) {
        return Ok(());
    }
    Err(format!("the log for brokers has the order {found:?}\nand must have {expected:?}"))
}

//! The part of the state that exists only while the cluster serves Kafka's brokers.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use self::directories::{Directories, WrittenDirectories};

use self::security::Security;
use super::{Entry, PartitionEntry, Row, Slot, State};
use crate::kraft::metadata::record::Controllers;
use crate::kraft::metadata::{
    BrokerId, ClientConfig, ClientResource, ConfigName, ConfigValue, KafkaClusterId,
    KafkaController, Record, RecordOffset, SecurityRecord, Timestamp, Uuid,
};

mod directories;

mod resume;
mod security;

type ClientConfigs = OrdMap<ClientResource, BTreeMap<ConfigName, ConfigValue>>;

/// The state of a cluster that serves Kafka's brokers: see [`State::kafka`].
#[derive(Clone, Debug)]
pub struct KafkaMode {
    cluster_id: KafkaClusterId,
    first_offset: RecordOffset,
    pub(in crate::kraft::metadata) controllers: Controllers,
    configs: ClientConfigs,
    pub(in crate::kraft::metadata) directories: Directories,
    pub(crate) security: Security,
}

/// The form of a [`KafkaMode`] in a snapshot.
#[derive(PartialEq, Serialize, Deserialize)]
pub(super) struct WrittenKafkaMode {
    cluster_id: KafkaClusterId,
    first_offset: RecordOffset,
    controllers: Vec<KafkaController>,
    configs: Vec<(ClientResource, BTreeMap<ConfigName, ConfigValue>)>,
    directories: WrittenDirectories,
    security: Vec<SecurityRecord>,
}

impl KafkaMode {
    /// The id by which the brokers know the cluster.
    pub const fn cluster_id(&self) -> KafkaClusterId {
        self.cluster_id
    }

    /// The first offset since the start of Kafka mode, or since the last restore or recovery. A
    /// broker with an earlier offset may have records that this cluster lacks.
    pub const fn first_offset(&self) -> RecordOffset {
        self.first_offset
    }

    /// The nodes that have a listener for brokers, by node id.
    pub fn controllers(&self) -> impl Iterator<Item = &KafkaController> {
        self.controllers.values()
    }

    /// The configs of groups and client metrics, sorted by resource and name.
    pub fn client_configs(
        &self,
    ) -> impl Iterator<Item = (&ClientResource, &ConfigName, &ConfigValue)> {
        self.configs.iter().flat_map(|(resource, configs)| {
            configs.iter().map(move |(name, value)| (resource, name, value))
        })
    }

    /// The ACLs, SCRAM credentials, client quotas and secret configs.
    pub fn security_records(&self) -> impl Iterator<Item = SecurityRecord> {
        self.security.records()
    }

    /// The configs of one resource.
    pub(crate) fn configs_of(
        &self,
        resource: &ClientResource,
    ) -> BTreeMap<ConfigName, ConfigValue> {
        self.configs.get(resource).cloned().unwrap_or_default()
    }

    /// The log directory of each replica of `partition`.
    pub(crate) fn directories_in(&self, partition: &PartitionEntry) -> Vec<Uuid> {
        let homes = partition.row.lists().all.iter().map(|id| self.directories.home(*id));
        partition.moved.as_deref().map_or_else(|| homes.collect(), Vec::from)
    }

    fn replay_config(&mut self, config: &ClientConfig) {
        let mut all = self.configs.remove(&config.resource).unwrap_or_default();
        match &config.value {
            Some(value) => all.insert(config.name.clone(), value.clone()),
            None => all.remove(&config.name),
        };
        if !all.is_empty() {
            self.configs.insert(config.resource.clone(), all);
        }
    }

    pub(super) fn written(&self) -> WrittenKafkaMode {
        WrittenKafkaMode {
            cluster_id: self.cluster_id,
            first_offset: self.first_offset,
            controllers: self.controllers().cloned().collect(),
            configs: self.configs.clone().into_iter().collect(),
            directories: self.directories.written(),
            security: self.security_records().collect(),
        }
    }

    pub(super) fn restore(written: WrittenKafkaMode) -> Self {
        let mut security = Security::default();
        written.security.into_iter().for_each(|record| security.replay(record));
        Self {
            security,
            cluster_id: written.cluster_id,
            first_offset: written.first_offset,
            controllers: Arc::new(written.controllers.into_iter().map(|c| (c.node, c)).collect()),
            configs: written.configs.into_iter().collect(),
            directories: Directories::restore(written.directories),
        }
    }
}

impl State {
    /// The state for Kafka's brokers, if the cluster serves them.
    pub const fn kafka(&self) -> Option<&KafkaMode> {
        self.kafka.as_ref()
    }

    /// Turns Kafka mode on. The offsets skip ahead, so that they differ from those of every earlier
    /// cluster with the same id. Its brokers would otherwise delete the topics that this one lacks.
    pub(in crate::kraft::metadata) fn enable_kafka(&mut self, now: Timestamp, id: KafkaClusterId) {
        self.skip_offsets(now);
        let mut directories = Directories::default();
        directories.adopt(&self.brokers);
        self.kafka = Some(KafkaMode {
            cluster_id: id,
            first_offset: self.next_offset,
            controllers: Controllers::default(),
            configs: ClientConfigs::default(),
            directories,
            security: Security::default(),
        });
    }

    /// Applies the part of `entry` that only Kafka mode stores, before the other part. New replicas
    /// get their directories here.
    pub(super) fn replay_for_kafka(&mut self, entry: &mut Entry) {
        let Some(kafka) = &mut self.kafka else { return };
        match entry {
            Entry::Plain(Record::RegisterBroker(broker)) => {
                kafka.directories.note_broker(&broker.fields)
            }
            Entry::Plain(Record::RemoveTopic(topic)) => {
                if let Some(number) = self.topics.number(&topic.fields.uuid) {
                    kafka.directories.remove_topic(number);
                }
            }
            Entry::Plain(_) => {}
            Entry::Partition(PartitionEntry { row, moved, .. }) => {
                let slot = self.partitions.slot(row.topic(), row.partition_id());
                let before = slot.map_or(&[][..], |slot| self.partitions.row(slot).lists().all);
                if before != row.lists().all {
                    kafka.directories.change(row, before, &self.brokers);
                    *moved = kafka.directories.moved(row);
                }
            }
            Entry::Controllers(controllers) => kafka.controllers = Arc::clone(controllers),
            Entry::ClientConfig(config) => kafka.replay_config(config),
            Entry::Security(record) => kafka.security.replay((**record).clone()),
        }
    }

    /// Moves a replica to a directory. The caller then replays the partition.
    pub(in crate::kraft::metadata) fn assign_directory(
        &mut self,
        slot: Slot,
        broker: BrokerId,
        directory: Uuid,
    ) {
        if let Some(kafka) = &mut self.kafka {
            kafka.directories.set(self.partitions.row(slot), broker, directory);
        }
    }

    /// Whether the log directory of a replica works. Always true outside Kafka mode.
    pub(in crate::kraft::metadata) fn is_online(&self, row: &Row, broker: BrokerId) -> bool {
        let Some(kafka) = &self.kafka else { return true };
        let directory = kafka.directories.of(row, broker);
        directories::is_unknown(directory) || self.brokers.owner_of_dir(&directory) == Some(broker)
    }

    /// Whether a replica may lead, provided that it is in sync.
    pub(in crate::kraft::metadata) fn can_lead(&self, row: &Row, broker: BrokerId) -> bool {
        self.brokers.is_active(broker) && self.is_online(row, broker)
    }

    /// Checks the invariants of Kafka mode.
    pub(super) fn check_kafka(&self) -> Result<(), String> {
        let Some(kafka) = &self.kafka else { return Ok(()) };
        if kafka.first_offset >= self.next_offset {
            return Err(format!("Kafka mode has no record at {}", kafka.first_offset));
        }
        if let Some(clash) = kafka.controllers().find(|controller| {
            self.brokers.latest(controller.id).is_some_and(|broker| !broker.fields.is_closed())
        }) {
            return Err(format!("a broker and a controller have the id {}", clash.id));
        }
        let is_led_offline =
            |row: &&Row| row.lists().leader.is_some_and(|leader| !self.is_online(row, leader));
        if let Some(row) = self.partitions.iter().map(|(_, row)| row).find(is_led_offline) {
            return Err(format!("the leader of {row:?} has lost its directory"));
        }
        kafka.directories.check(&self.partitions)
    }
}

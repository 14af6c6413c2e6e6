//! The records and snapshots that Kafka's brokers read.

use std::sync::Arc;

use yakt_base::machine::Timestamp;

use crate::state::{Entry, KafkaMode, Row, State, TopicEntry};
use crate::{
    ClientConfig, ConfigName, ConfigResource, ConfigValue, METADATA_VERSION, PartitionId, Record,
    RecordOffset, RegisterBrokerRecord, Stamped, Uuid, level,
};

impl State {
    /// The record of `broker` with its cordoned log directories, as reads show it.
    pub fn with_cordons(&self, broker: &Arc<Stamped<RegisterBrokerRecord>>) -> Record {
        let mut whole = Arc::clone(broker);
        if let Entry::Broker(_, Some(cordoned)) = self.broker_entry(Arc::clone(broker)) {
            Arc::make_mut(&mut whole).fields.cordoned_log_dirs = cordoned.to_vec();
        }
        whole.into()
    }

    /// The log directory of each replica of a partition. `None` outside Kafka mode.
    pub fn replica_directories(&self, topic: &Uuid, id: PartitionId) -> Option<Vec<Uuid>> {
        let slot = self.partitions.slot(self.topics.number(topic)?, id)?;
        let (row, directories) = (self.partitions.row(slot), &self.kafka()?.directories);
        Some(row.lists().all.iter().map(|id| directories.of(row, *id)).collect())
    }

    /// The configs of `resource` that have a value, also those outside the tables.
    pub fn configs_of(
        &self,
        resource: &ConfigResource,
    ) -> impl Iterator<Item = (&ConfigName, &ConfigValue)> {
        self.configs.of(resource)
    }

    /// The records from `offset` to the next offset, each with the stamp of its command. `None` if
    /// the first ones are forgotten, or if `offset` is ahead of this state.
    pub fn kafka_records_from(
        &self,
        offset: RecordOffset,
    ) -> Option<impl Iterator<Item = &(Timestamp, Entry)>> {
        let (entries, start) =
            (self.log.entries(), self.place_of(offset.get(), self.log.fetched())?);
        self.kafka().map(|_| entries.iter_from(start))
    }

    /// The directories of a partition's replicas, unless all of them are certainly at home.
    pub fn moved_directories(&self, row: &Row) -> Option<Arc<[Uuid]>> {
        self.kafka()?.directories.moved(row)
    }

    /// Whether Kafka's record of a partition has the fields for eligible leader replicas.
    pub fn has_elr_fields(&self) -> bool {
        self.kafka.is_some() && self.has_level(level::ELR)
    }

    /// The records of a snapshot before its topics, without the controllers. `metadata.version` is
    /// first.
    pub fn kafka_snapshot_head(&self) -> impl Iterator<Item = Entry> {
        let mut features: Vec<_> =
            self.features().filter(|it| it.fields.feature_level > 0).collect();
        features.sort_by_key(|feature| feature.fields.name.as_str() != METADATA_VERSION);
        (features.into_iter().map(|feature| Entry::from(feature.clone())))
            .chain(self.brokers().map(|broker| self.broker_entry(broker.clone())))
            .chain(self.producer_id_block().map(|block| block.clone().into()))
    }

    /// Each topic, and then its partitions, beginning with the topic or partition `from`.
    pub fn kafka_topics_from(
        &self,
        from: (Uuid, Option<PartitionId>),
    ) -> impl Iterator<Item = (&TopicEntry, Option<&Row>)> {
        self.topics.by_uuid().range(from.0..).flat_map(move |(uuid, number)| {
            let (topic, first) = (&self.topics[*number], from.1.filter(|_| *uuid == from.0));
            let slots = self.partitions.of_topic(*number, first.unwrap_or(PartitionId::MIN));
            let partitions = slots.map(move |(_, slot)| (topic, Some(self.partitions.row(slot))));
            first.is_none().then_some((topic, None)).into_iter().chain(partitions)
        })
    }

    /// The records of a snapshot after its topics.
    pub fn kafka_snapshot_tail(&self) -> impl Iterator<Item = Entry> {
        let configs = self.configs().map(|config| config.clone().into());
        configs.chain(self.kafka().into_iter().flat_map(KafkaMode::entries))
    }

    /// The entry of a current object.
    pub fn entry_of(&self, record: &Record) -> Entry {
        match record {
            Record::RegisterBroker(broker) => self.broker_entry(broker.clone()),
            Record::Partition(partition) => {
                let row = self.row_of(partition);
                let slot = self.partitions.slot(row.topic(), row.partition_id());
                self.partition_entry(slot.map_or(row, |slot| self.partitions.row(slot).clone()))
            }
            _ => record.clone().into(),
        }
    }
}

impl KafkaMode {
    /// The entries of the objects that only Kafka mode has, without the controllers.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        let clients = self.client_configs().map(|(resource, name, value)| {
            let (resource, name, value) = (resource.clone(), name.clone(), Some(value.clone()));
            Entry::ClientConfig(Arc::new(ClientConfig { resource, name, value }))
        });
        clients
            .chain(self.security_records().map(|record| Entry::Security(record.into())))
            .chain(self.security.tokens.values().map(|it| Entry::Token(Arc::clone(it), true)))
            .chain(self.registered.values().map(|it| Entry::Registration(Arc::clone(it), true)))
    }
}

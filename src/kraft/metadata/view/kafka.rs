//! The records and snapshots that Kafka's brokers read.

use std::sync::Arc;

use crate::kraft::metadata::state::{Content, KafkaMode, Row, State};
use crate::kraft::metadata::{
    ClientConfig, ConfigName, ConfigResource, ConfigValue, KafkaRecord, METADATA_VERSION,
    PartitionId, PartitionRecord, RecordOffset, Timestamp, Uuid,
};

fn partition(topic: Uuid, row: &Row, directories: Vec<Uuid>) -> KafkaRecord {
    let replicas = row.lists().to_replicas();
    let record = PartitionRecord {
        partition_id: row.partition_id(),
        topic,
        replicas: replicas.all,
        isr: replicas.isr,
        removing: replicas.removing,
        adding: replicas.adding,
        // The incarnation that led then may have been replaced.
        leader: None,
        partition_epoch: row.partition_epoch(),
        leader_epoch: row.leader_epoch(),
        recovering: replicas.recovering,
    };
    KafkaRecord::Partition(record, replicas.leader, directories)
}

impl State {
    /// The log directory of each replica of a partition. `None` outside Kafka mode.
    pub fn replica_directories(&self, topic: &Uuid, id: PartitionId) -> Option<Vec<Uuid>> {
        let slot = self.partitions.slot(self.topics.number(topic)?, id)?;
        self.directories_of(self.partitions.row(slot))
    }

    /// The configs of `resource` that have a value, also those outside the tables.
    pub(crate) fn configs_of(
        &self,
        resource: &ConfigResource,
    ) -> impl Iterator<Item = (&ConfigName, &ConfigValue)> {
        self.configs.of(resource)
    }

    fn directories_of(&self, row: &Row) -> Option<Vec<Uuid>> {
        let directories = &self.kafka()?.directories;
        Some(row.lists().all.iter().map(|id| directories.of(row, *id)).collect())
    }

    /// The records from `offset` to the next offset, each with the stamp of its command. `None` if
    /// the first ones are forgotten, or if `offset` is ahead of this state.
    pub(crate) fn kafka_records_from(
        &self,
        offset: RecordOffset,
    ) -> Option<impl Iterator<Item = (Timestamp, KafkaRecord)>> {
        let kafka = self.kafka()?;
        let entries = kafka.log.entries();
        let count = usize::try_from(self.next_offset().get().checked_sub(offset.get())?).ok()?;
        let places = entries.len().checked_sub(count)?..entries.len();
        Some(places.map(move |place| {
            let (stamp, content) = &entries[place];
            let record = match content {
                Content::Record(record) => KafkaRecord::Plain(record.clone()),
                Content::Other(record) => (**record).clone(),
                Content::Partition { topic, row, moved } => {
                    let homes = row.lists().all.iter().map(|id| kafka.directories.home(*id));
                    partition(
                        *topic,
                        row,
                        moved.as_deref().map_or_else(|| homes.collect(), Vec::from),
                    )
                }
            };
            (*stamp, record)
        }))
    }

    /// The records that lead to this state, without the controllers. `metadata.version` is first,
    /// and each topic precedes its partitions.
    pub(crate) fn kafka_snapshot(&self) -> impl Iterator<Item = KafkaRecord> {
        let mut features: Vec<_> =
            self.features().filter(|it| it.fields.feature_level > 0).collect();
        features.sort_by_key(|feature| feature.fields.name.as_str() != METADATA_VERSION);
        let head = (features.into_iter().map(|feature| feature.clone().into()))
            .chain(self.brokers().map(|broker| broker.clone().into()))
            .chain(self.producer_id_block().map(|block| block.clone().into()));
        let topics = self.topics.by_uuid().iter().flat_map(move |(uuid, number)| {
            let partitions =
                self.partitions.of_topic(*number, PartitionId::MIN).map(|(_, slot)| {
                    let row = self.partitions.row(slot);
                    partition(*uuid, row, self.directories_of(row).unwrap_or_default())
                });
            std::iter::once(KafkaRecord::Plain(self.topics[*number].clone().into()))
                .chain(partitions)
        });
        let configs = self.configs().map(|config| KafkaRecord::Plain(config.clone().into()));
        let clients = self.kafka().into_iter().flat_map(KafkaMode::client_configs);
        let clients = clients.map(|(resource, name, value)| {
            let (resource, name, value) = (resource.clone(), name.clone(), Some(value.clone()));
            KafkaRecord::ClientConfig(Arc::new(ClientConfig { resource, name, value }))
        });
        let security = self.kafka().into_iter().flat_map(KafkaMode::security_records);
        let security = security.map(|record| KafkaRecord::Security(record.into()));
        head.map(KafkaRecord::Plain).chain(topics).chain(configs).chain(clients).chain(security)
    }
}

//! Single objects, and lists of them.

use std::ops::Bound;
use std::sync::Arc;

use yakt_base::machine::Timestamp;

use super::{BrokerEntry, ElectionCounts, Entry, PartitionEntry, Row, Slot, State};
use crate::feature::{FEATURES, FIRST_KAFKA_FEATURES, Feature, KAFKA_FEATURES, METADATA_VERSION};
use crate::migrate::rules::Rule;
use crate::{
    BrokerId, BrokerRef, BrokerStatus, ConfigName, ConfigRecord, ConfigResource, ConfigValue,
    Election, FeatureLevelRecord, PartitionChange, PartitionId, PartitionKey, PartitionRecord,
    ProducerId, ProducerIdBlockRecord, ProducerIdsRecord, Record, RegisterBrokerRecord, Stamped,
    TopicRecord, Uuid,
};

/// A list passes this many topics or configs in about 10 ms.
const PASSED_MAX: usize = 100_000;

impl State {
    /// Whether the cluster has never had a broker, and has no topic.
    pub fn is_unused(&self) -> bool {
        self.brokers.by_id().is_empty() && self.topics.len() == 0
    }

    /// The number of records that describe the state.
    pub(crate) fn record_count(&self) -> usize {
        self.brokers.record_count()
            + self.topics.len()
            + self.partitions.len()
            + self.producers.by_id().len()
            + usize::from(self.producers.block().is_some())
            + self.configs.len()
            + self.features.all().count()
    }

    /// Whether a list may take long to find its next record. It passes topics without partitions,
    /// and configs without a value.
    pub fn may_have_long_gaps(&self) -> bool {
        self.topics.len().max(self.configs.len()) > PASSED_MAX
    }

    /// A broker, even an unregistered one. An id selects the broker's latest incarnation
    /// (registration). A UUID selects one specific incarnation.
    pub fn broker(&self, broker: &BrokerRef) -> Option<&Arc<Stamped<RegisterBrokerRecord>>> {
        self.brokers.get(broker)
    }

    /// All brokers except unregistered ones, sorted by id.
    pub fn brokers(&self) -> impl Iterator<Item = &Arc<Stamped<RegisterBrokerRecord>>> {
        self.brokers.by_id().values().filter(|broker| !broker.fields.is_closed())
    }

    /// Brokers whose status is `ALIVE`, sorted by id.
    pub fn active_brokers(&self) -> impl Iterator<Item = &Arc<Stamped<RegisterBrokerRecord>>> {
        let alive = |status| status == BrokerStatus::Alive;
        self.brokers.by_id().values().filter(move |broker| alive(broker.fields.broker_status))
    }

    /// Every incarnation of every broker: first the latest incarnations, by id, then the replaced
    /// ones.
    pub fn all_brokers(&self) -> impl Iterator<Item = &Arc<Stamped<RegisterBrokerRecord>>> {
        self.brokers.all()
    }

    /// The record of `broker` with its cordoned log directories, as reads show it.
    pub fn with_cordons(&self, broker: &Arc<Stamped<RegisterBrokerRecord>>) -> Record {
        let mut whole = Arc::clone(broker);
        if let Entry::Broker(_, Some(cordoned)) = self.broker_entry(Arc::clone(broker)) {
            Arc::make_mut(&mut whole).fields.cordoned_log_dirs = cordoned.to_vec();
        }
        whole.into()
    }

    /// The entry of a registered broker, which keeps its cordoned directories while it is live.
    pub(crate) fn broker_entry(&self, broker: BrokerEntry) -> Entry {
        let kafka = self.kafka().filter(|_| !broker.fields.is_closed());
        let cordoned = kafka.and_then(|kafka| kafka.cordons.get(&broker.fields.broker_id).cloned());
        Entry::Broker(broker, cordoned)
    }

    /// The number of partitions that a broker leads.
    pub fn partitions_led_by(&self, broker: BrokerId) -> usize {
        self.partitions.led_by(broker)
    }

    /// The number of partitions whose ISR contains `broker`.
    pub fn partitions_in_sync_on(&self, broker: BrokerId) -> usize {
        self.partitions.in_sync_count(broker)
    }

    pub fn topic(&self, uuid: &Uuid) -> Option<&Arc<Stamped<TopicRecord>>> {
        self.topics.get(self.topics.number(uuid)?)
    }

    /// The topic with this name.
    pub fn topic_by_name(&self, name: &str) -> Option<&Arc<Stamped<TopicRecord>>> {
        self.topics.named(name)
    }

    /// Every topic, sorted by UUID.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Stamped<TopicRecord>>> {
        self.topics.by_uuid().values().map(|number| &self.topics[*number])
    }

    /// The topics whose names come after `name` and begin with `prefix`, sorted by name.
    pub fn topics_after(
        &self,
        name: &str,
        prefix: &str,
    ) -> impl Iterator<Item = &Arc<Stamped<TopicRecord>>> {
        let first = if name < prefix { Bound::Included(prefix) } else { Bound::Excluded(name) };
        let names = self.topics.by_name().range::<_, str>((first, Bound::Unbounded));
        let topics = names.map(|(_, number)| &self.topics[*number]);
        topics.take_while(move |topic| topic.fields.name.as_str().starts_with(prefix))
    }

    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    pub fn partition(&self, topic: &Uuid, id: PartitionId) -> Option<Stamped<PartitionRecord>> {
        let slot = self.slot_of(topic, id)?;
        Some(self.partition_in(slot))
    }

    /// Such as `orders/3`.
    pub fn partition_name(&self, (topic, id): &PartitionKey) -> String {
        format!("{}/{id}", self.topic(topic).map_or("", |it| it.fields.name.as_str()))
    }

    /// The leader and the lists of a partition, as a change that names them all.
    pub fn partition_lists(&self, (topic, id): (Uuid, PartitionId)) -> Option<PartitionChange> {
        let slot = self.slot_of(&topic, id)?;
        let lists = self.partitions.row(slot).lists().to_replicas();
        Some(PartitionChange {
            topic,
            id,
            leader: Some(lists.leader),
            replicas: Some(lists.all),
            isr: Some(lists.isr),
            removing: Some(lists.removing),
            adding: Some(lists.adding),
            elr: Some(lists.elr),
            last_known_elr: Some(Vec::from_iter(lists.last_leader)),
            ..PartitionChange::default()
        })
    }

    /// The partitions of a topic, sorted by number, beginning with the number `first`.
    pub fn partitions_of(
        &self,
        topic: &Uuid,
        first: PartitionId,
    ) -> impl Iterator<Item = Stamped<PartitionRecord>> + use<'_> {
        let slots = self.topics.number(topic).map(|topic| self.partitions.of_topic(topic, first));
        slots.into_iter().flatten().map(|(_, slot)| self.partition_in(slot))
    }

    /// The partitions of a topic as polls and watches have them, sorted by number.
    pub fn polled_partitions_of(&self, topic: &Uuid) -> impl Iterator<Item = Record> + use<'_> {
        let number = self.topics.number(topic).into_iter();
        let slots = number.flat_map(|topic| self.partitions.of_topic(topic, PartitionId::MIN));
        slots.map(|(_, slot)| self.polled_partition_in(slot).into())
    }

    /// Every partition, sorted by topic and number.
    pub fn partitions(&self) -> impl Iterator<Item = Stamped<PartitionRecord>> {
        let topics = self.topics.by_uuid().values();
        let slots = topics.flat_map(|topic| self.partitions.of_topic(*topic, PartitionId::MIN));
        slots.map(|(_, slot)| self.partition_in(slot))
    }

    pub fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    /// The numbers of partitions that need attention. Costs O(1).
    pub const fn partition_troubles(&self) -> crate::PartitionTroubles {
        self.partitions.troubles()
    }

    /// The partitions with a reassignment in progress. The iterator owns its contents, so commands
    /// can be applied while it is read.
    pub fn reassigned_partitions(
        &self,
    ) -> impl Iterator<Item = Stamped<PartitionRecord>> + Send + Sync + use<> {
        let (slots, state) = (self.partitions.reassigned().collect::<Vec<_>>(), self.clone());
        slots.into_iter().map(move |slot| state.partition_in(slot))
    }

    /// The partitions that have replicas, but no leader.
    pub fn leaderless_partitions(&self) -> impl Iterator<Item = Stamped<PartitionRecord>> {
        self.partitions.leaderless().map(|slot| self.partition_in(slot))
    }

    /// The partitions that have changed after `since`, or have an active replica outside the ISR.
    /// Only for them may a report of that time lack bytes. Costs O(partitions).
    pub fn unsettled_partitions(
        &self,
        since: Timestamp,
    ) -> impl Iterator<Item = Stamped<PartitionRecord>> {
        let unsettled = self.partitions.iter().filter(move |(_, row)| {
            let lists = row.lists();
            let is_behind = |id: &BrokerId| !lists.isr.contains(id) && self.brokers.is_active(*id);
            row.stamp() > since || lists.all.iter().any(is_behind)
        });
        unsettled.map(|(slot, _)| self.partition_in(slot))
    }

    /// Finds the partitions whose preferred leader is eligible but does not lead, and yields their
    /// topic and number. Yields `None` for every other partition, so that the caller can pause
    /// during a long scan.
    pub fn unbalanced_partitions(&self) -> impl Iterator<Item = Option<(Uuid, PartitionId)>> {
        self.partitions.iter().map(|(slot, row)| {
            let lists = row.lists();
            let preferred = *lists.all.first()?;
            let could_lead = lists.leader != Some(preferred)
                && lists.isr.contains(&preferred)
                && self.lag_of(preferred).is_none()
                && self.can_lead(row, preferred);
            could_lead.then(|| self.key_of(slot))
        })
    }

    /// Each partition of `topic`, and whether an election of this kind could change it.
    pub fn due_elections(
        &self,
        topic: &Uuid,
        election: Election,
    ) -> impl Iterator<Item = (PartitionId, bool)> + use<'_> {
        let slots =
            self.topics.number(topic).map(|it| self.partitions.of_topic(it, PartitionId::MIN));
        slots
            .into_iter()
            .flatten()
            .map(move |(id, slot)| (id, self.partitions.row(slot).needs(election)))
    }

    /// The numbers of unclean and preferred elections.
    pub const fn election_counts(&self) -> ElectionCounts {
        self.partitions.elections()
    }

    pub(crate) fn slot_of(&self, topic: &Uuid, id: PartitionId) -> Option<Slot> {
        self.partitions.slot(self.topics.number(topic)?, id)
    }

    pub(crate) fn key_of(&self, slot: Slot) -> (Uuid, PartitionId) {
        let row = self.partitions.row(slot);
        (self.topics[row.topic()].fields.uuid, row.partition_id())
    }

    pub(crate) fn row_of(&self, partition: &Stamped<PartitionRecord>) -> Row {
        let PartitionRecord { topic, partition_id, leader, .. } = &partition.fields;
        let Some(topic) = self.topics.number(topic) else { panic!("there is no topic {topic}") };
        let leader = leader.map(|uuid| {
            let id = self.brokers.id_of_latest(&uuid);
            id.unwrap_or_else(|| {
                panic!("the leader {uuid} of partition {partition_id} is unknown or replaced")
            })
        });
        Row::of(topic, leader, partition)
    }

    /// The whole record of the partition in a slot.
    pub(crate) fn partition_in(&self, slot: Slot) -> Stamped<PartitionRecord> {
        let (row, mut record) = (self.partitions.row(slot), self.polled_partition_in(slot));
        let (lists, fields) = (row.lists(), &mut record.fields);
        fields.eligible_leader_replicas = lists.elr.to_vec();
        fields.last_known_leader = lists.last_leader;
        fields.below_min_isr =
            fields.isr.len() < fields.replicas.len() && self.min_isr().is_below(row);
        record
    }

    /// The record of the partition in a slot, as polls, watches and replies have it.
    pub(crate) fn polled_partition_in(&self, slot: Slot) -> Stamped<PartitionRecord> {
        let row = self.partitions.row(slot);
        row.to_record(
            self.topics[row.topic()].fields.uuid,
            self.leader_of(row).map(|it| it.fields.uuid),
        )
    }

    pub fn partition_entry(&self, row: Row) -> Entry {
        let (topic, leader) = (self.topics[row.topic()].clone(), self.leader_of(&row).cloned());
        let (moved, has_elr_fields) = (self.moved_directories(&row), self.has_elr_fields());
        Entry::Partition(PartitionEntry { row, topic, leader, moved, has_elr_fields })
    }

    /// Only the latest incarnation of a broker can lead.
    fn leader_of(&self, row: &Row) -> Option<&BrokerEntry> {
        self.brokers.latest(row.lists().leader?)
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

    /// Every producer, sorted by id.
    pub fn producers(&self) -> impl Iterator<Item = &Arc<Stamped<ProducerIdsRecord>>> {
        self.producers.by_id().values()
    }

    /// The producers with higher ids than `after`, sorted by id.
    pub fn producers_after(
        &self,
        after: Option<ProducerId>,
    ) -> impl Iterator<Item = &Arc<Stamped<ProducerIdsRecord>>> {
        let first = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.producers.by_id().range((first, Bound::Unbounded)).map(|(_, producer)| producer)
    }

    /// The block of producer ids that was issued last.
    pub fn producer_id_block(&self) -> Option<&Arc<Stamped<ProducerIdBlockRecord>>> {
        self.producers.block()
    }

    pub fn producer_count(&self) -> usize {
        self.producers.by_id().len()
    }

    /// The configs that have a value, sorted by resource and name.
    pub fn configs(&self) -> impl Iterator<Item = &Arc<Stamped<ConfigRecord>>> {
        self.configs.all().filter(|config| config.fields.value.is_some())
    }

    /// The configs of `resource` that have a value, also those outside the tables.
    pub fn configs_of(
        &self,
        resource: &ConfigResource,
    ) -> impl Iterator<Item = (&ConfigName, &ConfigValue)> {
        self.configs.of(resource)
    }

    /// Whether a config has a value, also a secret one.
    pub(crate) fn has_config(&self, resource: &ConfigResource, name: &str) -> bool {
        let is_secret = match (resource, self.kafka()) {
            (ConfigResource::Broker(id), Some(kafka)) => {
                kafka.security.password_names(*id).any(|it| it.as_str() == name)
            }
            _ => false,
        };
        is_secret || self.configs.value(resource, name).is_some()
    }

    /// The features whose levels were set, sorted by name.
    pub fn features(&self) -> impl Iterator<Item = &Arc<Stamped<FeatureLevelRecord>>> {
        self.features.all()
    }

    /// The features whose levels this cluster can set, sorted by name. Kafka mode has more features
    /// and other levels than [`FEATURES`].
    pub const fn known_features(&self) -> &'static [Feature] {
        match self.kafka {
            Some(_) if self.rules.has(Rule::KafkaLevels) => KAFKA_FEATURES,
            Some(_) => FIRST_KAFKA_FEATURES,
            None => FEATURES,
        }
    }

    /// Whether `metadata.version` is at least at this [level](crate::level).
    pub fn has_level(&self, level: u16) -> bool {
        self.features.metadata_level.unwrap_or_else(|| self.feature_level(METADATA_VERSION))
            >= level
    }

    /// The level at which the cluster uses a feature. 0 for an unknown feature.
    pub fn feature_level(&self, name: &str) -> u16 {
        let initial = Feature::named(name).map_or(0, |feature| feature.level_initial);
        self.features.get(name).map_or(initial, |feature| feature.fields.feature_level)
    }
}

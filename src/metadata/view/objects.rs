//! Single objects, and lists of them.

use std::ops::Bound;
use std::sync::Arc;

use crate::state::{ElectionCounts, Slot, State};
use crate::{
    BrokerId, BrokerRef, BrokerStatus, ConfigRecord, Election, FeatureLevelRecord, PartitionId,
    PartitionRecord, ProducerId, ProducerIdBlockRecord, ProducerIdsRecord, Record,
    RegisterBrokerRecord, RegistrationChangeBrokerRecord, Stamped, TopicRecord, Uuid,
};

/// A list passes this many topics or configs in about 10 ms.
const PASSED_MAX: usize = 100_000;

impl State {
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

    /// Every change of a registered broker, in the order of the log.
    pub fn registration_changes(
        &self,
    ) -> impl Iterator<Item = &Arc<Stamped<RegistrationChangeBrokerRecord>>> {
        self.brokers.changes().iter()
    }

    /// The number of partitions that a broker leads.
    pub fn partitions_led_by(&self, broker: BrokerId) -> usize {
        self.partitions.led_by(broker)
    }

    /// The number of partitions whose ISR contains `broker`.
    pub fn partitions_in_sync_on(&self, broker: BrokerId) -> usize {
        self.partitions.in_sync_count(broker)
    }

    /// A topic.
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

    /// The number of topics.
    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// A partition.
    pub fn partition(&self, topic: &Uuid, id: PartitionId) -> Option<Stamped<PartitionRecord>> {
        let slot = self.partitions.slot(self.topics.number(topic)?, id)?;
        Some(self.partition_in(slot))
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

    /// The number of partitions.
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

    /// Finds the leaderless partitions for which the controller holds an election by itself.
    /// Yields `None` in between, like [`unbalanced_partitions`](Self::unbalanced_partitions).
    pub fn unclean_candidates(&self) -> impl Iterator<Item = Option<(Uuid, PartitionId)>> {
        let active = self.brokers().filter(|broker| broker.fields.is_active());
        active.map(|broker| broker.fields.broker_id).flat_map(move |id| {
            self.partitions.leaderless_of(id).map(move |slot| {
                let row = self.partitions.row(slot);
                // A partition with several active replicas is found only through the first one.
                let first = row.lists().all.iter().find(|id| self.can_lead(row, **id));
                let is_due = || {
                    if self.kafka.is_some() {
                        self.vacancy_in(slot).is_some_and(|it| it.mandate.is_some())
                    } else {
                        self.may_elect_uncleanly(row)
                    }
                };
                (first == Some(&id) && is_due()).then(|| self.key_of(slot))
            })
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

    pub(super) fn key_of(&self, slot: Slot) -> (Uuid, PartitionId) {
        let row = self.partitions.row(slot);
        (self.topics[row.topic()].fields.uuid, row.partition_id())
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

    /// The number of producers.
    pub fn producer_count(&self) -> usize {
        self.producers.by_id().len()
    }

    /// The configs that have a value, sorted by resource and name.
    pub fn configs(&self) -> impl Iterator<Item = &Arc<Stamped<ConfigRecord>>> {
        self.configs.all().filter(|config| config.fields.value.is_some())
    }

    /// The features whose levels were set, sorted by name.
    pub fn features(&self) -> impl Iterator<Item = &Arc<Stamped<FeatureLevelRecord>>> {
        self.features.all()
    }
}

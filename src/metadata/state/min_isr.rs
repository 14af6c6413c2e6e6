//! The minimum ISR, and the partitions below it.
//!
//! A leader refuses writes with `acks=all` while its ISR is smaller than `min.insync.replicas`, unless
//! all replicas are in sync (Kafka's `Partition.effectiveMinIsr`).

use yakt_base::machine::Timestamp;

use super::partitions::{Lists, Minimum, Shortfalls, shortfall};
use super::{Row, State, TopicNumber};
use crate::migrate::rules::{Rule, Rules};
use crate::{BrokerId, ConfigResource, TopicName, Uuid};

pub(crate) const MIN_ISR: &str = "min.insync.replicas";

/// The values of `min.insync.replicas` in one state.
pub struct MinIsr<'a>(pub(super) &'a State);

impl MinIsr<'_> {
    /// The number of partitions whose leaders refuse writes with `acks=all`, because too few replicas
    /// are in sync. Costs O(brokers).
    pub fn below_count(&self) -> usize {
        let counts = self.0.partitions.shortfalls.by_minimum.iter();
        let below = counts.filter(|((minimum, in_sync), _)| *in_sync < self.value_of(*minimum));
        below.map(|(_, count)| count).sum()
    }

    pub(crate) fn is_below(&self, row: &Row) -> bool {
        shortfall(&row.lists()).is_some_and(|(leader, in_sync)| {
            in_sync < self.value_of(Minimum::of(self.of_topic(row.topic()), leader))
        })
    }

    /// Whether a partition with `replicas` replicas refuses `acks=all` while it gets another one. A
    /// broker caps the minimum ISR by the number of replicas, and counts the new ones too.
    pub fn copy_blocks_writes(&self, topic: &Uuid, replicas: usize) -> bool {
        let own = self.0.topics.number(topic).and_then(|it| self.of_topic(it));
        replicas < own.unwrap_or_else(|| self.cluster_default())
    }

    /// The minimum that the nodes assume where none is stored, although the files of Kafka's brokers
    /// may have another. `None` outside Kafka mode, with a default for all brokers, and if all files are known.
    pub fn assumed(&self) -> Option<usize> {
        let state = self.0;
        let has_default = self.stored(&ConfigResource::Broker(None)).is_some();
        let are_read = state.brokers().next().is_some() && state.unread_brokers().next().is_none();
        (state.kafka.is_some() && !has_default && !are_read).then(|| self.cluster_default())
    }

    pub(crate) fn of_topic(&self, topic: TopicNumber) -> Option<usize> {
        self.0.partitions.shortfalls.minimums.get(&topic).copied()
    }

    /// The minimum that `leader` uses for the topics that have none.
    pub fn of_broker(&self, leader: BrokerId) -> usize {
        let file = || self.0.broker_file(leader).map(|it| it.min_isr as usize);
        self.dynamic(leader).or_else(file).unwrap_or_else(|| self.cluster_default())
    }

    /// The stored minimum that overrides the file of `broker`.
    pub fn dynamic(&self, broker: BrokerId) -> Option<usize> {
        [Some(broker), None].into_iter().find_map(|it| self.stored(&ConfigResource::Broker(it)))
    }

    /// The minimum that `leader` uses for `topic`. `None` if only its unread file has it.
    pub(super) fn known(&self, topic: TopicNumber, leader: BrokerId) -> Option<usize> {
        let file = || self.0.current_file(leader).map(|(it, _)| it.min_isr as usize);
        self.of_topic(topic).or_else(|| self.dynamic(leader)).or_else(file)
    }

    pub fn cluster_default(&self) -> usize {
        let stored = self.stored(&ConfigResource::Broker(None));
        stored.or_else(|| self.0.fallbacks().get(MIN_ISR)?.parse().ok()).unwrap_or(1)
    }

    fn value_of(&self, minimum: Minimum) -> usize {
        match minimum {
            Minimum::OfTopic(value) => value,
            Minimum::OfLeader(leader) => self.of_broker(leader),
        }
    }

    fn stored(&self, owner: &ConfigResource) -> Option<usize> {
        if self.0.rules.has(Rule::TypedValues) {
            return self.read(owner, self.0.rules);
        }
        self.0.configs.value(owner, MIN_ISR)?.trim().parse().ok()
    }

    /// The own minimum of `owner`, as the elections read it under `rules`.
    pub(crate) fn read(&self, owner: &ConfigResource, rules: Rules) -> Option<usize> {
        rules.number(self.0.configs.value(owner, MIN_ISR)?)
    }

    /// Builds the index from the configs and the partitions.
    pub(super) fn counted_shortfalls(&self) -> Shortfalls {
        let mut counts = Shortfalls::default();
        for config in self.0.configs.all().filter(|it| it.fields.name.as_str() == MIN_ISR) {
            if let owner @ ConfigResource::Topic(name) = &config.fields.resource
                && let Some(topic) = self.0.topics.by_name().get(name)
            {
                counts.set_minimum(*topic, self.stored(owner));
            }
        }
        let troubles = self.0.partitions.troubles();
        if troubles.under_replicated + troubles.moving > 0 {
            for (_, row) in self.0.partitions.iter() {
                counts.change(row.topic(), &Lists::NONE, &row.lists());
            }
        }
        counts
    }
}

/// Corrects the index and the ELRs after an upgrade from the rules `before`.
///
/// Suppose that `"1 "` counted as the default of 2. Broker 2 then left the ISR `[1, 2]` as an
/// eligible leader, although broker 1 went on committing messages. Only the last leader is
/// known to have them all. An upgrade writes no record, so the epochs stay.
pub(crate) fn reread_minimums(state: &mut State, now: Timestamp, before: Rules) {
    if before.has(Rule::TypedValues) || !state.rules.has(Rule::TypedValues) {
        return;
    }
    state.partitions.shortfalls = state.min_isr().counted_shortfalls();
    let fallback = state.fallbacks().get(MIN_ISR).and_then(|it| before.number(it)).unwrap_or(1);
    for slot in state.partitions.with_eligible().collect::<Vec<_>>() {
        let row = state.partitions.row(slot);
        let topic = ConfigResource::Topic(state.topics[row.topic()].fields.name.clone());
        let owners = [topic, ConfigResource::Broker(None)];
        let [assumed, actual] = [before, state.rules].map(|rules| {
            owners.iter().find_map(|owner| state.min_isr().read(owner, rules)).unwrap_or(fallback)
        });
        if assumed > actual {
            let Lists { elr, last_leader, .. } = row.lists();
            let mut next = row.with_epochs_raised(now, 0);
            next.set_eligible(
                Vec::from_iter(last_leader.filter(|id| elr.contains(id))),
                last_leader,
            );
            state.apply_aside(now, state.partition_entry(next));
        }
    }
}

/// Follows the creation of the topic `name`, or a change of its minimum.
pub(super) fn index_min_isr(state: &mut State, name: &TopicName, is_new: bool) {
    // In Kafka's log, a config may precede its topic.
    let own = state.min_isr().stored(&ConfigResource::Topic(name.clone()));
    if (own.is_some() || !is_new)
        && let Some(topic) = state.topics.by_name().get(name)
    {
        state.partitions.shortfalls.set_minimum(*topic, own);
    }
}

//! The minimum ISR, and the partitions below it.
//!
//! A leader refuses writes with `acks=all` while its ISR is smaller than `min.insync.replicas`, unless
//! all replicas are in sync (Kafka's `Partition.effectiveMinIsr`).

use yakt_base::machine::Timestamp;

use super::partitions::{Lists, Minimum, Shortfalls, shortfall};
use super::{Row, State, TopicNumber};
use crate::migrate::rules::{Rule, Rules};
use crate::{BrokerId, ConfigResource, TopicName};

pub(crate) const MIN_ISR: &str = "min.insync.replicas";

impl State {
    /// The number of partitions whose leaders refuse writes with `acks=all`, because too few replicas
    /// are in sync. Costs O(brokers).
    pub fn below_min_isr_count(&self) -> usize {
        let counts = self.partitions.shortfalls.by_minimum.iter();
        let below = counts.filter(|((minimum, in_sync), _)| *in_sync < self.value_of(*minimum));
        below.map(|(_, count)| count).sum()
    }

    pub(crate) fn is_row_below_min_isr(&self, row: &Row) -> bool {
        shortfall(&row.lists()).is_some_and(|(leader, in_sync)| {
            in_sync < self.value_of(Minimum::of(self.topic_min_isr(row.topic()), leader))
        })
    }

    /// The minimum that the nodes assume where none is stored, although the files of Kafka's brokers
    /// may have another. `None` outside Kafka mode, with a default for all brokers, and if all files are known.
    pub fn assumed_min_isr(&self) -> Option<usize> {
        let has_default = self.stored_min_isr(&ConfigResource::Broker(None)).is_some();
        let are_read = self.brokers().next().is_some() && self.unread_brokers().next().is_none();
        (self.kafka.is_some() && !has_default && !are_read).then(|| self.default_min_isr())
    }

    pub(crate) fn topic_min_isr(&self, topic: TopicNumber) -> Option<usize> {
        self.partitions.shortfalls.minimums.get(&topic).copied()
    }

    /// The minimum that `leader` uses for the topics that have none.
    pub fn broker_min_isr(&self, leader: BrokerId) -> usize {
        let file = || self.broker_file(leader).map(|it| it.min_isr as usize);
        self.dynamic_min_isr(leader).or_else(file).unwrap_or_else(|| self.default_min_isr())
    }

    /// The stored minimum that overrides the file of `broker`.
    pub fn dynamic_min_isr(&self, broker: BrokerId) -> Option<usize> {
        [Some(broker), None]
            .into_iter()
            .find_map(|it| self.stored_min_isr(&ConfigResource::Broker(it)))
    }

    /// The minimum that `leader` uses for `topic`. `None` if only its unread file has it.
    pub(super) fn known_min_isr(&self, topic: TopicNumber, leader: BrokerId) -> Option<usize> {
        let file = || self.current_file(leader).map(|(it, _)| it.min_isr as usize);
        self.topic_min_isr(topic).or_else(|| self.dynamic_min_isr(leader)).or_else(file)
    }

    pub fn default_min_isr(&self) -> usize {
        let stored = self.stored_min_isr(&ConfigResource::Broker(None));
        stored.or_else(|| self.fallbacks().get(MIN_ISR)?.parse().ok()).unwrap_or(1)
    }

    fn value_of(&self, minimum: Minimum) -> usize {
        match minimum {
            Minimum::OfTopic(value) => value,
            Minimum::OfLeader(leader) => self.broker_min_isr(leader),
        }
    }

    fn stored_min_isr(&self, owner: &ConfigResource) -> Option<usize> {
        if self.rules.has(Rule::TypedValues) {
            return self.read_min_isr(owner, self.rules);
        }
        self.configs.value(owner, MIN_ISR)?.trim().parse().ok()
    }

    /// The own minimum of `owner`, as the elections read it under `rules`.
    pub(crate) fn read_min_isr(&self, owner: &ConfigResource, rules: Rules) -> Option<usize> {
        rules.number(self.configs.value(owner, MIN_ISR)?)
    }

    /// Corrects the index and the ELRs after an upgrade from the rules `before`.
    ///
    /// Suppose that `"1 "` counted as the default of 2. Broker 2 then left the ISR `[1, 2]` as an
    /// eligible leader, although broker 1 went on committing messages. Only the last leader is
    /// known to have them all. An upgrade writes no record, so the epochs stay.
    pub(crate) fn reread_minimums(&mut self, now: Timestamp, before: Rules) {
        if before.has(Rule::TypedValues) || !self.rules.has(Rule::TypedValues) {
            return;
        }
        self.partitions.shortfalls = self.counted_shortfalls();
        let fallback = self.fallbacks().get(MIN_ISR).and_then(|it| before.number(it)).unwrap_or(1);
        for slot in self.partitions.with_eligible().collect::<Vec<_>>() {
            let row = self.partitions.row(slot);
            let topic = ConfigResource::Topic(self.topics[row.topic()].fields.name.clone());
            let owners = [topic, ConfigResource::Broker(None)];
            let [assumed, actual] = [before, self.rules].map(|rules| {
                owners.iter().find_map(|owner| self.read_min_isr(owner, rules)).unwrap_or(fallback)
            });
            if assumed > actual {
                let Lists { elr, last_leader, .. } = row.lists();
                let mut next = row.with_epochs_raised(now, 0);
                next.set_eligible(
                    Vec::from_iter(last_leader.filter(|id| elr.contains(id))),
                    last_leader,
                );
                self.apply_aside(now, self.partition_entry(next));
            }
        }
    }

    /// Follows the creation of the topic `name`, or a change of its minimum.
    pub(super) fn index_min_isr(&mut self, name: &TopicName, is_new: bool) {
        // In Kafka's log, a config may precede its topic.
        let own = self.stored_min_isr(&ConfigResource::Topic(name.clone()));
        if (own.is_some() || !is_new)
            && let Some(topic) = self.topics.by_name().get(name)
        {
            self.partitions.shortfalls.set_minimum(*topic, own);
        }
    }

    /// Builds the index from the configs and the partitions.
    pub(super) fn counted_shortfalls(&self) -> Shortfalls {
        let mut counts = Shortfalls::default();
        for config in self.configs.all().filter(|it| it.fields.name.as_str() == MIN_ISR) {
            if let owner @ ConfigResource::Topic(name) = &config.fields.resource
                && let Some(topic) = self.topics.by_name().get(name)
            {
                counts.set_minimum(*topic, self.stored_min_isr(owner));
            }
        }
        let troubles = self.partitions.troubles();
        if troubles.under_replicated + troubles.moving > 0 {
            for (_, row) in self.partitions.iter() {
                counts.change(row.topic(), &Lists::NONE, &row.lists());
            }
        }
        counts
    }
}

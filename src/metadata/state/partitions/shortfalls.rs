//! Counts the *short* partitions, those with a leader and a replica outside the ISR, by the size of
//! their ISR. So neither a count nor a change of the minimum reads a partition. Snapshots do not
//! contain this index.

use imbl::OrdMap;

use super::Lists;
use crate::BrokerId;
use crate::state::topics::TopicNumber;

/// The source of a partition's minimum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::state) enum Minimum {
    OfTopic(usize),
    OfLeader(BrokerId),
}

impl Minimum {
    pub(in crate::state) fn of(own: Option<usize>, leader: BrokerId) -> Self {
        own.map_or(Self::OfLeader(leader), Self::OfTopic)
    }
}

/// The numbers of short partitions. The last part of each key is the size of the ISR.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::state) struct Shortfalls {
    /// The topics that have a minimum of their own.
    pub(in crate::state) minimums: OrdMap<TopicNumber, usize>,
    by_topic: OrdMap<(TopicNumber, BrokerId, usize), usize>,
    pub(in crate::state) by_minimum: OrdMap<(Minimum, usize), usize>,
}

/// The leader and the size of the ISR, if the partition is short.
pub(in crate::state) fn shortfall(lists: &Lists<'_>) -> Option<(BrokerId, usize)> {
    let in_sync = lists.isr.len();
    lists.leader.filter(|_| in_sync < lists.all.len()).map(|leader| (leader, in_sync))
}

fn add<K: Ord + Clone>(counts: &mut OrdMap<K, usize>, key: K, more: usize) {
    match counts.get_mut(&key) {
        Some(count) => *count += more,
        None => _ = counts.insert(key, more),
    }
}

fn subtract<K: Ord + Clone>(counts: &mut OrdMap<K, usize>, key: &K, less: usize) {
    match counts.get_mut(key) {
        Some(count) if *count > less => *count -= less,
        _ => _ = counts.remove(key),
    }
}

impl Shortfalls {
    /// Replaces the partition `before` of `topic` by `after`.
    pub(in crate::state) fn change(
        &mut self,
        topic: TopicNumber,
        before: &Lists<'_>,
        after: &Lists<'_>,
    ) {
        let (before, after) = (shortfall(before), shortfall(after));
        if before == after {
            return;
        }
        let own = self.minimums.get(&topic).copied();
        if let Some((leader, in_sync)) = before {
            subtract(&mut self.by_topic, &(topic, leader, in_sync), 1);
            subtract(&mut self.by_minimum, &(Minimum::of(own, leader), in_sync), 1);
        }
        if let Some((leader, in_sync)) = after {
            add(&mut self.by_topic, (topic, leader, in_sync), 1);
            add(&mut self.by_minimum, (Minimum::of(own, leader), in_sync), 1);
        }
    }

    pub(in crate::state) fn set_minimum(&mut self, topic: TopicNumber, own: Option<usize>) {
        let former = match own {
            Some(minimum) => self.minimums.insert(topic, minimum),
            None => self.minimums.remove(&topic),
        };
        let keys = (topic, BrokerId::MIN, 0)..=(topic, BrokerId::MAX, usize::MAX);
        for (&(_, leader, in_sync), &count) in self.by_topic.range(keys) {
            subtract(&mut self.by_minimum, &(Minimum::of(former, leader), in_sync), count);
            add(&mut self.by_minimum, (Minimum::of(own, leader), in_sync), count);
        }
    }
}

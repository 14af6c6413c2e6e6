//! The placement of version 1, which ignores existing partitions.
//!
//! 1. The replicas of a partition are in different racks, if there are enough racks.
//! 2. Replicas and leaderships are spread evenly over the brokers of a rack.
//! 3. Brokers that are not active are chosen last, and lead no partition.
//!
//! The choice is a pure function of the brokers and a seed. The seed selects the first broker, so
//! that topics with few partitions do not all use the same brokers. Kafka's `StripedReplicaPlacer`
//! has the same goals, but reshuffles the brokers. The order here needs no reshuffling.

use std::collections::BTreeMap;

use crate::random::split_mix;
use crate::{BrokerId, RackId};

/// Chooses the brokers of new partitions.
#[derive(Debug)]
pub(crate) struct Striped {
    active: Racks,
    others: Racks,
}

/// Brokers by rack. No rack is empty.
#[derive(Debug)]
struct Racks {
    racks: Vec<Vec<BrokerId>>,
    /// The number of brokers in all racks.
    len: usize,
    /// The number of brokers in the largest rack.
    longest: usize,
    seed: u64,
}

impl Striped {
    /// Chooses among `brokers`. Each item is the id of a broker, its rack, and whether it is
    /// active.
    pub(crate) fn new<'a>(
        seed: u64,
        brokers: impl Iterator<Item = (BrokerId, &'a RackId, bool)>,
    ) -> Self {
        let (mut active, mut others) = (BTreeMap::new(), BTreeMap::new());
        for (id, rack, is_active) in brokers {
            let racks = if is_active { &mut active } else { &mut others };
            racks.entry(rack).or_insert_with(Vec::new).push(id);
        }
        let racks = |racks: BTreeMap<_, Vec<BrokerId>>| {
            let racks: Vec<_> = racks.into_values().collect();
            let lens = || racks.iter().map(Vec::len);
            Racks { len: lens().sum(), longest: lens().max().unwrap_or(0), racks, seed }
        };
        Self { active: racks(active), others: racks(others) }
    }

    /// The brokers of the partition at `position`, the leader first. Returns fewer than `count` if
    /// there are not enough brokers.
    pub(crate) fn place(&self, position: usize, count: usize) -> Vec<BrokerId> {
        self.active.order(position).chain(self.others.order(position)).take(count).collect()
    }
}

impl Racks {
    /// The brokers in order of preference for `partition`: one broker from each rack, then a second
    /// broker from each rack, and so on.
    ///
    /// The first rack changes with every partition. Once every rack has been first, each rack
    /// begins with its next broker. Once every broker has been first, the racks shift against each
    /// other, so that different brokers share a partition.
    fn order(&self, partition: usize) -> impl Iterator<Item = BrokerId> {
        let racks = self.racks.len().max(1);
        let turn = partition / racks;
        let shift = 1 + partition / self.len.max(1);
        (0..self.longest).flat_map(move |round| {
            (0..racks).filter_map(move |place| {
                let number = (random(self.seed, 0, racks) + partition + place) % racks;
                let rack = self.racks.get(number).filter(|rack| round < rack.len())?;
                let start = random(self.seed, number as u64 + 1, rack.len());
                Some(rack[(start + turn + place * shift + round) % rack.len()])
            })
        })
    }
}

/// The `n`-th pseudo-random number of `seed`, reduced to a number below `end`.
fn random(seed: u64, n: u64, end: usize) -> usize {
    usize::try_from(split_mix(seed, n) % end.max(1) as u64).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// `active + fenced` brokers in `racks` racks. The last `fenced` brokers are fenced.
    fn placer(seed: u64, active: u32, fenced: u32, racks: u32) -> Striped {
        let names: Vec<RackId> = (0..racks).map(|n| format!("r{n}").parse().unwrap()).collect();
        let brokers = (0..active + fenced)
            .map(|n| (BrokerId::try_from(n).unwrap(), &names[(n % racks) as usize], n < active));
        Striped::new(seed, brokers)
    }

    #[test]
    fn replicas_are_in_different_racks_and_spread_evenly() {
        for seed in 0..20 {
            let placer = placer(seed, 9, 0, 3);
            let (mut held, mut led) = (BTreeMap::new(), BTreeMap::new());
            for position in 0..90 {
                let replicas = placer.place(position, 3);
                let racks: BTreeSet<_> = replicas.iter().map(|id| id.get() % 3).collect();
                assert_eq!(racks.len(), 3, "{replicas:?}");
                *led.entry(replicas[0]).or_insert(0) += 1;
                for id in replicas {
                    *held.entry(id).or_insert(0) += 1;
                }
            }
            assert!(led.len() == 9 && led.values().all(|count| *count == 10), "{led:?}");
            assert!(held.values().all(|count| *count == 30), "{held:?}");
        }
    }

    #[test]
    fn a_fenced_broker_is_the_last_resort() {
        for seed in 0..20 {
            let placer = placer(seed, 3, 2, 2);
            for (position, count) in [1, 3, 4, 5, 6].into_iter().enumerate() {
                let replicas = placer.place(position, count);
                assert_eq!(replicas.len(), count.min(5));
                assert_eq!(replicas.iter().collect::<BTreeSet<_>>().len(), replicas.len());
                assert!(replicas.iter().take(3).all(|id| id.get() < 3), "{replicas:?}");
            }
        }
    }
}

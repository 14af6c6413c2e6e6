//! The placement that spreads leaders, racks, successors and replicas.
//!
//! The leader of a new partition is the active broker that is first in the fewest partitions of the
//! topic. Each further replica is the best remaining broker by these criteria, in this order:
//!
//! 1. **Racks.** Its rack has the fewest replicas of the partition. A fenced rack counts too,
//!    because a placement outlasts an outage.
//! 2. **Availability.** Active brokers come first, and brokers in a controlled shutdown last. A broker
//!    that lags behind the metadata counts as fenced.
//! 3. **Successors.** The *successor* is the first active follower, which takes over from a fenced
//!    leader. It has succeeded this leader in the fewest partitions of the topic. So all other
//!    brokers share the leaderships of a fenced broker.
//! 4. **Load.** It has the fewest replicas of the topic.
//! 5. **The seed.** It is next after the leader, in a ring that the seed has shuffled.
//!
//! The counts include the topic's existing partitions. Other topics do not count. Otherwise all
//! topics that are placed on the same state would choose the same brokers.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::vec;

use crate::random::split_mix;
use crate::{BrokerId, RegisterBrokerRecord};

/// Chooses the replicas of new partitions, one partition after the other. A `usize` that stands for
/// a broker is its position in the ring.
#[derive(Debug)]
pub(in crate::decide) struct Spread {
    ring: Vec<Candidate>,
    racks: usize,
    /// For each leader, how often each other broker is its successor.
    successors: Vec<BTreeMap<usize, u32>>,
    /// The leaders of the partitions that are not placed yet.
    leaders: vec::IntoIter<usize>,
    replication_factor: usize,
}

#[derive(Debug)]
struct Candidate {
    id: BrokerId,
    rack: usize,
    availability: Availability,
    /// The partitions of the topic in which it is the first replica.
    firsts: u32,
    /// Its replicas of the topic, including those of the partitions that it is going to lead.
    load: u32,
    /// How often it is the successor of the current partition's leader. 0 between two searches.
    successions: u32,
    /// Whether it is a replica of the current partition.
    is_taken: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Availability {
    Active,
    Fenced,
    ShuttingDown,
}

impl Spread {
    /// Places `partitions` partitions on the live `brokers`. `existing` yields the replicas of each
    /// partition that the topic has already. At least one broker must be marked as available.
    pub(in crate::decide) fn new<'a>(
        seed: u64,
        brokers: impl Iterator<Item = (&'a RegisterBrokerRecord, bool)>,
        existing: impl Iterator<Item = &'a [BrokerId]>,
        partitions: usize,
        replication_factor: usize,
    ) -> Self {
        let mut racks = BTreeMap::new();
        let candidates = brokers.map(|(broker, is_available)| {
            let next = racks.len();
            Candidate::new(broker, is_available, *racks.entry(&broker.rack_id).or_insert(next))
        });
        let mut ring: Vec<_> = candidates.collect();
        ring.sort_by_key(|broker| (split_mix(seed, broker.id.get().into()), broker.id));
        let successors = vec![BTreeMap::new(); ring.len()];
        let (racks, leaders) = (racks.len(), vec::IntoIter::default());
        let mut spread = Self { ring, racks, successors, leaders, replication_factor };
        spread.count(existing);
        spread.choose_leaders(partitions);
        spread
    }

    fn count<'a>(&mut self, existing: impl Iterator<Item = &'a [BrokerId]>) {
        let places: BTreeMap<_, _> = self.ring.iter().map(|broker| broker.id).zip(0..).collect();
        for replicas in existing {
            let mut places = replicas.iter().map(|id| places.get(id).copied());
            for place in places.clone().flatten() {
                let broker: &mut Candidate = &mut self.ring[place];
                broker.load += 1;
            }
            let Some(leader) = places.next().flatten() else { continue };
            self.ring[leader].firsts += 1;
            if let Some(successor) = places.next().flatten() {
                *self.successors[leader].entry(successor).or_default() += 1;
            }
        }
    }

    /// Chooses all leaders before any follower, so that followers go to the brokers that lead less.
    fn choose_leaders(&mut self, partitions: usize) {
        let active = self.ring.iter().enumerate().filter(|(_, broker)| broker.is_active());
        let mut queue: BinaryHeap<_> =
            active.map(|(place, broker)| Reverse((broker.firsts, broker.load, place))).collect();
        let leaders = (0..partitions).filter_map(|_| {
            let Reverse((firsts, load, place)) = queue.pop()?;
            queue.push(Reverse((firsts + 1, load + 1, place)));
            self.ring[place].load += 1;
            Some(place)
        });
        self.leaders = leaders.collect::<Vec<_>>().into_iter();
    }

    /// The number of partitions that are not placed yet.
    pub(super) fn remaining(&self) -> usize {
        self.leaders.len()
    }

    /// The number of brokers that are compared to place one partition.
    pub(super) const fn comparisons(&self) -> usize {
        self.ring.len() * self.replication_factor.saturating_sub(1)
    }

    /// The replicas of the next partition, the leader first.
    pub(super) fn place(&mut self) -> Option<Vec<BrokerId>> {
        let leader = self.leaders.next()?;
        let mut in_rack = vec![0_u8; self.racks];
        let mut places = vec![leader];
        let (mut last, mut has_successor) = (leader, false);
        while places.len() < self.replication_factor {
            self.ring[last].is_taken = true;
            in_rack[self.ring[last].rack] += 1;
            last = if has_successor {
                self.best(leader, &in_rack)?
            } else {
                self.best_successor(leader, &in_rack)?
            };
            has_successor |= self.ring[last].is_active();
            self.ring[last].load += 1;
            places.push(last);
        }
        let release = |place: usize| {
            self.ring[place].is_taken = false;
            self.ring[place].id
        };
        Some(places.into_iter().map(release).collect())
    }

    /// Like [`best`](Self::best), but also compares and counts the successions of `leader`.
    fn best_successor(&mut self, leader: usize, in_rack: &[u8]) -> Option<usize> {
        for (place, count) in &self.successors[leader] {
            self.ring[*place].successions = *count;
        }
        let best = self.best(leader, in_rack);
        for place in self.successors[leader].keys() {
            self.ring[*place].successions = 0;
        }
        if let Some(successor) = best.filter(|best| self.ring[*best].is_active()) {
            *self.successors[leader].entry(successor).or_default() += 1;
        }
        best
    }

    /// The best broker that is not taken. `in_rack` counts the partition's replicas in each rack.
    fn best(&self, leader: usize, in_rack: &[u8]) -> Option<usize> {
        let (mut best, mut lowest) = (None, u128::MAX);
        for places in [leader..self.ring.len(), 0..leader] {
            for place in places {
                let broker = &self.ring[place];
                let rank = broker.rank(in_rack[broker.rack]);
                if rank < lowest && !broker.is_taken {
                    (best, lowest) = (Some(place), rank);
                }
            }
        }
        best
    }
}

impl Candidate {
    const fn new(broker: &RegisterBrokerRecord, is_available: bool, rack: usize) -> Self {
        let availability = match (is_available, broker.in_controlled_shutdown) {
            (true, _) => Availability::Active,
            (false, false) => Availability::Fenced,
            (false, true) => Availability::ShuttingDown,
        };
        let id = broker.broker_id;
        Self { id, rack, availability, firsts: 0, load: 0, successions: 0, is_taken: false }
    }

    fn is_active(&self) -> bool {
        self.availability == Availability::Active
    }

    /// The criteria as one number, which compares faster than a tuple. The lowest number wins.
    fn rank(&self, in_rack: u8) -> u128 {
        u128::from(in_rack) << 96
            | u128::from(self.availability as u8) << 64
            | u128::from(self.successions) << 32
            | u128::from(self.load)
    }
}

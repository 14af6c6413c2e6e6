//! Chooses replicas: empties a broker, or evens out racks, replicas and first replicas.
//!
//! No step puts more replicas of a partition into one rack than the drained broker's absence
//! demands. The counts are those of partitions, because the quorum knows no sizes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::kraft::metadata::BrokerId;

pub(super) struct Broker {
    pub(super) rack: usize,
    /// Whether it may get replicas.
    pub(super) is_target: bool,
}

pub(super) struct Partition {
    pub(super) replicas: Vec<BrokerId>,
    /// Whether it only counts, and cannot be moved.
    pub(super) is_fixed: bool,
}

/// The load that a step hands from one broker to another.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    Replica,
    Leadership,
}

/// The partitions in which a broker may hand over its load. For each receiver, a search continues
/// where it stopped.
struct Offers {
    load: Load,
    partitions: BTreeMap<BrokerId, Vec<usize>>,
    searched: BTreeMap<(BrokerId, BrokerId), usize>,
}

pub(super) struct Layout {
    brokers: BTreeMap<BrokerId, Broker>,
    targets: Vec<BrokerId>,
    partitions: Vec<Partition>,
    /// The earlier replicas of the partitions that were touched.
    origins: BTreeMap<usize, Vec<BrokerId>>,
    stored: BTreeMap<BrokerId, usize>,
    led: BTreeMap<BrokerId, usize>,
}

impl Layout {
    /// `brokers` contains every replica of the partitions that are not fixed.
    pub(super) fn new(brokers: BTreeMap<BrokerId, Broker>, partitions: Vec<Partition>) -> Self {
        let targets = brokers.iter().filter(|(_, it)| it.is_target).map(|(id, _)| *id).collect();
        let (origins, stored, led) = Default::default();
        let mut layout = Self { brokers, targets, partitions, origins, stored, led };
        (0..layout.partitions.len()).for_each(|place| layout.count(place, 1));
        layout
    }

    pub(super) fn replicas(&self, place: usize) -> &[BrokerId] {
        &self.partitions[place].replicas
    }

    /// The earlier replicas of a partition, if they differ.
    pub(super) fn origin(&self, place: usize) -> Option<&[BrokerId]> {
        self.origins.get(&place).map(Vec::as_slice).filter(|origin| *origin != self.replicas(place))
    }

    pub(super) fn stored(&self, id: BrokerId) -> usize {
        self.stored.get(&id).copied().unwrap_or(0)
    }

    pub(super) fn led(&self, id: BrokerId) -> usize {
        self.led.get(&id).copied().unwrap_or(0)
    }

    /// Replaces `from` wherever another broker is free. Touches no other partition.
    pub(super) fn drain(&mut self, from: BrokerId) {
        for place in self.movable() {
            let replicas = self.replicas(place);
            let was_first = replicas.first() == Some(&from);
            if !replicas.contains(&from) {
                continue;
            }
            let Some(to) = self.best_target(place, from) else { continue };
            self.hand_over(Load::Replica, place, from, to);
            let active =
                self.replicas(place).iter().copied().filter(|id| self.brokers[id].is_target);
            let first = active.min_by_key(|id| self.led(*id) - usize::from(was_first && *id == to));
            if let Some(first) = first.filter(|_| was_first) {
                self.hand_over(Load::Leadership, place, to, first);
            }
        }
    }

    pub(super) fn rebalance(&mut self) {
        for place in self.movable() {
            while let Some((from, to)) = self.rack_repair(place) {
                self.hand_over(Load::Replica, place, from, to);
            }
        }
        // A step may allow one that an earlier search has passed.
        while self.even_out(Load::Replica) {}
        while self.even_out(Load::Leadership) {}
    }

    /// The partitions that may move, in a scattered order, so that no broker gets a whole topic.
    fn movable(&self) -> Vec<usize> {
        let mut places: Vec<_> =
            (0..self.partitions.len()).filter(|it| !self.partitions[*it].is_fixed).collect();
        places.sort_by_key(|place| (*place as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        places
    }

    /// The replicas in the rack of `id`, apart from `leaving`.
    fn in_rack(&self, place: usize, id: BrokerId, leaving: BrokerId) -> usize {
        let rack = self.brokers[&id].rack;
        self.replicas(place)
            .iter()
            .filter(|it| **it != leaving && self.brokers[*it].rack == rack)
            .count()
    }

    fn best_target(&self, place: usize, from: BrokerId) -> Option<BrokerId> {
        let free = self.targets.iter().copied().filter(|id| !self.replicas(place).contains(id));
        free.min_by_key(|id| (self.in_rack(place, *id, from), self.stored(*id)))
    }

    /// A step that spreads a partition over more racks.
    fn rack_repair(&self, place: usize) -> Option<(BrokerId, BrokerId)> {
        let active = self.replicas(place).iter().copied().filter(|id| self.brokers[id].is_target);
        let from = active.max_by_key(|id| (self.in_rack(place, *id, *id), self.stored(*id)))?;
        let crowd = Some(self.in_rack(place, from, from)).filter(|others| *others > 0)?;
        let to = self.best_target(place, from)?;
        (self.in_rack(place, to, from) < crowd).then_some((from, to))
    }

    /// Hands load from the fullest brokers to emptier ones. Returns whether anything changed.
    fn even_out(&mut self, load: Load) -> bool {
        let mut offers = Offers { load, partitions: BTreeMap::new(), searched: BTreeMap::new() };
        let mut places = self.movable();
        // To change a move that is planned anyway costs nothing.
        places.sort_by_key(|place| !self.origins.contains_key(place));
        for place in places {
            let holders = self.replicas(place).iter().take(if load == Load::Leadership {
                1
            } else {
                usize::MAX
            });
            holders.for_each(|id| offers.partitions.entry(*id).or_default().push(place));
        }
        let (mut givers, mut has_changed) = (BTreeSet::from_iter(self.targets.clone()), false);
        while let Some(from) = givers.iter().copied().max_by_key(|id| self.weight(load, *id)) {
            let Some(chain) = self.chain(&mut offers, from) else {
                givers.remove(&from);
                continue;
            };
            for (place, from, to) in chain {
                self.hand_over(load, place, from, to);
            }
            has_changed = true;
        }
        has_changed
    }

    fn weight(&self, load: Load, id: BrokerId) -> usize {
        if load == Load::Replica { self.stored(id) } else { self.led(id) }
    }

    /// The fewest steps, in different partitions, that take one unit from `start` to a broker that
    /// has at least two less.
    fn chain(
        &self,
        offers: &mut Offers,
        start: BrokerId,
    ) -> Option<Vec<(usize, BrokerId, BrokerId)>> {
        let load = offers.load;
        let mut unreached: Vec<_> =
            self.targets.iter().copied().filter(|id| *id != start).collect();
        unreached.sort_by_key(|id| self.weight(load, *id));
        let is_goal = |id: BrokerId| self.weight(load, id) + 2 <= self.weight(load, start);
        let mut open = VecDeque::from([(start, Vec::<(usize, _, _)>::new())]);
        while let Some((from, steps)) = open.pop_front() {
            unreached.first().filter(|id| is_goal(**id))?;
            for to in std::mem::take(&mut unreached) {
                let offer = self
                    .offer(offers, from, to)
                    .filter(|it| steps.iter().all(|(used, ..)| used != it));
                let Some(place) = offer else {
                    unreached.push(to);
                    continue;
                };
                let steps = [&steps[..], &[(place, from, to)]].concat();
                if is_goal(to) {
                    return Some(steps);
                }
                open.push_back((to, steps));
            }
        }
        None
    }

    /// A partition in which `from` can hand its load to `to`.
    fn offer(&self, offers: &mut Offers, from: BrokerId, to: BrokerId) -> Option<usize> {
        let (places, load) = (offers.partitions.get(&from)?, offers.load);
        let is_possible = |place: usize| {
            let replicas = self.replicas(place);
            match load {
                Load::Leadership => replicas.first() == Some(&from) && replicas.contains(&to),
                Load::Replica => {
                    replicas.contains(&from)
                        && !replicas.contains(&to)
                        && self.in_rack(place, to, from) <= self.in_rack(place, from, from)
                }
            }
        };
        let searched = offers.searched.entry((from, to)).or_default();
        *searched += places[*searched..].iter().take_while(|place| !is_possible(**place)).count();
        places.get(*searched).copied()
    }

    fn hand_over(&mut self, load: Load, place: usize, from: BrokerId, to: BrokerId) {
        self.count(place, -1);
        let replicas = &mut self.partitions[place].replicas;
        self.origins.entry(place).or_insert_with(|| replicas.clone());
        for id in replicas {
            if *id == from {
                *id = to;
            } else if *id == to && load == Load::Leadership {
                *id = from;
            }
        }
        self.count(place, 1);
    }

    fn count(&mut self, place: usize, step: isize) {
        for (position, id) in self.partitions[place].replicas.iter().enumerate() {
            for counts in [Some(&mut self.stored), (position == 0).then_some(&mut self.led)]
                .into_iter()
                .flatten()
            {
                let count = counts.entry(*id).or_default();
                *count = count.saturating_add_signed(step);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn id(number: usize) -> BrokerId {
        u32::try_from(number).unwrap().try_into().unwrap()
    }

    fn layout(racks: &[usize], drained: Option<usize>, partitions: &[Vec<usize>]) -> Layout {
        let brokers = racks
            .iter()
            .enumerate()
            .map(|(n, rack)| (id(n), Broker { rack: *rack, is_target: Some(n) != drained }));
        let partitions = partitions.iter().map(|it| Partition {
            replicas: it.iter().copied().map(id).collect(),
            is_fixed: false,
        });
        Layout::new(brokers.collect(), partitions.collect())
    }

    fn copies(layout: &Layout) -> usize {
        let new = |(place, origin): (&usize, &Vec<_>)| {
            layout.replicas(*place).iter().filter(|it| !origin.contains(*it)).count()
        };
        layout.origins.iter().map(new).sum()
    }

    fn racks_of(layout: &Layout, place: usize) -> usize {
        layout
            .replicas(place)
            .iter()
            .map(|it| layout.brokers[it].rack)
            .collect::<BTreeSet<_>>()
            .len()
    }

    #[test]
    fn new_brokers_get_their_share_with_the_fewest_copies() {
        let mut layout = layout(&[0, 1, 2, 0, 1, 2], None, &vec![vec![0, 1, 2]; 60]);
        layout.rebalance();
        assert!((0..6).all(|n| (layout.stored(id(n)), layout.led(id(n))) == (30, 10)));
        assert_eq!(copies(&layout), 90);
    }

    fn clusters() -> impl Strategy<Value = (Vec<usize>, Vec<Vec<usize>>)> {
        (1..4_usize, 4..9_usize).prop_flat_map(|(racks, brokers)| {
            let replicas =
                prop::sample::subsequence((0..brokers).collect::<Vec<_>>(), 1..=3).prop_shuffle();
            (prop::collection::vec(0..racks, brokers), prop::collection::vec(replicas, 0..60))
        })
    }

    proptest! {
        #[test]
        fn a_rebalanced_cluster_uses_all_racks_and_needs_no_second_plan((racks, partitions) in clusters()) {
            let mut first = layout(&racks, None, &partitions);
            first.rebalance();
            let count = BTreeSet::from_iter(&racks).len();
            for (place, before) in partitions.iter().enumerate() {
                prop_assert_eq!(BTreeSet::from_iter(first.replicas(place)).len(), before.len());
                prop_assert_eq!(racks_of(&first, place), count.min(before.len()));
            }
            for (a, b) in (0..racks.len()).flat_map(|a| (0..a).map(move |b| (a, b))) {
                prop_assert!(racks[a] != racks[b] || first.stored(id(a)).abs_diff(first.stored(id(b))) <= 1);
            }
            let mut second = Layout::new(first.brokers, first.partitions);
            second.rebalance();
            prop_assert_eq!(copies(&second), 0);
        }

        #[test]
        fn a_drain_copies_each_replica_once_and_keeps_the_racks((racks, partitions) in clusters()) {
            let mut layout = layout(&racks, Some(0), &partitions);
            let (held, before) = (layout.stored(id(0)), (0..partitions.len()).map(|it| racks_of(&layout, it)).collect::<Vec<_>>());
            layout.drain(id(0));
            prop_assert_eq!((layout.stored(id(0)), copies(&layout), layout.origins.len()), (0, held, held));
            let left = BTreeSet::from_iter(&racks[1..]).len();
            for (place, before) in before.into_iter().enumerate() {
                prop_assert!(racks_of(&layout, place) >= before.min(left));
                prop_assert_eq!(BTreeSet::from_iter(layout.replicas(place)).len(), partitions[place].len());
            }
        }
    }
}

//! Evens out racks, then the numbers of replicas, then bytes, and then first replicas.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Layout, Load};
use crate::kraft::metadata::BrokerId;

/// Sizes change all the time. So two brokers count as even unless they differ by this many bytes,
/// and by [`GAP_PERCENT`] of the fuller one.
const GAP_BYTES: u64 = 1 << 30;

const GAP_PERCENT: u64 = 20;

/// The partitions in which a broker may hand over its load. For each receiver, a search continues
/// where it stopped.
struct Offers {
    load: Load,
    partitions: BTreeMap<BrokerId, Vec<usize>>,
    searched: BTreeMap<(BrokerId, BrokerId), usize>,
}

impl Layout {
    pub(in crate::kraft::service::plans) fn rebalance(&mut self) {
        for place in self.movable() {
            while let Some((from, to)) = self.rack_repair(place) {
                self.hand_over(Load::Replica, place, from, to);
            }
        }
        // A step may allow one that an earlier search has passed.
        while self.even_out(Load::Replica) {}
        while self.even_out_bytes() {}
        while self.even_out(Load::Leadership) {}
    }

    /// A step that spreads a partition over more racks.
    fn rack_repair(&self, place: usize) -> Option<(BrokerId, BrokerId)> {
        let active = self.replicas(place).iter().copied().filter(|id| self.brokers[id].is_target);
        let from =
            active.max_by_key(|id| (self.in_rack(place, *id, Some(*id)), self.stored(*id)))?;
        let crowd = Some(self.in_rack(place, from, Some(from))).filter(|others| *others > 0)?;
        let to = self.best_target(place, Some(from))?;
        (self.in_rack(place, to, Some(from)) < crowd).then_some((from, to))
    }

    /// Hands load from the fullest brokers to emptier ones. Returns whether anything changed.
    fn even_out(&mut self, load: Load) -> bool {
        let mut offers = Offers { load, partitions: BTreeMap::new(), searched: BTreeMap::new() };
        let mut places = self.scattered();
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
                Load::Replica => self.may_take(place, from, to),
            }
        };
        let searched = offers.searched.entry((from, to)).or_default();
        *searched += places[*searched..].iter().take_while(|place| !is_possible(**place)).count();
        places.get(*searched).copied()
    }

    fn may_take(&self, place: usize, from: BrokerId, to: BrokerId) -> bool {
        let replicas = self.replicas(place);
        replicas.contains(&from)
            && !replicas.contains(&to)
            && self.in_rack(place, to, Some(from)) <= self.in_rack(place, from, Some(from))
            && self.fits(place, to)
    }

    /// The difference in bytes, if `full` has too many more than `empty`.
    fn gap(&self, full: BrokerId, empty: BrokerId) -> Option<u64> {
        let tolerated = GAP_BYTES.max(self.bytes(full) / 100 * GAP_PERCENT);
        self.bytes(full).checked_sub(self.bytes(empty)).filter(|gap| *gap > tolerated)
    }

    /// Lets full brokers swap replicas with empty ones. Returns whether anything changed.
    fn even_out_bytes(&mut self) -> bool {
        let mut brokers = self.targets.clone();
        brokers.sort_by_key(|id| self.bytes(*id));
        if brokers.last().and_then(|full| self.gap(*full, brokers[0])).is_none() {
            return false;
        }
        let mut held: BTreeMap<_, _> = self.brokers.keys().map(|id| (*id, Vec::new())).collect();
        for place in self.movable() {
            self.replicas(place).iter().for_each(|id| held.entry(*id).or_default().push(place));
        }
        let mut has_changed = false;
        while let Some(full) = brokers.pop() {
            for empty in &brokers {
                has_changed |= self.swap(&held, full, *empty);
            }
        }
        has_changed
    }

    /// Swaps large replicas of `full` for small ones of `empty`. `held` has the largest first.
    fn swap(
        &mut self,
        held: &BTreeMap<BrokerId, Vec<usize>>,
        full: BrokerId,
        empty: BrokerId,
    ) -> bool {
        let (mut large, mut small) = (held[&full].iter().copied(), held[&empty].iter().copied());
        let mut has_changed = false;
        while let Some(gap) = self.gap(full, empty)
            && let Some(back) = small.rfind(|it| self.may_take(*it, empty, full))
            && let Some(forth) = large.find(|it| {
                // The gain must be worth both copies, and must leave at most a third of the gap reversed.
                let gain = self.size(*it).saturating_sub(self.size(back));
                gain > self.size(back).max(gap / 10_000)
                    && gain <= gap / 3 * 2
                    && self.may_take(*it, full, empty)
            })
        {
            self.hand_over(Load::Replica, forth, full, empty);
            self.hand_over(Load::Replica, back, empty, full);
            has_changed = true;
        }
        has_changed
    }
}

//! Evens out the bytes of the brokers, as shares of their capacities.
//!
//! A broker's *level* is its bytes divided by its weight. Disks of 4 and 1 TB have the weights 1,024
//! and 256, so 1.2 TB on the first and 0.3 TB on the second are the same level.

use std::collections::BTreeMap;

use yakt_metadata::BrokerId;

use super::{Layout, Load, WEIGHT_MAX};

/// Sizes change all the time. So two brokers count as even unless they differ by this many bytes,
/// and by [`GAP_PERCENT`] of the fuller one.
const GAP_BYTES: u64 = 1 << 30;

const GAP_PERCENT: u128 = 20;

/// Sizes *matter* if the shares of two disks differ by more than this many percentage points.
const SHARE_GAP_PERCENT: u64 = 5;

/// A partition below this part of that difference has no effect on the shares.
const NEGLIGIBLE_PART: u128 = 1_000;

/// The partitions of each broker, the largest first.
type Held = BTreeMap<BrokerId, Vec<usize>>;

impl Layout {
    /// Weighs the targets by their capacities, if equal bytes would fill them unevenly. Call it after
    /// the last partition is added.
    pub(in crate::service::plans) fn weigh(&mut self, capacities: &BTreeMap<BrokerId, u64>) {
        let known = || self.targets.iter().filter_map(|id| Some((*id, *capacities.get(id)?)));
        let Some(largest) = known().map(|it| it.1).max().filter(|it| *it > 0) else { return };
        let all = known().map(|it| u128::from(it.1)).sum::<u128>();
        let stored = self.brokers.keys().map(|id| u128::from(self.bytes(*id))).sum::<u128>();
        let equal = stored / known().count() as u128;
        let matters = known().any(|(_, capacity)| {
            let fair = stored.saturating_mul(capacity.into()) / all;
            equal.abs_diff(fair) > u128::from(capacity / 100 * SHARE_GAP_PERCENT)
        });
        for (id, capacity) in known().filter(|_| matters).collect::<Vec<_>>() {
            let weight = u128::from(capacity) * WEIGHT_MAX / u128::from(largest);
            self.brokers
                .entry(id)
                .and_modify(|it| it.scale = WEIGHT_MAX * WEIGHT_MAX / weight.max(1));
        }
        self.share_gap = (u128::from(largest / 100 * SHARE_GAP_PERCENT) * WEIGHT_MAX).max(1);
    }

    /// `amount` in the unit of levels. The factor keeps a fraction of one replica.
    pub(super) fn per_weight(&self, id: BrokerId, amount: u64) -> u128 {
        u128::from(amount) * self.brokers[&id].scale
    }

    pub(super) fn level(&self, id: BrokerId) -> u128 {
        self.per_weight(id, self.bytes(id))
    }

    /// The change of the difference between two levels, if `bytes` go from one broker to the other.
    fn shift(&self, bytes: u64, from: BrokerId, to: BrokerId) -> u128 {
        self.per_weight(from, bytes) + self.per_weight(to, bytes)
    }

    fn is_negligible(&self, shift: u128) -> bool {
        shift <= self.share_gap / NEGLIGIBLE_PART
    }

    /// Whether a step leaves the receiver well within the tolerated difference.
    pub(super) fn keeps_shares(&self, place: usize, from: BrokerId, to: BrokerId) -> bool {
        let shift = self.shift(self.size(place), from, to);
        self.is_negligible(shift) || self.level(to) + shift <= self.level(from) + self.share_gap / 2
    }

    /// Swaps replicas between brokers whose bytes differ, as far as each topic stays even. Returns
    /// whether anything changed.
    pub(super) fn even_out_bytes(&mut self) -> bool {
        let tolerated = |it: &Self, full| {
            let usual = it.per_weight(full, GAP_BYTES).max(it.level(full) / 100 * GAP_PERCENT);
            usual.min(it.share_gap)
        };
        self.for_pairs(tolerated, |it, held, pair| it.swap(held, pair, tolerated, true))
    }

    /// Swaps or moves replicas between brokers whose sizes matter. Returns whether anything changed.
    pub(super) fn even_out_shares(&mut self) -> bool {
        let (limit, half) = (|it: &Self, _| it.share_gap, |it: &Self, _| it.share_gap / 2);
        self.for_pairs(limit, |it, held, pair| {
            it.swap(held, pair, half, true)
                | it.unload(held, pair)
                | it.swap(held, pair, half, false)
        })
    }

    /// Like [`even_out_shares`](Self::even_out_shares), but changes nothing.
    pub(super) fn has_uneven_shares(&self) -> bool {
        self.clone().even_out_shares()
    }

    /// The difference of two levels, if it exceeds `tolerated`.
    fn gap(&self, (full, empty): (BrokerId, BrokerId), tolerated: u128) -> Option<u128> {
        self.level(full).checked_sub(self.level(empty)).filter(|gap| *gap > tolerated)
    }

    /// Calls `work` for pairs of a fuller and an emptier broker, until it changes nothing.
    fn for_pairs(
        &mut self,
        tolerated: impl Fn(&Self, BrokerId) -> u128,
        work: impl Fn(&mut Self, &Held, (BrokerId, BrokerId)) -> bool,
    ) -> bool {
        let is_due = |it: &Self, pair: (_, _)| it.gap(pair, tolerated(it, pair.0)).is_some();
        let (mut brokers, mut has_changed) = (self.targets.clone(), false);
        loop {
            brokers.sort_by_key(|id| self.level(*id));
            if !brokers.last().is_some_and(|full| is_due(self, (*full, brokers[0]))) {
                return has_changed;
            }
            let mut held: Held = self.brokers.keys().map(|id| (*id, Vec::new())).collect();
            for place in self.movable() {
                self.replicas(place).iter().for_each(|id| held.entry(*id).or_default().push(place));
            }
            let mut goes_on = false;
            for (emptier, full) in brokers.iter().enumerate().rev() {
                for pair in brokers[..emptier].iter().map(|empty| (*full, *empty)) {
                    goes_on |= is_due(self, pair) && work(self, &held, pair);
                }
            }
            if !goes_on {
                return has_changed;
            }
            has_changed = true;
        }
    }

    /// Whether `bytes` narrow `gap` noticeably, and leave at most a third of it reversed.
    fn narrows(&self, gap: u128, bytes: u64, (full, empty): (BrokerId, BrokerId)) -> bool {
        (gap / 10_000 + 1..=gap / 3 * 4).contains(&self.shift(bytes, full, empty))
    }

    /// Swaps large replicas of `full` for small ones of `empty`.
    fn swap(
        &mut self,
        held: &Held,
        pair @ (full, empty): (BrokerId, BrokerId),
        tolerated: impl Fn(&Self, BrokerId) -> u128,
        keeps_topics: bool,
    ) -> bool {
        let mut has_changed = false;
        // The small replicas, by topic. The last one of a list is the smallest.
        let mut small = BTreeMap::<Option<usize>, Vec<usize>>::new();
        for place in held[&empty].iter().copied().filter(|it| self.may_take(*it, empty, full)) {
            small.entry(Some(self.partitions[place].topic)).or_default().push(place);
            small.entry(None).or_default().push(place);
        }
        for &forth in &held[&full] {
            let Some(gap) = self.gap(pair, tolerated(self, full)) else { break };
            let is_free = |step| !keeps_topics || self.keeps_topic(Load::Replica, step);
            let own = Some(self.partitions[forth].topic);
            let mut lists = [own].into_iter().chain(is_free((forth, full, empty)).then_some(None));
            let back = lists.find_map(|topic| {
                let list = small.get_mut(&topic)?;
                let is_spent = |it: &mut usize| {
                    !self.may_take(*it, empty, full)
                        || (topic.is_none() && !is_free((*it, empty, full)))
                };
                while list.pop_if(is_spent).is_some() {}
                // The gain must be worth both copies.
                list.last().copied().filter(|back| {
                    let gain = self.size(forth).saturating_sub(self.size(*back));
                    gain > self.size(*back) && self.narrows(gap, gain, pair)
                })
            });
            if let Some(back) = back.filter(|_| self.may_take(forth, full, empty)) {
                self.hand_over(Load::Replica, forth, full, empty);
                self.hand_over(Load::Replica, back, empty, full);
                has_changed = true;
            }
        }
        has_changed
    }

    /// Moves large replicas of `full` to `empty`. Those that keep their topics even come first.
    fn unload(&mut self, held: &Held, pair @ (full, empty): (BrokerId, BrokerId)) -> bool {
        let mut has_changed = false;
        for (place, keeps_topic) in [true, false]
            .into_iter()
            .flat_map(|keeps| held[&full].iter().map(move |it| (*it, keeps)))
        {
            let Some(gap) = self.gap(pair, self.share_gap / 2) else { break };
            if self.narrows(gap, self.size(place), pair)
                && !self.is_negligible(self.shift(self.size(place), full, empty))
                && self.may_take(place, full, empty)
                && (!keeps_topic || self.keeps_topic(Load::Replica, (place, full, empty)))
            {
                self.hand_over(Load::Replica, place, full, empty);
                has_changed = true;
            }
        }
        has_changed
    }
}

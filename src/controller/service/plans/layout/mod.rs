//! Chooses replicas: empties a broker, changes the number of replicas, or evens out the brokers.
//!
//! No step puts more replicas of a partition into one rack than the active brokers demand. No step
//! exceeds a broker's room. Moves run in any order, so a replica that leaves makes no room.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use yakt_metadata::BrokerId;

use self::topic::Topic;

mod balance;
mod bytes;
#[cfg(test)]
mod tests;
mod topic;

/// The weight of the broker with the largest capacity, and of all brokers unless sizes matter.
const WEIGHT_MAX: u128 = 1_024;

#[derive(Clone)]
pub(super) struct Broker {
    rack: usize,
    /// Whether it may get replicas.
    is_target: bool,
    /// Its further copies must stay below this many bytes.
    room: u64,
    /// [`WEIGHT_MAX`] squared, divided by its weight. Its share of the replicas follows that weight.
    scale: u128,
    stored: usize,
    led: usize,
    bytes: i128,
}

impl Broker {
    pub(super) const fn new(rack: usize, is_target: bool) -> Self {
        Self { rack, is_target, room: u64::MAX, scale: WEIGHT_MAX, stored: 0, led: 0, bytes: 0 }
    }
}

#[derive(Clone)]
struct Partition {
    topic: usize,
    replicas: Vec<BrokerId>,
    /// The bytes of one replica. 0 in a plan without sizes.
    size: u64,
}

/// The load that a step hands from one broker to another.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    Replica,
    Leadership,
}

#[derive(Clone)]
pub(super) struct Layout {
    brokers: BTreeMap<BrokerId, Broker>,
    targets: Vec<BrokerId>,
    /// The partitions that may move. An index is called a *place*.
    partitions: Vec<Partition>,
    /// The sum of their sizes.
    size: u64,
    topics: Vec<Topic>,
    /// The difference between two levels from which sizes matter.
    share_gap: u128,
    /// The earlier replicas of the partitions that were touched.
    origins: BTreeMap<usize, Vec<BrokerId>>,
}

impl Layout {
    pub(super) fn new(brokers: BTreeMap<BrokerId, Broker>) -> Self {
        let targets = brokers.iter().filter(|(_, it)| it.is_target).map(|(id, _)| *id).collect();
        let (partitions, topics, origins) = Default::default();
        Self { brokers, targets, partitions, size: 0, topics, share_gap: u128::MAX / 2, origins }
    }

    pub(super) fn knows(&self, id: BrokerId) -> bool {
        self.brokers.contains_key(&id)
    }

    /// Adds a partition that may move, and returns its place. All its brokers must be known.
    /// Topics are numbered from 0.
    pub(super) fn add(&mut self, topic: usize, replicas: Vec<BrokerId>, size: u64) -> usize {
        self.add_fixed(topic, &replicas, size);
        self.topics[topic].places.push(self.partitions.len());
        self.size = self.size.saturating_add(size);
        self.partitions.push(Partition { topic, replicas, size });
        self.partitions.len() - 1
    }

    /// Adds a partition that only counts.
    pub(super) fn add_fixed(&mut self, topic: usize, replicas: &[BrokerId], size: u64) {
        self.topics.resize_with(self.topics.len().max(topic + 1), Topic::default);
        self.count(topic, replicas, size, 1);
    }

    pub(super) fn limit(&mut self, id: BrokerId, room: u64) {
        self.brokers.entry(id).and_modify(|it| it.room = room);
    }

    pub(super) fn replicas(&self, place: usize) -> &[BrokerId] {
        &self.partitions[place].replicas
    }

    pub(super) fn size(&self, place: usize) -> u64 {
        self.partitions[place].size
    }

    /// The earlier replicas of a partition, if they differ.
    pub(super) fn origin(&self, place: usize) -> Option<&[BrokerId]> {
        self.origins.get(&place).map(Vec::as_slice).filter(|origin| *origin != self.replicas(place))
    }

    pub(super) fn stored(&self, id: BrokerId) -> usize {
        self.brokers[&id].stored
    }

    pub(super) fn led(&self, id: BrokerId) -> usize {
        self.brokers[&id].led
    }

    pub(super) fn bytes(&self, id: BrokerId) -> u64 {
        self.brokers[&id].bytes.try_into().unwrap_or(u64::MAX)
    }

    /// Replaces `from` wherever it `must_leave` and another broker is free. Touches no other partition.
    pub(super) fn drain(&mut self, from: BrokerId, must_leave: impl Fn(usize) -> bool) {
        for place in self.movable() {
            if self.replicas(place).contains(&from)
                && must_leave(place)
                && let Some(to) = self.best_target(place, Some(from))
            {
                self.replace(place, from, to);
            }
        }
    }

    /// Replaces `from` in one partition, unless that crowds a rack. Returns whether it did.
    pub(super) fn shed(&mut self, place: usize, from: BrokerId) -> bool {
        let to = self.best_target(place, Some(from)).filter(|to| self.may_take(place, from, *to));
        to.map(|to| self.replace(place, from, to)).is_some()
    }

    fn replace(&mut self, place: usize, from: BrokerId, to: BrokerId) {
        let was_first = self.replicas(place).first() == Some(&from);
        self.hand_over(Load::Replica, place, from, to);
        let active = self.replicas(place).iter().copied().filter(|id| self.brokers[id].is_target);
        let first = active.min_by_key(|id| self.led(*id) - usize::from(was_first && *id == to));
        if let Some(first) = first.filter(|_| was_first) {
            self.hand_over(Load::Leadership, place, to, first);
        }
    }

    /// Adds replicas up to `factor`, as far as brokers are free.
    pub(super) fn grow(&mut self, place: usize, factor: usize) {
        while self.replicas(place).len() < factor
            && let Some(to) = self.best_target(place, None)
        {
            self.set(place, [self.replicas(place), &[to]].concat());
        }
    }

    /// Places an empty partition on up to `factor` brokers.
    pub(super) fn create(&mut self, factor: usize) -> &[BrokerId] {
        let first = self.targets.iter().copied().min_by_key(|id| self.led(*id));
        let place = self.add(0, first.into_iter().collect(), 0);
        self.grow(place, factor);
        self.replicas(place)
    }

    /// Removes replicas down to `factor`: first those of the least `worth`, then those that share a
    /// rack, and then those of the fullest brokers.
    pub(super) fn shrink<W: Ord>(
        &mut self,
        place: usize,
        factor: usize,
        worth: impl Fn(BrokerId) -> W,
    ) {
        while self.replicas(place).len() > factor {
            let all = self.replicas(place).iter().copied();
            let dropped = all.clone().min_by_key(|id| {
                let crowd = self.in_rack(place, *id, None);
                (
                    worth(*id),
                    Reverse(crowd),
                    self.brokers[id].is_target,
                    Reverse(self.fullness(place, *id)),
                )
            });
            self.set(place, all.filter(|id| Some(*id) != dropped).collect());
        }
    }

    /// Gives a partition its earlier replicas again.
    pub(super) fn undo(&mut self, place: usize) {
        if let Some(origin) = self.origin(place) {
            self.set(place, origin.to_vec());
        }
    }

    fn undo_all(&mut self) {
        self.origins.keys().copied().collect::<Vec<_>>().into_iter().for_each(|it| self.undo(it));
        self.origins.clear();
    }

    /// The number of racks in which `brokers` are.
    pub(super) fn racks_of<'a>(&self, brokers: impl IntoIterator<Item = &'a BrokerId>) -> usize {
        brokers.into_iter().map(|id| self.brokers[id].rack).collect::<BTreeSet<_>>().len()
    }

    /// Whether another replica of a partition is in the rack of `id`.
    pub(super) fn shares_rack(&self, place: usize, id: BrokerId) -> bool {
        self.in_rack(place, id, Some(id)) > 0
    }

    /// All places, in a scattered order, so that no broker gets a whole topic.
    fn scattered(&self) -> Vec<usize> {
        let mut places: Vec<_> = (0..self.partitions.len()).collect();
        places.sort_unstable_by_key(|place| (*place as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        places
    }

    /// All places. The largest partitions come first, because they are the hardest to fit.
    pub(super) fn movable(&self) -> Vec<usize> {
        let mut places = self.scattered();
        if self.size > 0 {
            places.sort_by_cached_key(|place| Reverse(self.size(*place)));
        }
        places
    }

    /// The replicas in the rack of `id`, apart from `leaving`.
    fn in_rack(&self, place: usize, id: BrokerId, leaving: Option<BrokerId>) -> usize {
        let rack = self.brokers[&id].rack;
        let staying = self.replicas(place).iter().filter(|it| Some(**it) != leaving);
        staying.filter(|it| self.brokers[*it].rack == rack).count()
    }

    /// Bytes decide about a partition above the mean size. Otherwise the emptiest broker would get
    /// all small ones. The partition counts, whether the broker has it yet or not.
    fn fullness(&self, place: usize, id: BrokerId) -> (u128, u128, usize) {
        let Partition { topic, ref replicas, size } = self.partitions[place];
        let (is_large, new) =
            (size > self.size / self.partitions.len() as u64, u64::from(!replicas.contains(&id)));
        (
            if is_large {
                self.per_weight(id, self.bytes(id).saturating_add(new * size))
            } else {
                0
            },
            self.per_weight(id, self.stored(id) as u64 + new),
            self.topics[topic].count(Load::Replica, id),
        )
    }

    fn may_take(&self, place: usize, from: BrokerId, to: BrokerId) -> bool {
        !self.replicas(place).contains(&to)
            && self.keeps_racks(place, from, to)
            && self.fits(place, to)
    }

    /// Whether `from` has a replica that would crowd the rack of `to` no more than its own.
    fn keeps_racks(&self, place: usize, from: BrokerId, to: BrokerId) -> bool {
        self.replicas(place).contains(&from)
            && (self.brokers[&from].rack == self.brokers[&to].rack
                || self.in_rack(place, to, Some(from)) <= self.in_rack(place, from, Some(from)))
    }

    fn fits(&self, place: usize, id: BrokerId) -> bool {
        self.size(place) < self.brokers[&id].room
            || self.origins.get(&place).is_some_and(|origin| origin.contains(&id))
    }

    /// The targets without a replica of a partition.
    pub(super) fn free_targets(&self, place: usize) -> impl Iterator<Item = BrokerId> {
        self.targets.iter().copied().filter(move |id| !self.replicas(place).contains(id))
    }

    /// A lack of room is no reason to crowd a rack more than the `leaving` replica did.
    fn best_target(&self, place: usize, leaving: Option<BrokerId>) -> Option<BrokerId> {
        let before = leaving.map_or(0, |id| self.in_rack(place, id, leaving));
        let best = self.free_targets(place).min_by_key(|id| {
            let crowd = self.in_rack(place, *id, leaving);
            (crowd.max(before), !self.fits(place, *id), crowd, self.fullness(place, *id))
        });
        best.filter(|id| self.fits(place, *id))
    }

    fn hand_over(&mut self, load: Load, place: usize, from: BrokerId, to: BrokerId) {
        let next = self.replicas(place).iter().map(|id| match *id {
            id if id == from => to,
            id if id == to && load == Load::Leadership => from,
            id => id,
        });
        self.set(place, next.collect());
    }

    fn set(&mut self, place: usize, next: Vec<BrokerId>) {
        let Partition { topic, size, .. } = self.partitions[place];
        let before = std::mem::take(&mut self.partitions[place].replicas);
        self.count(topic, &before, size, -1);
        self.count(topic, &next, size, 1);
        let origin = self.origins.entry(place).or_insert_with(|| before.clone());
        for id in before.iter().filter(|id| !origin.contains(id)) {
            self.brokers.entry(*id).and_modify(|it| it.room = it.room.saturating_add(size));
        }
        for id in next.iter().filter(|id| !origin.contains(id)) {
            self.brokers.entry(*id).and_modify(|it| it.room = it.room.saturating_sub(size));
        }
        self.partitions[place].replicas = next;
    }

    fn count(&mut self, topic: usize, replicas: &[BrokerId], size: u64, step: i8) {
        for (position, id) in replicas.iter().enumerate() {
            let Some(broker) = self.brokers.get_mut(id) else { continue };
            broker.stored = broker.stored.saturating_add_signed(step.into());
            broker.bytes += i128::from(size) * i128::from(step);
            self.topics[topic].change(Load::Replica, *id, step);
            if position == 0 {
                self.topics[topic].change(Load::Leadership, *id, step);
                broker.led = broker.led.saturating_add_signed(step.into());
            }
        }
    }
}

//! Chooses replicas: empties a broker, changes the number of replicas, or evens out the brokers.
//!
//! No step puts more replicas of a partition into one rack than the active brokers demand. No step
//! exceeds a broker's room. Moves run in any order, so a replica that leaves makes no room.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::kraft::metadata::BrokerId;

mod balance;
#[cfg(test)]
mod tests;

pub(super) struct Broker {
    rack: usize,
    /// Whether it may get replicas.
    is_target: bool,
    /// Its further copies must stay below this many bytes.
    room: u64,
    stored: usize,
    led: usize,
    bytes: i128,
}

impl Broker {
    pub(super) const fn new(rack: usize, is_target: bool) -> Self {
        Self { rack, is_target, room: u64::MAX, stored: 0, led: 0, bytes: 0 }
    }
}

struct Partition {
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

pub(super) struct Layout {
    brokers: BTreeMap<BrokerId, Broker>,
    targets: Vec<BrokerId>,
    /// The partitions that may move. An index is called a *place*.
    partitions: Vec<Partition>,
    /// The sum of their sizes.
    size: u64,
    /// The earlier replicas of the partitions that were touched.
    origins: BTreeMap<usize, Vec<BrokerId>>,
}

impl Layout {
    pub(super) fn new(brokers: BTreeMap<BrokerId, Broker>) -> Self {
        let targets = brokers.iter().filter(|(_, it)| it.is_target).map(|(id, _)| *id).collect();
        Self { brokers, targets, partitions: Vec::new(), size: 0, origins: BTreeMap::new() }
    }

    pub(super) fn knows(&self, id: BrokerId) -> bool {
        self.brokers.contains_key(&id)
    }

    /// Adds a partition that may move, and returns its place. All its brokers must be known.
    pub(super) fn add(&mut self, replicas: Vec<BrokerId>, size: u64) -> usize {
        self.count(&replicas, size, 1);
        self.size = self.size.saturating_add(size);
        self.partitions.push(Partition { replicas, size });
        self.partitions.len() - 1
    }

    /// Adds a partition that only counts.
    pub(super) fn add_fixed(&mut self, replicas: &[BrokerId], size: u64) {
        self.count(replicas, size, 1);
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

    /// Replaces `from` wherever another broker is free. Touches no other partition.
    pub(super) fn drain(&mut self, from: BrokerId) {
        for place in self.movable() {
            let replicas = self.replicas(place);
            let was_first = replicas.first() == Some(&from);
            if !replicas.contains(&from) {
                continue;
            }
            let Some(to) = self.best_target(place, Some(from)) else { continue };
            self.hand_over(Load::Replica, place, from, to);
            let active =
                self.replicas(place).iter().copied().filter(|id| self.brokers[id].is_target);
            let first = active.min_by_key(|id| self.led(*id) - usize::from(was_first && *id == to));
            if let Some(first) = first.filter(|_| was_first) {
                self.hand_over(Load::Leadership, place, to, first);
            }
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
        let place = self.add(first.into_iter().collect(), 0);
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
    /// all small ones.
    fn fullness(&self, place: usize, id: BrokerId) -> (u64, usize) {
        let is_large = self.size(place) > self.size / self.partitions.len() as u64;
        (if is_large { self.bytes(id) } else { 0 }, self.stored(id))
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
        let (size, before) =
            (self.size(place), std::mem::take(&mut self.partitions[place].replicas));
        self.count(&before, size, -1);
        self.count(&next, size, 1);
        let origin = self.origins.entry(place).or_insert_with(|| before.clone());
        for id in before.iter().filter(|id| !origin.contains(id)) {
            self.brokers.entry(*id).and_modify(|it| it.room = it.room.saturating_add(size));
        }
        for id in next.iter().filter(|id| !origin.contains(id)) {
            self.brokers.entry(*id).and_modify(|it| it.room = it.room.saturating_sub(size));
        }
        self.partitions[place].replicas = next;
    }

    fn count(&mut self, replicas: &[BrokerId], size: u64, step: i8) {
        for (position, id) in replicas.iter().enumerate() {
            let Some(broker) = self.brokers.get_mut(id) else { continue };
            broker.stored = broker.stored.saturating_add_signed(step.into());
            broker.bytes += i128::from(size) * i128::from(step);
            if position == 0 {
                broker.led = broker.led.saturating_add_signed(step.into());
            }
        }
    }
}

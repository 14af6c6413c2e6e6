//! The bytes that are still on their way to each broker, and the copies that fit beside them.
//!
//! All of them count together: the moves of every job and of operators, the replicas that lag, and
//! the moves that have ended since the broker's report.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use yakt_metadata::{BrokerId, PartitionKey, PartitionRecord, Stamped, State};

use super::disks::{PLANNED_PERCENT, TOLERATED_PERCENT};
use super::sizes::{Sizes, leader_of};
use crate::api::PlannedMove;
use crate::mover::{Copies, CopyProgress};

/// The kinds of replicas that still grow, in the order in which they are given up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// A copy of a job, which can choose another broker.
    OfJob,
    /// A copy of a manual move.
    Manual,
    /// The same, while its size is only a guess.
    Unmeasured,
    /// A replica that stays in any case.
    Fixed,
}

/// A replica that has yet to reach its size.
#[derive(Clone, Copy)]
struct Debt {
    left: u64,
    kind: Kind,
}

/// The debts of one broker.
#[derive(Default)]
struct Debts {
    all: BTreeMap<PartitionKey, Debt>,
    sum: u64,
}

/// The evidence that copies do not fit on a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shortage {
    pub(crate) broker: BrokerId,
    needed: u64,
    room: u64,
}

pub(crate) struct Room {
    sizes: Sizes,
    debts: BTreeMap<BrokerId, Debts>,
}

impl Debts {
    fn add(&mut self, key: PartitionKey, debt: Debt) {
        let before = self.all.insert(key, debt).map_or(0, |it| it.left);
        self.sum = self.sum.saturating_sub(before).saturating_add(debt.left);
    }
}

impl Room {
    /// Costs O(partitions).
    pub(super) fn new(state: &State, sizes: Sizes) -> Self {
        let oldest = sizes.reports.values().map(|it| it.asked).min();
        let mut room = Self { sizes, debts: BTreeMap::new() };
        for partition in oldest.into_iter().flat_map(|since| state.unsettled_partitions(since)) {
            room.count(state, &partition);
        }
        room
    }

    fn count(&mut self, state: &State, partition: &Stamped<PartitionRecord>) {
        let (it, jobs) = (&partition.fields, state.jobs());
        let (key, measured) =
            ((it.topic, it.partition_id), self.sizes.of(partition, leader_of(state, it)));
        let flight = jobs.flight(&key);
        // While the source is silent, the copy has the size from its plan.
        let size = measured.or(flight.map(|own| own.bytes / it.adding.len().max(1) as u64));
        let size = size.unwrap_or_else(|| self.sizes.guess(&it.topic));
        let manual = state.moves().manual_copies(it);
        for id in &it.replicas {
            let is_copy = it.adding.contains(id) && !it.isr.contains(id);
            let kind = match (manual.contains(id), measured) {
                (true, Some(_)) => Kind::Manual,
                (true, None) => Kind::Unmeasured,
                _ if is_copy && flight.is_some() && !jobs.is_forced(key, *id) => Kind::OfJob,
                _ => Kind::Fixed,
            };
            let left = self.sizes.owed(partition, size, *id);
            if left > 0 || kind != Kind::Fixed {
                self.debts.entry(*id).or_default().add(key, Debt { left, kind });
            }
        }
    }

    /// The size of a complete replica. `None` if no in-sync replica has reported.
    fn size(&self, state: &State, (topic, id): &PartitionKey) -> Option<u64> {
        let partition = state.partition(topic, *id)?;
        self.sizes.of(&partition, leader_of(state, &partition.fields))
    }

    /// The bytes on their way to `broker`, with a copy of `size` for the partition `key`.
    fn needed(&self, broker: BrokerId, key: &PartitionKey, size: u64) -> u64 {
        let others = |it: &Debts| it.sum.saturating_sub(it.all.get(key).map_or(0, |own| own.left));
        self.debts.get(&broker).map_or(0, others).saturating_add(size)
    }

    /// Counts `planned` among the running moves. The error is a new broker that lacks room for it.
    pub(crate) fn admit(&mut self, state: &State, planned: &PlannedMove) -> Result<(), BrokerId> {
        let (key, copies) = (planned.key(), planned.added().count().max(1) as u64);
        let size = self.size(state, &key).or(planned.bytes.map(|all| all / copies));
        let Some(left) = size else { return Ok(()) };
        let lacks_room = |id: &BrokerId| {
            self.needed(*id, &key, left) >= self.sizes.room(*id, PLANNED_PERCENT).unwrap_or(0)
        };
        planned.added().find(lacks_room).map_or(Ok(()), Err)?;
        for id in planned.added() {
            self.debts.entry(id).or_default().add(key, Debt { left, kind: Kind::OfJob });
        }
        Ok(())
    }

    /// Like [`admit`](Self::admit), for a manual move to the brokers `added`. It has no other broker
    /// to choose, so it may fill a disk further, and an unknown disk does not refuse it.
    pub(crate) fn admit_manual(
        &mut self,
        state: &State,
        key: PartitionKey,
        added: &[BrokerId],
    ) -> Result<(), Shortage> {
        let Some(left) = self.size(state, &key) else { return Ok(()) };
        added.iter().find_map(|id| self.shortage(*id, &key, left)).map_or(Ok(()), Err)?;
        for id in added {
            self.debts.entry(*id).or_default().add(key, Debt { left, kind: Kind::Manual });
        }
        Ok(())
    }

    fn shortage(&self, broker: BrokerId, key: &PartitionKey, size: u64) -> Option<Shortage> {
        let disks = self.sizes.reports.get(&broker)?;
        let is_known = disks.volumes.iter().all(|it| it.total > 0);
        let (needed, room) = (self.needed(broker, key, size), disks.room(TOLERATED_PERCENT));
        (is_known && size > 0 && needed > room).then_some(Shortage { broker, needed, room })
    }

    /// The brokers whose disks a new copy of a partition would fill. None if its size is unknown.
    pub(crate) fn too_full_for(&self, state: &State, key: PartitionKey) -> Vec<BrokerId> {
        let known = state.partition(&key.0, key.1).zip(self.size(state, &key));
        let Some((it, size)) = known else { return Vec::new() };
        let others = self.sizes.reports.keys().filter(|id| !it.fields.replicas.contains(id));
        others.copied().filter(|id| self.shortage(*id, &key, size).is_some()).collect()
    }

    /// The copies to give up, so that each volume can take all that remains on its way.
    ///
    /// Within a kind, the copies with the most bytes left come first. Their stored bytes count as lost
    /// room, because a broker deletes them only later.
    fn surplus(&self) -> Vec<(PartitionKey, Kind, Shortage)> {
        let mut surplus = Vec::new();
        for (&broker, debts) in &self.debts {
            let Some(disks) = self.sizes.reports.get(&broker) else { continue };
            for (at, volume) in disks.volumes.iter().enumerate().filter(|it| it.1.total > 0) {
                let all = debts.all.iter();
                let mut own: Vec<_> =
                    all.filter(|(key, _)| disks.may_hold(at, disks.volume_of(key))).collect();
                own.sort_by_key(|(_, it)| (it.kind, Reverse(it.left)));
                let room = volume.room(TOLERATED_PERCENT);
                let mut needed =
                    own.iter().map(|(_, it)| it.left).fold(disks.reserved, u64::saturating_add);
                for (key, &Debt { left, kind }) in own {
                    let is_surplus = match kind {
                        Kind::OfJob => needed >= room,
                        Kind::Manual => needed > room && left > 0,
                        Kind::Unmeasured => room == 0 && disks.volume_of(key).is_some(),
                        Kind::Fixed => false,
                    };
                    if is_surplus {
                        surplus.push((*key, kind, Shortage { broker, needed, room }));
                        needed = needed.saturating_sub(left);
                    }
                }
            }
        }
        surplus
    }

    /// The copies of jobs whose brokers have reported.
    pub(crate) fn copies(&self) -> Copies {
        let mut all = Copies::new();
        for (id, debts) in &self.debts {
            let Some(disks) = self.sizes.reports.get(id) else { continue };
            for (key, debt) in debts.all.iter().filter(|(_, it)| it.kind == Kind::OfJob) {
                let stored = disks.size(&key.0, key.1.get());
                all.insert((*key, *id), CopyProgress { stored, left: debt.left, fits: true });
            }
        }
        for (key, _, shortage) in self.surplus() {
            all.entry((key, shortage.broker)).and_modify(|it| it.fits = false);
        }
        all
    }

    /// The manual moves that do not fit.
    pub(crate) fn overflows(&self) -> BTreeMap<PartitionKey, Shortage> {
        let manual = self.surplus().into_iter().filter(|(_, kind, _)| *kind != Kind::OfJob);
        manual.map(|(key, _, shortage)| (key, shortage)).collect()
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MB: u64 = 1_000_000;
        let (broker, needed, room) = (self.broker, self.needed.div_ceil(MB), self.room / MB);
        write!(
            f,
            "broker {broker} lacks room: its copies need {needed} MB, but a disk is \
             {TOLERATED_PERCENT}% full after {room} MB"
        )
    }
}

//! The bytes that are still on their way to each broker, and the copies that fit beside them.
//!
//! All of them count together: the moves of every job and of operators, the replicas that lag, and
//! the moves that have ended since the broker's report.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::disks::{PLANNED_PERCENT, TOLERATED_PERCENT};
use super::sizes::{Sizes, leader_of};
use crate::kraft::api::PlannedMove;
use crate::kraft::metadata::{BrokerId, PartitionKey, State};
use crate::kraft::mover::{Copies, CopyProgress};

/// A replica that has yet to reach its size.
struct Debt {
    key: PartitionKey,
    left: u64,
    /// Whether it is a copy that its job can give up.
    is_optional: bool,
}

pub(crate) struct Room {
    sizes: Sizes,
    debts: BTreeMap<BrokerId, Vec<Debt>>,
}

fn sum<'a>(debts: impl Iterator<Item = &'a Debt>) -> u64 {
    debts.map(|it| it.left).fold(0, u64::saturating_add)
}

impl Room {
    /// Costs O(partitions).
    pub(super) fn new(state: &State, sizes: Sizes) -> Self {
        let mut debts = BTreeMap::<_, Vec<_>>::new();
        let oldest = sizes.reports.values().map(|it| it.asked).min();
        for partition in oldest.into_iter().flat_map(|since| state.unsettled_partitions(since)) {
            let it = &partition.fields;
            let (key, size) =
                ((it.topic, it.partition_id), sizes.of(&partition, leader_of(state, it)));
            let flight = state.jobs().flight(&key);
            // While the source is silent, the copy has the size from its plan.
            let size = size.or(flight.map(|own| own.bytes / it.adding.len().max(1) as u64));
            let size = size.unwrap_or_else(|| sizes.guess(&it.topic));
            for id in &it.replicas {
                let is_optional =
                    flight.is_some() && it.adding.contains(id) && !it.isr.contains(id);
                let left = sizes.owed(&partition, size, *id);
                let debt = (left > 0 || is_optional).then_some(Debt { key, left, is_optional });
                debts.entry(*id).or_default().extend(debt);
            }
        }
        Self { sizes, debts }
    }

    /// Counts `planned` among the running moves. The error is a new broker that lacks room for it.
    pub(crate) fn admit(&mut self, state: &State, planned: &PlannedMove) -> Result<(), BrokerId> {
        let (key, copies) = (planned.key(), planned.added().count().max(1) as u64);
        let now = state.partition(&key.0, key.1);
        let size = now.and_then(|it| self.sizes.of(&it, leader_of(state, &it.fields)));
        let Some(left) = size.or(planned.bytes.map(|all| all / copies)) else { return Ok(()) };
        let lacks_room = |id: &BrokerId| {
            let owed = sum(self.debts.get(id).into_iter().flatten());
            owed.saturating_add(left) >= self.sizes.room(*id, PLANNED_PERCENT).unwrap_or(0)
        };
        planned.added().find(lacks_room).map_or(Ok(()), Err)?;
        for id in planned.added() {
            self.debts.entry(id).or_default().push(Debt { key, left, is_optional: true });
        }
        Ok(())
    }

    /// The brokers whose disks a new copy of a partition would fill. None if its size is unknown.
    pub(crate) fn too_full_for(&self, state: &State, (topic, id): PartitionKey) -> Vec<BrokerId> {
        let Some(it) = state.partition(&topic, id) else { return Vec::new() };
        let size = self.sizes.of(&it, leader_of(state, &it.fields));
        let is_too_full = |id: &BrokerId| {
            let owed = sum(self.debts.get(id).into_iter().flatten());
            let room = self.sizes.room(*id, TOLERATED_PERCENT);
            size.zip(room).is_some_and(|(size, room)| size > room.saturating_sub(owed))
        };
        let others = self.sizes.reports.keys().filter(|id| !it.fields.replicas.contains(id));
        others.copied().filter(is_too_full).collect()
    }

    /// The copies of jobs whose brokers have reported.
    ///
    /// If a volume cannot take all that is on its way, the copies with the most bytes left do not
    /// fit. Their stored bytes count as lost room, because a broker deletes them only later.
    pub(crate) fn copies(&self) -> Copies {
        let mut all = Copies::new();
        for (id, debts) in &self.debts {
            let Some(disks) = self.sizes.reports.get(id) else { continue };
            for Debt { key, left, .. } in debts.iter().filter(|it| it.is_optional) {
                let stored = disks.size(&key.0, key.1.get());
                all.insert((*key, *id), CopyProgress { stored, left: *left, fits: true });
            }
            for (at, volume) in disks.volumes.iter().enumerate().filter(|it| it.1.total > 0) {
                let mut own: Vec<_> = debts
                    .iter()
                    .filter(|it| disks.may_hold(at, disks.volume_of(&it.key)))
                    .collect();
                own.sort_by_key(|it| Reverse(it.left));
                let mut owed = sum(own.iter().copied()).saturating_add(disks.reserved);
                for debt in own.into_iter().filter(|it| it.is_optional) {
                    if owed >= volume.room(TOLERATED_PERCENT) {
                        all.entry((debt.key, *id)).and_modify(|it| it.fits = false);
                        owed = owed.saturating_sub(debt.left);
                    }
                }
            }
        }
        all
    }
}

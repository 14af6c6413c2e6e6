//! The sizes of partitions, and the room on the brokers' disks.
//!
//! A report is older than the metadata. So a replica that is out of sync, or whose partition has
//! changed since, *owes* the bytes that the report does not show on its broker yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::kraft::api::PlannedMove;
use crate::kraft::metadata::{BrokerId, PartitionRecord, Stamped, State, Timestamp, Uuid};

/// A plan leaves this share of each volume free, because partitions grow during their moves.
pub(super) const HEADROOM_PERCENT: u64 = 10;

/// The volume of a log directory that takes new replicas.
pub(crate) struct Volume {
    pub(crate) total: u64,
    pub(crate) usable: u64,
}

/// One broker's report of its disks.
pub(crate) struct Disks {
    /// The cluster time before the question.
    pub(crate) asked: Timestamp,
    pub(crate) volumes: Vec<Volume>,
    /// The bytes that moves between its own directories will still write.
    pub(crate) reserved: u64,
    /// For each topic, the numbers and sizes of the replicas that are not empty, in order.
    pub(crate) replicas: BTreeMap<Uuid, Vec<(u32, u64)>>,
}

impl Disks {
    fn stored(&self, partition: &PartitionRecord) -> u64 {
        self.size(&partition.topic, partition.partition_id.get())
    }

    pub(crate) fn size(&self, topic: &Uuid, partition: u32) -> u64 {
        let Some(all) = self.replicas.get(topic) else { return 0 };
        all.binary_search_by_key(&partition, |it| it.0).map_or(0, |place| all[place].1)
    }

    /// The broker chooses a directory regardless of its space, and directories may share a volume.
    /// So all new replicas together must fit into the fullest one.
    fn room(&self) -> u64 {
        let room = |it: &Volume| it.usable.saturating_sub(it.total / 100 * HEADROOM_PERCENT);
        self.volumes.iter().map(room).min().unwrap_or(0).saturating_sub(self.reserved)
    }
}

/// The reports of the active brokers.
#[derive(Clone, Default)]
pub(crate) struct Sizes {
    pub(super) reports: BTreeMap<BrokerId, Arc<Disks>>,
    /// The brokers without a report, each with the reason.
    pub(super) failures: BTreeMap<BrokerId, String>,
    /// The reason why no broker was asked.
    pub(super) obstacle: Option<&'static str>,
}

impl Sizes {
    pub(super) fn are_known(&self) -> bool {
        !self.reports.is_empty()
    }

    /// The reason why some or all sizes are unknown.
    pub(crate) fn note(&self) -> Option<String> {
        let first = self.failures.first_key_value().map(|(id, why)| format!("broker {id}: {why}"));
        if !self.are_known() {
            let why = first.as_deref().or(self.obstacle).unwrap_or("no broker is active");
            return Some(format!("counting replicas, not bytes, and checking no disk ({why})"));
        }
        let (silent, all) = (self.failures.len(), self.failures.len() + self.reports.len());
        Some(format!("{silent} of {all} brokers report no sizes, and get no copies ({})", first?))
    }

    /// The size of a complete replica. `None` if no in-sync replica has reported.
    pub(super) fn of(
        &self,
        partition: &Stamped<PartitionRecord>,
        leader: Option<BrokerId>,
    ) -> Option<u64> {
        let Stamped { timestamp, fields } = partition;
        let report = leader.iter().chain(&fields.isr).find_map(|id| self.reports.get(id))?;
        if *timestamp <= report.asked {
            return Some(report.stored(fields));
        }
        // The partition may have been on other brokers then.
        self.reports.values().map(|it| it.stored(fields)).max()
    }

    /// The bytes that `broker` must still store until its replica has `size`.
    pub(super) fn owed(
        &self,
        partition: &Stamped<PartitionRecord>,
        size: u64,
        broker: BrokerId,
    ) -> u64 {
        let is_in_sync = partition.fields.isr.contains(&broker);
        match self.reports.get(&broker) {
            Some(it) if is_in_sync && partition.timestamp <= it.asked => 0,
            Some(it) => size.saturating_sub(it.stored(&partition.fields)),
            None => size,
        }
    }

    /// The bytes that `broker` may get, including those that it owes.
    pub(super) fn room(&self, broker: BrokerId) -> Option<u64> {
        self.reports.get(&broker).map(|it| it.room())
    }

    /// The bytes that a running move must still copy.
    pub(crate) fn left_to_copy(&self, partition: &Stamped<PartitionRecord>) -> Option<u64> {
        let (size, fields) = (self.of(partition, None)?, &partition.fields);
        let behind = fields.adding.iter().filter(|id| !fields.isr.contains(id));
        Some(behind.map(|id| self.owed(partition, size, *id)).fold(0, u64::saturating_add))
    }

    /// A new broker of `planned` that no longer has room for it, besides the running moves.
    pub(crate) fn lacks_room(&self, state: &State, planned: &PlannedMove) -> Option<BrokerId> {
        let size = |it: &Stamped<PartitionRecord>| self.of(it, leader_of(state, &it.fields));
        let own = size(&state.partition(&planned.topic_uuid, planned.partition_id)?)?;
        planned.added().find(|id| {
            let running = state.reassigned_partitions().filter(|it| it.fields.adding.contains(id));
            let owed = running.filter_map(|it| Some(self.owed(&it, size(&it)?, *id)));
            owed.fold(own, u64::saturating_add) >= self.room(*id).unwrap_or(0)
        })
    }
}

pub(super) fn leader_of(state: &State, partition: &PartitionRecord) -> Option<BrokerId> {
    Some(state.broker(&partition.leader?.into())?.fields.broker_id)
}

//! The sizes of partitions, and the room on the brokers' disks.
//!
//! A report is older than the metadata. So a replica that is out of sync, or whose partition has
//! changed since, *owes* the bytes that the report does not show on its broker yet.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use yakt_metadata::{BrokerId, PartitionRecord, Stamped, State, Uuid};

use super::disks::Disks;

impl Disks {
    fn stored(&self, partition: &PartitionRecord) -> u64 {
        self.size(&partition.topic, partition.partition_id.get())
    }
}

/// The reports of the active brokers.
#[derive(Clone, Default)]
pub(crate) struct Sizes {
    pub(in crate::service) reports: BTreeMap<BrokerId, Arc<Disks>>,
    /// The brokers without a report, each with the reason.
    pub(in crate::service) failures: BTreeMap<BrokerId, String>,
    /// The reason why no broker was asked.
    pub(super) obstacle: Option<&'static str>,
    /// The largest reported replica of each topic.
    pub(super) largest: OnceLock<BTreeMap<Uuid, u64>>,
}

impl Sizes {
    pub(super) fn are_known(&self) -> bool {
        !self.reports.is_empty()
    }

    /// The reason why the first silent broker has no report, or why none was asked.
    pub(crate) fn silence(&self) -> Option<String> {
        let first = self.failures.first_key_value().map(|(id, why)| format!("broker {id}: {why}"));
        first.or(self.obstacle.map(str::to_owned))
    }

    /// The reason why some or all sizes are unknown.
    pub(crate) fn note(&self) -> Option<String> {
        let first = self.silence();
        if !self.are_known() {
            let why = first.as_deref().unwrap_or("no broker is active");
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

    /// A size for a partition that has none, such as an offline one. Its lagging replicas will copy
    /// it as soon as it has a leader, and the partitions of a topic are usually alike.
    pub(super) fn guess(&self, topic: &Uuid) -> u64 {
        let largest = self.largest.get_or_init(|| {
            let mut largest = BTreeMap::<Uuid, u64>::new();
            for (topic, all) in self.reports.values().flat_map(|it| &it.replicas) {
                let most = largest.entry(*topic).or_default();
                *most = all.iter().map(|it| it.bytes).fold(*most, u64::max);
            }
            largest
        });
        largest.get(topic).copied().unwrap_or(0)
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

    /// The bytes that `broker` may get up to a use of `percent`, including those that it owes.
    pub(super) fn room(&self, broker: BrokerId, percent: u64) -> Option<u64> {
        self.reports.get(&broker).map(|it| it.room(percent))
    }

    /// The bytes that a running move must still copy.
    pub(crate) fn left_to_copy(&self, partition: &Stamped<PartitionRecord>) -> Option<u64> {
        let (size, fields) = (self.of(partition, None)?, &partition.fields);
        let behind = fields.adding.iter().filter(|id| !fields.isr.contains(id));
        Some(behind.map(|id| self.owed(partition, size, *id)).fold(0, u64::saturating_add))
    }
}

pub(in crate::service) fn leader_of(
    state: &State,
    partition: &PartitionRecord,
) -> Option<BrokerId> {
    Some(state.broker(&partition.leader?.into())?.fields.broker_id)
}

//! The election of a partition's leader, and the partition's next record.

use super::Decider;
use crate::kraft::metadata::state::{Entry, Replicas, Row, Slot, TopicNumber};
use crate::kraft::metadata::{BrokerId, PartitionId, Uuid};

impl Replicas {
    /// Whether a replica may become leader without a loss of records.
    fn is_eligible(&self, id: BrokerId, is_active: impl Fn(BrokerId) -> bool) -> bool {
        self.isr.contains(&id) && is_active(id)
    }

    /// Keeps the leader if it is eligible. Otherwise elects the first eligible replica. If no
    /// replica is eligible, the partition is left without a leader.
    pub(super) fn elect(&mut self, is_active: impl Fn(BrokerId) -> bool) {
        let is_eligible = |id: &BrokerId| self.is_eligible(*id, &is_active);
        if !self.leader.as_ref().is_some_and(is_eligible) {
            self.leader = self.all.iter().copied().find(is_eligible);
        }
    }

    /// Elects the first active replica, if there is no leader. The ISR then contains only this
    /// replica, because no other replica is known to have the same records.
    pub(super) fn elect_uncleanly(&mut self, is_active: impl Fn(BrokerId) -> bool) {
        if self.leader.is_none()
            && let Some(id) = self.all.iter().copied().find(|id| is_active(*id))
        {
            self.leader = Some(id);
            self.isr = vec![id];
            self.recovering = true;
        }
    }
}

impl Decider<'_> {
    /// Elects an eligible leader. If there is none, the topic's configs decide whether an unclean
    /// leader is elected.
    pub(super) fn elect(
        &self,
        replicas: &mut Replicas,
        topic: TopicNumber,
        is_active: impl Fn(BrokerId) -> bool,
    ) {
        let allows_unclean =
            || self.state.allows_unclean_leaders(&self.state.topics[topic].fields.name);
        replicas.elect(&is_active);
        if replicas.leader.is_none() && allows_unclean() {
            replicas.elect_uncleanly(&is_active);
        }
    }

    /// A partition after `broker` has left its ISR, or `None` if nothing changes.
    ///
    /// The last member of an ISR stays in it, since it is known to have all records. Only its
    /// leadership ends. (KRaft does the same when the Eligible Leader Replicas feature of KIP-966
    /// is off.)
    pub(super) fn partition_without(&self, slot: Slot, broker: BrokerId) -> Option<Row> {
        let row = self.state.partitions.row(slot);
        let mut next = row.lists().to_replicas();
        next.isr.retain(|id| *id != broker);
        self.elect(&mut next, row.topic(), |id| id != broker && self.state.can_lead(row, id));
        if next.isr.is_empty() {
            next.isr.push(broker);
        }
        self.next_row(row, &next)
    }

    /// A partition with a newly elected leader, or `None` if there is no candidate.
    pub(super) fn partition_with_leader(&self, slot: Slot) -> Option<Row> {
        let row = self.state.partitions.row(slot);
        let mut next = row.lists().to_replicas();
        self.elect(&mut next, row.topic(), |id| self.state.can_lead(row, id));
        self.next_row(row, &next)
    }

    /// The partition in `slot` with its next epoch, if it has a leader and `broker` is a replica
    /// outside its ISR.
    ///
    /// The leader may have asked to add the broker, by its id alone. That request is about the
    /// records of the previous incarnation, so it must become stale. KRaft needs no such rule,
    /// because its brokers send broker epochs (KIP-903).
    pub(super) fn renewed(&self, slot: Slot, broker: BrokerId) -> Option<Row> {
        let row = self.state.partitions.get(slot)?;
        let lists = row.lists();
        let may_join =
            lists.leader.is_some() && lists.all.contains(&broker) && !lists.isr.contains(&broker);
        may_join.then(|| row.changed(self.now, row.leader_epoch(), &lists.to_replicas()))
    }

    /// The next entry of a partition, or `None` if nothing changes.
    pub(super) fn next_partition(&self, slot: Slot, next: &Replicas) -> Option<Entry> {
        let row = self.next_row(self.state.partitions.row(slot), next)?;
        Some(self.state.partition_entry(row))
    }

    /// `row` with its replicas replaced by `next`, or `None` if nothing changes.
    ///
    /// The leader epoch is incremented when the leader changes (including to no leader), and when a
    /// replica is removed. A change of the ISR alone does not increment it.
    fn next_row(&self, row: &Row, next: &Replicas) -> Option<Row> {
        let before = row.lists();
        let is_removed = |id: &BrokerId| !next.all.contains(id);
        let new_leadership = next.leader != before.leader || before.all.iter().any(is_removed);
        if before.are(next) {
            return None;
        }
        let epoch = row.leader_epoch();
        Some(row.changed(self.now, if new_leadership { epoch.next() } else { epoch }, next))
    }

    /// A new partition. `all` lists its replicas.
    ///
    /// The ISR contains the active replicas. If there are none, it contains the first replica,
    /// which leads as soon as it is active.
    pub(super) fn new_partition(
        &self,
        topic: TopicNumber,
        id: PartitionId,
        all: Vec<BrokerId>,
    ) -> Row {
        let isr = self.first_isr(&all);
        let leader = isr.iter().copied().find(|id| self.state.brokers.is_active(*id));
        Row::new(topic, id, self.now, &Replicas { all, isr, leader, ..Replicas::default() })
    }

    /// The ISR of a new partition.
    pub(super) fn first_isr(&self, replicas: &[BrokerId]) -> Vec<BrokerId> {
        let active = replicas.iter().copied().filter(|id| self.state.brokers.is_active(*id));
        let mut isr: Vec<_> = active.collect();
        if isr.is_empty() {
            isr.extend(replicas.first());
        }
        isr
    }

    /// The internal UUID of the latest incarnation of a broker id.
    pub(super) fn uuid_of(&self, id: BrokerId) -> Option<Uuid> {
        self.state.brokers.latest(id).map(|broker| broker.fields.uuid)
    }
}

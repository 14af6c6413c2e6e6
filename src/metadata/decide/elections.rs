//! The election of a partition's leader, and the partition's next record.

use super::Decider;
use crate::metadata::state::{Replicas, Slot};
use crate::metadata::{
    BrokerId, LeaderEpoch, PartitionEpoch, PartitionId, PartitionRecord, Record, Stamped,
    TopicName, Uuid,
};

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
    fn replicas_in(&self, slot: Slot) -> Replicas {
        self.state.partitions.row(slot).lists().to_replicas()
    }

    /// Elects an eligible leader. If there is none, the topic's configs decide whether an unclean
    /// leader is elected.
    pub(super) fn elect(
        &self,
        replicas: &mut Replicas,
        topic: &TopicName,
        is_active: impl Fn(BrokerId) -> bool,
    ) {
        replicas.elect(&is_active);
        if replicas.leader.is_none() && self.state.allows_unclean_leaders(topic) {
            replicas.elect_uncleanly(&is_active);
        }
    }

    /// The record of a partition after `broker` has left its ISR.
    ///
    /// The last member of an ISR stays in it, since it is known to have all records. Only its
    /// leadership ends. (KRaft does the same when the Eligible Leader Replicas feature of KIP-966
    /// is off.)
    pub(super) fn partition_without(&self, slot: Slot, broker: BrokerId) -> Option<Record> {
        let mut next = self.replicas_in(slot);
        next.isr.retain(|id| *id != broker);
        let topic = self.state.partitions.row(slot).topic();
        let topic = &self.state.topics[topic].fields.name;
        self.elect(&mut next, topic, |id| id != broker && self.state.brokers.is_active(id));
        if next.isr.is_empty() {
            next.isr.push(broker);
        }
        self.next_partition(slot, next)
    }

    /// The record of a partition after the election of a leader, if there is a candidate.
    pub(super) fn partition_with_leader(&self, slot: Slot) -> Option<Record> {
        let mut next = self.replicas_in(slot);
        let topic = self.state.partitions.row(slot).topic();
        let topic = &self.state.topics[topic].fields.name;
        self.elect(&mut next, topic, |id| self.state.brokers.is_active(id));
        self.next_partition(slot, next)
    }

    /// The next record of a partition, or `None` if nothing changes.
    ///
    /// The leader epoch is incremented when the leader changes (including to no leader), and when a
    /// replica is removed. A change of the ISR alone does not increment it.
    pub(super) fn next_partition(&self, slot: Slot, next: Replicas) -> Option<Record> {
        let row = self.state.partitions.row(slot);
        let before = row.lists();
        let is_removed = |id: &BrokerId| !next.all.contains(id);
        let new_leadership = next.leader != before.leader || before.all.iter().any(is_removed);
        if before.are(&next) {
            return None;
        }
        let mut fields = self.state.partition_record(row, next);
        fields.partition_epoch = fields.partition_epoch.next();
        if new_leadership {
            fields.leader_epoch = fields.leader_epoch.next();
        }
        Some(Stamped { timestamp: self.now, fields }.into())
    }

    /// The first record of a partition on `replicas`.
    ///
    /// The ISR contains the active replicas. If there are none, it contains the first replica,
    /// which leads as soon as it is active.
    pub(super) fn new_partition(
        &self,
        topic: Uuid,
        partition_id: PartitionId,
        replicas: Vec<BrokerId>,
    ) -> Record {
        let isr = self.first_isr(&replicas);
        let leader = isr.iter().find(|id| self.state.brokers.is_active(**id));
        let fields = PartitionRecord {
            partition_id,
            topic,
            leader: leader.and_then(|id| self.uuid_of(*id)),
            replicas,
            isr,
            removing: Vec::new(),
            adding: Vec::new(),
            partition_epoch: PartitionEpoch::ZERO,
            leader_epoch: LeaderEpoch::ZERO,
            recovering: false,
        };
        Stamped { timestamp: self.now, fields }.into()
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

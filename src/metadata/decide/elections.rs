//! The election of a partition's leader, and the partition's next record.
//!
//! The first of these candidates that can lead is elected:
//!
//! 1. The present leader, and then the ISR in the order of the replicas.
//! 2. If the ISR is empty, the [eligible leader replicas](super::eligible).
//! 3. If there are none either, the last known leader. It may lack messages.
//! 4. If the caller accepts a loss, any replica.
//!
//! In Kafka mode, the last two steps wait for [a later command](super::chosen), unless the partition has
//! only one replica. A broker answers questions about its logs only after it was unfenced.

use super::Decider;
use crate::state::{Entry, Replicas, Row, Slot, TopicNumber, first_epochs};
use crate::{BrokerId, Election, PartitionId, Uuid};

/// Whether an election may choose a replica that lacks messages.
#[derive(Clone, Copy)]
pub(super) enum Unclean {
    Never,
    /// See [`may_elect_uncleanly`](crate::ConfigsInForce::may_elect_uncleanly).
    IfAllowed,
    Always,
}

impl Replicas {
    /// Whether a replica may become leader without a loss of records.
    fn is_eligible(&self, id: BrokerId, is_active: impl Fn(BrokerId) -> bool) -> bool {
        if self.isr.is_empty() { &self.elr } else { &self.isr }.contains(&id) && is_active(id)
    }

    /// Keeps the leader if it is eligible. Otherwise elects the first eligible replica. If no
    /// replica is eligible, the partition is left without a leader.
    fn elect(&mut self, is_active: impl Fn(BrokerId) -> bool) {
        let is_eligible = |id: &BrokerId| self.is_eligible(*id, &is_active);
        if !self.leader.as_ref().is_some_and(is_eligible) {
            self.leader = self.all.iter().copied().find(is_eligible);
        }
        if let Some(id) = self.leader.filter(|_| self.isr.is_empty()) {
            self.isr.push(id);
            self.elr.retain(|other| *other != id);
        }
    }

    /// Elects `id`. The ISR then contains only this replica, because no other replica is known to
    /// have the same records.
    pub(super) fn elect_uncleanly(&mut self, id: BrokerId) {
        self.leader = Some(id);
        self.isr = vec![id];
        self.elr.clear();
        self.recovering = true;
    }
}

impl Row {
    /// Whether the replica on `id` is known to have all committed records.
    pub(crate) fn is_complete(&self, id: BrokerId) -> bool {
        let lists = self.lists();
        if lists.isr.is_empty() { lists.elr } else { &lists.isr }.contains(&id)
    }

    /// Whether an election of this kind could change the leader.
    pub(crate) fn needs(&self, election: Election) -> bool {
        let lists = self.lists();
        lists.leader.is_none()
            || (election == Election::Preferred && lists.leader.as_ref() != lists.all.first())
    }
}

impl Decider<'_> {
    /// Completes the change of `row` to `next`, whose replicas and ISR the caller has set.
    pub(super) fn elect(&self, row: &Row, next: &mut Replicas, unclean: Unclean) {
        self.note_eligible(row, next);
        self.elect_among(row, next, unclean, |id| self.state.can_lead(row, id));
    }

    fn elect_among(
        &self,
        row: &Row,
        next: &mut Replicas,
        unclean: Unclean,
        can_lead: impl Fn(BrokerId) -> bool,
    ) {
        let keeps_elr = self.state.keeps_elr();
        next.elect(&can_lead);
        let is_deferred =
            self.state.compares_logs() && next.all.len() > 1 && !matches!(unclean, Unclean::Always);
        if next.leader.is_none() && !is_deferred {
            let is_last_hope = next.isr.is_empty() && next.elr.is_empty();
            let last = next.last_leader.filter(|id| is_last_hope && can_lead(*id));
            let is_allowed = match unclean {
                Unclean::Never => false,
                Unclean::IfAllowed => self.state.configs_in_force().may_elect_uncleanly(row),
                Unclean::Always => true,
            };
            let others = next.all.iter().copied().filter(|id| is_allowed && can_lead(*id));
            if let Some(id) = last.or_else(|| self.fullest(row, others)) {
                next.elect_uncleanly(id);
            }
        }
        // The minimum may have fallen, so that the elected replica commits alone.
        if !next.elr.is_empty() && next.isr.len() >= self.minimum(row) {
            next.elr.clear();
        }
        // Without the feature, the lists last only while they are all that the partition has.
        if !keeps_elr && (!next.isr.is_empty() || !row.lists().isr.is_empty()) {
            (next.elr, next.last_leader) = (Vec::new(), None);
        }
        next.last_leader.take_if(|_| next.leader.is_some());
    }

    /// The best guess for the newest log. Kafka takes the first replica, even one on a new disk.
    pub(super) fn fullest(
        &self,
        row: &Row,
        replicas: impl Iterator<Item = BrokerId>,
    ) -> Option<BrokerId> {
        replicas.min_by_key(|id| self.state.rank(row, *id))
    }

    /// A partition after `broker` has left its ISR, or `None` if nothing changes.
    ///
    /// The last member of an ISR is known to have all records. So it stays, and only its leadership
    /// ends, unless it becomes an eligible leader replica.
    pub(super) fn partition_without(&self, slot: Slot, broker: BrokerId) -> Option<Row> {
        let row = self.partitions().row(slot);
        let mut next = row.lists().to_replicas();
        let is_last = next.isr == [broker];
        next.isr.retain(|id| *id != broker);
        self.note_eligible(row, &mut next);
        let can_lead = |id| id != broker && self.state.can_lead(row, id);
        self.elect_among(row, &mut next, Unclean::IfAllowed, can_lead);
        if next.isr.is_empty() && is_last && !next.elr.contains(&broker) {
            next.isr.push(broker);
        }
        self.next_row(row, &next)
    }

    /// A partition whose replica on `broker` may lack messages, or `None` if nothing changes.
    ///
    /// The replica leaves the ELR, and the ISR unless it is the only replica. Otherwise the others would
    /// cut their logs to its length. If it `is_emptied`, it is no longer the last known leader either.
    pub(super) fn partition_distrusting(
        &self,
        slot: Slot,
        broker: BrokerId,
        is_emptied: bool,
    ) -> Option<Row> {
        let row = self.partitions().row(slot);
        let lists = row.lists();
        let has_claim = lists.isr.contains(&broker) || lists.last_leader == Some(broker);
        let is_deposed = is_emptied && has_claim && lists.all.len() > 1;
        let leaves_isr =
            self.state.keeps_findings() && lists.isr.contains(&broker) && lists.all.len() > 1;
        if !is_deposed && !leaves_isr && !lists.elr.contains(&broker) {
            return None;
        }
        let mut next = lists.to_replicas();
        next.isr.retain(|id| *id != broker);
        self.note_eligible(row, &mut next);
        next.elr.retain(|id| *id != broker);
        next.last_leader.take_if(|id| is_deposed && *id == broker);
        self.elect_among(row, &mut next, Unclean::IfAllowed, |id| self.state.can_lead(row, id));
        self.next_row(row, &next)
    }

    /// A partition with a newly elected leader, or `None` if there is no candidate.
    pub(super) fn partition_with_leader(&self, slot: Slot) -> Option<Row> {
        let row = self.partitions().row(slot);
        let mut next = row.lists().to_replicas();
        self.elect(row, &mut next, Unclean::IfAllowed);
        self.next_row(row, &next)
    }

    /// The partition in `slot` with its next epoch, if it has a leader and `broker` is a replica
    /// outside its ISR.
    ///
    /// The leader may have asked to add the broker, by its id alone. That request is about the
    /// records of the previous incarnation, so it must become stale. KRaft needs no such rule,
    /// because its brokers send broker epochs (KIP-903).
    pub(super) fn renewed(&self, slot: Slot, broker: BrokerId) -> Option<Row> {
        let row = self.partitions().get(slot)?;
        let lists = row.lists();
        let may_join =
            lists.leader.is_some() && lists.all.contains(&broker) && !lists.isr.contains(&broker);
        may_join.then(|| row.changed(self.now, row.leader_epoch(), &lists.to_replicas()))
    }

    /// The next entry of a partition, or `None` if nothing changes.
    pub(super) fn next_partition(&self, slot: Slot, next: &Replicas) -> Option<Entry> {
        let row = self.next_row(self.partitions().row(slot), next)?;
        Some(self.state.partition_entry(row))
    }

    /// `row` with its replicas replaced by `next`, or `None` if nothing changes.
    ///
    /// The leader epoch is incremented when the leader changes (including to no leader), and when a
    /// replica is removed. A change of the ISR alone does not increment it.
    pub(super) fn next_row(&self, row: &Row, next: &Replicas) -> Option<Row> {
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
        let leader = isr.iter().copied().find(|id| self.state.is_electable(*id));
        Row::new(topic, id, self.now, &Replicas { all, isr, leader, ..Replicas::default() })
            .with_epochs(first_epochs(self.state, topic))
    }

    pub(super) fn first_isr(&self, replicas: &[BrokerId]) -> Vec<BrokerId> {
        let active = replicas.iter().copied().filter(|id| self.state.is_electable(*id));
        let mut isr: Vec<_> = active.collect();
        if isr.is_empty() {
            isr.extend(replicas.first());
        }
        isr
    }

    /// The internal UUID of the latest incarnation of a broker id.
    pub(super) fn uuid_of(&self, id: BrokerId) -> Option<Uuid> {
        self.brokers().latest(id).map(|broker| broker.fields.uuid)
    }
}

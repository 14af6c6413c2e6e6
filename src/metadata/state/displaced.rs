//! Marks the replicas whose directories were lost, and those for which a disputed partition waits.

use yakt_base::machine::Timestamp;

use super::{LeadClaim, Mark, Replicas, Row, Slot, Standing, State};
use crate::BrokerId;
use crate::migrate::rules::Rule;

/// Marks the replicas whose logs an election must doubt or compare.
pub(crate) struct ReplicaMarks<'a>(pub(crate) &'a mut State);

impl ReplicaMarks<'_> {
    /// Marks a replica, before it leaves the lists of its partition. After an unclean stop, its place
    /// in the ELR is void anyway.
    pub(crate) fn mark_displaced(&mut self, slot: Slot, broker: BrokerId, is_unclean: bool) {
        let lists = self.0.partitions.row(slot).lists();
        if !self.0.rules.has(Rule::ComparedLogs) || lists.all.len() < 2 {
            return;
        }
        let claim = if lists.leader.is_some() || self.0.kafka.is_none() {
            None
        } else if lists.isr.contains(&broker) || (lists.elr.contains(&broker) && !is_unclean) {
            Some(LeadClaim::Complete)
        } else {
            let is_last = self.0.partitions.full_isrs.of(slot, broker) == Some(Standing::Last);
            (is_last || lists.last_leader == Some(broker)).then_some(LeadClaim::LastLeader)
        };
        self.0.partitions.marks.add(slot, broker, Mark { is_displaced: true, claim });
    }

    /// Version 3 marks whole brokers. Each of their replicas that is out of sync keeps that mark.
    pub(crate) fn mark_replicas_of_marked_brokers(&mut self) {
        let state = &mut *self.0;
        if state.brokers.losses.is_empty() {
            return;
        }
        for (slot, row) in state.partitions.clone().iter() {
            let lists = row.lists();
            let behind =
                lists.all.iter().filter(|id| !lists.isr.contains(id) && !lists.elr.contains(id));
            for id in behind.filter(|id| state.brokers.losses.contains_key(*id)) {
                state.partitions.marks.add(slot, *id, Mark { is_displaced: true, claim: None });
            }
        }
    }

    /// Makes a partition wait for the `rivals`, and for the replicas that it trusts. The caller must
    /// apply the returned row.
    pub(crate) fn dispute(
        &mut self,
        now: Timestamp,
        slot: Slot,
        rivals: &[BrokerId],
    ) -> Option<Row> {
        let state = &mut *self.0;
        let row = state.partitions.row(slot).clone();
        let lists = Some(row.lists()).filter(|it| it.all.len() > 1)?;
        let diverged: Vec<_> = lists.all.iter().filter(|id| state.has_diverged(**id)).collect();
        let trusted = lists.isr.iter().chain(lists.elr).chain(&lists.last_leader);
        for id in trusted.chain(rivals).chain(diverged).filter(|id| lists.all.contains(id)) {
            let mark = Mark { is_displaced: false, claim: Some(LeadClaim::Disputed) };
            state.partitions.marks.add(slot, *id, mark);
        }
        let Replicas { all, removing, adding, .. } = lists.to_replicas();
        let next = Replicas { all, removing, adding, ..Replicas::default() };
        (!lists.are(&next)).then(|| row.changed(now, row.leader_epoch().next(), &next))
    }
}

//! Marks the replicas whose directories were lost, and ranks replicas whose logs are unknown.

use yakt_base::machine::Timestamp;

use super::{LeadClaim, Mark, Row, Slot, Standing, State};
use crate::BrokerId;
use crate::migrate::rules::Rule;

impl State {
    /// Marks a replica, before it leaves the lists of its partition. After an unclean stop, its place
    /// in the ELR is void anyway.
    pub(crate) fn mark_displaced(&mut self, slot: Slot, broker: BrokerId, is_unclean: bool) {
        let lists = self.partitions.row(slot).lists();
        if !self.rules.has(Rule::ComparedLogs) || lists.all.len() < 2 {
            return;
        }
        let claim = if lists.leader.is_some() || self.kafka.is_none() {
            None
        } else if lists.isr.contains(&broker) || (lists.elr.contains(&broker) && !is_unclean) {
            Some(LeadClaim::Complete)
        } else {
            let is_last = self.partitions.full_isrs.of(slot, broker) == Some(Standing::Last);
            (is_last || lists.last_leader == Some(broker)).then_some(LeadClaim::LastLeader)
        };
        self.partitions.marks.add(slot, broker, Mark { is_displaced: true, claim });
    }

    /// Version 3 marks whole brokers. Each of their replicas that is out of sync keeps that mark.
    pub(crate) fn mark_replicas_of_marked_brokers(&mut self) {
        if self.brokers.losses.is_empty() {
            return;
        }
        for (slot, row) in self.partitions.clone().iter() {
            let lists = row.lists();
            let behind =
                lists.all.iter().filter(|id| !lists.isr.contains(id) && !lists.elr.contains(id));
            for id in behind.filter(|id| self.brokers.losses.contains_key(*id)) {
                self.partitions.marks.add(slot, *id, Mark { is_displaced: true, claim: None });
            }
        }
    }

    /// The replica with the lowest rank is the best guess for the newest log. The rank consists of
    /// the time at which its directory was lost, and of whether a move is adding it.
    pub(crate) fn rank(&self, row: &Row, broker: BrokerId) -> (Option<Timestamp>, bool) {
        let loss = self.brokers.losses.get(&broker).copied();
        if !self.rules.has(Rule::ComparedLogs) {
            return (loss, false);
        }
        let slot = self.partitions.slot(row.topic(), row.partition_id());
        let is_displaced = !self.is_online(row, broker)
            || slot.is_some_and(|slot| self.partitions.marks.of(slot, broker).is_displaced);
        (
            is_displaced.then(|| loss.unwrap_or(Timestamp::ZERO)),
            row.lists().adding.contains(&broker),
        )
    }
}

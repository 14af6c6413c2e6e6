//! Gives offline partitions the leaders that an operator's repair has chosen.
//!
//! A move and an election could do almost the same. But an election cannot name its winner, and a
//! Kafka broker that leads alone never reports the ISR that would complete the move.

use std::collections::BTreeMap;

use super::{Decider, Decision};
use crate::state::{Replicas, Slot};
use crate::{BrokerId, Rejection, RejectionCode, Revival};

impl Decider<'_> {
    /// Skips the partitions that have changed, and those whose new leader has failed.
    pub(super) fn repair(&self, all: &[Revival]) -> Result<Decision, Rejection> {
        // A map by slot, so that a partition that is named twice changes only once.
        let revived: BTreeMap<_, _> =
            all.iter().rev().filter_map(|it| self.revived(it, true)).collect();
        if revived.is_empty() {
            let message =
                "the partitions or their brokers have just changed; plan the repair again";
            return Err(Rejection::new(RejectionCode::StalePartitionEpoch, message));
        }
        let entries = revived.iter().filter_map(|(slot, next)| self.next_partition(*slot, next));
        Ok(Decision { answer: None, ..Decision::records(entries) })
    }

    /// The partition under its new leader. A repair `ends_move` if that leader completes it.
    pub(super) fn revived(&self, change: &Revival, ends_move: bool) -> Option<(Slot, Replicas)> {
        let slot = self.slot(&change.topic, change.partition_id).ok()?;
        let (row, leader) = (self.state.partitions.row(slot), change.leader);
        let before = row.lists();
        let mut next = match &change.replicas {
            Some(all) => Replicas { all: all.clone(), ..Replicas::default() },
            None => Replicas { last_leader: None, ..before.to_replicas() },
        };
        let is_fit = |(place, id): (usize, &BrokerId)| {
            !next.all[..place].contains(id)
                && if before.all.contains(id) {
                    *id != leader || self.state.can_lead(row, leader)
                } else {
                    self.state.is_electable(*id) && self.state.takes_replicas(*id)
                }
        };
        let is_possible = row.partition_epoch() == change.partition_epoch
            && before.leader.is_none()
            && next.all.len() <= before.all.len()
            && next.all.contains(&leader)
            && next.all.iter().enumerate().all(is_fit);
        next.elect_uncleanly(leader);
        if ends_move {
            next.complete_reassignment();
        }
        is_possible.then_some((slot, next))
    }
}

//! The rules for *manual moves*: the reassignments that belong to no job.
//!
//! The leader cancels a manual move whose copy would fill a disk. Its view is old by then, and a broker
//! deletes a replica that a record takes from it. So that cancel changes neither the leader nor the ISR.
//!
//! Take a move from 1 to 2,3 with the ISR 1,2, whose copy on broker 3 does not fit. Broker 1 may have
//! died a moment ago, so that only broker 2 has the messages. The partition therefore ends on 1,2.

use super::conflict;
use crate::decide::elections::Unclean;
use crate::decide::{Decider, Decision};
use crate::{BrokerId, PartitionKey, ReassignPartition, Rejection};

impl Decider<'_> {
    pub(super) fn force_move(&self, change: &ReassignPartition) -> Result<Decision, Rejection> {
        let state = self.state;
        let decision = self.reassign_partition(change)?;
        let (key, mut jobs) = ((change.topic, change.partition_id), state.jobs().clone());
        let origin = state.moves().origin_of(&key);
        for broker in change.replicas.iter().flatten() {
            let id = self.live_broker(broker)?.fields.broker_id;
            jobs.forced.extend((!origin.contains(&id)).then_some((key, id)));
        }
        Ok(decision.with_jobs(jobs))
    }

    pub(super) fn cancel_move(
        &self,
        key: PartitionKey,
        broker: BrokerId,
        reason: &str,
    ) -> Result<Decision, Rejection> {
        let (state, slot) = (self.state, self.slot(&key.0, key.1)?);
        let (row, mut jobs) = (state.partition_table().row(slot), state.jobs().clone());
        let (lists, origin) = (row.lists(), state.moves().origin_of(&key));
        // Such a broker may have messages of a history that this cluster has not seen.
        let is_unknown = |id: BrokerId| state.is_awaited(id) || state.misses_records(id);
        let is_needed = |id: &BrokerId| {
            lists.isr.contains(id) || state.moves().has_left_complete(&key, *id) || is_unknown(*id)
        };
        let new = lists.all.iter().copied().filter(|id| !origin.contains(id));
        let (kept, dropped): (Vec<_>, Vec<_>) = new.partition(is_needed);
        if !dropped.contains(&broker) || jobs.flight(&key).is_some() || jobs.is_forced(key, broker)
        {
            return Err(conflict(format!(
                "broker {broker} has no copy that the leader may cancel"
            )));
        }
        if lists.leader.is_none_or(is_unknown) {
            return Err(conflict("the partition has no leader that is known to have all messages"));
        }
        let mut next = lists.to_replicas();
        (next.all, next.adding, next.removing) = ([origin, kept].concat(), Vec::new(), Vec::new());
        self.elect(row, &mut next, Unclean::Never);
        jobs.note_cancelled_move(key, self.now, broker, next.all.clone(), reason);
        Ok(self.changed(slot, &next).with_jobs(jobs))
    }
}

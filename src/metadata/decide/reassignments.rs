//! Reassignments, which move a partition to other brokers (KIP-455).
//!
//! 1. The partition's replica list becomes the new replicas (the *target*), followed by the old
//!    replicas that will be removed.
//! 2. The leader reports, through `AlterPartition`, that the new replicas are in sync.
//! 3. The old replicas are removed.
//!
//! A reassignment that adds no replica may be complete after step 1.

use super::elections::Unclean;
use super::{Decider, Decision};
use crate::limits::REPLICAS_MAX;
use crate::migrate::rules::Rule;
use crate::state::{LeadClaim, Replicas, Row, Slot};
use crate::{BrokerId, BrokerRef, ReassignPartition, Rejection, RejectionCode};

impl Replicas {
    /// Removes the old replicas, if the new ones are in sync.
    ///
    /// If the number of replicas shrinks, all remaining replicas must be in sync. Otherwise the ISR
    /// could shrink more than necessary.
    pub(super) fn complete_reassignment(&mut self) {
        let Self { all, isr, removing, adding, .. } = self;
        if removing.is_empty() && adding.is_empty() {
            return;
        }
        let staying = |ids: &[BrokerId]| -> Vec<BrokerId> {
            ids.iter().copied().filter(|id| !removing.contains(id)).collect()
        };
        let (staying, in_sync) = (staying(all), staying(isr));
        let are_in_sync = |ids: &[BrokerId]| ids.iter().all(|id| in_sync.contains(id));
        let is_smaller = adding.len() < removing.len();
        if !in_sync.is_empty() && are_in_sync(adding) && (!is_smaller || are_in_sync(&staying)) {
            (*all, *isr) = (staying, in_sync);
            removing.clear();
            adding.clear();
        }
    }
}

impl Decider<'_> {
    pub(super) fn reassign_partition(
        &self,
        change: &ReassignPartition,
    ) -> Result<Decision, Rejection> {
        let slot = self.slot(&change.topic, change.partition_id)?;
        let row = self.partitions().row(slot);
        self.check_leader_hears(row, RejectionCode::InvalidAssignment)?;
        let lists = row.lists();
        let origin = self.partitions().origins().of(slot, &lists);
        let mut next = lists.to_replicas();
        let topic = &self.topics()[row.topic()].fields.name;

        match &change.replicas {
            Some(target) => {
                let target = self.assignment(target, None, lists.all)?;
                self.state.guard_rails().check_move(topic, origin.len(), target.len())?;
                begin(&mut next, &origin, target)?;
                self.complete_unless_lost(row, &mut next);
                self.elect(row, &mut next, Unclean::Never);
            }
            None => {
                self.check_undisputed(slot, lists.all, &origin)?;
                let heir = self
                    .fullest(row, origin.iter().copied())
                    .filter(|_| self.state.configs_in_force().allows_unclean_leaders(topic));
                // KRaft would keep a replica of an earlier target, and so lose no message.
                let is_avoidable = self.state.rules().has(Rule::EarlierTargets)
                    && lists.isr.iter().any(|id| !lists.adding.contains(id));
                cancel(&mut next, origin, heir.filter(|_| !is_avoidable))?;
                if self.has_only_lost_heirs(row, &next) {
                    let message = "the replicas that would lead have lost their directories, \
                                   so records would be lost";
                    return Err(Rejection::new(RejectionCode::InvalidAssignment, message));
                }
                // The heir is only a guess, so the controller compares the logs.
                if self.state.compares_logs() && next.all.len() > 1 {
                    next.isr.retain(|id| lists.isr.contains(id));
                }
                self.elect(row, &mut next, Unclean::IfAllowed);
            }
        }
        Ok(self.changed(slot, &next))
    }

    /// Refuses a cancel that drops a replica of another history. The move may have ended there, so
    /// that replica may have the only copy of acknowledged messages.
    fn check_undisputed(
        &self,
        slot: Slot,
        all: &[BrokerId],
        origin: &[BrokerId],
    ) -> Result<(), Rejection> {
        let is_disputed = |id: BrokerId| {
            self.partitions().marks.of(slot, id).claim == Some(LeadClaim::Disputed)
                || self.state.has_diverged(id)
        };
        let dropped = all.iter().find(|id| !origin.contains(id) && is_disputed(**id));
        dropped.filter(|_| self.state.rules().has(Rule::CheckedSwitches)).map_or(Ok(()), |id| {
            let message = format!(
                "broker {id} would lose its replica, which may have the newest log since the \
                 rescue; see `yakt health`"
            );
            Err(Rejection::new(RejectionCode::InvalidAssignment, message))
        })
    }

    /// Completes an operator's move, unless brokers would then delete the last good copies.
    pub(super) fn complete_unless_lost(&self, row: &Row, next: &mut Replicas) {
        let mut completed = next.clone();
        completed.complete_reassignment();
        if !self.has_only_lost_heirs(row, &completed) {
            *next = completed;
        }
    }

    /// Whether all replicas of `next` with a claim to the lead are in failed directories. Any other
    /// replica may then be the best copy, even an outdated one.
    fn has_only_lost_heirs(&self, row: &Row, next: &Replicas) -> bool {
        let heirs = if next.isr.is_empty() { &next.elr } else { &next.isr };
        self.state.rules().has(Rule::LostDirectories)
            && !heirs.iter().any(|id| next.all.contains(id) && self.state.is_online(row, *id))
    }

    /// A move that must keep the number of replicas (KIP-860).
    pub(super) fn reassign_equally(
        &self,
        change: &ReassignPartition,
    ) -> Result<Decision, Rejection> {
        let decision = self.reassign_partition(change)?;
        let slot = self.slot(&change.topic, change.partition_id)?;
        let lists = self.partitions().row(slot).lists();
        let before = lists.all.len() - lists.removing.len();
        match change.replicas.as_ref().map(Vec::len) {
            Some(after) if after != before => {
                let message =
                    format!("the replication factor would change from {before} to {after}");
                Err(Rejection::new(RejectionCode::InvalidReplicationFactor, message))
            }
            _ => Ok(decision),
        }
    }

    /// The ids of the brokers that will store a partition. They must be registered and distinct. If
    /// `count` is given, there must be `count` of them. The `present` brokers store it already.
    pub(super) fn assignment(
        &self,
        brokers: &[BrokerRef],
        count: Option<usize>,
        present: &[BrokerId],
    ) -> Result<Vec<BrokerId>, Rejection> {
        let invalid = |message: String| Rejection::new(RejectionCode::InvalidAssignment, message);
        if brokers.is_empty() || brokers.len() > REPLICAS_MAX {
            return Err(invalid(format!(
                "a partition needs 1 to {REPLICAS_MAX} replicas, not {}",
                brokers.len()
            )));
        }
        if count.is_some_and(|count| count != brokers.len()) {
            return Err(invalid(
                "all partitions of a topic must have the same number of replicas".to_owned(),
            ));
        }
        let mut ids = Vec::with_capacity(brokers.len());
        for broker in brokers {
            let registered = self.live_broker(broker).map_err(|error| invalid(error.message))?;
            let id = registered.fields.broker_id;
            self.check_cordon(id, present)?;
            if ids.contains(&id) {
                return Err(invalid(format!("an assignment contains broker {broker} twice")));
            }
            ids.push(id);
        }
        Ok(ids)
    }
}

/// Begins the move from `origin` to `target`, or changes the target of a move in progress.
///
/// Both `adding` and `removing` are recomputed for the new target. KRaft instead keeps the previous
/// list if the recomputed one is empty, so it can remove a replica that the new target contains.
pub(super) fn begin(
    replicas: &mut Replicas,
    origin: &[BrokerId],
    target: Vec<BrokerId>,
) -> Result<(), Rejection> {
    let without = |ids: &[BrokerId], others: &[BrokerId]| -> Vec<BrokerId> {
        let mut ids: Vec<_> = ids.iter().copied().filter(|id| !others.contains(id)).collect();
        ids.sort_unstable();
        ids
    };
    replicas.removing = without(&replicas.all, &target);
    replicas.adding = without(&target, origin);
    replicas.all = target;
    replicas.all.extend(&replicas.removing);
    if replicas.all.len() > REPLICAS_MAX {
        let message = format!("the old and new replicas together must not exceed {REPLICAS_MAX}");
        return Err(Rejection::new(RejectionCode::InvalidAssignment, message));
    }
    Ok(())
}

/// Cancels a reassignment, and restores the replicas of `origin` in their order.
///
/// KRaft only drops the `adding` replicas, so it keeps those of an earlier target. Version 1 does
/// the same, because it remembers no origin.
///
/// If only added replicas are in sync, this needs an `heir`: the remaining replica that an unclean
/// election would choose. It may lack records, so an eligible leader replica comes first.
fn cancel(
    replicas: &mut Replicas,
    origin: Vec<BrokerId>,
    heir: Option<BrokerId>,
) -> Result<(), Rejection> {
    let Replicas { all, isr, removing, adding, elr, recovering, .. } = replicas;
    if removing.is_empty() && adding.is_empty() {
        let message = "the partition is not being reassigned";
        return Err(Rejection::new(RejectionCode::NoReassignment, message));
    }
    isr.retain(|id| origin.contains(id));
    *all = origin;
    let is_unclean = isr.is_empty() && !elr.iter().any(|id| all.contains(id));
    if isr.is_empty() {
        let Some(heir) = heir else {
            let message = "no replica that would stay is in sync, so records would be lost";
            return Err(Rejection::new(RejectionCode::InvalidAssignment, message));
        };
        isr.extend(is_unclean.then_some(heir));
        *recovering |= is_unclean;
    }
    removing.clear();
    adding.clear();
    Ok(())
}

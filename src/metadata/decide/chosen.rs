//! Gives offline partitions the leaders that an operator's repair, or a node's comparison of logs,
//! has chosen.
//!
//! A move and an election could do almost the same as a repair. But an election cannot name its
//! winner, and a Kafka broker that leads alone never reports the ISR that would complete the move.

use std::collections::{BTreeMap, BTreeSet};

use super::step::Step;
use super::{Decider, Decision};
use crate::state::{LeadClaim, Replicas, Row, Slot};
use crate::view::Vacancy;
use crate::{
    BrokerId, ChosenLeader, ChosenLeaders, ElectionCause, Mandate, PartitionRepair, Rejection,
    RejectionCode,
};

impl Decider<'_> {
    /// Skips the partitions that have changed, and those whose new leader has failed.
    pub(super) fn repair(&self, all: &[PartitionRepair]) -> Result<Decision, Rejection> {
        // A map by slot, so that a partition that is named twice changes only once.
        let repaired: BTreeMap<_, _> =
            all.iter().rev().filter_map(|it| self.repaired(it, true)).collect();
        if repaired.is_empty() {
            let message =
                "the partitions or their brokers have just changed; plan the repair again";
            return Err(Rejection::new(RejectionCode::StalePartitionEpoch, message));
        }
        let entries = repaired.iter().filter_map(|(slot, next)| self.next_partition(*slot, next));
        Ok(Decision::steps(entries.map(Step::Replay)))
    }

    /// The partition under its new leader. A repair `ends_move` if that leader completes it.
    fn repaired(&self, change: &PartitionRepair, ends_move: bool) -> Option<(Slot, Replicas)> {
        let slot = self.slot(&change.topic, change.partition_id).ok()?;
        let (row, leader) = (self.partitions().row(slot), change.leader);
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

    /// Skips each choice whose partition or brokers have changed.
    pub(super) fn install_leaders(&self, change: &ChosenLeaders) -> Result<Decision, Rejection> {
        let (mut decision, mut elected) = (Decision::default(), BTreeSet::new());
        for choice in &change.choices {
            // A partition that is named twice changes only once.
            let first = self.with_leader(change, choice).filter(|(slot, _)| elected.insert(*slot));
            let Some((slot, row)) = first else { continue };
            let entry = self.state.partition_entry(row);
            decision.answer.get_or_insert_with(|| entry.clone());
            decision.write(entry);
            decision.steps.push_back(Step::Compared(slot, choice.logs.clone()));
        }
        if decision.answer.is_some() { Ok(decision) } else { Err(self.refusal_of(change)) }
    }

    fn with_leader(&self, change: &ChosenLeaders, choice: &ChosenLeader) -> Option<(Slot, Row)> {
        let (slot, mut next) =
            self.repaired(&choice.repair, change.cause == ElectionCause::Repair)?;
        let row = self.partitions().row(slot);
        let vacancy = Vacancy::in_slot(self.state, slot)?;
        let claim = self.partitions().marks.of(slot, choice.repair.leader).claim;
        let regained = claim.filter(|_| choice.is_proven);
        let is_allowed = change.cause != ElectionCause::Automatic
            || vacancy.mandate? != Mandate::LostClaim
            || regained.is_some();
        if !is_allowed || vacancy.last_change > change.asked {
            return None;
        }
        let leader = choice.repair.leader;
        if regained == Some(LeadClaim::Complete)
            || row.is_complete(leader)
            || vacancy.intact.contains(&leader)
        {
            next.recovering = row.lists().recovering;
        }
        // A log of another history may have a higher epoch than this partition has reached.
        let row = self.next_row(row, &next)?;
        let unused =
            choice.logs.iter().filter_map(|(_, end)| end.as_ref()?.epoch?.checked_add(1)).max();
        let lag = unused.unwrap_or(0).saturating_sub(row.leader_epoch().get());
        Some((slot, row.with_epochs_raised(self.now, lag)))
    }

    /// A request gets the error of its first partition, as from a plain election.
    fn refusal_of(&self, change: &ChosenLeaders) -> Rejection {
        let first =
            if let ElectionCause::Request(all) = &change.cause { all.first() } else { None };
        let vacancy =
            first.map(|(topic, id)| Ok(Vacancy::in_slot(self.state, self.slot(topic, *id)?)));
        let (code, message) = match vacancy {
            Some(Err(unknown)) => return unknown,
            None => (
                RejectionCode::StalePartitionEpoch,
                "the partitions or their brokers have just changed; plan again",
            ),
            Some(Ok(None)) => (
                RejectionCode::ElectionNotNeeded,
                "the partition already has a leader that the election would keep",
            ),
            Some(Ok(Some(it))) if let Some(reason) = it.obstacle() => {
                return Rejection::new(RejectionCode::EligibleLeaderUnavailable, reason);
            }
            Some(Ok(Some(it))) if it.candidates.is_empty() => {
                (RejectionCode::EligibleLeaderUnavailable, "no replica is active")
            }
            Some(Ok(Some(_))) => (
                RejectionCode::EligibleLeaderUnavailable,
                "a replica is starting or has just changed, and may have the newest log; try again",
            ),
        };
        Rejection::new(code, message)
    }
}

//! Installs the leaders that a node has chosen after a comparison of logs.

use std::collections::BTreeSet;

use super::step::Step;
use super::{Decider, Decision};
use crate::state::{LeadClaim, Row, Slot};
use crate::{ChosenLeader, ChosenLeaders, ElectionCause, Mandate, Rejection, RejectionCode};

impl Decider<'_> {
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
            self.revived(&choice.revival, change.cause == ElectionCause::Repair)?;
        let row = self.state.partitions.row(slot);
        let vacancy = self.state.vacancy_in(slot)?;
        let claim = self.state.partitions.marks.of(slot, choice.revival.leader).claim;
        let regained = claim.filter(|_| choice.is_proven);
        let is_allowed = change.cause != ElectionCause::Automatic
            || vacancy.mandate? != Mandate::LostClaim
            || regained.is_some();
        if !is_allowed || vacancy.last_change > change.asked {
            return None;
        }
        let leader = choice.revival.leader;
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
        let vacancy = first.map(|(topic, id)| Ok(self.state.vacancy_in(self.slot(topic, *id)?)));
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

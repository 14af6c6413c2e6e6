//! The steps that each phase allows, and the repair of inherited metadata.

use std::sync::Arc;

use yakt_base::machine::Timestamp;

use crate::decide::step::Step;
use crate::decide::{Decider, Decision};
use crate::migrate::rules::Rule;
use crate::state::{Entry, Row, Slot, State, Tail, kraft_version, seal_uses, unfinished_rescue};
use crate::{
    BrokerId, Claim, Command, ElectLeaders, Election, Finding, JobChange, KafkaVoter, Phase,
    RecordOffset, Rejection, RejectionCode, Switch, TransferPiece,
};

fn refusal(message: impl Into<String>) -> Rejection {
    Rejection::new(RejectionCode::NotInControl, message)
}

fn obstacle(message: String) -> Rejection {
    Rejection::new(RejectionCode::HarmsKafka, message)
}

/// Brings the inherited objects of `state` under YAKt's rules.
pub(crate) fn mend(state: &mut State, now: Timestamp) {
    Decision::steps([Step::Mend(None)]).take_all(state, now);
}

impl Decider<'_> {
    /// Refuses a command that would take an offset which belongs to Kafka's controllers.
    pub(in crate::decide) fn check_phase(&self, command: &Command) -> Result<(), Rejection> {
        match command {
            // Any other node is admitted, because it may have to complete the switch.
            Command::Announce(new) if seal_uses(self.state, self.now, new.id) => {
                self.state.check_control()
            }
            Command::Switch { step: Switch::Forget(_) | Switch::Freeze(_), .. }
                if self.state.phase() == Phase::Leading =>
            {
                self.state.check_arrivals()
            }
            Command::ElectLeaders(ElectLeaders { election: Election::Unclean, .. })
            | Command::Job(JobChange::Start { .. })
            | Command::UpdateFeature(_)
            | Command::UpdateFeatures(_)
            | Command::TurnOnEligible
            | Command::Repair(_)
            | Command::InstallLeaders(_) => self.state.check_arrivals(),
            Command::RaiseEpoch
            | Command::NoteSnapshot(_)
            | Command::NoteSettings(_)
            | Command::NoteSilences(_)
            | Command::NoteUnreached(_)
            | Command::NoteBroker(_, Finding::Called { .. })
            | Command::SetElectionRule(_)
            | Command::AlterGuardRails(_)
            | Command::Switch { .. }
            | Command::Announce(_)
            | Command::Retire(_) => Ok(()),
            _ => self.state.check_control(),
        }
    }

    pub(in crate::decide) fn switch(
        &self,
        turn: u64,
        step: &Switch,
    ) -> Result<Decision, Rejection> {
        if *step == Switch::Shadow {
            if self.state.kafka().is_some() || self.state.next_offset() > RecordOffset::ZERO {
                return Err(refusal("only a cluster without metadata can become a shadow"));
            }
        } else if turn != self.kafka()?.succession.turn || !self.allows(step)? {
            return Err(refusal("the cluster is in another phase; see `yakt kafka status`"));
        }
        let tail = match step {
            Switch::Seal { claim, transfer, .. } => {
                Some(self.sealed(*claim, transfer).map_err(obstacle)?)
            }
            Switch::Reseal { records, .. } => records.records().map(|_| None).map_err(obstacle)?,
            Switch::Yield { voters, .. }
            | Switch::Retreat { voters, .. }
            | Switch::Freeze(voters) => {
                self.state.jobs().obstacle_to_leaving().map(obstacle).map_or(Ok(()), Err)?;
                unfinished_rescue(self.state).map(obstacle).map_or(Ok(()), Err)?;
                check_voters(voters).map(|()| None)?
            }
            _ => None,
        };
        let mut decision = Decision::steps(self.steps_of(step, tail));
        if self.repeats_voters(step) {
            let controllers = &self.kafka()?.controllers;
            if !controllers.is_empty() {
                decision.write(Entry::Controllers(Arc::clone(controllers)));
            }
            decision.write(kraft_version(self.now));
        }
        if let Switch::Pad(count) = step {
            (0..*count).for_each(|_| decision.write(Entry::Idle));
        }
        decision.steps.extend((*step == Switch::Lead).then_some(Step::Mend(None)));
        Ok(decision)
    }

    /// Whether the record of the voters follows `step`.
    fn repeats_voters(&self, step: &Switch) -> bool {
        match step {
            // The nodes may have changed without a record, and a seal has a further listener.
            Switch::Lead | Switch::Thaw | Switch::Reseal { .. } => true,
            // A deaf voter that was not held back may have its wrong voters in a snapshot after every seal.
            Switch::ConfirmStopped(ids) => self.state.unproven_voters().into_iter().any(|id| {
                ids.contains(&id) && !self.state.takeover().is_some_and(|it| it.holds_back(id))
            }),
            _ => false,
        }
    }

    /// `step`, and the elections of the partitions that have waited for the brokers whose absence it ends.
    fn steps_of(&self, step: &Switch, tail: Option<Arc<Tail>>) -> Vec<Step> {
        let own = Step::Switch(Box::new(step.clone()), tail);
        let elections = self.state.unarrived_brokers().filter_map(|id| self.returning(id));
        match step {
            // Kafka would elect such a broker only after a fencing. The voters must be the last record.
            Switch::Yield { .. } | Switch::Retreat { .. } => {
                let first = Step::Switch(Box::new(Switch::StopWaiting), None);
                [first].into_iter().chain(elections).chain([own]).collect()
            }
            Switch::Arrive(id) => [own].into_iter().chain(self.returning(*id)).collect(),
            Switch::ConfirmStopped(_) => [own].into_iter().chain(elections).collect(),
            _ => vec![own],
        }
    }

    fn allows(&self, step: &Switch) -> Result<bool, Rejection> {
        use Phase::{Frozen, Leading, Returning, Sealing, Shadow, Standing};

        let kafka = self.kafka()?;
        let own = &kafka.succession;
        let end = self.state.sealed_position();
        Ok(match (own.phase, step) {
            (Shadow | Standing, Switch::Meet { cluster_id, .. }) => {
                ["", cluster_id].contains(&kafka.cluster_id_text())
            }
            (Leading, Switch::Meet { .. }) => self.state.rules().has(Rule::CheckedSwitches),
            (Shadow | Standing | Sealing(_), Switch::Receive(transfer)) => own.awaits(transfer),
            (Shadow | Standing, Switch::Inherit { from, snapshot, transfer }) => {
                let is_later = snapshot.is_none_or(|it| {
                    it.end > end.end && it.epoch >= end.epoch && it.end < RecordOffset::MAX.get()
                });
                *from == end && is_later && own.awaits(transfer)
            }
            (Standing | Sealing(_), Switch::Seal { from, claim, transfer }) => {
                *from == end && claim.epoch > end.epoch && own.awaits(transfer)
            }
            (Returning(before), Switch::Reclaim(claim)) => claim.epoch > before.epoch,
            (Leading, Switch::Outbid(epoch)) => {
                !own.is_muted && kafka.epochs.has_room_after(*epoch)
            }
            (Leading, Switch::Yield { .. } | Switch::Reseal { .. }) => !own.is_muted,
            (Leading, Switch::Retreat { .. }) => !own.takeover.absent.is_empty(),
            (Shadow, Switch::Stand)
            | (Sealing(_), Switch::Lead | Switch::Prove(_) | Switch::StandAgain)
            | (Standing | Sealing(_) | Returning(_) | Frozen(_), Switch::Release { .. })
            | (
                Leading,
                Switch::Freeze(_)
                | Switch::Confirm
                | Switch::Forget(_)
                | Switch::Pad(_)
                | Switch::Prove(_)
                | Switch::Arrive(_)
                | Switch::StopWaiting
                | Switch::ConfirmStopped(_),
            )
            | (Frozen(_), Switch::Freeze(_) | Switch::Thaw) => true,
            _ => false,
        })
    }

    /// Tries the records of a seal. Once a voter has them, the takeover must not fail.
    fn sealed(&self, claim: Claim, transfer: &TransferPiece) -> Result<Arc<Tail>, String> {
        let (tail, after) = Tail::try_with(self.state, self.now, transfer)?;
        if tail.end.epoch != claim.epoch {
            return Err(format!("the records lack a seal of epoch {}", claim.epoch));
        }
        after.takeover_obstacles().into_iter().next().map_or_else(|| Ok(tail.into()), Err)
    }

    /// The next change that an inherited partition needs. Kafka's leader may have been deposed
    /// between the record of a broker and those of its partitions.
    pub(in crate::decide) fn mended(&self, slot: Slot) -> Option<Row> {
        let row = self.partitions().get(slot)?;
        let lists = row.lists();
        if lists.has_eligible() || lists.recovering {
            let mut next = lists.to_replicas();
            next.elr.retain(|id| lists.all.contains(id) && !lists.isr.contains(id));
            next.last_leader.take_if(|id| lists.leader.is_some() || !lists.all.contains(id));
            next.recovering &= lists.isr.len() <= 1;
            if !lists.are(&next) {
                return Some(row.changed(self.now, row.leader_epoch(), &next));
            }
        }
        let can_lead = |id: &BrokerId| self.state.can_lead(row, *id);
        match (self.unfit_follower(row), lists.leader.filter(|id| !can_lead(id))) {
            // The leader leaves last, because it has every message.
            (Some(follower), Some(_)) => {
                let mut next = lists.to_replicas();
                next.isr.retain(|id| *id != follower);
                Some(row.changed(self.now, row.leader_epoch(), &next))
            }
            (Some(broker), None) | (None, Some(broker)) => self.partition_without(slot, broker),
            _ if lists.leader.is_none() && lists.isr.iter().chain(lists.elr).any(can_lead) => {
                self.partition_with_leader(slot)
            }
            _ => None,
        }
    }

    /// The next follower that must leave an inherited ISR.
    ///
    /// Kafka lets a replica enter the ISR after its directory has failed. As the last member, it would
    /// keep the replicas that have every message from leading. So it leaves before a fenced one does.
    fn unfit_follower(&self, row: &Row) -> Option<BrokerId> {
        let (state, lists) = (self.state, row.lists());
        let checks_directories = state.rules().has(Rule::InheritedDirectories);
        let has_heir = lists.isr.len() > 1
            || (checks_directories && state.keeps_elr() && !lists.elr.is_empty());
        let followers =
            || lists.isr.iter().copied().filter(|id| has_heir && lists.leader != Some(*id));
        (followers().find(|id| checks_directories && !state.is_online(row, *id)))
            .or_else(|| followers().find(|id| !state.broker_table().is_active(*id)))
    }
}

fn check_voters(voters: &[KafkaVoter]) -> Result<(), Rejection> {
    let is_repeated =
        |(n, voter): (usize, &KafkaVoter)| voters[..n].iter().any(|it| it.id == voter.id);
    if voters.is_empty() || voters.iter().enumerate().any(is_repeated) {
        return Err(obstacle("name at least one controller, and each id only once".to_owned()));
    }
    Ok(())
}

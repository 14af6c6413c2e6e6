//! The steps that each phase allows, and the repair of inherited metadata.

use std::sync::Arc;

use yakt_base::machine::Timestamp;

use crate::decide::step::Step;
use crate::decide::{Decider, Decision};
use crate::migrate::rules::Rule;
use crate::state::{Entry, Row, Slot, State, Tail, kraft_version};
use crate::{
    BrokerId, Claim, Command, ElectLeaders, Election, FeatureLevelRecord, Finding, JobChange,
    KafkaVoter, METADATA_VERSION, Parcel, Phase, RecordOffset, Rejection, RejectionCode, Switch,
    level, named,
};

/// The states of an unfinished migration from `ZooKeeper`.
const ZK_MIGRATING: [i8; 2] = [1, 2];

fn refusal(message: impl Into<String>) -> Rejection {
    Rejection::new(RejectionCode::NotInControl, message)
}

fn obstacle(message: String) -> Rejection {
    Rejection::new(RejectionCode::HarmsKafka, message)
}

/// Brings the inherited objects of `state` under YAKt's rules.
pub(crate) fn mend(state: &mut State, now: Timestamp) {
    Decision { answer: None, steps: [Step::Mend(None)].into() }.take_all(state, now);
}

impl State {
    /// Refuses a change of the metadata, unless YAKt leads.
    pub fn check_control(&self) -> Result<(), Rejection> {
        Err(refusal(match self.phase() {
            Phase::Leading => return Ok(()),
            Phase::Shadow => {
                "this cluster is a shadow of Kafka's controllers; make the change in Kafka, or run \
                 `yakt kafka takeover`"
            }
            Phase::Standing | Phase::Sealing(_) | Phase::Rescuing(_) => {
                "a takeover from Kafka's controllers is under way; try again"
            }
            Phase::Returning(_) => {
                "a handback to Kafka's controllers is under way; make the change in Kafka"
            }
            Phase::Frozen(_) => {
                "this cluster is frozen, because it was exported; if no controller has run on the \
                 export, `yakt kafka thaw` lifts the freeze"
            }
        }))
    }

    /// Refuses a change that a handback could not undo, or that needs every broker's log.
    pub fn check_arrivals(&self) -> Result<(), Rejection> {
        self.check_control()?;
        if self.absent_brokers().next().is_none() {
            return Ok(());
        }
        let absent = named("broker", self.absent_brokers());
        Err(refusal(format!(
            "the takeover still waits for {absent}; try again, and see `yakt health`"
        )))
    }

    /// The reasons why YAKt cannot control the inherited metadata, each with its repair.
    pub fn takeover_obstacles(&self) -> Vec<String> {
        let Some(kafka) = self.kafka() else { return Vec::new() };
        let mut all: Vec<_> =
            self.features().filter_map(|it| self.fault_of_level(&it.fields)).collect();
        if ZK_MIGRATING.contains(&kafka.succession.zk_state) {
            all.push("the migration from ZooKeeper is unfinished; finalize it first".to_owned());
        }
        if !kafka.epochs.has_room_after(self.kafka_position().epoch) {
            all.push("the leader epoch of Kafka's controllers is too high for YAKt".to_owned());
        }
        let clashes = kafka.controllers().filter(|node| {
            self.brokers.latest(node.id).is_some_and(|it| !it.fields.is_closed())
                || kafka.succession.voters.iter().any(|voter| voter.id == node.id)
        });
        all.extend(clashes.map(|it| {
            format!(
                "node {} has the id {}, which the Kafka cluster uses; restart it with another \
                 --kafka-id-offset",
                it.node, it.id
            )
        }));
        all
    }

    fn fault_of_level(&self, feature: &FeatureLevelRecord) -> Option<String> {
        let (name, level) = (feature.name.as_str(), feature.feature_level);
        let known = self.known_features().iter().find(|it| it.name == name);
        match level {
            0 if name == METADATA_VERSION => Some("the metadata is still empty".to_owned()),
            ..level::OLDEST if name == METADATA_VERSION => Some(format!(
                "{name} is at level {level}; upgrade to Kafka 3.9 or later, and run \
                 `kafka-features.sh upgrade --metadata 3.9`"
            )),
            _ if level == 0 || known.is_some_and(|it| it.supports(level)) => None,
            _ => Some(format!("{name} is at level {level}, which is too new; upgrade YAKt")),
        }
    }
}

impl Decider<'_> {
    /// Refuses a command that would take an offset which belongs to Kafka's controllers.
    pub(in crate::decide) fn check_phase(&self, command: &Command) -> Result<(), Rejection> {
        match command {
            // Any other node is admitted, because it may have to complete the switch.
            Command::Announce(new) if self.state.seal_uses(self.now, new.id) => {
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
            if self.state.kafka.is_some() || self.state.next_offset() > RecordOffset::ZERO {
                return Err(refusal("only a cluster without metadata can become a shadow"));
            }
        } else if turn != self.kafka()?.succession.turn || !self.allows(step)? {
            return Err(refusal("the cluster is in another phase; see `yakt kafka status`"));
        }
        let tail = match step {
            Switch::Seal { claim, parcel, .. } => {
                Some(self.sealed(*claim, parcel).map_err(obstacle)?)
            }
            Switch::Reseal { records, .. } => records.records().map(|_| None).map_err(obstacle)?,
            Switch::Yield { voters, .. }
            | Switch::Retreat { voters, .. }
            | Switch::Freeze(voters) => {
                self.state.jobs().obstacle_to_leaving().map(obstacle).map_or(Ok(()), Err)?;
                self.state.unfinished_rescue().map(obstacle).map_or(Ok(()), Err)?;
                check_voters(voters).map(|()| None)?
            }
            _ => None,
        };
        let mut decision = Decision { answer: None, steps: self.steps_of(step, tail).into() };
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
        let end = own.tail.as_ref().map_or_else(|| self.state.kafka_position(), |tail| tail.end);
        Ok(match (own.phase, step) {
            (Shadow | Standing, Switch::Meet { cluster_id, .. }) => {
                ["", cluster_id].contains(&kafka.cluster_id_text())
            }
            (Leading, Switch::Meet { .. }) => self.state.rules.has(Rule::CheckedSwitches),
            (Shadow | Standing | Sealing(_), Switch::Receive(parcel)) => own.awaits(parcel),
            (Shadow | Standing, Switch::Inherit { from, snapshot, parcel }) => {
                let is_later = snapshot.is_none_or(|it| {
                    it.end > end.end && it.epoch >= end.epoch && it.end < RecordOffset::MAX.get()
                });
                *from == end && is_later && own.awaits(parcel)
            }
            (Standing | Sealing(_), Switch::Seal { from, claim, parcel }) => {
                *from == end && claim.epoch > end.epoch && own.awaits(parcel)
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
    fn sealed(&self, claim: Claim, parcel: &Parcel) -> Result<Arc<Tail>, String> {
        let (tail, after) = self.state.try_tail(self.now, parcel)?;
        if tail.end.epoch != claim.epoch {
            return Err(format!("the records lack a seal of epoch {}", claim.epoch));
        }
        after.takeover_obstacles().into_iter().next().map_or_else(|| Ok(tail.into()), Err)
    }

    /// The next change that an inherited partition needs. Kafka's leader may have been deposed
    /// between the record of a broker and those of its partitions.
    pub(in crate::decide) fn mended(&self, slot: Slot) -> Option<Row> {
        let row = self.state.partitions.get(slot)?;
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
        let checks_directories = state.rules.has(Rule::InheritedDirectories);
        let has_heir = lists.isr.len() > 1
            || (checks_directories && state.keeps_elr() && !lists.elr.is_empty());
        let followers =
            || lists.isr.iter().copied().filter(|id| has_heir && lists.leader != Some(*id));
        (followers().find(|id| checks_directories && !state.is_online(row, *id)))
            .or_else(|| followers().find(|id| !state.brokers.is_active(*id)))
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

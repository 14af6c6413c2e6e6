//! The rules for single partitions: creation, ISR changes and elections.

use std::collections::BTreeMap;

use super::elections::Unclean;
use super::{Decider, Decision};
use crate::limits::{ELECTIONS_MAX, REPLICAS_MAX};
use crate::migrate::rules::Rule;
use crate::state::{BrokerEntry, Entry, Replicas, Row, Slot, TopicNumber, first_epochs};
use crate::{
    AlterPartition, BrokerId, BrokerRef, CreatePartition, ElectLeaders, Election, Incarnation,
    IsrMember, LeaderChoice, PartitionId, PartitionRecord, Rejection, RejectionCode, Stamped, Uuid,
};

impl Decider<'_> {
    pub(super) fn create_partition(&self, change: &CreatePartition) -> Result<Decision, Rejection> {
        let CreatePartition { topic, partition_id, .. } = change;
        let number = self.topic_number(topic)?;
        if self.partitions().slot(number, *partition_id).is_some() {
            let name = &self.topics()[number].fields.name;
            let message = format!("partition {partition_id} of topic {name} already exists");
            return Err(Rejection::new(RejectionCode::DuplicatePartition, message));
        }
        let replicas =
            self.distinct(&change.replicas, RejectionCode::InvalidReplicas, "replicas")?;
        replicas.iter().try_for_each(|id| self.check_cordon(*id, &[]))?;
        let isr = match &change.isr {
            Some(isr) => self.given_isr(isr, &replicas)?,
            None => self.first_isr(&replicas),
        };
        let (partition_epoch, leader_epoch) = first_epochs(self.state, number);
        let code = RejectionCode::InvalidReassignment;
        let fields = PartitionRecord {
            partition_id: *partition_id,
            topic: *topic,
            leader: self.chosen_leader(change.leader, &replicas, &isr)?,
            removing: self.among(&replicas, &change.removing, code, "removingReplicas")?,
            adding: self.among(&replicas, &change.adding, code, "addingReplicas")?,
            replicas,
            isr,
            partition_epoch,
            leader_epoch,
            recovering: false,
            eligible_leader_replicas: Vec::new(),
            last_known_leader: None,
            below_min_isr: false,
        };
        let rails = self.state.guard_rails();
        let present = self.partitions().of_topic(number, PartitionId::MIN);
        let count = rails.max_partitions.map_or(0, |_| present.count() + 1);
        // A move may end, or be cancelled.
        let factor = fields.replicas.len() - fields.removing.len().max(fields.adding.len());
        rails.check_growth(&self.topics()[number].fields.name, count, factor)?;
        let row = self.state.row_of(&Stamped { timestamp: self.now, fields });
        Ok(Decision::record(self.state.partition_entry(row)))
    }

    /// Refuses a replica on a broker that has no open directory. A broker that an operator has
    /// cordoned may only keep a `present` replica.
    pub(super) fn check_cordon(&self, id: BrokerId, present: &[BrokerId]) -> Result<(), Rejection> {
        if self.state.jobs().has_cordon(id) && !present.contains(&id) {
            let message =
                format!("broker {id} is cordoned; `yakt brokers uncordon {id}` allows it");
            return Err(Rejection::new(RejectionCode::InvalidAssignment, message));
        }
        if self.state.is_cordoned(id) {
            let message = format!("all log directories of broker {id} are cordoned");
            return Err(Rejection::new(RejectionCode::InvalidAssignment, message));
        }
        Ok(())
    }

    /// The ids of `brokers`, which must be live and distinct.
    fn distinct(
        &self,
        brokers: &[BrokerRef],
        code: RejectionCode,
        field: &str,
    ) -> Result<Vec<BrokerId>, Rejection> {
        if brokers.len() > REPLICAS_MAX {
            let count = brokers.len();
            let message = format!("{field}: {count} brokers are too many (0 to {REPLICAS_MAX})");
            return Err(Rejection::new(code, message));
        }
        let mut ids = Vec::with_capacity(brokers.len());
        for broker in brokers {
            let id = self.live_broker(broker)?.fields.broker_id;
            if ids.contains(&id) {
                let message = format!("{field}: broker {broker} is listed twice");
                return Err(Rejection::new(code, message));
            }
            ids.push(id);
        }
        Ok(ids)
    }

    /// The ids of `brokers`, which must be live, distinct, and members of `replicas`.
    fn among(
        &self,
        replicas: &[BrokerId],
        brokers: &[BrokerRef],
        code: RejectionCode,
        field: &str,
    ) -> Result<Vec<BrokerId>, Rejection> {
        let ids = self.distinct(brokers, code, field)?;
        if let Some(id) = ids.iter().find(|id| !replicas.contains(id)) {
            let message =
                format!("{field}: broker {id} is not one of the replicas ({})", listed(replicas));
            return Err(Rejection::new(code, message));
        }
        Ok(ids)
    }

    fn given_isr(
        &self,
        isr: &[BrokerRef],
        replicas: &[BrokerId],
    ) -> Result<Vec<BrokerId>, Rejection> {
        let isr = self.among(replicas, isr, RejectionCode::InvalidIsr, "ISR")?;
        if let Some(id) = isr.iter().find(|id| !self.brokers().is_active(**id)) {
            let message =
                format!("ISR: broker {id} is fenced or shutting down, and cannot be in sync");
            return Err(Rejection::new(RejectionCode::BrokerFenced, message));
        }
        Ok(isr)
    }

    fn chosen_leader(
        &self,
        choice: LeaderChoice,
        replicas: &[BrokerId],
        isr: &[BrokerId],
    ) -> Result<Option<Uuid>, Rejection> {
        let is_eligible = |id: &BrokerId| isr.contains(id) && self.state.is_electable(*id);
        match choice {
            LeaderChoice::Preferred => {
                Ok(replicas.iter().copied().find(is_eligible).and_then(|id| self.uuid_of(id)))
            }
            LeaderChoice::Nobody => Ok(None),
            LeaderChoice::Broker(broker) => {
                let leader = self.live_broker(&broker)?;
                if !is_eligible(&leader.fields.broker_id) {
                    let message = format!(
                        "leader: broker {broker} is not an active in-sync replica (ISR: {})",
                        listed(isr)
                    );
                    return Err(Rejection::new(RejectionCode::InvalidLeader, message));
                }
                Ok(Some(leader.fields.uuid))
            }
        }
    }

    pub(super) fn topic_number(&self, topic: &Uuid) -> Result<TopicNumber, Rejection> {
        self.topics().number(topic).ok_or_else(|| {
            let message = format!("there is no topic with the topicUUID {topic}");
            Rejection::new(RejectionCode::UnknownTopic, message)
        })
    }

    pub(super) fn slot(&self, topic: &Uuid, id: PartitionId) -> Result<Slot, Rejection> {
        let number = self.topic_number(topic)?;
        self.partitions().slot(number, id).ok_or_else(|| {
            let message = format!("topic {topic} has no partition {id}");
            Rejection::new(RejectionCode::UnknownPartition, message)
        })
    }

    /// Accepts the new ISR of a partition from its leader.
    ///
    /// Unlike KRaft, this stores the ISR in replica order, so that it can usually be kept as a bit
    /// mask. The order has no meaning.
    pub(super) fn alter_partition(&self, change: &AlterPartition) -> Result<Decision, Rejection> {
        let AlterPartition { topic, partition_id, leader, broker_epoch, .. } = change;
        self.session(Incarnation { broker_id: *leader, broker_epoch: *broker_epoch })?;
        let slot = self.slot(topic, *partition_id)?;
        self.check_epochs(slot, change)?;
        let row = self.partitions().row(slot);
        let mut next = row.lists().to_replicas();
        let isr = self.new_isr(&next, change)?;
        isr.iter().try_for_each(|id| self.check_directory(row, *id))?;
        next.isr = next.all.iter().copied().filter(|id| isr.contains(id)).collect();
        next.recovering = change.recovering;
        self.complete_move(row, &mut next);
        self.elect(row, &mut next, Unclean::IfAllowed);
        Ok(self.changed(slot, &next))
    }

    /// Replaces the replicas of a partition. The answer is the partition's record.
    pub(super) fn changed(&self, slot: Slot, next: &Replicas) -> Decision {
        match self.next_partition(slot, next) {
            Some(record) => Decision::record(record),
            None => Decision::unchanged(self.state.polled_partition_in(slot)),
        }
    }

    /// Compares the epochs in the request with the partition's epochs. The checks run in the same
    /// order as in KRaft.
    fn check_epochs(&self, slot: Slot, change: &AlterPartition) -> Result<(), Rejection> {
        let row = self.partitions().row(slot);
        let (leader_epoch, epoch) = (row.leader_epoch(), row.partition_epoch());
        let (code, message) = if change.leader_epoch > leader_epoch {
            let message = format!(
                "leader epoch {} is later than {leader_epoch}, the current one",
                change.leader_epoch
            );
            (RejectionCode::FutureEpoch, message)
        } else if change.partition_epoch > epoch {
            let message = format!(
                "partition epoch {} is later than {epoch}, the current one",
                change.partition_epoch
            );
            (RejectionCode::FutureEpoch, message)
        } else if change.leader_epoch < leader_epoch {
            let message = format!(
                "leader epoch {} is stale; the current one is {leader_epoch}",
                change.leader_epoch
            );
            (RejectionCode::FencedLeaderEpoch, message)
        } else if row.lists().leader != Some(change.leader) {
            let message = format!("broker {} does not lead the partition", change.leader);
            (RejectionCode::NotLeader, message)
        } else if change.partition_epoch < epoch {
            let message = format!(
                "partition epoch {} is stale; the current one is {epoch}",
                change.partition_epoch
            );
            (RejectionCode::StalePartitionEpoch, message)
        } else {
            return Ok(());
        };
        Err(Rejection::new(code, message))
    }

    /// Validates the new ISR and returns its broker ids. The checks run in the same order as in
    /// KRaft.
    fn new_isr(&self, now: &Replicas, change: &AlterPartition) -> Result<Vec<BrokerId>, Rejection> {
        let invalid = |message: String| Err(Rejection::new(RejectionCode::InvalidIsr, message));
        let mut isr = Vec::with_capacity(change.isr.len().min(REPLICAS_MAX));
        for member in &change.isr {
            let id = match member.broker {
                BrokerRef::Id(id) => id,
                BrokerRef::Uuid(_) => self.eligible(member)?,
            };
            if isr.contains(&id) || !now.all.contains(&id) {
                return invalid(format!("ISR: broker {id} is not a replica, or is listed twice"));
            }
            isr.push(id);
        }
        if !isr.contains(&change.leader) {
            return invalid(format!("ISR: the leader, broker {}, is missing", change.leader));
        }
        if change.recovering && (isr.len() > 1 || !now.recovering) {
            let message = "recovering needs one ISR member, and cannot be set again once cleared";
            return invalid(message.to_owned());
        }
        change.isr.iter().try_for_each(|member| self.eligible(member).map(drop))?;
        Ok(isr)
    }

    /// Keeps a replica whose directory has failed out of the ISR.
    ///
    /// A directory can fail after its replica has caught up, and before the leader's report arrives.
    /// KRaft accepts that report. A move then ends, and brokers delete the last good copies.
    fn check_directory(&self, row: &Row, id: BrokerId) -> Result<(), Rejection> {
        if !self.state.rules().has(Rule::LostDirectories)
            || row.lists().isr.contains(&id)
            || self.state.is_online(row, id)
        {
            return Ok(());
        }
        let message =
            format!("the replica on broker {id} has lost its directory, and cannot enter the ISR");
        Err(Rejection::new(RejectionCode::IneligibleReplica, message))
    }

    /// The id of a broker that may enter an ISR.
    fn eligible(&self, member: &IsrMember) -> Result<BrokerId, Rejection> {
        let registered = self.brokers().get(&member.broker).map(|broker| &broker.fields);
        let reason = match registered {
            None => "is not registered",
            Some(broker) if broker.is_closed() => "is closed",
            Some(broker) if broker.in_controlled_shutdown => "is shutting down",
            Some(broker) if !broker.is_active() => "is fenced",
            Some(broker) if member.broker_epoch.is_some_and(|e| e != broker.broker_epoch) => {
                "was registered again after it caught up"
            }
            Some(broker) => return Ok(broker.broker_id),
        };
        let message = format!("broker {} {reason}, and cannot enter the ISR", member.broker);
        Err(Rejection::new(RejectionCode::IneligibleReplica, message))
    }

    pub(super) fn elect_leaders(&self, change: &ElectLeaders) -> Result<Decision, Rejection> {
        if change.partitions.len() > ELECTIONS_MAX {
            let message = format!("one election command names at most {ELECTIONS_MAX} partitions");
            return Err(Rejection::new(RejectionCode::TooManyPartitions, message));
        }
        // A map by slot, so that a partition that is named twice changes only once.
        let mut elected = BTreeMap::new();
        let mut refused = None;
        for (topic, id) in &change.partitions {
            let slot = self.slot(topic, *id);
            match slot.and_then(|slot| Ok((slot, self.elected(slot, change.election)?))) {
                Ok((slot, record)) => drop(elected.insert(slot, record)),
                Err(rejection) => drop(refused.get_or_insert(rejection)),
            }
        }
        if !elected.is_empty() {
            return Ok(Decision::records(elected.into_values()));
        }
        let message = "an election needs at least one partition";
        Err(refused.unwrap_or_else(|| Rejection::new(RejectionCode::ElectionNotNeeded, message)))
    }

    /// The record of a partition after an election.
    fn elected(&self, slot: Slot, election: Election) -> Result<Entry, Rejection> {
        let row = self.partitions().row(slot);
        let mut next = row.lists().to_replicas();
        let preferred = next.all.first().copied();
        if !row.needs(election) {
            let message = "the partition already has a leader that the election would keep";
            return Err(Rejection::new(RejectionCode::ElectionNotNeeded, message));
        }
        self.check_leader_hears(row, RejectionCode::PreferredLeaderUnavailable)?;
        let is_active = |id| self.state.can_lead(row, id);
        let (code, message) = match election {
            Election::Preferred => {
                if preferred.is_some_and(|id| next.isr.contains(&id) && is_active(id)) {
                    next.leader = preferred;
                }
                self.elect(row, &mut next, Unclean::Never);
                let message = "the preferred leader is not in sync, or not active";
                (RejectionCode::PreferredLeaderUnavailable, message)
            }
            Election::Unclean => {
                self.elect(row, &mut next, Unclean::Always);
                (RejectionCode::EligibleLeaderUnavailable, "no replica is active")
            }
        };
        self.next_partition(slot, &next).ok_or_else(|| Rejection::new(code, message))
    }

    /// The broker, if it is not closed.
    pub(super) fn live_broker(&self, broker: &BrokerRef) -> Result<&BrokerEntry, Rejection> {
        let entry = self.brokers().get(broker).ok_or_else(|| {
            Rejection::new(RejectionCode::UnknownBroker, format!("there is no broker {broker}"))
        })?;
        if entry.fields.is_closed() {
            let message = format!("broker {broker} is closed; register its id again");
            return Err(Rejection::new(RejectionCode::BrokerClosed, message));
        }
        Ok(entry)
    }
}

/// Formats `ids` for an error message. The list has at most [`REPLICAS_MAX`] ids.
fn listed(ids: &[BrokerId]) -> String {
    if ids.is_empty() {
        return "none".to_owned();
    }
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

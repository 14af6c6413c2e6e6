//! The rules for topics: creating them, adding partitions, and deleting them.

use super::placement::{Placement, Spread};
use super::step::{Step, next_id};
use super::{Decider, Decision};
use crate::guard_rails::is_internal;
use crate::limits::{CONFIG_CHANGES_MAX, PARTITIONS_CREATED_MAX, REPLICAS_MAX};
use crate::migrate::rules::Rule;
use crate::migrate::striped::Striped;
use crate::state::Slot;
use crate::{
    BrokerRef, ConfigChange, ConfigName, ConfigOperation, ConfigResource, ConfigValue,
    CreatePartitions, CreateTopic, DeleteTopic, Layout, PartitionId, Record, RegisterBrokerRecord,
    Rejection, RejectionCode, RemoveTopicRecord, Stamped, TopicRecord,
};

impl Decider<'_> {
    /// Creates a topic.
    ///
    /// KRaft refuses a name that differs from an existing one only in `.` and `_`. Here, this rule
    /// applies only to topics that are created with partitions or configs. Creating an empty topic
    /// is exempt, because that command predates the rule.
    pub(super) fn create_topic(&self, change: &CreateTopic) -> Result<Decision, Rejection> {
        let CreateTopic { uuid, name, layout, configs } = change;
        if let Some(topic) = self.topics().named(name.as_str()) {
            let message =
                format!("topic {name} already exists, with the UUID {}", topic.fields.uuid);
            return Err(Rejection::new(RejectionCode::DuplicateTopic, message));
        }
        if self.topics().number(uuid).is_some() {
            let message = format!("the UUID {uuid} is already in use; send the request again");
            return Err(Rejection::new(RejectionCode::DuplicateUuid, message));
        }
        let fields = TopicRecord { uuid: *uuid, name: name.clone() };
        let mut decision = Decision::record(Stamped { timestamp: self.now, fields });
        if (layout.is_some() || !configs.is_empty())
            && let Some(other) = self.topics().colliding(name)
        {
            let message =
                format!("{name} differs from the topic {} only in '.' and '_'", other.fields.name);
            return Err(Rejection::new(RejectionCode::CollidingTopicName, message));
        }
        if configs.len() > CONFIG_CHANGES_MAX {
            let message = format!("one command sets at most {CONFIG_CHANGES_MAX} configs");
            return Err(Rejection::new(RejectionCode::InvalidConfig, message));
        }
        let set = |(name, value): &(ConfigName, ConfigValue)| ConfigChange {
            name: name.clone(),
            operation: ConfigOperation::Set(value.clone()),
        };
        let changes: Vec<_> = configs.iter().map(set).collect();
        let resource = ConfigResource::Topic(name.clone());
        let records = self.changed_configs(&resource, &changes)?;
        records.into_iter().filter_map(|(_, record)| record).for_each(|it| decision.write(it));
        if let Some(layout) = layout {
            let placement = self.placement(layout)?;
            let (next, cost) = (PartitionId::MIN, placement.cost());
            let mut placement = placement.peekable();
            if self.state.kafka().is_none() || !is_internal(name) {
                let factor = placement.peek().map_or(0, Vec::len);
                self.state.guard_rails().check_growth(name, placement.len(), factor)?;
            }
            decision.steps.push_back(Step::Create { topic: *uuid, next, placement, cost });
        }
        Ok(decision)
    }

    fn placement(&self, layout: &Layout) -> Result<Placement, Rejection> {
        match layout {
            Layout::Assignments(assignments) => self.assigned(assignments, None),
            Layout::Counts { partitions, replication_factor, seed } => {
                let configs = self.state.configs_in_force();
                let partitions =
                    partitions.unwrap_or_else(|| configs.default_count("num.partitions"));
                let replicas =
                    replication_factor.map_or_else(|| configs.default_replicas(), usize::from);
                self.chosen(partitions as usize, replicas, &[], *seed)
            }
        }
    }

    /// The placement that a client chose. All partitions must have the same number of replicas,
    /// which is `count` if given. At least one replica of each partition must be active.
    fn assigned(
        &self,
        assignments: &[Vec<BrokerRef>],
        count: Option<usize>,
    ) -> Result<Placement, Rejection> {
        check_partition_count(assignments.len())?;
        let count = count.or_else(|| assignments.first().map(Vec::len));
        let assigned = |brokers: &Vec<BrokerRef>| {
            let ids = self.assignment(brokers, count, &[])?;
            if !ids.iter().any(|id| self.brokers().is_active(*id)) {
                let message = "every assigned broker of a partition is fenced or shutting down";
                return Err(Rejection::new(RejectionCode::InvalidAssignment, message));
            }
            Ok(ids)
        };
        let lists: Vec<_> = assignments.iter().map(assigned).collect::<Result<_, _>>()?;
        Ok(Placement::Assigned(lists.into_iter()))
    }

    /// A placement of `partitions` partitions with `replicas` replicas each. `present` contains the
    /// topic's existing partitions.
    fn chosen(
        &self,
        partitions: usize,
        replicas: usize,
        present: &[(PartitionId, Slot)],
        seed: u64,
    ) -> Result<Placement, Rejection> {
        check_partition_count(partitions)?;
        let all = || self.state.brokers().map(|broker| &broker.fields);
        let live = || all().filter(|broker| self.state.takes_replicas(broker.broker_id));
        let max = live().count().min(REPLICAS_MAX);
        let problem = if !live().any(RegisterBrokerRecord::is_active) {
            "no broker is active".to_owned()
        } else if replicas == 0 || replicas > max {
            format!("the replication factor must be 1 to {max}, not {replicas}")
        } else if self.state.rules().has(Rule::SpreadPlacement) {
            // A partition counts at the target of its reassignment, which is first in its list.
            let existing = present.iter().map(|(_, slot)| {
                let lists = self.partitions().row(*slot).lists();
                let staying = lists.all.len() - lists.removing.len();
                lists.all.get(..staying.max(1)).unwrap_or_default()
            });
            // A broker that lags would not hear of its partitions.
            let is_current = |it: &RegisterBrokerRecord| {
                it.is_active() && self.state.lag_of(it.broker_id).is_none()
            };
            let has_current = live().any(is_current);
            return Ok(Placement::Spread(Spread::new(
                seed,
                live().map(|it| (it, if has_current { is_current(it) } else { it.is_active() })),
                existing,
                partitions,
                replicas,
            )));
        } else {
            let placer =
                Striped::new(seed, live().map(|b| (b.broker_id, &b.rack_id, b.is_active())));
            return Ok(Placement::Striped {
                placer,
                rest: 0..partitions,
                replication_factor: replicas,
            });
        };
        let hint =
            if live().count() < all().count() { "; cordoned brokers do not count" } else { "" };
        Err(Rejection::new(RejectionCode::InvalidReplicationFactor, problem + hint))
    }

    /// Adds partitions to a topic. The answer is the record of the first new partition.
    pub(super) fn create_partitions(
        &self,
        change: &CreatePartitions,
    ) -> Result<Decision, Rejection> {
        let CreatePartitions { topic, count, assignments, seed } = change;
        let number = self.topic_number(topic)?;
        let present: Vec<_> = self.partitions().of_topic(number, PartitionId::MIN).collect();
        let next = present.last().map_or(PartitionId::MIN, |(last, _)| next_id(*last));
        let more = (*count as usize).saturating_sub(present.len());
        let is_plain = self.state.rules().has(Rule::PlainCounts);
        if more == 0 && is_plain {
            let message = format!(
                "the new partition count must exceed the present {}, but is {count}",
                present.len()
            );
            return Err(Rejection::new(RejectionCode::InvalidPartitionCount, message));
        }
        if more == 0 || next.get() as usize + more > PartitionId::MAX.get() as usize {
            let message = format!(
                "the partition count {count} must exceed {}, and all ids must be below {}",
                present.len(),
                PartitionId::MAX
            );
            return Err(Rejection::new(RejectionCode::InvalidPartitionCount, message));
        }
        // Replicas that a reassignment will remove do not count.
        let replicas = present.first().map(|(_, slot)| {
            let lists = self.partitions().row(*slot).lists();
            lists.all.len() - lists.removing.len()
        });
        let replicas = replicas.filter(|count| *count > 0);
        let placement = match assignments {
            Some(assignments) if assignments.len() != more => {
                let given = assignments.len();
                let message = if is_plain {
                    format!("each new partition needs one assignment: expected {more}, got {given}")
                } else {
                    format!("{more} new partitions need {more} assignments, not {given}")
                };
                return Err(Rejection::new(RejectionCode::InvalidAssignment, message));
            }
            Some(assignments) => self.assigned(assignments, replicas)?,
            None => {
                let default = || self.state.configs_in_force().default_replicas();
                self.chosen(more, replicas.unwrap_or_else(default), &present, *seed)?
            }
        };
        let (cost, mut placement) = (placement.cost(), placement.peekable());
        let first = self.new_partition(number, next, placement.peek().cloned().unwrap_or_default());
        let name = &self.topics()[number].fields.name;
        self.state.guard_rails().check_growth(name, *count as usize, first.lists().all.len())?;
        let answer = Some(self.state.partition_entry(first));
        let steps = [Step::Create { topic: *topic, next, placement, cost }].into();
        Ok(Decision { answer, steps })
    }

    pub(super) fn delete_topic(&self, change: &DeleteTopic) -> Result<Decision, Rejection> {
        let uuid = change.topic;
        let number = self.topic_number(&uuid)?;
        if self.state.rules().has(Rule::KafkaConfigs)
            && !self.state.configs_in_force().deletes_topics()
        {
            let message = "topics cannot be deleted while the config delete.topic.enable is false; \
                           set it to true for all brokers";
            return Err(Rejection::new(RejectionCode::TopicDeletionDisabled, message));
        }
        self.check_no_witness(RejectionCode::PolicyViolation, "deletions")?;
        self.state.guard_rails().check_deletion(&self.topics()[number].fields.name)?;
        let partitions = self.partitions().of_topic(number, PartitionId::MIN);
        let fields = RemoveTopicRecord {
            uuid,
            name: self.topics()[number].fields.name.clone(),
            partitions: RemoveTopicRecord::ranges(partitions.map(|(id, _)| id)),
        };
        // A broker that reads a topic's creation and removal together keeps its configs, and gives
        // them to the next topic of that name.
        let resource = ConfigResource::Topic(fields.name.clone());
        let configs = self.state.configs_of(&resource).filter(|_| self.state.guards_configs());
        let removal = Record::from(Stamped { timestamp: self.now, fields });
        let records = configs.map(|(name, _)| self.reset(&resource, name)).chain([removal.clone()]);
        let mut decision = Decision::records(records).answering(removal);
        decision.steps.push_front(Step::Clear(number));
        Ok(decision)
    }
}

fn check_partition_count(count: usize) -> Result<(), Rejection> {
    if count == 0 {
        let message = "a topic needs at least one partition";
        return Err(Rejection::new(RejectionCode::InvalidPartitionCount, message));
    }
    if count > PARTITIONS_CREATED_MAX {
        let message =
            format!("one command creates at most {PARTITIONS_CREATED_MAX} partitions, not {count}");
        return Err(Rejection::new(RejectionCode::TooManyPartitions, message));
    }
    Ok(())
}

//! The rules for log directories (KIP-858). A replica in a failed directory leaves the ISR as if its
//! broker were fenced, and cannot be elected. If its broker then names another directory, it has
//! created the replica again, without the messages.

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::step::Step;
use crate::decide::{Decider, Decision};
use crate::limits::LOG_DIRS_MAX;
use crate::migrate::rules::Rule;
use crate::state::{Entry, KafkaMode, Row, Slot};
use crate::{BrokerId, Incarnation, Rejection, RejectionCode, ReplicaDirectory, Uuid, level};

impl Decider<'_> {
    pub(in crate::decide) fn fail_directories(
        &self,
        broker: Incarnation,
        failed: &[Uuid],
    ) -> Result<Decision, Rejection> {
        let before = self.session(broker)?;
        let mut next = before.fields.clone();
        next.log_dirs.retain(|directory| !failed.contains(directory));
        if next == before.fields {
            return Ok(Decision::unchanged(before.clone()));
        }
        next.epoch = next.epoch.next();
        Ok(self.change_broker(before, next).0)
    }

    /// Below the level that has cordons, this changes nothing.
    pub(in crate::decide) fn cordon(
        &self,
        broker: Incarnation,
        directories: &[Uuid],
    ) -> Result<Decision, Rejection> {
        let before = self.session(broker)?;
        let sorted: Vec<_> = BTreeSet::from_iter(directories).into_iter().copied().collect();
        let is_known = self.kafka()?.cordoned_directories(broker.broker_id) == Some(&sorted);
        if is_known || !self.state.has_level(level::CORDONS) {
            return Ok(Decision::unchanged(before.clone()));
        }
        if sorted.len() > LOG_DIRS_MAX {
            let message = format!("a broker cordons at most {LOG_DIRS_MAX} directories");
            return Err(Rejection::new(RejectionCode::InvalidRegistration, message));
        }
        let mut next = before.fields.clone();
        next.epoch = next.epoch.next();
        let (mut decision, _) = self.change_broker(before, next);
        if let Some(Step::Replay(Entry::Broker(_, cordoned))) = decision.steps.front_mut() {
            *cordoned = Some(sorted.into());
        }
        Ok(decision)
    }

    pub(in crate::decide) fn assign_directories(
        &self,
        kafka: &KafkaMode,
        broker: Incarnation,
        replicas: &[ReplicaDirectory],
    ) -> Result<Decision, Rejection> {
        self.session(broker)?;
        let broker = broker.broker_id;
        // A map by slot, so that a partition that is named twice changes only once.
        let mut moved: BTreeMap<_, _> = (replicas.iter())
            .filter_map(|it| Some((self.slot(&it.topic, it.partition_id).ok()?, it.directory)))
            .collect();
        moved.retain(|slot, directory| {
            let row = self.partitions().row(*slot);
            row.lists().all.contains(&broker) && kafka.directories.of(row, broker) != *directory
        });
        let replicas = moved.into_iter().collect::<Vec<_>>().into_iter();
        Ok(Decision::steps([Step::Assign { broker, replicas }]))
    }

    /// A partition without `broker` in its ISR, if that replica's directory has failed.
    pub(in crate::decide) fn partition_without_offline(
        &self,
        slot: Slot,
        broker: BrokerId,
    ) -> Option<Row> {
        let is_online = self.state.is_online(self.partitions().row(slot), broker);
        if is_online { None } else { self.partition_without(slot, broker) }
    }

    /// A partition whose replica on `broker` has just got another directory.
    pub(in crate::decide) fn partition_assigned(
        &self,
        slot: Slot,
        broker: BrokerId,
        was_online: bool,
    ) -> Row {
        let row = self.partitions().row(slot);
        let is_emptied = self.state.rules().has(Rule::LostDirectories)
            && !was_online
            && self.state.is_online(row, broker)
            && row.lists().all.len() > 1;
        (self.partition_without_offline(slot, broker))
            .or_else(|| is_emptied.then(|| self.partition_distrusting(slot, broker, true))?)
            .or_else(|| self.partition_with_leader(slot))
            .unwrap_or_else(|| {
                row.changed(self.now, row.leader_epoch(), &row.lists().to_replicas())
            })
    }
}

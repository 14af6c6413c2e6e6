//! The model starts from the state of a report or a backup. It predicts every command after it.

use std::collections::BTreeMap;

use yakt_metadata::{Bookkeeping, BrokerId, GuardRailsChange, State};

use super::findings::Findings;
use super::{Model, Partition};

impl Model {
    /// Becomes equal to `state`.
    pub(super) fn start_from(&mut self, state: &State) {
        let mut kept = Bookkeeping::of(state);
        self.load_objects(state);
        for broker in &mut self.brokers {
            broker.expired &= broker.status == "FENCED";
        }
        if state.kafka().is_some() {
            self.start_kafka(state, &mut kept);
        } else {
            self.start_partitions(state);
        }
        for partition in &mut self.partitions {
            partition.origin = kept.origins.remove(&partition.key());
        }
        let rails = state.guard_rails();
        let mut change = GuardRailsChange::default();
        change.min_replication_factor = rails.min_replication_factor;
        change.max_partitions = rails.max_partitions;
        change.protect = Some(rails.protected_topics.iter().cloned().collect());
        self.alter_guard_rails(&change).expect("the state has accepted these guard rails");
        self.findings = Findings {
            rule: kept.rule,
            wants_eligible: kept.wants_eligible,
            files: std::mem::take(&mut kept.files),
            unreadable: std::mem::take(&mut kept.unreadable),
            lagging: std::mem::take(&mut kept.lagging),
            ahead: std::mem::take(&mut kept.witnesses),
        };
        self.start_jobs(kept);
    }

    fn start_partitions(&mut self, state: &State) {
        let ids: BTreeMap<_, _> = self.brokers.iter().map(|it| (it.uuid, it.id)).collect();
        let numbers = |all: &[BrokerId]| all.iter().map(|id| id.get()).collect();
        let partitions = state.partitions().map(|it| Partition {
            topic: it.fields.topic,
            id: it.fields.partition_id.get(),
            replicas: numbers(&it.fields.replicas),
            isr: numbers(&it.fields.isr),
            removing: numbers(&it.fields.removing),
            adding: numbers(&it.fields.adding),
            leader: it.fields.leader.map(|uuid| ids[&uuid]),
            epoch: it.fields.partition_epoch.get(),
            leader_epoch: it.fields.leader_epoch.get(),
            recovering: it.fields.recovering,
            stamp: it.timestamp.micros(),
            ..Partition::default()
        });
        self.partitions = partitions.collect();
    }
}

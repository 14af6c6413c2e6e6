//! The rules of Kafka mode.
//!
//! | file | rules |
//! |---|---|
//! | `harm` | the states and changes that Kafka's brokers cannot live with |
//! | `directories` | log directories |
//! | `configs` | configs as Kafka's controller takes them |
//! | `security` | ACLs, SCRAM credentials and client quotas |

use std::sync::Arc;

use super::step::Step;
use super::{Decider, Decision};
use crate::kraft::metadata::record::Controllers;
use crate::kraft::metadata::state::{KafkaMode, State, placeholder};
use crate::kraft::metadata::{
    BrokerId, Change, FEATURES, FeatureLevelRecord, KafkaChange, KafkaClusterId, KafkaController,
    ReassignPartition, Rejection, RejectionCode, Stamped, Timestamp, UpdateFeature,
};

mod configs;
mod directories;
mod harm;
mod security;

/// Like [`decide`](super::decide), for a command of Kafka mode.
pub(in crate::kraft::metadata) fn decide_for_kafka(
    state: &State,
    now: Timestamp,
    change: &KafkaChange,
) -> Result<Decision, Rejection> {
    let decider = Decider { state, now };
    if let KafkaChange::Enable { cluster_id, only_if_unused } = change {
        return decider.enable(*cluster_id, *only_if_unused);
    }
    let kafka = state.kafka().ok_or_else(|| off("Kafka mode is off; run `yakt kafka enable`"))?;
    match change {
        KafkaChange::Enable { .. } => Ok(decider.nothing()),
        KafkaChange::Announce(controller) => decider.announce(kafka, controller),
        KafkaChange::Retire(node) => {
            let mut controllers = Arc::clone(&kafka.controllers);
            Arc::make_mut(&mut controllers).remove(node);
            Ok(decider.set_controllers(kafka, controllers))
        }
        KafkaChange::Trusted(change) => {
            if let Change::RegisterBroker(broker) = change {
                check_free(kafka, broker.broker_id)?;
            }
            decider.decide(change)
        }
        KafkaChange::FailDirectories { broker, directories } => {
            decider.fail_directories(*broker, directories)
        }
        KafkaChange::AssignDirectories { broker, replicas } => {
            decider.assign_directories(kafka, *broker, replicas)
        }
        KafkaChange::AlterConfigs { resource, changes, is_whole } => {
            decider.alter_any_configs(kafka, resource, changes, *is_whole)
        }
        KafkaChange::UpdateFeatures(updates) => decider.update_features(updates),
        KafkaChange::ReassignEqually(change) => decider.reassign_equally(change),
        KafkaChange::AlterAcls { acls, exist } => Ok(decider.alter_acls(kafka, acls, *exist)),
        KafkaChange::AlterScram { user, changes } => decider.alter_scram(kafka, user, changes),
        KafkaChange::AlterQuotas { entity, changes } => {
            Ok(decider.alter_quotas(kafka, entity, changes))
        }
    }
}

/// Turns Kafka mode on, unless the caller's search has found an `obstacle`.
pub(in crate::kraft::metadata) fn decide_after_search(
    state: &State,
    now: Timestamp,
    id: KafkaClusterId,
    obstacle: Option<String>,
) -> Result<Decision, Rejection> {
    Decider { state, now }.enable_unless(id, obstacle)
}

fn off(message: impl Into<String>) -> Rejection {
    Rejection::new(RejectionCode::KafkaModeOff, message)
}

/// Checks that no controller has the id `id`.
fn check_free(kafka: &KafkaMode, id: BrokerId) -> Result<(), Rejection> {
    let Some(owner) = kafka.controllers().find(|controller| controller.id == id) else {
        return Ok(());
    };
    let message = format!(
        "the id {id} belongs to node {}; brokers and controllers need different ids",
        owner.node
    );
    Err(Rejection::new(RejectionCode::InvalidRegistration, message))
}

impl Decider<'_> {
    /// A decision without steps, and without a record to answer with.
    fn nothing(&self) -> Decision {
        Decision::unchanged(placeholder(self.now))
    }

    fn enable(&self, id: KafkaClusterId, only_if_unused: bool) -> Result<Decision, Rejection> {
        if self.state.kafka.is_some() {
            return Ok(self.nothing());
        }
        if only_if_unused && !self.state.is_unused() {
            return Err(off("the cluster has had brokers or topics; run `yakt kafka enable`"));
        }
        self.enable_unless(id, self.state.kafka_obstacles().next())
    }

    fn enable_unless(
        &self,
        id: KafkaClusterId,
        obstacle: Option<String>,
    ) -> Result<Decision, Rejection> {
        if let Some(obstacle) = obstacle {
            return Err(off(format!("Kafka mode cannot be turned on yet: {obstacle}")));
        }
        let levels = FEATURES.iter().filter_map(|feature| {
            let feature_level = self.state.feature_level(feature.name);
            let fields = FeatureLevelRecord { name: feature.name.parse().ok()?, feature_level };
            Some(Stamped { timestamp: self.now, fields })
        });
        let mut decision = Decision::record(placeholder(self.now));
        decision.steps.push_front(Step::Enable(id));
        decision.steps.extend(levels.map(|level| Step::Replay(level.into())));
        Ok(decision)
    }

    /// A node keeps its id, because a broker exits if one epoch has two leaders.
    fn announce(&self, kafka: &KafkaMode, new: &KafkaController) -> Result<Decision, Rejection> {
        let KafkaController { node, id, .. } = *new;
        let refused = |message| Err(Rejection::new(RejectionCode::InvalidRegistration, message));
        match kafka.controllers.get(&node) {
            Some(known) if known.id != id => {
                return refused(format!("brokers know node {node} as {}, not as {id}", known.id));
            }
            Some(_) => {}
            None => check_free(kafka, id)?,
        }
        if self.live_broker(&id.into()).is_ok() {
            return refused(format!("node {node} would have the id {id}, which a broker has"));
        }
        let mut controllers = Arc::clone(&kafka.controllers);
        Arc::make_mut(&mut controllers).insert(node, new.clone());
        Ok(self.set_controllers(kafka, controllers))
    }

    /// The controllers are a control record for brokers. A plain record follows, because a broker
    /// reports its progress by the last plain record.
    fn set_controllers(&self, kafka: &KafkaMode, controllers: Controllers) -> Decision {
        if controllers == kafka.controllers || controllers.is_empty() {
            return self.nothing();
        }
        let mut decision = Decision::record(placeholder(self.now));
        decision.steps.push_front(Step::Controllers(controllers));
        decision
    }

    fn update_features(&self, updates: &[UpdateFeature]) -> Result<Decision, Rejection> {
        let mut decision = self.nothing();
        for update in updates {
            let (name, present) = (&update.name, self.state.feature_level(update.name.as_str()));
            if update.allow_downgrade && update.level > present {
                let message = format!("{name} is at level {present}; a downgrade cannot raise it");
                return Err(Rejection::new(RejectionCode::LossyDowngrade, message));
            }
            decision.steps.extend(self.update_feature(update)?.steps);
        }
        Ok(decision)
    }

    fn reassign_equally(&self, change: &ReassignPartition) -> Result<Decision, Rejection> {
        let decision = self.reassign_partition(change)?;
        let slot = self.slot(&change.topic, change.partition_id)?;
        let lists = self.state.partitions.row(slot).lists();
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
}

//! The rules of Kafka mode.
//!
//! | file | rules |
//! |---|---|
//! | `harm` | the states and changes that Kafka's brokers cannot live with |
//! | `directories` | log directories |
//! | `divergence` | brokers of another history than a rescued one |
//! | `findings` | findings about brokers, and the witnesses of a loss |
//! | `configs` | configs as Kafka's controller takes them |
//! | `switch` | the move between Kafka's controllers and YAKt |

use std::sync::Arc;

use yakt_base::ids::NodeId;
use yakt_base::machine::Timestamp;

use super::step::Step;
use super::{Decider, Decision};
use crate::feature::{ELR_VERSION, levels_at};
use crate::migrate::rules::Rule;
use crate::record::Controllers;
use crate::state::{Entry, KafkaMode, Note, State, kraft_version};
use crate::{
    BrokerId, FEATURES, FeatureLevelRecord, KafkaController, Phase, Rejection, RejectionCode,
    Stamped, level,
};

mod configs;
mod directories;
mod divergence;
mod findings;
mod harm;
mod switch;

pub(crate) use self::harm::kafka_findings;
pub use self::harm::kafka_obstacles;
pub(crate) use self::switch::mend;

/// Turns Kafka mode on, unless the caller's search has found an `obstacle`.
pub(crate) fn decide_after_search(
    state: &State,
    now: Timestamp,
    cluster_id: &str,
    level: Option<u16>,
    obstacle: Option<String>,
) -> Result<Decision, Rejection> {
    Decider { state, now }.enable_unless(cluster_id, level, obstacle)
}

fn off(message: impl Into<String>) -> Rejection {
    Rejection::new(RejectionCode::KafkaModeOff, message)
}

/// Checks that no controller has the id `id`.
pub(super) fn check_free(kafka: &KafkaMode, id: BrokerId) -> Result<(), Rejection> {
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
    /// The state of Kafka mode, for an operation that needs it.
    pub(super) fn kafka(&self) -> Result<&KafkaMode, Rejection> {
        self.state.kafka().ok_or_else(|| off("Kafka mode is off; run `yakt kafka enable`"))
    }

    /// Without a `level` of `metadata.version`, all levels stay.
    pub(super) fn enable(
        &self,
        cluster_id: &str,
        level: Option<u16>,
        only_if_unused: bool,
    ) -> Result<Decision, Rejection> {
        if self.state.kafka().is_some() {
            return Ok(Decision::unchanged(kraft_version(self.now)));
        }
        if only_if_unused && !self.state.is_unused() {
            return Err(off("the cluster has had brokers or topics; run `yakt kafka enable`"));
        }
        self.enable_unless(cluster_id, level, kafka_obstacles(self.state).next())
    }

    fn enable_unless(
        &self,
        cluster_id: &str,
        level: Option<u16>,
        obstacle: Option<String>,
    ) -> Result<Decision, Rejection> {
        if let Some(obstacle) = obstacle {
            return Err(off(format!("Kafka mode cannot be turned on yet: {obstacle}")));
        }
        let mut levels: Vec<_> = match level {
            Some(level) => levels_at(level.clamp(level::OLDEST, level::NEWEST)).into(),
            None => {
                FEATURES.iter().map(|it| (it.name, self.state.feature_level(it.name))).collect()
            }
        };
        // No broker has shown its minimum yet, so eligible leader replicas come later.
        let defers = self.state.rules().has(Rule::ReadFiles)
            && (level.is_none() || levels.contains(&(ELR_VERSION, 1)));
        levels.iter_mut().filter(|it| defers && it.0 == ELR_VERSION).for_each(|it| it.1 = 0);
        let configs = levels.contains(&(ELR_VERSION, 1)).then(|| self.one_minimum());
        let levels = levels.into_iter().filter_map(|(name, feature_level)| {
            let fields = FeatureLevelRecord { name: name.parse().ok()?, feature_level };
            Some(Stamped { timestamp: self.now, fields })
        });
        let mut decision = Decision::record(kraft_version(self.now));
        decision.steps.push_front(Step::Enable(cluster_id.to_owned()));
        decision.steps.extend(defers.then_some(Step::Note(Note::WantsEligible(true))));
        decision.steps.extend(configs.into_iter().flatten());
        decision.steps.extend(levels.map(|level| Step::Replay(level.into())));
        Ok(decision)
    }

    /// A node keeps its id, because a broker exits if one epoch has two leaders.
    pub(super) fn announce(&self, new: &KafkaController) -> Result<Decision, Rejection> {
        let kafka = self.kafka()?;
        let KafkaController { node, id, .. } = *new;
        let refused = |message| Err(Rejection::new(RejectionCode::InvalidRegistration, message));
        match kafka.controllers.get(&node) {
            Some(known) if known.id != id && self.state.phase() == Phase::Shadow => {
                check_free(kafka, id)?;
            }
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

    pub(super) fn retire(&self, node: NodeId) -> Result<Decision, Rejection> {
        let kafka = self.kafka()?;
        let mut controllers = Arc::clone(&kafka.controllers);
        Arc::make_mut(&mut controllers).remove(&node);
        Ok(self.set_controllers(kafka, controllers))
    }

    pub(super) fn unregister_controller(&self, id: BrokerId) -> Result<Decision, Rejection> {
        let needed = level::UNREGISTERED_CONTROLLERS;
        if !self.state.has_level(needed) {
            let message =
                format!("unregistering a controller needs level {needed} of metadata.version");
            return Err(Rejection::new(RejectionCode::UnsupportedVersion, message));
        }
        let known = self.kafka()?.registered.get(&id).ok_or_else(|| {
            Rejection::new(
                RejectionCode::UnknownController,
                format!("controller {id} is not registered"),
            )
        })?;
        Ok(Decision::record(Entry::Registration(Arc::clone(known), false)))
    }

    /// The controllers are a control record for brokers. A plain record follows, because a broker
    /// reports its progress by the last plain record.
    fn set_controllers(&self, kafka: &KafkaMode, controllers: Controllers) -> Decision {
        if controllers == kafka.controllers || controllers.is_empty() {
            return Decision::default();
        }
        if self.state.phase() != Phase::Leading {
            return Decision::steps([Step::Controllers(controllers)]);
        }
        Decision::records([Entry::Controllers(controllers), kraft_version(self.now).into()])
    }
}

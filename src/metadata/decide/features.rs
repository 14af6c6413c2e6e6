//! The rules for the levels of features (KIP-584).

use super::step::Step;
use super::{Decider, Decision};
use crate::feature::{ELR_VERSION, KRAFT_VERSION, METADATA_VERSION, level};
use crate::migrate::rules::Rule;
use crate::state::{KafkaMode, Note};
use crate::{FeatureLevelRecord, FeatureName, Rejection, RejectionCode, Stamped, UpdateFeature};

fn unsupported(message: String) -> Rejection {
    Rejection::new(RejectionCode::UnsupportedVersion, message)
}

impl Decider<'_> {
    /// Whether the cluster is too new to lose data by a lower level. Kafka's operators choose the
    /// first levels when they format the disks.
    fn may_choose_features(&self) -> bool {
        self.state.rules().has(Rule::ChosenFeatures) && self.state.is_unused()
    }

    /// Sets several levels: all of them, or none.
    pub(super) fn update_features(&self, updates: &[UpdateFeature]) -> Result<Decision, Rejection> {
        let mut decision = Decision::default();
        for update in updates {
            let (name, present) = (&update.name, self.state.feature_level(update.name.as_str()));
            if update.allow_downgrade && update.level > present {
                let message = format!("{name} is at level {present}; a downgrade cannot raise it");
                return Err(Rejection::new(RejectionCode::LossyDowngrade, message));
            }
            decision.steps.extend(self.level(update)?.steps);
        }
        self.with_dependencies(updates, decision)
    }

    pub(super) fn update_feature(&self, change: &UpdateFeature) -> Result<Decision, Rejection> {
        self.with_dependencies(std::slice::from_ref(change), self.level(change)?)
    }

    /// Checks and writes what eligible leader replicas need after `updates`.
    fn with_dependencies(
        &self,
        updates: &[UpdateFeature],
        mut decision: Decision,
    ) -> Result<Decision, Rejection> {
        let after = |name: &str| {
            let last = updates.iter().rfind(|update| update.name.as_str() == name);
            last.map_or_else(|| self.state.feature_level(name), |update| update.level)
        };
        if self.state.wants_eligible() && updates.iter().any(|it| it.name.as_str() == ELR_VERSION) {
            decision.steps.push_back(Step::Note(Note::WantsEligible(false)));
        }
        if after(ELR_VERSION) == 0 {
            return Ok(decision);
        }
        if after(METADATA_VERSION) < level::ELR {
            return Err(unsupported(format!(
                "{ELR_VERSION} needs level {} of {METADATA_VERSION}",
                level::ELR
            )));
        }
        self.check_minimum_is_known()?;
        decision.steps = self.one_minimum().into_iter().chain(decision.steps).collect();
        Ok(self.forgetting_eligible(decision))
    }

    fn level(&self, change: &UpdateFeature) -> Result<Decision, Rejection> {
        let UpdateFeature { name, level, allow_downgrade } = change;

        let feature = self.state.known_features().iter().find(|it| it.name == name.as_str());
        let feature = feature.ok_or_else(|| unsupported(format!("there is no feature {name}")))?;
        let is_needed = [KRAFT_VERSION, METADATA_VERSION].contains(&feature.name);
        if !feature.supports(*level) {
            let off = if is_needed && self.state.has_kafka_levels() { "" } else { "0, or " };
            let (min, max) = (feature.level_min, feature.level_max);
            return Err(unsupported(format!(
                "level {level} of {name} is not supported ({off}{min} to {max})"
            )));
        }

        if *level == 0 && is_needed && self.state.kafka().is_some() {
            return Err(unsupported(format!(
                "Kafka's brokers need {name}; it cannot be turned off"
            )));
        }
        let present = self.state.feature_level(name.as_str());
        let undoes = self.state.kafka().is_none()
            || level::LASTING.iter().any(|it| level < it && *it <= present);
        let lossy = feature.is_downgrade_lossy && undoes && !self.may_choose_features();
        if *level < present && (lossy || !allow_downgrade) {
            let reason = match (lossy, self.state.rules().has(Rule::HelpfulRefusals)) {
                (true, true) => "could lose data, because the cluster has had brokers or topics",
                (true, false) => "could lose data",
                (false, true) => "needs allowDowngrade",
                (false, false) => "needs allow_downgrade",
            };
            let message = format!("{name} is at level {present}; lowering it {reason}");
            return Err(Rejection::new(RejectionCode::LossyDowngrade, message));
        }
        if *level != present && *level != 0 {
            self.check_supported(name, *level)?;
        }
        let fields = FeatureLevelRecord { name: name.clone(), feature_level: *level };
        match self.state.feature_table().get(name.as_str()) {
            Some(before) if before.fields == fields => Ok(Decision::unchanged(before.clone())),
            _ => Ok(Decision::record(Stamped { timestamp: self.now, fields })),
        }
    }

    /// Brokers without a session report no features, and are ignored.
    fn check_supported(&self, name: &FeatureName, level: u16) -> Result<(), Rejection> {
        let brokers = self
            .state
            .brokers()
            .map(|broker| &broker.fields)
            .filter(|it| it.session_timeout_ms.is_some());
        let controllers =
            self.state.kafka().into_iter().flat_map(KafkaMode::registered_controllers);
        let mut all = brokers
            .map(|it| ("broker", it.broker_id, &it.features))
            .chain(controllers.map(|it| ("controller", it.id, &it.features)));
        match all.find(|(.., ranges)| !ranges.get(name).is_some_and(|it| it.contains(level))) {
            Some((kind, id, _)) => {
                Err(unsupported(format!("{kind} {id} does not support level {level} of {name}")))
            }
            None => Ok(()),
        }
    }
}

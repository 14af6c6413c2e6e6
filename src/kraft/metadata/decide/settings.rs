//! The rules for producer ids and features.

use super::{Decider, Decision};
use crate::kraft::metadata::feature::{KRAFT_VERSION, METADATA_VERSION};
use crate::kraft::metadata::rules::Rule;
use crate::kraft::metadata::{
    AllocateProducerIds, FeatureLevelRecord, ProducerIdBlockRecord, ProducerIdsRecord,
    RegisterProducer, Rejection, RejectionCode, Stamped, UpdateFeature,
};

fn exhausted() -> Rejection {
    Rejection::new(RejectionCode::ProducerIdsExhausted, "all producer ids were issued")
}

impl Decider<'_> {
    pub(super) fn register_producer(
        &self,
        change: &RegisterProducer,
    ) -> Result<Decision, Rejection> {
        let broker = &self.live_broker(&change.broker)?.fields;
        let producer_id = match change.producer_id {
            Some(id) if self.state.producers.is_issued(id) => {
                let message = format!("producerId: {id} was already issued");
                return Err(Rejection::new(RejectionCode::DuplicateProducer, message));
            }
            Some(id) => id,
            None => self.state.producers.next_id().ok_or_else(exhausted)?,
        };
        let fields =
            ProducerIdsRecord { broker: broker.uuid, broker_epoch: broker.epoch, producer_id };
        Ok(Decision::record(Stamped { timestamp: self.now, fields }))
    }

    pub(super) fn allocate_producer_ids(
        &self,
        change: &AllocateProducerIds,
    ) -> Result<Decision, Rejection> {
        let broker = &self.session(change.broker)?.fields;
        let (first, next) = self.state.producers.next_block().ok_or_else(exhausted)?;
        let fields = ProducerIdBlockRecord {
            broker: broker.uuid,
            broker_epoch: broker.broker_epoch,
            first_producer_id: first,
            next_producer_id: next,
        };
        Ok(Decision::record(Stamped { timestamp: self.now, fields }))
    }

    /// Whether the cluster is too new to lose data by a lower level. Kafka's operators choose the
    /// first levels when they format the disks.
    fn may_choose_features(&self) -> bool {
        self.state.rules.has(Rule::ChosenFeatures)
            && self.state.brokers.by_id().is_empty()
            && self.state.topics.len() == 0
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
            decision.steps.extend(self.update_feature(update)?.steps);
        }
        Ok(decision)
    }

    /// Sets the level of a feature.
    ///
    /// Every live broker with a session must support the new level, unless it is 0. Brokers without
    /// a session report no features, and are ignored.
    pub(super) fn update_feature(&self, change: &UpdateFeature) -> Result<Decision, Rejection> {
        let UpdateFeature { name, level, allow_downgrade } = change;
        let unsupported =
            |message: String| Rejection::new(RejectionCode::UnsupportedVersion, message);
        let feature = self.state.known_features().iter().find(|it| it.name == name.as_str());
        let feature = feature.ok_or_else(|| unsupported(format!("there is no feature {name}")))?;
        if !feature.supports(*level) {
            let (min, max) = (feature.level_min, feature.level_max);
            return Err(unsupported(format!(
                "level {level} of {name} is not supported (0, or {min} to {max})"
            )));
        }
        let is_needed = [KRAFT_VERSION, METADATA_VERSION].contains(&feature.name);
        if *level == 0 && is_needed && self.state.kafka.is_some() {
            return Err(unsupported(format!(
                "Kafka's brokers need {name}; it cannot be turned off"
            )));
        }
        let present = self.state.feature_level(name.as_str());
        let lossy = feature.is_downgrade_lossy && !self.may_choose_features();
        if *level < present && (lossy || !allow_downgrade) {
            let reason = match (lossy, self.state.rules.has(Rule::HelpfulRefusals)) {
                (true, true) => "could lose data, because the cluster has had brokers or topics",
                (true, false) => "could lose data",
                (false, true) => "needs allowDowngrade",
                (false, false) => "needs allow_downgrade",
            };
            let message = format!("{name} is at level {present}; lowering it {reason}");
            return Err(Rejection::new(RejectionCode::LossyDowngrade, message));
        }
        let live = self.state.brokers.by_id().values().map(|broker| &broker.fields);
        let is_change = *level != present && *level != 0;
        let mut asked =
            live.filter(|b| is_change && !b.is_closed() && b.session_timeout_ms.is_some());
        let lacks = asked.find(|broker| {
            let range = broker.features.get(name);
            !range.is_some_and(|range| range.contains(*level))
        });
        if let Some(broker) = lacks {
            let id = broker.broker_id;
            return Err(unsupported(format!(
                "broker {id} does not support level {level} of {name}"
            )));
        }
        let fields = FeatureLevelRecord { name: name.clone(), feature_level: *level };
        match self.state.features.get(name.as_str()) {
            Some(before) if before.fields == fields => Ok(Decision::unchanged(before.clone())),
            _ => Ok(Decision::record(Stamped { timestamp: self.now, fields })),
        }
    }
}

//! Features and their levels in the model.

use serde_json::{Value, json};
use yakt_metadata::{FEATURES, UpdateFeature};

use super::{Answer, Model, envelope};

pub(super) const METADATA: &str = "metadata.version";
pub(super) const KRAFT: &str = "kraft.version";
pub(super) const ELR: &str = "eligible.leader.replicas.version";

/// The levels of `metadata.version` that change the records, so that no downgrade undoes them.
const LASTING: [u16; 4] = [23, 30, 32, 33];

#[derive(Clone, Debug)]
pub(super) struct Feature {
    pub(super) name: String,
    pub(super) level: u16,
    pub(super) stamp: u64,
}

impl Feature {
    pub(super) fn record(&self) -> Value {
        let fields = json!({"name": self.name, "featureLevel": self.level});
        envelope("FeatureLevelRecord", &fields, self.stamp)
    }
}

/// The level of a feature in a cluster that Kafka formats with this level of `metadata.version`.
pub(super) fn first_level(name: &str, metadata: u16) -> u16 {
    match (name, metadata) {
        (METADATA, _) => metadata,
        ("transaction.version", 24..) | ("share.version", 31..) => 2,
        ("group.version", 22..)
        | (ELR, 26..)
        | ("share.version", 28..)
        | ("streams.version", 29..) => 1,
        _ => 0,
    }
}

impl Model {
    /// The name of each feature, its lowest level above 0, and its highest level.
    pub fn known_features(&self) -> Vec<(&'static str, u16, u16)> {
        if self.kafka.is_none() {
            return FEATURES.iter().map(|it| (it.name, it.level_min, it.level_max)).collect();
        }
        vec![
            (ELR, 1, 1),
            ("group.version", 1, 1),
            (KRAFT, 1, 1),
            (METADATA, 21, 33),
            ("share.version", 1, 2),
            ("streams.version", 1, 1),
            ("transaction.version", 1, 2),
        ]
    }

    pub fn feature_level(&self, name: &str) -> u16 {
        let initial = FEATURES.iter().find(|it| it.name == name).map_or(0, |it| it.level_initial);
        self.features.iter().find(|it| it.name == name).map_or(initial, |it| it.level)
    }

    /// Whether `metadata.version` has reached `level`.
    pub fn has_level(&self, level: u16) -> bool {
        self.feature_level(METADATA) >= level
    }

    pub(super) fn keeps_elr(&self) -> bool {
        self.feature_level(ELR) > 0
    }

    /// Whether the cluster has never had a broker, and has no topic.
    pub(super) const fn is_unused(&self) -> bool {
        self.brokers.is_empty() && self.topics.is_empty()
    }

    fn check_level(&self, change: &UpdateFeature) -> Result<(), &'static str> {
        let (name, level) = (change.name.as_str(), change.level);
        let known = self.known_features().into_iter().find(|it| it.0 == name);
        let is_off = level == 0 && (self.kafka.is_none() || ![METADATA, KRAFT].contains(&name));
        if !known.is_some_and(|(_, min, max)| is_off || (min..=max).contains(&level)) {
            return Err("unsupported_version");
        }
        let present = self.feature_level(name);
        let is_lossy = name == METADATA
            && !self.is_unused()
            && (self.kafka.is_none() || LASTING.iter().any(|it| level < *it && *it <= present));
        if level < present && (!change.allow_downgrade || is_lossy) {
            return Err("lossy_downgrade");
        }
        let mut controllers = self.kafka.iter().flat_map(|it| it.controllers.values());
        let is_lacking = self.brokers.iter().any(|broker| broker.lacks(name, level))
            || controllers
                .any(|it| level > 0 && !it.features.get(name).is_some_and(|it| it.contains(level)));
        if level != present && is_lacking { Err("unsupported_version") } else { Ok(()) }
    }

    pub(super) fn update_feature(&mut self, change: &UpdateFeature) -> Answer {
        self.check_level(change)?;
        self.set_levels(std::slice::from_ref(change))?;
        Ok(self.features.iter().find(|it| it.name == change.name.as_str()).map(Feature::record))
    }

    /// The nodes' own step. It lowers the minimum of no broker.
    pub(super) fn turn_on_eligible(&mut self) -> Answer {
        let highest = self.live_ids().map(|id| self.minimum_of(id)).max();
        let fits = highest.is_some_and(|it| self.default_minimum().is_none_or(|all| it <= all));
        if !self.findings.wants_eligible || !fits {
            return Err("unsupported_version");
        }
        let name = ELR.parse().expect("a legal name");
        self.update_features(&[UpdateFeature { name, level: 1, allow_downgrade: false }])
    }

    /// In Kafka's protocol, a downgrade must not raise a level.
    pub(super) fn update_features(&mut self, changes: &[UpdateFeature]) -> Answer {
        for change in changes {
            if change.allow_downgrade && change.level > self.feature_level(change.name.as_str()) {
                return Err("lossy_downgrade");
            }
            self.check_level(change)?;
        }
        self.set_levels(changes)
    }

    fn set_levels(&mut self, changes: &[UpdateFeature]) -> Answer {
        let after = |name: &str| {
            let change = changes.iter().rfind(|it| it.name.as_str() == name);
            change.map_or_else(|| self.feature_level(name), |it| it.level)
        };
        if after(ELR) > 0 && after(METADATA) < 23 {
            return Err("unsupported_version");
        }
        if after(ELR) > 0 && !self.keeps_elr() {
            if self.version >= 5 && self.assumed_min_isr().is_some() {
                return Err("unsupported_version");
            }
            self.unify_isr_min();
        }
        self.findings.wants_eligible &= changes.iter().all(|it| it.name.as_str() != ELR);
        for UpdateFeature { name, level, .. } in changes {
            if !self.features.iter().any(|it| it.name == name.as_str() && it.level == *level) {
                self.set_level(name.as_str(), *level);
            }
        }
        Ok(None)
    }

    pub(super) fn set_level(&mut self, name: &str, level: u16) {
        let feature = self.store_level(name, level);
        self.write(feature.record(), feature.fetched());
    }

    pub(super) fn store_level(&mut self, name: &str, level: u16) -> Feature {
        let feature = Feature { name: name.to_owned(), level, stamp: self.now };
        self.features.retain(|other| other.name != name);
        self.features.push(feature.clone());
        feature
    }
}

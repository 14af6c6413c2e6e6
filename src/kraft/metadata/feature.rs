//! The features whose levels the whole cluster agrees on (KIP-584).
//!
//! A level tells all brokers which formats and protocols they may use. All voters support the same
//! levels, because nodes of different releases do not work together.
//!
//! A change of [`FEATURES`] needs a new [version](crate::machine::Machine::VERSION).

use super::state::State;

/// A feature that this release knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    /// The feature's name.
    pub name: &'static str,
    /// The smallest level above 0. Level 0 turns the feature off.
    pub level_min: u16,
    /// The largest level.
    pub level_max: u16,
    /// The level of a new cluster.
    pub level_initial: u16,
    /// Whether lowering the level can lose data.
    pub is_downgrade_lossy: bool,
}

/// All features, sorted by name. The levels are those of Kafka 4.0.
pub const FEATURES: &[Feature] = &[
    Feature {
        name: "group.version",
        level_min: 1,
        level_max: 1,
        level_initial: 1,
        is_downgrade_lossy: false,
    },
    Feature {
        name: "metadata.version",
        level_min: 7,
        level_max: 25,
        level_initial: 25,
        is_downgrade_lossy: true,
    },
    Feature {
        name: "transaction.version",
        level_min: 1,
        level_max: 2,
        level_initial: 2,
        is_downgrade_lossy: false,
    },
];

impl Feature {
    /// The feature with this name.
    pub fn named(name: &str) -> Option<&'static Self> {
        FEATURES.iter().find(|feature| feature.name == name)
    }

    /// Whether this release supports `level`.
    pub const fn supports(&self, level: u16) -> bool {
        level == 0 || (self.level_min <= level && level <= self.level_max)
    }
}

impl State {
    /// The level at which the cluster uses a feature. 0 for an unknown feature.
    pub fn feature_level(&self, name: &str) -> u16 {
        let initial = Feature::named(name).map_or(0, |feature| feature.level_initial);
        self.features.get(name).map_or(initial, |feature| feature.fields.feature_level)
    }
}

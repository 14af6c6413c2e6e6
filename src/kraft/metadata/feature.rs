//! The features whose levels the whole cluster agrees on (KIP-584).
//!
//! A level tells all brokers which formats and protocols they may use. All voters support the same
//! levels, because nodes of different releases do not work together.
//!
//! A change of [`FEATURES`] needs a new [version](crate::machine::Machine::VERSION).

use super::state::State;

/// The feature that selects the formats of Kafka's records.
pub(crate) const METADATA_VERSION: &str = "metadata.version";

/// The feature by which brokers learn the controllers from the metadata (KIP-853).
pub(crate) const KRAFT_VERSION: &str = "kraft.version";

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

/// All features outside Kafka mode, sorted by name. The levels are those of Kafka 4.0.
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

/// All features in Kafka mode, sorted by name. The records have one form from Kafka 4.0 to 4.2, so
/// no downgrade loses data.
const KAFKA_FEATURES: &[Feature] = &[
    Feature::lossless("group.version", 1, 1, 1),
    Feature::lossless(KRAFT_VERSION, 1, 1, 1),
    Feature::lossless(METADATA_VERSION, 25, 29, 25),
    Feature::lossless("share.version", 1, 1, 0),
    Feature::lossless("streams.version", 1, 1, 0),
    Feature::lossless("transaction.version", 1, 2, 2),
];

impl Feature {
    const fn lossless(name: &'static str, min: u16, max: u16, initial: u16) -> Self {
        let (level_min, level_max, level_initial) = (min, max, initial);
        Self { name, level_min, level_max, level_initial, is_downgrade_lossy: false }
    }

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
    /// The features whose levels this cluster can set, sorted by name. Kafka mode has more features
    /// and other levels than [`FEATURES`].
    pub const fn known_features(&self) -> &'static [Feature] {
        if self.kafka.is_some() { KAFKA_FEATURES } else { FEATURES }
    }

    /// The level at which the cluster uses a feature. 0 for an unknown feature.
    pub fn feature_level(&self, name: &str) -> u16 {
        let initial = Feature::named(name).map_or(0, |feature| feature.level_initial);
        self.features.get(name).map_or(initial, |feature| feature.fields.feature_level)
    }
}

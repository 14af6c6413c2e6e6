//! The features whose levels the whole cluster agrees on (KIP-584).
//!
//! A level tells all brokers which formats and protocols they may use. All voters support the same
//! levels, because nodes of different releases do not work together.
//!
//! A change of [`FEATURES`] needs a new [version](yakt_base::machine::Machine::VERSION).

/// The feature that selects the formats of Kafka's records.
pub const METADATA_VERSION: &str = "metadata.version";

/// The feature of eligible leader replicas (KIP-966).
pub const ELR_VERSION: &str = "eligible.leader.replicas.version";

/// The feature by which brokers learn the controllers from the metadata (KIP-853).
pub const KRAFT_VERSION: &str = "kraft.version";

/// The levels of `metadata.version` from which a cluster has these things.
pub mod level {
    /// Kafka 3.9. Older brokers cannot learn the controllers from the metadata.
    pub const OLDEST: u16 = 21;
    pub(crate) const ELR: u16 = 23;
    pub const CORDONS: u16 = 30;
    pub(crate) const ACL_RANGES: u16 = 32;
    pub(crate) const UNREGISTERED_CONTROLLERS: u16 = 33;
    pub const NEWEST: u16 = 33;
    /// The levels that change the records. No downgrade undoes them.
    pub(crate) const LASTING: [u16; 4] = [ELR, CORDONS, ACL_RANGES, UNREGISTERED_CONTROLLERS];
}

/// A feature that this release knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    pub name: &'static str,
    /// The smallest level above 0. Level 0 turns the feature off.
    pub level_min: u16,
    pub level_max: u16,
    /// The level of a new cluster.
    pub level_initial: u16,
    /// Whether lowering the level can lose data.
    pub is_downgrade_lossy: bool,
}

/// All features outside Kafka mode, sorted by name. The levels are those of Kafka 4.0.
pub const FEATURES: &[Feature] = &[
    Feature::lossless("group.version", 1, 1, 1),
    Feature { is_downgrade_lossy: true, ..Feature::lossless(METADATA_VERSION, 7, 25, 25) },
    Feature::lossless("transaction.version", 1, 2, 2),
];

/// All features in Kafka mode, sorted by name.
pub(super) const KAFKA_FEATURES: &[Feature] = &[
    Feature::lossless(ELR_VERSION, 1, 1, 0),
    Feature::lossless("group.version", 1, 1, 1),
    Feature::lossless(KRAFT_VERSION, 1, 1, 1),
    Feature {
        is_downgrade_lossy: true,
        ..Feature::lossless(METADATA_VERSION, level::OLDEST, level::NEWEST, 25)
    },
    Feature::lossless("share.version", 1, 2, 0),
    Feature::lossless("streams.version", 1, 1, 0),
    Feature::lossless("transaction.version", 1, 2, 2),
];

/// The levels with which Kafka formats a cluster at this level of `metadata.version`, by name.
pub(super) fn levels_at(metadata: u16) -> [(&'static str, u16); 6] {
    let from = |level: u16| u16::from(metadata >= level);
    [
        (ELR_VERSION, from(26)),
        ("group.version", from(22)),
        (METADATA_VERSION, metadata),
        ("share.version", from(28) + from(31)),
        ("streams.version", from(29)),
        ("transaction.version", 2 * from(24)),
    ]
}

/// The features of Kafka mode in version 2 of the machine.
pub(super) const FIRST_KAFKA_FEATURES: &[Feature] = &[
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

    pub fn named(name: &str) -> Option<&'static Self> {
        FEATURES.iter().find(|feature| feature.name == name)
    }

    pub const fn supports(&self, level: u16) -> bool {
        level == 0 || (self.level_min <= level && level <= self.level_max)
    }
}

//! The release of Kafka in a run.

use yakt_controller::kafka::protocol::quorum::FeatureLevels;

/// A release, and the highest levels that its brokers support.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Release {
    pub(super) name: &'static str,
    /// In the order of [`FEATURES`].
    levels: [i16; 7],
}

const FEATURES: [&str; 7] =
    ["metadata", "kraft", "group", "transaction", "eligible.leader.replicas", "share", "streams"];

pub(super) const RELEASES: [Release; 6] = [
    Release { name: "3.9", levels: [21, 1, 0, 0, 0, 0, 0] },
    Release { name: "4.0", levels: [25, 1, 1, 2, 1, 0, 0] },
    Release { name: "4.1", levels: [27, 1, 1, 2, 1, 1, 1] },
    Release { name: "4.2", levels: [29, 1, 1, 2, 1, 1, 1] },
    Release { name: "4.3", levels: [30, 1, 1, 2, 1, 1, 1] },
    Release::NEWEST,
];

/// A schedule contains the seed, so it keeps its releases when it shrinks.
fn seed() -> u64 {
    madsim::runtime::Handle::current().seed()
}

impl Release {
    pub(super) const NEWEST: Self = Self { name: "4.4", levels: [33, 1, 1, 2, 1, 2, 1] };

    /// The value of `--kafka-release`.
    pub(super) fn of_run() -> Option<Self> {
        RELEASES.get((seed() % 7) as usize).copied()
    }

    /// The release with which the brokers begin. An old one keeps operators from raising levels.
    pub(super) fn of_brokers() -> Self {
        Self::of_run().filter(|_| seed().is_multiple_of(3)).unwrap_or(Self::NEWEST)
    }

    pub(super) fn features(self) -> Vec<FeatureLevels> {
        let known = FEATURES.iter().zip(self.levels).filter(|(_, max)| *max > 0);
        known
            .map(|(name, max)| FeatureLevels { name: format!("{name}.version"), min: 0, max })
            .collect()
    }

    pub(super) fn fetch_version(self) -> i16 {
        if self.name < "4.1" { 17 } else { 18 }
    }

    pub(super) fn heartbeat_version(self) -> i16 {
        if self.name < "4.3" { 1 } else { 2 }
    }
}

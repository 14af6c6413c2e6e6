//! The faults that [`Fault`](super::Fault) cannot name, because it is released and exhaustive.
//!
//! The types here are private, so they can grow. A schedule's file lists these faults under
//! `later_faults`. The released [`Schedule`] is the part of a [`FullSchedule`] that programs see.

use rand::RngExt;
use serde::{Deserialize, Serialize};
use yakt::raft::NodeId;

use super::Schedule;
use super::draw::{Family, Theme};
use crate::world::rng::{SeededRng, spread};

/// One run in this many has slow storage.
const SLOW_STORAGE_EVERY: u32 = 4;

/// A whole run, with all kinds of faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct FullSchedule {
    #[serde(flatten)]
    pub(crate) released: Schedule,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) later_faults: Vec<LaterPlanned>,
}

/// A fault, and its time in milliseconds since the cluster was formed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LaterPlanned {
    pub(super) at: u64,
    pub(super) fault: LaterFault,
}

/// A fault. Durations are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum LaterFault {
    /// The disks of `count` nodes are slow together, as on shared storage. With `kill`, the leader
    /// dies after this time.
    SlowStorage { first: NodeId, count: u64, latency: u64, length: u64, kill: Option<u64> },
}

impl FullSchedule {
    /// Reads a schedule's file.
    pub(crate) fn parse(json: &str) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct Later {
            #[serde(default)]
            later_faults: Vec<LaterPlanned>,
        }
        // `flatten` would drop the line of an error.
        let released = serde_json::from_str(json)?;
        let Later { later_faults } = serde_json::from_str(json)?;
        Ok(Self { released, later_faults })
    }

    /// Adds the later faults to `released`, which `theme` has generated.
    pub(crate) fn draw(theme: &Theme, released: Schedule) -> Self {
        let mut rng = SeededRng::new(released.seed ^ 0x1a7e_2fa0_1750_0000);
        let nodes = released.settings.nodes;
        // The last fault may be a finale, which needs a calm cluster.
        let end = released.faults.iter().rev().nth(1).map_or(0, |planned| planned.at);
        let mut later_faults = Vec::new();
        if theme.families.contains(&Family::Slow)
            && (theme.all_on || rng.random_range(0..SLOW_STORAGE_EVERY) == 0)
        {
            let length = rng.random_range(2_000..8_000);
            let fault = LaterFault::SlowStorage {
                first: rng.random_range(1..=nodes),
                count: rng.random_range(nodes.div_ceil(2)..=nodes),
                latency: spread(&mut rng, 60, 1_000),
                length,
                kill: rng.random_bool(0.7).then(|| rng.random_range(0..length / 2)),
            };
            later_faults.push(LaterPlanned { at: rng.random_range(0..=end), fault });
        }
        Self { released, later_faults }
    }
}

impl From<Schedule> for FullSchedule {
    fn from(released: Schedule) -> Self {
        Self { released, later_faults: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::SYSTEM;
    use crate::play;

    #[test]
    fn a_file_keeps_the_later_faults_and_a_released_reader_ignores_them() {
        let full = play::find(SYSTEM, "standard").unwrap().draw_full(7).unwrap();
        assert_eq!(full.later_faults.len(), 1);
        let json = serde_json::to_string(&full).unwrap();
        assert_eq!(FullSchedule::parse(&json).unwrap(), full);
        assert_eq!(serde_json::from_str::<Schedule>(&json).unwrap(), full.released);
    }
}

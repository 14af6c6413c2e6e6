//! The leader's news of the voters that must show that they have read a seal.

use std::collections::{BTreeMap, BTreeSet};

use yakt_metadata::{BrokerId, Uuid};

/// The result of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::kafka::migration) enum Reading {
    Read,
    /// The voter has stored the seal, and has ignored it.
    Missed,
    /// The probe is under way, or was interrupted.
    Unknown,
}

/// The reason why a fetch of an unproven voter has got nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::kafka) enum Stop {
    /// Its log ends with the seal that ends at this offset. It can be probed.
    AtSeal(u64),
    /// Its log, or the snapshot that it needs, ends after the last seal that it may get.
    NeedsSeal,
}

/// The probes in an epoch that this process has won.
///
/// A second probe in one epoch could pass falsely. So a voter enters `readings` before its probe begins,
/// and a process that lacks this memory wins another epoch.
pub(in crate::kafka::migration) struct ClaimProbes {
    pub(in crate::kafka::migration) epoch: i32,
    pub(in crate::kafka::migration) readings: BTreeMap<BrokerId, Reading>,
}

/// `I` is a monotonic clock's instant.
pub(in crate::kafka::migration) struct Seals<I> {
    pub(in crate::kafka::migration) claim: Option<ClaimProbes>,
    /// The last fetch of each unproven voter that has got nothing.
    pub(in crate::kafka::migration) stops: BTreeMap<BrokerId, (I, Stop)>,
    /// The end of the last seal beyond which a majority of the voters has fetched in this turn.
    pub(in crate::kafka::migration) covered: u64,
    /// The voters that stop for a probe, at a seal that ends after this offset.
    pub(in crate::kafka::migration) paused: BTreeMap<BrokerId, u64>,
    /// The unproven voters whose own requests have shown that they need no probe.
    pub(in crate::kafka::migration) shown: BTreeSet<BrokerId>,
    /// The unproven voters whose addresses a node has taken.
    pub(in crate::kafka::migration) dead: BTreeSet<BrokerId>,
    /// The time since which each other unproven voter has needed a probe.
    pub(in crate::kafka::migration) due: BTreeMap<BrokerId, I>,
    /// The voters that have fetched with an empty log, and their directories.
    pub(in crate::kafka::migration) emptied: BTreeMap<BrokerId, Uuid>,
}

impl<I> Seals<I> {
    /// The probes so far, if this process has won `epoch`.
    pub(in crate::kafka::migration) fn readings(
        &mut self,
        epoch: i32,
    ) -> Option<&mut BTreeMap<BrokerId, Reading>> {
        self.claim.as_mut().filter(|it| it.epoch == epoch).map(|it| &mut it.readings)
    }

    pub(in crate::kafka::migration) fn is_at(&self, voter: BrokerId, seal_end: u64) -> bool {
        self.stops.get(&voter).is_some_and(|it| it.1 == Stop::AtSeal(seal_end))
    }
}

impl<I> Default for Seals<I> {
    fn default() -> Self {
        let (claim, stops, covered, paused, shown, dead, due, emptied) = Default::default();
        Self { claim, stops, covered, paused, shown, dead, due, emptied }
    }
}

//! The leader's news of Kafka's own controllers. They are in its memory only.

use std::collections::BTreeMap;

use super::protocol::quorum::Leader;
use crate::kraft::metadata::BrokerId;

pub(super) mod inquiry;
pub(super) mod settings;

/// `I` is a monotonic clock's instant.
#[derive(Clone)]
pub(super) struct Sight<I> {
    /// The last high watermark of Kafka's leader.
    pub(super) high_watermark: Option<u64>,
    /// The last time that the shadow had all committed records.
    pub(super) caught_up: Option<I>,
    /// The reason why the present phase makes no progress.
    pub(super) trouble: Option<String>,
    /// The last answer of each voter to an announcement.
    pub(super) signposts: BTreeMap<BrokerId, (I, Leader)>,
    /// The claimed epoch in which each voter last fetched at the end of the log.
    pub(super) arrived: BTreeMap<BrokerId, i32>,
    /// The highest end of a log of Kafka that may be cut back.
    pub(super) reach: u64,
}

impl<I> Default for Sight<I> {
    fn default() -> Self {
        let (high_watermark, caught_up, trouble, signposts, arrived) = Default::default();
        Self { high_watermark, caught_up, trouble, signposts, arrived, reach: 0 }
    }
}

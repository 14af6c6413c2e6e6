//! The leader's news of Kafka's own controllers. They are in its memory only.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use yakt_cluster::env::rt;
use yakt_metadata::{BrokerId, Phase};

use self::seal::Seals;
use crate::kafka::protocol::quorum::Leader;

pub(super) mod seal;

/// The news that the parts of a migration share.
pub(super) type SharedNews<E> = Arc<Mutex<QuorumNews<rt::Instant<E>>>>;

/// `I` is a monotonic clock's instant.
pub(super) struct QuorumNews<I> {
    /// The phase in which the leader has gathered these news.
    pub(super) phase: Option<Phase>,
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
    /// The voters that have not answered their last announcement.
    pub(super) silent: BTreeSet<BrokerId>,
    /// The last fetch of each voter, or the first of its present run of answers if that is later.
    pub(super) fetched: BTreeMap<BrokerId, I>,
    /// The obstacles to the handback that absent brokers call for.
    pub(super) stranded: Option<String>,
    pub(super) seals: Seals<I>,
}

impl<I> QuorumNews<I> {
    /// Forgets the last turn. Each claim of a switch is a turn, so its trouble and its probes stay.
    pub(super) fn begin_turn(&mut self, phase: Option<Phase>) {
        let last = std::mem::take(self);
        (self.phase, self.seals.claim) = (phase, last.seals.claim);
        if [last.phase, phase]
            .iter()
            .all(|it| matches!(it, Some(Phase::Sealing(_) | Phase::Returning(_))))
        {
            self.trouble = last.trouble;
        }
    }
}

impl<I> Default for QuorumNews<I> {
    fn default() -> Self {
        let (high_watermark, caught_up, trouble, signposts, arrived) = Default::default();
        let (silent, fetched, stranded, seals) = Default::default();
        Self {
            phase: None,
            high_watermark,
            caught_up,
            trouble,
            signposts,
            arrived,
            reach: 0,
            silent,
            fetched,
            stranded,
            seals,
        }
    }
}

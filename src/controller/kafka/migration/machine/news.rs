//! The leader's news of Kafka's own controllers. They are in its memory only.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use yakt_metadata::{BrokerId, Phase, Uuid};

use super::TakeoverMachine;
use super::exchange::{Reading, Time};
use crate::kafka::protocol::quorum::Leader;

/// A replica is current if it had every record this long ago. Kafka's fetch timeout is 2 s.
pub(in crate::kafka) const CURRENT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct QuorumNews {
    /// The phase in which the leader has gathered these news.
    phase: Option<Phase>,
    /// The last high watermark of Kafka's leader.
    high_watermark: Option<u64>,
    /// The last time that the shadow had all committed records.
    caught_up: Option<Time>,
    /// The last epoch that this process has won, and its probes. A voter enters them before its
    /// probe begins. They outlast a turn.
    probes: Option<(i32, BTreeMap<BrokerId, Reading>)>,
    /// The reason why the present phase makes no progress.
    pub(super) trouble: Option<String>,
    /// The last answer of each voter to an announcement.
    pub(super) signposts: BTreeMap<BrokerId, (Time, Leader)>,
    /// The voters that have not answered their last announcement.
    pub(super) silent: BTreeSet<BrokerId>,
    /// The last fetch of each voter, or the first of its present run of answers if that is later.
    pub(super) fetched: BTreeMap<BrokerId, Time>,
    /// The time since which the claim of an epoch has waited for the next admitted fetch of each
    /// voter. It outlasts a turn, so that losses of the majority cannot keep a stalled claim alive.
    pub(super) awaited: BTreeMap<BrokerId, (i32, Time)>,
    /// The claimed epoch in which each voter last fetched at the end of the log.
    pub(super) arrived: BTreeMap<BrokerId, i32>,
    /// The highest end of a log of Kafka that may be cut back.
    pub(super) reach: u64,
    /// The obstacles to the handback that absent brokers call for.
    pub(super) stranded: Option<String>,
    /// The last fetch of each unproven voter that has got nothing.
    pub(super) stops: BTreeMap<BrokerId, (Time, Stop)>,
    /// The end of the last seal beyond which a majority of the voters has fetched in this turn.
    pub(super) covered: u64,
    /// The voters that stop for a probe, at a seal that ends after this offset.
    pub(super) paused: BTreeMap<BrokerId, u64>,
    /// The unproven voters whose own requests have shown that they need no probe.
    pub(super) shown: BTreeSet<BrokerId>,
    /// The unproven voters whose addresses a node has taken.
    pub(super) dead: BTreeSet<BrokerId>,
    /// The time since which each other unproven voter has needed a probe.
    pub(super) due: BTreeMap<BrokerId, Time>,
    /// The voters that have fetched with an empty log, and their directories.
    pub(super) emptied: BTreeMap<BrokerId, Uuid>,
}

/// The reason why a fetch of an unproven voter has got nothing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    /// Its log ends with the seal that ends at this offset. It can be probed.
    AtSeal(u64),
    /// Its log, or the snapshot that it needs, ends after the last seal that it may get.
    NeedsSeal,
}

/// The progress of the copy of Kafka's log.
pub(in crate::kafka) enum CopyNews {
    HighWatermark(u64),
    /// A fetch was stored. With a time, the shadow then had every committed record.
    Stored(Option<Time>),
    Stuck(String),
}

/// The news that `yakt kafka status` and the checks need.
pub(in crate::kafka) struct Observed {
    /// The phase in which the leader has gathered these news.
    pub phase: Option<Phase>,
    /// The last high watermark of Kafka's leader.
    pub high_watermark: Option<u64>,
    /// The time since the shadow had all committed records.
    pub behind: Option<Duration>,
    pub trouble: Option<String>,
    /// The signposts that have answered recently.
    pub running: Vec<BrokerId>,
    /// The time for which each signpost has answered without fetching.
    pub unfetched: BTreeMap<BrokerId, Duration>,
    /// The time for which each voter has needed a probe.
    pub unproven: BTreeMap<BrokerId, Duration>,
    /// The unproven voters whose addresses a node has taken.
    pub dead: BTreeSet<BrokerId>,
    /// The obstacles to the handback that absent brokers call for.
    pub stranded: Option<String>,
}

impl QuorumNews {
    /// Forgets the last turn. Each claim of a switch is a turn, so its trouble and its probes stay.
    pub(super) fn begin_turn(&mut self, phase: Option<Phase>) {
        let last = std::mem::take(self);
        let is_claim = |phase| matches!(phase, Some(Phase::Sealing(_) | Phase::Returning(_)));
        self.trouble = last.trouble.filter(|_| is_claim(last.phase) && is_claim(phase));
        self.probes = last.probes;
        self.awaited = last.awaited;
        self.phase = phase;
    }

    /// Notes that this process has won `epoch`. A repeated win keeps the probes.
    pub(super) fn note_win(&mut self, epoch: i32) {
        if self.readings(epoch).is_none() {
            self.probes = Some((epoch, BTreeMap::new()));
        }
    }

    /// The probes so far, if this process has won `epoch`.
    pub(super) fn readings(&self, epoch: i32) -> Option<&BTreeMap<BrokerId, Reading>> {
        self.probes.as_ref().filter(|(won, _)| *won == epoch).map(|(_, readings)| readings)
    }

    pub(super) fn reading(&self, epoch: i32, voter: BrokerId) -> Option<Reading> {
        self.readings(epoch)?.get(&voter).copied()
    }

    pub(super) fn note_reading(&mut self, epoch: i32, voter: BrokerId, reading: Reading) {
        if let Some((_, readings)) = self.probes.as_mut().filter(|(won, _)| *won == epoch) {
            readings.insert(voter, reading);
        }
    }

    pub(super) fn voters_that_read(&self, epoch: i32) -> Vec<BrokerId> {
        let readings = self.readings(epoch).into_iter().flatten();
        readings.filter(|(_, reading)| **reading == Reading::Read).map(|(id, _)| *id).collect()
    }

    pub(super) fn is_at(&self, voter: BrokerId, seal_end: u64) -> bool {
        self.stops.get(&voter).is_some_and(|(_, stop)| *stop == Stop::AtSeal(seal_end))
    }

    /// The signposts that have answered within `span`, and the leaders that they follow.
    pub(super) fn answers(
        &self,
        now: Time,
        span: Duration,
    ) -> impl Iterator<Item = (BrokerId, &Leader)> {
        let recent = self.signposts.iter().filter(move |(_, (at, _))| now <= *at + span);
        recent.map(|(id, (_, leader))| (*id, leader))
    }

    /// The answer to an announcement that has the highest epoch, if that is above `epoch`.
    pub(super) fn answer_above(&self, epoch: i32) -> Option<&Leader> {
        let leaders = self.signposts.values().map(|(_, leader)| leader);
        leaders.filter(|leader| leader.epoch > epoch).max_by_key(|leader| (leader.epoch, leader.id))
    }
}

impl TakeoverMachine {
    pub(in crate::kafka) fn note_copy(&mut self, progress: CopyNews) {
        let news = &mut self.news;
        match progress {
            CopyNews::HighWatermark(offset) => news.high_watermark = Some(offset),
            CopyNews::Stored(caught_up) => {
                news.trouble = None;
                news.caught_up = caught_up.or(news.caught_up);
            }
            CopyNews::Stuck(trouble) => news.trouble = Some(trouble),
        }
    }

    pub(in crate::kafka) fn observed(&self, now: Time) -> Observed {
        let news = &self.news;
        let ages = |times: &BTreeMap<BrokerId, Time>| {
            times.iter().map(|(id, at)| (*id, now.saturating_sub(*at))).collect()
        };
        Observed {
            phase: news.phase,
            high_watermark: news.high_watermark,
            behind: news.caught_up.map(|at| now.saturating_sub(at)),
            trouble: news.trouble.clone(),
            running: news.answers(now, CURRENT).map(|(id, _)| id).collect(),
            unfetched: ages(&news.fetched),
            unproven: ages(&news.due),
            dead: news.dead.clone(),
            stranded: news.stranded.clone(),
        }
    }
}

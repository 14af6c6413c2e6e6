//! The part of the cluster that a mover looks at.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use yakt_metadata::{BrokerId, PartitionKey, PartitionRecord, TopicName};

use super::CopyProgress;
use crate::api::PlannedMove;

/// The kinds of jobs that end by different rules.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It waits for a broker whose return may free a stuck partition.
    #[default]
    Move,
    Rebalance,
    /// It waits for nothing, because healing starts another job when more is possible.
    Healing,
}

#[derive(Default)]
pub(crate) struct JobFacts {
    pub(crate) now: Duration,
    /// Whether further moves may begin.
    pub(crate) is_running: bool,
    pub(crate) purpose: Purpose,
    /// The reason why healing lets its job begin no move.
    pub(crate) hold: Option<String>,
    /// The number of moves that the limit allows besides the running ones.
    pub(crate) free: usize,
    /// The longest wait for a new replica that cannot copy.
    pub(crate) replan_after: Duration,
    /// The bytes that were left to begin, if an earlier plan knew sizes.
    pub(crate) bytes: Option<u64>,
    /// The job's own moves.
    pub(crate) flights: Vec<Moving>,
    /// Another move that concerns the goal. It matters only while the job has none.
    pub(crate) other: Option<Moving>,
    /// The registered brokers.
    pub(crate) live: BTreeSet<BrokerId>,
    /// Those that may get replicas.
    pub(crate) open: BTreeSet<BrokerId>,
    /// Those that are not active.
    pub(crate) absent: BTreeSet<BrokerId>,
}

impl JobFacts {
    pub(super) const fn is_idle(&self) -> bool {
        self.flights.is_empty() && self.other.is_none()
    }
}

/// A new replica that is not in sync yet.
#[derive(Clone, Copy)]
pub(crate) struct Copying {
    pub(crate) broker: BrokerId,
    /// `None` without a report of the broker.
    pub(crate) progress: Option<CopyProgress>,
    /// The rate in force, in bytes per second.
    pub(crate) throttle: Option<u64>,
}

/// A partition that is being moved.
pub(crate) struct Moving {
    pub(crate) topic: TopicName,
    pub(crate) partition: PartitionRecord,
    /// Its earlier replicas. `None` if the job must not change this move.
    pub(crate) origin: Option<Vec<BrokerId>>,
    /// The replicas that cannot copy.
    pub(crate) down: Vec<BrokerId>,
    /// The new replicas that have left the ISR, and may become the only ones with all messages.
    pub(crate) needed: Vec<BrokerId>,
    /// Its leader and its copies. The mover knows them only if the cluster's leader drives it.
    pub(crate) leader: Option<BrokerId>,
    pub(crate) copies: Vec<Copying>,
}

impl Moving {
    pub(super) const fn key(&self) -> PartitionKey {
        (self.partition.topic, self.partition.partition_id)
    }

    /// Whether the new replicas are in sync, but the old ones cannot leave yet.
    fn is_held(&self) -> bool {
        let PartitionRecord { isr, adding, removing, .. } = &self.partition;
        !removing.is_empty() && adding.iter().all(|id| isr.contains(id))
    }

    /// The replicas that are down, and for which the move waits.
    pub(super) fn missed(&self) -> impl Iterator<Item = BrokerId> {
        let PartitionRecord { adding, removing, .. } = &self.partition;
        self.down
            .iter()
            .copied()
            .filter(|id| adding.contains(id) || (self.is_held() && !removing.contains(id)))
    }

    /// The brokers that have no room for the rest of their copies.
    pub(super) fn overfilled(&self) -> impl Iterator<Item = BrokerId> {
        self.copies.iter().filter(|it| it.progress.is_some_and(|it| !it.fits)).map(|it| it.broker)
    }

    /// This move with an old replica in the place of each `lost` one. The other copies go on, and a
    /// later plan moves the rest.
    pub(super) fn without(&self, lost: &[BrokerId]) -> Option<PlannedMove> {
        let PartitionRecord { replicas, isr, removing, leader, .. } = &self.partition;
        let lost: Vec<_> = lost.iter().copied().filter(|id| !self.needed.contains(id)).collect();
        // Without a leader, the lost replica may be the only one that has all messages.
        let origin = self.origin.as_ref().filter(|_| !lost.is_empty() && leader.is_some())?;
        let mut spare: Vec<_> = removing.iter().copied().filter(|id| origin.contains(id)).collect();
        spare.sort_by_key(|id| isr.contains(id));
        let planned = replicas.iter().filter(|id| !removing.contains(id));
        let target =
            planned.clone().filter_map(|id| match (lost.contains(id), origin.contains(id)) {
                (false, _) => Some(*id),
                (true, false) => spare.pop(),
                (true, true) => spare.pop_if(|old| isr.contains(old)).or(Some(*id)),
            });
        let target: Vec<_> = target.collect();
        planned.ne(&target).then(|| {
            let is_undone = target.iter().all(|id| origin.contains(id));
            let target = if is_undone { origin.clone() } else { target };
            PlannedMove::new(self.topic.clone(), self.key(), replicas.clone(), target)
        })
    }

    /// The reason why the move does not go on, and whether it needs an operator.
    pub(super) fn trouble(&self, replan_after: Duration) -> Option<(String, bool)> {
        let PartitionRecord { partition_id, leader, .. } = &self.partition;
        if leader.is_none() {
            return Some((format!("waits for a leader of {self}"), true));
        }
        if let Some(id) = self.overfilled().chain(self.missed()).find(|id| self.needed.contains(id))
        {
            let text = format!(
                "waits for broker {id}, whose new replica of {self} was in the last full ISR; bring \
                 it or another replica back in sync, or run `yakt brokers remove {id}`"
            );
            return Some((text, true));
        }
        if let Some(id) = self.overfilled().next() {
            let remedy = match self.origin {
                Some(_) => "gives that copy up, and plans again".to_owned(),
                None => format!(
                    "free some space, or run `yakt partitions cancel {} {partition_id}`",
                    self.topic
                ),
            };
            let text = format!("the copy of {self} no longer fits on broker {id}; {remedy}");
            return Some((text, self.origin.is_none()));
        }
        if let Some(id) = self.missed().next() {
            let remedy = match self.origin {
                Some(_) => format!("plans again after {replan_after:?}"),
                None => format!("see `yakt partitions cancel {} {partition_id}`", self.topic),
            };
            let text = format!("waits for broker {id}, whose replica of {self} is down; {remedy}");
            return Some((text, self.origin.is_none()));
        }
        self.is_held().then(|| {
            (format!("waits until {self} has enough in-sync replicas without its old ones"), true)
        })
    }
}

impl fmt::Display for Moving {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.partition.partition_id)
    }
}

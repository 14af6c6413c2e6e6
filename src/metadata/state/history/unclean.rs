//! Every recent unclean election. An event names only a few partitions, and the audit log names all.

use std::time::Duration;

use yakt_base::machine::Timestamp;

use crate::state::Row;
use crate::state::chunked::ChunkedList;
use crate::state::topics::TopicEntry;
use crate::{BrokerId, PartitionId};

/// The time for which the next leader can still log an election.
const KEPT_FOR: Duration = Duration::from_mins(1);

/// Largest number of kept elections: 32 MB.
const KEPT_MAX: usize = 1_000_000;

/// Largest number of elections that one command forgets, so that it stays brief.
const FORGOTTEN_MAX: usize = 10_000;

#[derive(Clone, Debug)]
pub struct UncleanElection {
    pub stamp: Timestamp,
    pub topic: TopicEntry,
    pub partition: PartitionId,
    pub leader: Option<BrokerId>,
}

/// Oldest first.
#[derive(Clone, Debug, Default)]
pub struct UncleanElections(ChunkedList<UncleanElection>);

impl UncleanElections {
    pub(super) fn note(&mut self, topic: &TopicEntry, row: &Row) {
        if self.0.len() == KEPT_MAX {
            self.0.remove_first();
        }
        let (stamp, partition, leader) = (row.stamp(), row.partition_id(), row.lists().leader);
        self.0.push_back(UncleanElection { stamp, topic: topic.clone(), partition, leader });
    }

    pub(super) fn forget_old(&mut self, now: Timestamp) {
        for _ in 0..self.0.partition_point(|it| it.stamp + KEPT_FOR < now).min(FORGOTTEN_MAX) {
            self.0.remove_first();
        }
    }

    /// The recent unclean elections after `stamp`. The iterator holds no other part of the state.
    pub fn after(&self, stamp: Timestamp) -> impl Iterator<Item = UncleanElection> + use<> {
        let all = self.0.clone();
        (all.partition_point(|it| it.stamp <= stamp)..all.len()).map(move |at| all[at].clone())
    }
}

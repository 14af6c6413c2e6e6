//! The choice of brokers for new partitions.
//!
//! Usually the proposer chooses, with [`State::placed`], and the log contains the result. A later
//! release can then place differently without a new version. The machine chooses only if the
//! command contains counts. Its choice is a rule of the version, and must never change.
//!
//! | file | placement |
//! |---|---|
//! | `spread` | of the proposer, and of the machine from version 2 on |
//! | `striped` | of the machine in version 1 |

use std::ops::Range;
use std::vec;

pub(super) use self::spread::Spread;
pub(super) use self::striped::Striped;
use super::decide;
use super::step::Step;
use crate::codec::encode_versioned;
use crate::kraft::metadata::rules::Rule;
use crate::kraft::metadata::{
    BrokerId, BrokerRef, Change, CreatePartitions, CreateTopic, Layout, State,
};
use crate::machine::COMMAND_BYTES_MAX;

mod spread;
mod striped;

/// Largest size of a command with the proposer's placement. The rest is room for its envelope.
const PLACED_BYTES_MAX: usize = COMMAND_BYTES_MAX - (4 << 10);

/// Largest total [cost](Placement::cost) that the proposer takes on, because it cannot pause. This
/// admits 10,000 partitions with three replicas on 500 brokers.
const PLACED_COST_MAX: usize = 20_000;

/// Comparing this many brokers takes about as long as changing one partition.
const COMPARISONS_PER_PARTITION: usize = 1_000;

/// Yields the replicas of each partition that one command creates, the leader first.
///
/// The machine chooses the replicas of a partition when it creates that partition. Choosing all of
/// them in one call would block the node.
#[derive(Debug)]
pub(super) enum Placement {
    /// The command lists the replicas.
    Assigned(vec::IntoIter<Vec<BrokerId>>),
    Striped {
        placer: Striped,
        rest: Range<usize>,
        replication_factor: usize,
    },
    Spread(Spread),
}

impl Placement {
    /// The work for one partition, in the unit of [`PART_PARTITIONS`](super::PART_PARTITIONS).
    pub(super) const fn cost(&self) -> usize {
        match self {
            Self::Assigned(_) | Self::Striped { .. } => 1,
            Self::Spread(spread) => 1 + spread.comparisons() / COMPARISONS_PER_PARTITION,
        }
    }
}

impl Iterator for Placement {
    type Item = Vec<BrokerId>;

    fn next(&mut self) -> Option<Vec<BrokerId>> {
        match self {
            Self::Assigned(lists) => lists.next(),
            Self::Striped { placer, rest, replication_factor } => {
                rest.next().map(|position| placer.place(position, *replication_factor))
            }
            Self::Spread(spread) => spread.place(),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let len = match self {
            Self::Assigned(lists) => lists.len(),
            Self::Striped { rest, .. } => rest.len(),
            Self::Spread(spread) => spread.remaining(),
        };
        (len, Some(len))
    }
}

impl ExactSizeIterator for Placement {}

impl State {
    /// `change` with explicit assignments in place of its counts. `seed` is a random number, which
    /// decides between equally good brokers.
    ///
    /// Returns `None` in these cases, and the caller then proposes `change` itself:
    ///
    /// - `change` leaves no choice of brokers to the cluster, or this state refuses it.
    /// - Version 1 of the machine is active.
    /// - The assignments do not fit into a command, or take too long to compute without a pause.
    pub fn placed(&self, change: &Change, seed: u64) -> Option<Change> {
        if !self.rules.has(Rule::SpreadPlacement) {
            return None;
        }
        let placed = match change {
            Change::CreateTopic(topic) => {
                let Some(Layout::Counts { partitions, replication_factor, .. }) = topic.layout
                else {
                    return None;
                };
                let with = |layout| {
                    Change::CreateTopic(CreateTopic { layout: Some(layout), ..topic.clone() })
                };
                let seeded = with(Layout::Counts { partitions, replication_factor, seed });
                with(Layout::Assignments(self.assignments(&seeded)?))
            }
            Change::CreatePartitions(CreatePartitions {
                topic, count, assignments: None, ..
            }) => {
                let (topic, count) = (*topic, *count);
                let with = |assignments| {
                    Change::CreatePartitions(CreatePartitions { topic, count, assignments, seed })
                };
                with(Some(self.assignments(&with(None))?))
            }
            _ => return None,
        };
        (encode_versioned(&placed).len() <= PLACED_BYTES_MAX).then_some(placed)
    }

    /// The replicas that the machine would choose for the new partitions of `change`.
    fn assignments(&self, change: &Change) -> Option<Vec<Vec<BrokerRef>>> {
        let mut decision = decide(self, self.last_change(), change).ok()?;
        let Step::Create { placement, cost, .. } = decision.steps.pop_back()? else { return None };
        let refs = |ids: Vec<BrokerId>| ids.into_iter().map(BrokerRef::Id).collect();
        (placement.len() * cost <= PLACED_COST_MAX).then(|| placement.map(refs).collect())
    }
}

/// The `n`-th pseudo-random number of `seed` (`SplitMix64`).
const fn random(seed: u64, n: u64) -> u64 {
    let mut mixed = seed.wrapping_add((n + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

//! The choice of brokers for new partitions.
//!
//! Usually the proposer chooses, with `DryRun::placed`, and the log contains the result. A later
//! release can then place differently without a new version. The machine chooses only if the
//! command contains counts. Its choice is a rule of the version, and must never change.
//!
//! The proposer and the machine use [`Spread`]. Only the replay of version 1 uses [`Striped`].

use std::ops::Range;
use std::vec;

pub(super) use self::spread::Spread;
use crate::BrokerId;
use crate::migrate::striped::Striped;

mod spread;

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

//! The choice of brokers for new partitions.
//!
//! Usually the proposer chooses, with `State::placed`, and the log contains the result. A later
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
use crate::kraft::metadata::BrokerId;

mod spread;
mod striped;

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

/// The `n`-th pseudo-random number of `seed` (`SplitMix64`).
const fn random(seed: u64, n: u64) -> u64 {
    let mut mixed = seed.wrapping_add((n + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

//! The answer of a node that waits for a cluster.
//!
//! Released nodes show this answer as text, and refuse new kinds of messages. So the facts are in the
//! text.

use std::collections::BTreeSet;
use std::fmt;

use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_64;

use crate::raft::NodeId;

/// Follows the id in the answer of a non-voter.
const NON_VOTER: &str = "(a non-voter) ";

/// A node with an empty directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Waiting {
    pub(super) node: NodeId,
    /// A hash of its ensemble, in any order.
    pub(super) list: u64,
    pub(super) instance: Uuid,
    pub(super) is_non_voter: bool,
}

impl Waiting {
    pub(super) fn new(node: NodeId, ensemble: &[String], instance: Uuid) -> Self {
        let addrs: BTreeSet<_> = ensemble.iter().map(|addr| addr.to_ascii_lowercase()).collect();
        Self {
            node,
            list: xxh3_64(Vec::from_iter(addrs).join(",").as_bytes()),
            instance,
            is_non_voter: false,
        }
    }

    pub(super) fn parse(reason: &str) -> Option<Self> {
        let (node, rest) = reason.strip_prefix("node ")?.split_once(' ')?;
        let (list, instance) = rest.split_once("(list ")?.1.split_once(", process ")?;
        Some(Self {
            node: node.parse().ok()?,
            list: u64::from_str_radix(list, 16).ok()?,
            instance: instance.strip_suffix(')')?.parse().ok()?,
            is_non_voter: rest.starts_with(NON_VOTER),
        })
    }

    /// Whether this node creates the cluster. `answers` has one for each address of its ensemble.
    ///
    /// The list must contain this node and another one. All must wait with the same list, and this
    /// node must have the lowest id of the voters. So at most one node of a list creates a cluster,
    /// and none does while another one may have data.
    pub(super) fn founds(self, answers: &[Option<Self>]) -> bool {
        let is_own = |answer: &Option<Self>| *answer == Some(self);
        let is_later = |answer: &Option<Self>| {
            answer.is_some_and(|other| {
                other.list == self.list && (other.is_non_voter || other.node > self.node)
            })
        };
        !self.is_non_voter
            && answers.iter().any(is_own)
            && answers.iter().any(is_later)
            && answers.iter().all(|answer| is_own(answer) || is_later(answer))
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, list, instance, is_non_voter } = *self;
        let kind = if is_non_voter { NON_VOTER } else { "" };
        write!(
            f,
            "node {node} {kind}is also waiting for a cluster (list {list:x}, process {instance})"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: NodeId, list: [&str; 2]) -> Waiting {
        Waiting::new(id, &list.map(str::to_owned), Uuid::from_u128(id.into()))
    }

    #[test]
    fn a_non_voter_leaves_the_founding_to_a_voter() {
        let one = Waiting { is_non_voter: true, ..node(1, ["a:1", "b:1"]) };
        let two = node(2, ["a:1", "b:1"]);
        let answers = [one, two].map(|it| Waiting::parse(&it.to_string()));
        assert!(!one.founds(&answers) && two.founds(&answers));
    }

    #[test]
    fn only_the_lowest_id_of_a_complete_and_equal_list_founds() {
        let (one, two) = (node(1, ["a:1", "b:1"]), node(2, ["B:1", "a:1"]));
        assert_eq!(Waiting::parse(&two.to_string()), Some(two));
        assert!(one.founds(&[Some(one), Some(two)]));
        assert!(!two.founds(&[Some(one), Some(two)]));
        let (namesake, stranger) =
            (Waiting { instance: Uuid::max(), ..one }, node(2, ["a:1", "c:1"]));
        for other in [None, Some(namesake), Some(stranger)] {
            assert!(!one.founds(&[Some(one), Some(two), other]), "{other:?}");
        }
        assert!(!one.founds(&[Some(two)]) && !one.founds(&[Some(one)]));
    }
}

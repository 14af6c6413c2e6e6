//! The points of the log at which nodes compare their results.
//!
//! A *checkpoint* is the first entry whose stamp lies in a new [`PERIOD`] of cluster time. Stamps
//! are replicated, so all nodes find the same checkpoints without a message. A node hashes its
//! outputs between any two. It hashes a large state only at every 2nd, 4th or 8th checkpoint, and so
//! on. Nodes whose states differ in size therefore still have checkpoints in common.
//!
//! A starting node also requests a comparison of the states, with a marked tick.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use yakt_base::machine::examination::StateFingerprint;
use yakt_base::machine::{IDEMPOTENCY_RETENTION, Timestamp};

use super::types::NodeId;

const PERIOD: Duration = Duration::from_secs(10);

/// A state of this many bytes is examined in every period, which takes about 1 % of a processor.
pub(crate) const PERIOD_BYTES: u64 = 4 << 20;

/// A larger state is not examined on request, because a starting node would wait too long.
pub(crate) const REQUESTED_BYTES_MAX: u64 = 4 * PERIOD_BYTES;

/// Numbers of remembered checkpoints.
const OUTPUTS_MAX: usize = 64;
const STATES_MAX: usize = 8;

/// This many checkpoints cover all outputs that a node may remember for retries.
const REMEMBERED_CHECKPOINTS: u64 = IDEMPOTENCY_RETENTION.as_secs() / PERIOD.as_secs() + 1;

const _: () = assert!(
    OUTPUTS_MAX as u64 > REMEMBERED_CHECKPOINTS,
    "a node with another output must not serve while it may still remember that output"
);

/// Whether the entry with `stamp` is a checkpoint for a state of `bytes` bytes. `before` is the
/// stamp of the entry before it.
pub(super) fn is_checkpoint(before: Timestamp, stamp: Timestamp, bytes: u64) -> bool {
    let seconds = PERIOD.as_secs() * bytes.div_ceil(PERIOD_BYTES).next_power_of_two();
    let period = |time: Timestamp| time.saturating_since(Timestamp::ZERO).as_secs() / seconds;
    period(before) != period(stamp)
}

/// The latest results of one node, by the index of their checkpoint.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Checkpoints {
    outputs: BTreeMap<u64, u64>,
    states: BTreeMap<u64, StateFingerprint>,
}

/// The index of a checkpoint, and whether its state is meant instead of its outputs.
type Place = (u64, bool);

impl Checkpoints {
    pub(super) fn add_outputs(&mut self, index: u64, hash: u64) {
        self.outputs.insert(index, hash);
        if self.outputs.len() > OUTPUTS_MAX {
            self.outputs.pop_first();
        }
    }

    pub(crate) fn add_state(&mut self, index: u64, state: StateFingerprint) {
        self.states.insert(index, state);
        if self.states.len() > STATES_MAX {
            self.states.pop_first();
        }
    }

    fn at(&self, (index, is_state): Place) -> Option<u64> {
        if is_state {
            self.states.get(&index).map(|it| it.values)
        } else {
            self.outputs.get(&index).copied()
        }
    }

    fn conflicts(&self, other: &Self) -> impl Iterator<Item = Place> {
        let places = self
            .outputs
            .keys()
            .map(|it| (*it, false))
            .chain(self.states.keys().map(|it| (*it, true)));
        places
            .filter(|place| other.at(*place).is_some_and(|theirs| Some(theirs) != self.at(*place)))
    }

    /// The first checkpoint at which `other` has other values.
    pub(crate) fn conflict(&self, other: &Self) -> Option<u64> {
        self.conflicts(other).map(|(index, _)| index).min()
    }

    /// Whether both nodes know their outputs back to `since`, or as far as retries can reach.
    fn shares_outputs(&self, other: &Self, since: u64) -> bool {
        let common = || self.outputs.keys().filter(|index| other.outputs.contains_key(index));
        // A requested comparison lies between two checkpoints.
        let first = self.outputs.range(..=since).next_back().map(|(index, _)| index);
        common().any(|index| Some(index) == first)
            || common().count() as u64 >= REMEMBERED_CHECKPOINTS
    }

    /// The last checkpoint with the states of both nodes, and whether even their order is equal.
    pub(crate) fn common_state(&self, other: &Self) -> Option<(u64, bool)> {
        self.states
            .iter()
            .rev()
            .find_map(|(index, own)| Some((*index, other.states.get(index)? == own)))
    }
}

/// The results of the members that have answered, this node included.
pub(crate) struct Comparison<'a> {
    /// Each member's results, and whether it is known to differ from a majority.
    pub(crate) members: BTreeMap<NodeId, (&'a Checkpoints, bool)>,
    /// One set, or two in a joint membership.
    pub(crate) voters: &'a [BTreeSet<NodeId>],
}

impl Comparison<'_> {
    /// The first checkpoint at which a majority has one result, and `own` has another.
    ///
    /// That majority must agree at all other checkpoints too, and one of its members must serve.
    /// Suppose that outputs are random: node 1 is alone at index 10, node 2 at 20 and node 3 at 30.
    /// Separate votes would then stop all three.
    pub(crate) fn outvoted(&self, own: &Checkpoints) -> Option<u64> {
        let serving = self.members.values().filter(|(_, differs)| !differs);
        let lost = serving.flat_map(|(other, _)| {
            own.conflicts(other).filter(move |place| {
                self.is_majority(|it| it.at(*place).is_some() && it.conflict(other).is_none())
            })
        });
        lost.map(|(index, _)| index).min()
    }

    /// Whether a majority has no conflict with `own`, and has had its state from `since` on.
    ///
    /// The lack of a conflict alone proves nothing. A restart forgets the checkpoints before its
    /// snapshot, but that snapshot may remember the wrong outputs.
    pub(crate) fn confirms(&self, own: &Checkpoints, since: u64) -> bool {
        self.is_majority(|it| {
            own.conflict(it).is_none()
                && own.shares_outputs(it, since)
                && own.common_state(it).is_some_and(|(at, _)| at >= since)
        })
    }

    /// The last index at which a majority has the state of `own`, and no conflict with it.
    pub(crate) fn agreed(&self, own: &Checkpoints) -> Option<u64> {
        own.states.keys().rev().copied().find(|index| {
            self.is_majority(|it| it.states.contains_key(index) && own.conflict(it).is_none())
        })
    }

    /// The first conflict with a member that serves, unless a majority agrees with `own`.
    pub(crate) fn contradicted(&self, own: &Checkpoints) -> Option<u64> {
        let serving = self.members.values().filter(|(_, differs)| !differs);
        let first = serving.filter_map(|(other, _)| own.conflict(other)).min()?;
        (self.agreed(own) < Some(first)).then_some(first)
    }

    fn is_majority(&self, agrees: impl Fn(&Checkpoints) -> bool) -> bool {
        let counts = |voter: &&NodeId| self.members.get(voter).is_some_and(|(it, _)| agrees(it));
        !self.voters.is_empty()
            && self.voters.iter().all(|set| 2 * set.iter().filter(counts).count() > set.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each text has the states of one node, with a dot for a missing one. Returns whether each
    /// node is outvoted (x), confirmed (v) or neither.
    fn verdicts(voters: NodeId, states: &[&str]) -> String {
        let read = |text: &&str| {
            let mut own = Checkpoints::default();
            own.add_outputs(0, 0);
            for (index, letter) in (0..).zip(text.bytes()).filter(|(_, it)| *it != b'.') {
                let values = letter.to_ascii_lowercase().into();
                own.add_state(index, StateFingerprint { values, order: letter.into() });
            }
            own
        };
        let all: Vec<_> = states.iter().map(read).collect();
        let members = (1..).zip(all.iter().map(|it| (it, false))).collect();
        let comparison = Comparison { members, voters: &[(1..=voters).collect()] };
        let verdict = |own| match comparison.outvoted(own) {
            Some(_) => 'x',
            None if comparison.confirms(own, 0) => 'v',
            None => '-',
        };
        all.iter().map(verdict).collect()
    }

    #[test]
    fn only_an_agreeing_majority_of_the_voters_outvotes_a_node() {
        assert_eq!(verdicts(3, &["ab", "aa", "aa"]), "xvv");
        assert_eq!(verdicts(3, &["aA", "aa", "aa"]), "vvv");
        assert_eq!(verdicts(3, &["a", "b", "c"]), "---");
        assert_eq!(verdicts(3, &["b", "a", "."]), "---");
        assert_eq!(verdicts(3, &["baa", "aba", "aab"]), "---");
        assert_eq!(verdicts(5, &["b", "a", "a"]), "---");
        assert_eq!(verdicts(1, &["b", "a", "a"]), "vxx");
    }

    #[test]
    fn a_node_without_a_majority_is_contradicted_only_by_a_member_that_serves() {
        let [right, wrong] = [1, 2].map(|values| {
            let mut known = Checkpoints::default();
            known.add_state(7, StateFingerprint { values, order: 0 });
            known
        });
        let verdict = |others: &[(&Checkpoints, bool)]| {
            let members = (1..).zip([(&right, false)].iter().chain(others).copied()).collect();
            Comparison { members, voters: &[[1, 2, 3].into()] }.contradicted(&right)
        };
        assert_eq!(verdict(&[(&wrong, false)]), Some(7));
        assert_eq!(verdict(&[(&wrong, true)]), None);
        assert_eq!(verdict(&[(&wrong, false), (&right, false)]), None);
    }

    #[test]
    fn a_restart_on_either_side_is_no_agreement() {
        let confirms = |own_first, their_first, last| {
            let [own, theirs] = [own_first, their_first].map(|first| {
                let mut known = Checkpoints::default();
                (first..=last).for_each(|index| known.add_outputs(index, 0));
                known.add_state(last, StateFingerprint { values: 0, order: 0 });
                known
            });
            let members = [(1, (&own, true)), (2, (&theirs, false))].into();
            Comparison { members, voters: &[[1, 2, 3].into()] }.confirms(&own, 10)
        };
        assert!(confirms(10, 1, 12));
        assert!(!confirms(11, 1, 12) && !confirms(1, 11, 12) && !confirms(11, 1, 70));
        assert!(confirms(11, 1, 71));
    }

    #[test]
    fn the_checkpoints_of_a_large_state_are_among_those_of_a_smaller_one() {
        let at = |second: u64| Timestamp::from_micros(second * 1_000_000);
        let seconds = |bytes| {
            (1..=80).filter(|it| is_checkpoint(at(it - 1), at(*it), bytes)).collect::<Vec<_>>()
        };
        assert_eq!(seconds(0).len(), 8);
        assert_eq!(seconds(PERIOD_BYTES + 1), [20, 40, 60, 80]);
        assert_eq!(seconds(3 * PERIOD_BYTES), [40, 80]);
    }
}

//! Nodes that applied the same log have the same state. This is layer 2 in [`check`](super).
//!
//! - An entry produces the same answer and the same changes on every node.
//! - The digest of the whole state at an index is the same on every node. A digest costs as much as
//!   a snapshot, so the interval between digests grows with the state: every index, every second
//!   index, every fourth, and so on. If the service has a hash of each change, the nodes take turns:
//!   the first node at an index is compared with a quarter of the others.
//! - Cluster time never goes back.
//!
//! The service's own [`Judge`] checks the rules of its state machine.

use std::collections::BTreeMap;

use yakt_base::codec;
use yakt_base::machine::{Inspect, Timestamp};
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::{EntryId, Reply};

use crate::check::exemptions::LARGE_STATE;
use crate::check::judge::Judge;
use crate::world::trace::fnv1a;

/// A state with fewer than twice this many objects gets a digest at every index. Above that, the
/// interval between digests doubles when the number of objects doubles.
const OBJECTS_EVERY_INDEX: usize = 128;

/// If the changes of each entry are compared, a node takes one in this many digests.
const TURNS: u64 = 4;

/// The states of all nodes. For each index, `answers`, `digests` and `changes` store the first node
/// that reported a hash, and that hash.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateCheck {
    answers: BTreeMap<u64, (NodeId, u64)>,
    digests: BTreeMap<u64, (NodeId, u64)>,
    /// Hashes of the changes that each entry made.
    changes: BTreeMap<u64, (NodeId, u64)>,
    /// The last index of each node, and the node's cluster time at this index.
    stamps: BTreeMap<NodeId, (u64, Timestamp)>,
    compared: u64,
}

type Checked = Result<(), String>;

impl StateCheck {
    /// The number of digests that were compared with the digest of another node.
    #[cfg(test)]
    fn compared(&self) -> u64 {
        self.compared
    }

    /// The checker of a cluster that shares the entries up to `index` with this one.
    pub(super) fn until(&self, index: u64) -> Self {
        let [answers, digests] = [&self.answers, &self.digests]
            .map(|all| all.range(..=index).map(|(index, hash)| (*index, *hash)).collect());
        Self { answers, digests, ..Self::default() }
    }

    /// The digest of the nodes' state at `index`, if one was computed.
    pub(super) fn digest_at(&self, index: u64) -> Option<u64> {
        self.digests.get(&index).map(|(_, digest)| *digest)
    }

    /// `node` applied the entry `id`, answered `reply`, and is in `state`.
    ///
    /// # Errors
    ///
    /// The difference between two nodes, or the broken rule.
    pub(crate) fn applied(
        &mut self,
        node: NodeId,
        id: EntryId,
        reply: &Reply,
        state: &dyn Inspect,
        judge: &mut dyn Judge,
    ) -> Checked {
        let index = id.index;
        let answer = fnv1a(&codec::encode_versioned(reply));
        let (other, known) = *self.answers.entry(index).or_insert((node, answer));
        if known != answer {
            let reply = judge.show_reply(index, reply);
            return Err(format!("nodes {other} and {node} answer {id} differently: {reply}"));
        }
        // A restarted node continues at the index of its snapshot, so its cluster time may be lower
        // than before the restart. Only steps to a higher index are compared.
        let (stamp, mut has_change) = (state.last_stamp(), false);
        if let Some((before, earlier)) = self.stamps.insert(node, (index, stamp)) {
            if before < index && earlier > stamp {
                return Err(format!(
                    "node {node}: cluster time went back from {earlier} to {stamp}"
                ));
            }
            if before + 1 == index
                && let Some(change) = judge.change(state, earlier)
            {
                self.compare_change(node, index, change)?;
                has_change = true;
            }
        }
        judge.applied(index, state)?;
        let interval = (state.object_count() / OBJECTS_EVERY_INDEX).max(1) as u64;
        let interval = interval.next_power_of_two();
        let has_turn = !has_change
            || !self.digests.contains_key(&index)
            || (index / interval + node).is_multiple_of(TURNS);
        if !LARGE_STATE.excuses(!index.is_multiple_of(interval)) && has_turn {
            self.compare(node, index, state, judge)?;
        }
        Ok(())
    }

    fn compare_change(&mut self, node: NodeId, index: u64, change: u64) -> Checked {
        let (other, known) = *self.changes.entry(index).or_insert((node, change));
        if known != change && other == node {
            return Err(format!(
                "the entry at index {index} changed node {node} differently after its restart"
            ));
        }
        if known != change {
            return Err(format!(
                "the entry at index {index} changed nodes {other} and {node} differently"
            ));
        }
        Ok(())
    }

    /// Compares the state of `node` at `index` with the states of other nodes at that index. The
    /// node has applied the entry at `index`, or has installed a snapshot that ends with this
    /// entry.
    ///
    /// # Errors
    ///
    /// The two nodes with different states, or the invariant that this state breaks.
    pub(crate) fn compare(
        &mut self,
        node: NodeId,
        index: u64,
        state: &dyn Inspect,
        judge: &dyn Judge,
    ) -> Checked {
        self.stamps.insert(node, (index, state.last_stamp()));
        let digest = state.digest();
        if let Some((other, known)) = self.digests.get(&index) {
            self.compared += 1;
            if *known != digest {
                return Err(format!(
                    "nodes {other} and {node} have different states at index {index}"
                ));
            }
            return Ok(());
        }
        self.digests.insert(index, (node, digest));
        state
            .check_invariants()
            .and_then(|()| judge.check(state))
            .map_err(|broken| format!("invariants: node {node} at index {index}: {broken}"))
    }
}

#[cfg(test)]
mod tests {
    use openraft::vote::RaftLeaderId;
    use yakt_base::machine::{Machine, Proposal, Replicated};

    use super::*;
    use crate::check::judge::{Lenient, machine};

    /// A set of numbers. The number 13 breaks its invariant.
    #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
    struct Set(std::collections::BTreeSet<u64>);

    impl Machine for Set {
        type Command = u64;
        type Output = ();

        fn apply(&mut self, _now: Timestamp, number: &u64) {
            self.0.insert(*number);
        }

        fn object_count(&self) -> usize {
            self.0.len()
        }

        fn check_invariants(&self, _now: Timestamp) -> Checked {
            if self.0.contains(&13) { Err("it contains 13".to_owned()) } else { Ok(()) }
        }
    }

    /// A judge that uses the largest number as the hash of a change.
    #[derive(Debug)]
    struct Largest;

    impl Judge for Largest {
        fn change(&self, state: &dyn Inspect, _since: Timestamp) -> Option<u64> {
            machine::<Set>(state).0.last().copied()
        }
    }

    fn id(index: u64) -> EntryId {
        let leader_id = yakt_cluster::raft::Leader { term: 1, voted_for: 1 }.to_committed();
        EntryId { leader_id, index }
    }

    /// A state after a tick at `clock`, and the tick's answer.
    fn ticked(clock: u64) -> (Replicated<Set>, Reply) {
        let mut state = Replicated::<Set>::default();
        let reply = state.apply(&Proposal::tick(Timestamp::from_micros(clock)));
        (state, Reply(Some(reply.unwrap())))
    }

    #[test]
    fn equal_histories_pass() {
        let mut check = StateCheck::default();
        let (state, reply) = ticked(5);
        assert_eq!(check.applied(1, id(1), &reply, &state, &mut Lenient), Ok(()));
        assert_eq!(check.applied(2, id(1), &reply, &state, &mut Lenient), Ok(()));
        assert_eq!(check.compared(), 1);
    }

    #[test]
    fn two_answers_to_one_entry_are_caught() {
        let mut check = StateCheck::default();
        let ((state, reply), (_, other)) = (ticked(5), ticked(6));
        check.applied(1, id(1), &reply, &state, &mut Lenient).unwrap();
        let caught = check.applied(2, id(1), &other, &state, &mut Lenient).unwrap_err();
        assert!(caught.contains("differently"), "{caught}");
    }

    #[test]
    fn two_states_at_one_index_are_caught() {
        let mut check = StateCheck::default();
        check.compare(1, 9, &ticked(5).0, &Lenient).unwrap();
        let caught = check.compare(3, 9, &ticked(6).0, &Lenient).unwrap_err();
        assert!(caught.contains("different states"), "{caught}");
    }

    #[test]
    fn time_that_goes_back_is_caught() {
        let mut check = StateCheck::default();
        let ((later, reply), (earlier, other)) = (ticked(6), ticked(5));
        check.applied(1, id(1), &reply, &later, &mut Lenient).unwrap();
        let caught = check.applied(1, id(2), &other, &earlier, &mut Lenient).unwrap_err();
        assert!(caught.contains("went back"), "{caught}");
    }

    #[test]
    fn a_state_that_breaks_an_invariant_is_caught() {
        let (mut state, _) = ticked(5);
        assert_eq!(StateCheck::default().compare(1, 9, &state, &Lenient), Ok(()));
        state.run(Timestamp::from_micros(6), &13);
        let broken = StateCheck::default().compare(1, 9, &state, &Lenient).unwrap_err();
        assert_eq!(broken, "invariants: node 1 at index 9: it contains 13");
    }

    /// Adds `number` to `state`. Returns the index of the entry, which equals its stamp in
    /// microseconds.
    fn add(state: &mut Replicated<Set>, number: u64) -> u64 {
        let clock = Timestamp::from_micros(state.last_stamp().micros() + 1);
        state.run(clock, &number);
        clock.micros()
    }

    /// Returns a checker and a state that nodes 1 and 2 have both reached. The state is so large
    /// that only every fourth index has a digest.
    fn with_large_state() -> (StateCheck, Replicated<Set>) {
        let (mut check, mut state) = (StateCheck::default(), Replicated::<Set>::default());
        for number in 0..4 * OBJECTS_EVERY_INDEX as u64 {
            let index = add(&mut state, 100 + number);
            for node in [1, 2] {
                check.applied(node, id(index), &Reply(None), &state, &mut Largest).unwrap();
            }
        }
        (check, state)
    }

    #[test]
    fn a_difference_at_an_index_without_a_digest_is_caught() {
        let (mut check, mut state) = with_large_state();
        let (mut other, compared) = (state.clone(), check.compared());
        let index = add(&mut state, 1_000);
        add(&mut other, 1_001);
        check.applied(1, id(index), &Reply(None), &state, &mut Largest).unwrap();
        let mut restarted = check.clone();
        let caught = check.applied(2, id(index), &Reply(None), &other, &mut Largest).unwrap_err();
        assert!(caught.contains("differently"), "{caught}");
        assert_eq!(check.compared(), compared, "index {index} has no digest");
        // Node 3 begins at this index. The checker does not know its previous state, and accepts
        // any change.
        let begun = restarted.applied(3, id(index), &Reply(None), &other, &mut Largest);
        assert_eq!(begun, Ok(()));
    }

    #[test]
    fn a_difference_that_no_change_shows_is_caught_when_its_node_has_the_turn() {
        for node in 2..=5 {
            let (mut check, mut states) =
                (StateCheck::default(), <[Replicated<Set>; 2]>::default());
            let mut step = |numbers: [u64; 2]| {
                let index = states.iter_mut().zip(numbers).map(|(it, own)| add(it, own)).max();
                let mut both = [1, node].into_iter().zip(&states);
                both.try_for_each(|(node, state)| {
                    check.applied(node, id(index.unwrap()), &Reply(None), state, &mut Largest)
                })
            };
            step([100, 100]).unwrap();
            let caught = (0..TURNS).try_for_each(|_| step([1, 2])).unwrap_err();
            assert!(caught.contains("different states"), "{caught}");
        }
    }

    #[test]
    fn a_node_that_begins_at_a_snapshot_is_compared_from_there_on() {
        let (mut check, mut state) = with_large_state();
        let snapshot = state.clone();
        let index = add(&mut state, 1_000);
        check.applied(1, id(index), &Reply(None), &state, &mut Largest).unwrap();
        check.compare(3, index - 1, &snapshot, &Largest).unwrap();
        let mut broken = check.clone();
        assert_eq!(check.applied(3, id(index), &Reply(None), &state, &mut Largest), Ok(()));
        let mut other = snapshot;
        add(&mut other, 1_001);
        let caught = broken.applied(3, id(index), &Reply(None), &other, &mut Largest).unwrap_err();
        assert!(caught.contains("differently"), "{caught}");
    }
}

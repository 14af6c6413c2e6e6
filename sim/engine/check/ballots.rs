//! A node does not adopt a ballot in its own name from a peer.
//!
//! A peer has such a ballot first only if the node has forgotten it, after a rollback. The node may
//! stand in that term again. But it must not lead without a new candidacy, and a leader must not
//! change its term without a new pre-vote. This rule also holds after a fork.

use std::collections::{BTreeMap, BTreeSet};

use yakt_cluster::node::{NodeId, Term};
use yakt_cluster::raft::Ballot;
use yakt_cluster::raft::observe::{Step, Stored};

use super::raft::HISTORY;

#[derive(Debug, Default)]
pub(super) struct BallotCheck {
    /// The last ballot in each directory.
    last: BTreeMap<NodeId, Option<Ballot>>,
    /// The nodes that have asked for pre-votes since their last ballot.
    standing: BTreeSet<NodeId>,
    /// The candidacies that another node than the candidate has stored.
    known: BTreeSet<(Term, NodeId)>,
}

impl BallotCheck {
    pub(super) fn observe(&mut self, node: NodeId, step: Step<'_>) -> Result<(), String> {
        match step {
            Step::Recovered(found) => _ = self.last.insert(node, found.vote),
            Step::Sent(message) if message.kind == "pre-vote" => _ = self.standing.insert(node),
            Step::Stored(changes) => {
                for change in changes {
                    if let Stored::Vote(ballot) = change {
                        self.stored(node, *ballot)?;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn stored(&mut self, node: NodeId, ballot: Ballot) -> Result<(), String> {
        let before = self.last.insert(node, Some(ballot)).flatten();
        let stands = self.standing.remove(&node);
        let (term, candidate) = (ballot.leader_id.term, ballot.leader_id.voted_for);
        if candidate != node {
            self.known.insert((term, candidate));
            return Ok(());
        }
        let is_new = before.is_none_or(|it| it.leader_id != ballot.leader_id);
        let has_led = before.is_some_and(|it| it.committed && it.leader_id.voted_for == node);
        if is_new && self.known.contains(&(term, node)) && (ballot.committed || has_led && !stands)
        {
            return Err(format!("{HISTORY}: node {node} adopts its forgotten ballot {ballot}"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forgotten_term_needs_a_new_election() {
        let is_allowed = |stands: bool, ballots: &[Ballot]| {
            let mut check = BallotCheck::default();
            check.stored(1, Ballot::new_committed(4, 1)).unwrap();
            check.stored(2, Ballot::new(5, 1)).unwrap();
            check.standing.extend(stands.then_some(1));
            ballots.iter().all(|ballot| check.stored(1, *ballot).is_ok())
        };
        let election = [Ballot::new(5, 1), Ballot::new_committed(5, 1)];
        assert!(is_allowed(true, &election));
        assert!(!is_allowed(false, &election[..1]) && !is_allowed(true, &election[1..]));
    }
}

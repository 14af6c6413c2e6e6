//! The votes, and the majority that a leader needs.

use yakt_cluster::node::NodeId;
use yakt_cluster::raft::Ballot;

use super::{Checked, RaftCheck, Voters, ensure};

impl RaftCheck {
    /// `node` stored `ballot`. If `ballot.committed` is set, openraft has marked the candidate as
    /// elected. Otherwise, the ballot is the node's vote for a candidate.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(super) fn voted(&mut self, node: NodeId, ballot: Ballot) -> Checked {
        let (term, candidate) = (ballot.leader_id.term, ballot.leader_id.voted_for);
        if !ballot.committed {
            self.ballots.entry((term, candidate)).or_default().insert(node);
            return Ok(());
        }
        if candidate != node {
            return Ok(());
        }
        let voted = self.ballots.get(&(term, node)).cloned().unwrap_or_default();
        let voters = self.last_voters(node);
        let won = voters.is_some_and(|voters| {
            voters.sets.iter().all(|set| {
                let count = set.iter().filter(|voter| voted.contains(voter)).count();
                2 * count > set.len()
            })
        });
        ensure(won, || {
            let sets: Vec<_> = voters.iter().flat_map(|voters| &voters.sets).collect();
            format!(
                "election safety: node {node} leads term {term}, but only nodes {voted:?} voted for it, which is not a majority of {sets:?}"
            )
        })
    }

    /// The last membership in the memory of `node`. A candidate counts only the votes of the voters
    /// in this membership.
    fn last_voters(&self, node: NodeId) -> Option<&Voters> {
        let log = &self.nodes.get(&node)?.memory;
        let purged = log.purged.map(|purged| purged.index);
        let is_there = |voters: &&Voters| {
            let id = voters.entry;
            if purged >= Some(id.index) {
                self.committed.get(&id.index).is_some_and(|known| known.entry == id)
            } else {
                log.entries.get(&id.index) == Some(&id)
            }
        };
        self.voters.values().rev().find(is_there)
    }
}

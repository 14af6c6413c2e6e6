//! A node that restarts must find the data that it had stored on its disk.

use std::collections::BTreeSet;

use yakt_cluster::node::NodeId;
use yakt_cluster::raft::observe::{Recovered, Stored};
use yakt_cluster::raft::{Ballot, EntryId};

use super::log::Log;
use super::{Checked, Committed, Known, RaftCheck, Voters, ensure, rank};
use crate::check::exemptions::{LOST_ENTRY, LOST_VOTE, ROLLED_BACK};
use crate::record::exemptions::Exemption;

impl RaftCheck {
    /// The checker of a cluster that `founder` begins alone, from a backup that ends with `last`.
    /// The restore has committed two more entries in the next term: the membership, and a mark.
    pub(in crate::check) fn restored(founder: NodeId, last: EntryId) -> Self {
        let term = last.leader_id.term;
        let added = [1, 2].map(|step| EntryId::new_term_index(term + 1, last.index + step));
        let committed =
            |entry: EntryId| (entry.index, Committed { entry, in_term: entry.leader_id.term });
        Self {
            committed: added.into_iter().chain([last]).map(committed).collect(),
            voters: [((last.index, term), Voters { entry: last, sets: vec![vec![founder]] })]
                .into(),
            ..Self::default()
        }
    }

    /// The disk of `node` was lost with all its contents.
    pub(crate) fn disk_lost(&mut self, node: NodeId) {
        if let Some(known) = self.nodes.remove(&node) {
            self.lost.entry(node).or_insert(known.disk);
        }
    }

    /// The data directory of `node` was rolled back to an earlier state.
    pub(crate) fn relapsed(&mut self, node: NodeId) {
        if let Some(known) = self.nodes.remove(&node) {
            self.relapsed.insert(node, known);
        }
    }

    /// Whether the history may have forked, because nodes lost more data than Raft tolerates.
    #[must_use]
    pub(crate) fn has_forked(&self) -> bool {
        self.fork.is_some()
    }

    /// The first loss that has made a fork possible.
    pub(in crate::check) fn fork(&self) -> Option<Exemption> {
        self.fork
    }

    /// Sets `fork` if the rollback of `node`'s directory may fork the history. A fork is possible
    /// if a majority of the voters now lacks a committed entry. It is also possible if the node
    /// forgot its vote in a term that may still elect another leader.
    fn judge_relapse(&mut self, node: NodeId, before: &Known) {
        let Some(now) = self.nodes.get(&node) else { return };
        let last_term = self.leaders.last_key_value().map_or(0, |(term, _)| *term);
        let vote_lost = rank(now.vote) < rank(before.vote) && rank(before.vote).0 >= last_term;
        let voters = self.voters();
        let entry_lost = self.committed.values().any(|it| self.is_lost(it.entry, &voters));
        self.fork =
            self.fork.or(entry_lost.then_some(LOST_ENTRY)).or(vote_lost.then_some(LOST_VOTE));
    }

    /// Sets `fork` if a rollback took `entry` from a majority before the leader committed it. The
    /// acknowledgements were still on their way to the leader. (Found by simulation: swarm, seed
    /// 123200001205.)
    pub(super) fn judge_late_commit(&mut self, entry: EntryId) {
        let is_lost = self.rolled_back.iter().any(|log| log.holds(entry))
            && self.is_lost(entry, &self.voters());
        self.fork = self.fork.or(is_lost.then_some(LOST_ENTRY));
    }

    /// Whether a majority of some set of `voters` lacks the entry `id`. These voters can elect a
    /// leader that lacks it too. A copy on a learner does not prevent this.
    fn is_lost(&self, id: EntryId, voters: &[BTreeSet<NodeId>]) -> bool {
        let holds = |voter: &&NodeId| {
            self.nodes.get(voter).is_some_and(|known| {
                known.disk.holds(id) || known.snapshot.is_some_and(|last| last.index >= id.index)
            })
        };
        voters.iter().any(|set| set.iter().filter(holds).count() < set.len() - set.len() / 2)
    }

    /// `node` starts and finds `found` on its disk.
    ///
    /// The model of the node is replaced even after a violation. After a fork, the run ignores such
    /// violations and continues, so an outdated model would cause false violations later. (Found by
    /// simulation: swarm, seed 8400001156.)
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn recovered(&mut self, node: NodeId, found: &Recovered) -> Checked {
        let relapsed = self.relapsed.remove(&node);
        let entries = found.entries.iter().map(|entry| (entry.log_id.index, entry.log_id));
        let disk = Log { purged: found.purged, entries: entries.collect() };
        let kept = self.check_kept(node, found, &disk);
        let mut entries = found.entries.iter();
        let noted = entries.try_for_each(|entry| self.note_entry(node, entry, None));
        // A vote may be on the disk although the node died before it reported the vote as stored.
        let ballot = found.vote.filter(|vote| !vote.committed);
        let voted = ballot.map_or(Ok(()), |ballot| self.voted(node, ballot));
        // The commit point may reach the disk before its entries. It counts up to the log's end.
        let end = disk.last_index().max(found.snapshot.map(|id| id.index));
        let recovered = Known {
            memory: disk.clone(),
            disk,
            vote: found.vote,
            snapshot: found.snapshot,
            committed: found.committed.map(|id| id.index).min(end),
            applied: found.snapshot,
            awaits_snapshot: None,
        };
        self.nodes.insert(node, recovered);
        if let Some(before) = relapsed {
            ROLLED_BACK.count();
            self.judge_relapse(node, &before);
            // Keeps the old log, as for a lost disk: a leader may still count the node's earlier
            // acknowledgements towards a commit.
            self.rolled_back.push(before.disk.clone());
            self.lost.insert(node, before.disk);
        }
        kept.and(noted).and(voted)
    }

    /// Checks that `found` contains everything that `node` had stored. `disk` is the log in
    /// `found`.
    fn check_kept(&self, node: NodeId, found: &Recovered, disk: &Log) -> Checked {
        let known = self.nodes.get(&node).cloned().unwrap_or_default();
        ensure(rank(found.vote) >= rank(known.vote), || {
            format!(
                "durability: node {node} had stored the vote {:?}, but finds the vote {:?} after a restart",
                known.vote, found.vote
            )
        })?;
        ensure(found.snapshot.map(|id| id.index) >= known.snapshot.map(|id| id.index), || {
            format!(
                "durability: node {node} had a snapshot up to {:?}, but finds a snapshot up to {:?} after a restart",
                known.snapshot, found.snapshot
            )
        })?;
        for (index, id) in &known.disk.entries {
            // The last writes before a crash may be on disk although the node did not report them.
            // Such writes may have truncated this entry, and appended others.
            let there = disk.holds(*id)
                || disk.entries.get(index).is_some_and(|other| other.leader_id > id.leader_id)
                || self.may_be_truncated(node, *id, disk, known.awaits_snapshot);
            ensure(there, || {
                format!(
                    "durability: node {node} had stored the entry {id}, but finds {:?} at this index after a restart",
                    disk.entries.get(index)
                )
            })?;
        }
        for (index, id) in &disk.entries {
            let committed = self.committed.get(index).map(|committed| committed.entry);
            let stale = committed.is_some_and(|committed| committed != *id)
                && known.memory.entries.get(index).is_some_and(|memory| memory != id)
                && known.disk.entries.get(index) != Some(id);
            ensure(!stale, || {
                format!(
                    "durability: node {node} finds the entry {id}, which it had removed, but {committed:?} is committed at this index"
                )
            })?;
        }
        Ok(())
    }

    /// Whether `id` may be missing on `disk` because a truncation reached the disk before the node
    /// died. This is possible for an uncommitted entry that the node had truncated in memory. It is
    /// also possible in the range `awaits_snapshot`, which the node truncated before installing a
    /// snapshot.
    fn may_be_truncated(
        &self,
        node: NodeId,
        id: EntryId,
        disk: &Log,
        awaits_snapshot: Option<(u64, u64)>,
    ) -> bool {
        let committed =
            self.committed.get(&id.index).is_some_and(|committed| committed.entry == id);
        let awaits_snapshot =
            awaits_snapshot.is_some_and(|(from, to)| (from..=to).contains(&id.index));
        let was_truncated = self.nodes.get(&node).is_none_or(|known| !known.memory.holds(id));
        (!committed && was_truncated || awaits_snapshot) && disk.last_index() < Some(id.index)
    }

    /// `node` has stored `changes` on its disk.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn stored(&mut self, node: NodeId, changes: &[Stored]) -> Checked {
        let known = self.nodes.entry(node).or_default();
        let mut ballots = Vec::new();
        for change in changes {
            match change {
                Stored::Entries(ids) => {
                    self.lost.remove(&node);
                    known.disk.entries.extend(ids.iter().map(|id| (id.index, *id)));
                }
                Stored::Vote(vote) => {
                    ensure(rank(Some(*vote)) >= rank(known.vote), || {
                        format!(
                            "monotony: node {node} had stored the vote {:?}, and now stores {vote}, which ranks lower",
                            known.vote
                        )
                    })?;
                    // A candidate that lost an election stores the winner as the leader of the same
                    // term. This is not a second vote.
                    let changed = !vote.committed
                        && known.vote.is_some_and(|before| {
                            before.leader_id.term == vote.leader_id.term
                                && before.leader_id.voted_for != vote.leader_id.voted_for
                        });
                    ensure(!changed, || {
                        format!(
                            "election safety: node {node} stored the votes {:?} and {vote} in one term",
                            known.vote
                        )
                    })?;
                    known.vote = Some(*vote);
                    ballots.push(*vote);
                }
                Stored::TruncatedFrom(index) => drop(known.disk.entries.split_off(index)),
                Stored::Purged(upto) => known.disk.purge(*upto),
                Stored::Snapshot(last) => {
                    ensure(last.map(|id| id.index) > known.snapshot.map(|id| id.index), || {
                        format!(
                            "monotony: node {node} replaced its snapshot up to {:?} with a snapshot up to {last:?}",
                            known.snapshot
                        )
                    })?;
                    known.snapshot = *last;
                }
            }
        }
        ballots.into_iter().try_for_each(|ballot| self.voted(node, ballot))
    }

    /// `node` told the leader with the ballot `vote` that it has the log up to `entry`.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn acknowledged(&mut self, node: NodeId, vote: Ballot, entry: EntryId) -> Checked {
        let known = self.nodes.entry(node).or_default();
        let is_stored =
            known.disk.holds(entry) || known.snapshot.is_some_and(|it| it.index >= entry.index);
        // A later leader may have replaced the entry while this answer waited for its turn.
        let is_outdated = rank(known.vote).0 > vote.leader_id.term;
        ensure(is_stored || is_outdated, || {
            format!(
                "durability: node {node} acknowledges {entry}, but its disk has {:?} at this index",
                known.disk.entries.get(&entry.index)
            )
        })
    }

    /// `node` answered a vote request.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn vote_answered(&mut self, node: NodeId, vote: Ballot, granted: bool) -> Checked {
        let saved = self.nodes.entry(node).or_default().vote;
        ensure(!granted || rank(saved) >= rank(Some(vote)), || {
            format!(
                "durability: node {node} grants its vote to {vote}, but has only {saved:?} on disk"
            )
        })
    }
}

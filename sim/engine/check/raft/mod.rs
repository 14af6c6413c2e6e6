//! The guarantees of Raft, checked at every step of every node (Raft §5, figure 3). This is layer 1
//! in [`check`](super).
//!
//! The checker models two logs for each node: the log in memory and the log on disk. It builds
//! these models only from the steps that the node's observer reports, and never queries the node.
//! The guarantees:
//!
//! - **Election safety**: a term has at most one leader. A majority of the voters has stored a vote
//!   for that leader. The voters are those of the last membership in the leader's log.
//! - **Log matching**: entries with the same term and index are equal, and so are the entries
//!   before them.
//! - **Leader completeness**: a leader's log has all entries that were committed in earlier terms.
//! - **Commitment**: an entry is on the disks of a majority before any node reports it as
//!   committed. The voters are those of the membership that applies to the entry, or of a later
//!   membership in some log.
//! - **Immutability**: a committed entry is never replaced by another one. A node may truncate it
//!   only if the node then installs a snapshot with that entry (see [`RaftCheck::truncated`]).
//! - **Monotony**: the vote, the snapshot, the commit index and the applied index of a process
//!   never go back.
//! - **Durability**: after a restart, a node finds everything that it had reported as stored, and
//!   no entry that it had reported as removed. A vote is on disk before the node grants it, and
//!   an entry before the node acknowledges it.
//! - **Snapshots** contain the last membership that was committed up to their last entry.
//! - **Order**: a node purges only entries that its snapshot contains, applies only committed
//!   entries, and commits only entries in its log or snapshot.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use openraft::EntryPayload;
use yakt_cluster::node::{NodeId, Term};
use yakt_cluster::raft::{Ballot, EntryId, LogEntry, Peer, wire};

use self::log::Log;
use crate::check::exemptions::TRUNCATED_FOR_SNAPSHOT;
use crate::record::exemptions::Exemption;
use crate::world::trace::fnv1a;

mod commitment;
mod durability;
mod election;
mod inheritance;
mod log;
#[cfg(test)]
mod tests;

/// The model of one node.
#[derive(Clone, Debug, Default)]
struct Known {
    memory: Log,
    disk: Log,
    vote: Option<Ballot>,
    snapshot: Option<EntryId>,
    committed: Option<u64>,
    applied: Option<EntryId>,
    /// The first and the last index of a truncation that removed committed entries. The node must
    /// then install a snapshot that contains these entries.
    awaits_snapshot: Option<(u64, u64)>,
}

/// The voters of a membership in the log.
#[derive(Clone, Debug)]
struct Voters {
    entry: EntryId,
    /// One set of voters, or two in a joint membership (Raft §6). A decision needs a majority of
    /// each set.
    sets: Vec<Vec<NodeId>>,
}

/// An entry that a node reported as committed.
#[derive(Clone, Copy, Debug)]
struct Committed {
    entry: EntryId,
    /// The term of the first node that reported the entry as committed. The entry was committed in
    /// this term or an earlier one.
    in_term: Term,
}

/// The logs of all nodes, past and present.
#[derive(Clone, Debug, Default)]
pub(crate) struct RaftCheck {
    nodes: BTreeMap<NodeId, Known>,
    leaders: BTreeMap<Term, NodeId>,
    /// For each entry, a digest of its contents and the id of its predecessor.
    entries: BTreeMap<EntryId, (u64, Option<EntryId>)>,
    committed: BTreeMap<u64, Committed>,
    /// Every membership that was in a log, committed or not, by index and term.
    voters: BTreeMap<(u64, Term), Voters>,
    /// The nodes that voted for each candidate, by term.
    ballots: BTreeMap<(Term, NodeId), BTreeSet<NodeId>>,
    /// The log that each node had before its disk was lost or its directory was rolled back. A log
    /// is kept here until the node stores entries again. An entry is committed as soon as a
    /// majority has stored it, but the leader may learn this after one of these logs was lost.
    lost: BTreeMap<NodeId, Log>,
    /// The old model of each node whose directory was rolled back. It is kept until the node
    /// restarts.
    relapsed: BTreeMap<NodeId, Known>,
    /// The logs that nodes had before their directories were rolled back. Unlike a node with a new
    /// disk, such a node still votes, although it has forgotten entries that it had acknowledged.
    rolled_back: Vec<Log>,
    /// Why the history may have forked: directories lost more data than Raft tolerates, so two
    /// nodes may have different committed entries.
    fork: Option<Exemption>,
    /// The last entry from before a recovery.
    inherited: Option<EntryId>,
}

type Checked = Result<(), String>;

/// The message prefix of the rules that are checked even after a fork (see
/// [`RaftCheck::has_forked`]). The main one: a node must not replace an applied entry, either by
/// truncating its log or by installing a snapshot.
pub(crate) const HISTORY: &str = "history";

/// The rank of a vote. A vote of a later term ranks higher. Within a term, a vote for an elected
/// leader ranks higher than a vote for a candidate.
fn rank(vote: Option<Ballot>) -> (Term, bool) {
    vote.map_or((0, false), |vote| (vote.leader_id.term, vote.committed))
}

/// The sets of voters of a membership, each in order.
fn voter_sets(membership: &openraft::Membership<NodeId, Peer>) -> Vec<Vec<NodeId>> {
    membership.get_joint_config().iter().map(|set| set.iter().copied().collect()).collect()
}

fn ensure(holds: bool, what: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(what()) }
}

impl RaftCheck {
    /// The number of terms that had a leader.
    #[must_use]
    pub(crate) fn leaders(&self) -> u64 {
        self.leaders.len() as u64
    }

    /// The last ballot that `node` has stored.
    pub(super) fn vote_of(&self, node: NodeId) -> Option<Ballot> {
        self.nodes.get(&node)?.vote
    }

    /// The index up to which `node` has purged its log, or 0.
    #[must_use]
    pub(crate) fn purge_point(&self, node: NodeId) -> u64 {
        self.nodes.get(&node).and_then(|known| known.memory.purged).map_or(0, |purged| purged.index)
    }

    /// `node` leads `term`. Returns `true` if the term had no known leader before.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn leads(&mut self, node: NodeId, term: Term) -> Result<bool, String> {
        match self.leaders.entry(term) {
            Entry::Occupied(known) if *known.get() == node => return Ok(false),
            Entry::Occupied(known) => {
                return Err(format!(
                    "election safety: node {} and node {node} both led term {term}",
                    known.get()
                ));
            }
            Entry::Vacant(vacant) => drop(vacant.insert(node)),
        }
        self.awaits_no_snapshot(node)?;
        let log = &self.nodes.entry(node).or_default().memory;
        let before = self.committed.values().rev().find(|committed| committed.in_term < term);
        if let Some(Committed { entry, .. }) = before {
            ensure(log.holds(*entry), || {
                format!(
                    "leader completeness: node {node} leads term {term} without the entry {entry}, which was committed in an earlier term"
                )
            })?;
        }
        Ok(true)
    }

    /// `node` appended `entries` in memory.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn appended(&mut self, node: NodeId, entries: &[LogEntry]) -> Checked {
        for entry in entries {
            let log = &self.nodes.entry(node).or_default().memory;
            let id = entry.log_id;
            let before = match id.index.checked_sub(1) {
                Some(index) => log
                    .entries
                    .get(&index)
                    .copied()
                    .or(log.purged.filter(|purged| purged.index == index)),
                None => None,
            };
            ensure(log.last_index().map_or(0, |last| last + 1) == id.index, || {
                format!(
                    "log matching: node {node} appends {id} to a log that ends at {:?}",
                    log.last_index()
                )
            })?;
            self.note_entry(node, entry, before)?;
            if let Some(known) = self.nodes.get_mut(&node) {
                ensure(known.awaits_snapshot.is_none_or(|(_, to)| to < id.index), || {
                    format!(
                        "immutability: node {node} truncated committed entries, and appends {id} in their place"
                    )
                })?;
                known.memory.entries.insert(id.index, id);
            }
        }
        Ok(())
    }

    fn note_entry(&mut self, node: NodeId, entry: &LogEntry, before: Option<EntryId>) -> Checked {
        let id = entry.log_id;
        let digest = fnv1a(&wire::encode(&entry.payload));
        let (known, previous) = self.entries.entry(id).or_insert((digest, before));
        ensure(*known == digest, || {
            format!("log matching: node {node} and another node have different entries {id}")
        })?;
        if let (Some(previous), Some(before)) = (*previous, before) {
            ensure(previous == before, || {
                format!(
                    "log matching: before {id}, node {node} has the entry {before}, but other nodes have {previous}"
                )
            })?;
        }
        *previous = previous.or(before);
        if let EntryPayload::Membership(membership) = &entry.payload {
            let sets = voter_sets(membership);
            self.voters.insert((id.index, id.leader_id.term), Voters { entry: id, sets });
        }
        Ok(())
    }

    /// `node` truncated its log in memory from index `from` on.
    ///
    /// In Raft, a follower removes only the entries that contradict the leader's log, and those
    /// after them. openraft may remove more before it installs a snapshot. If the node has a
    /// conflicting entry at the snapshot's last index, openraft removes all entries that the node
    /// does not know to be committed. Some of them may be committed. (Found by simulation: swarm,
    /// seed 400000027.)
    ///
    /// This is safe. The last entry of the snapshot was committed by a majority that excludes this
    /// node. Every new leader needs a vote from that majority, so it has all committed entries that
    /// the node removed. The checker therefore allows such a truncation under three conditions:
    ///
    /// - A majority has the removed entries, not counting this node.
    /// - The node did not know that they were committed.
    /// - A snapshot replaces them before the node appends other entries, leads, or is idle.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn truncated(&mut self, node: NodeId, from: u64) -> Checked {
        let known = self.nodes.entry(node).or_default();
        if let Some(applied) = known.applied.filter(|applied| applied.index >= from) {
            return Err(format!(
                "{HISTORY}: node {node} truncates its log from index {from} on, but has applied {applied}"
            ));
        }
        let removed = known.memory.entries.split_off(&from);
        let known_committed = known.committed;
        for (index, id) in removed {
            let committed =
                self.committed.get(&index).is_some_and(|committed| committed.entry == id);
            if !committed {
                continue;
            }
            ensure(known_committed < Some(index), || {
                format!("immutability: node {node} truncates {id}, which it knew to be committed")
            })?;
            self.check_quorum(node, id, Some(node)).map_err(|lack| {
                format!("immutability: node {node} truncates {id}, which was committed; without this node, {lack}")
            })?;
            let known = self.nodes.entry(node).or_default();
            TRUNCATED_FOR_SNAPSHOT.count();
            let (first, last) = known.awaits_snapshot.unwrap_or((from, index));
            known.awaits_snapshot = Some((first.min(from), last.max(index)));
        }
        Ok(())
    }

    /// Checks `node`, which leads or is idle. If it truncated committed entries, a snapshot must
    /// have replaced them.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn awaits_no_snapshot(&self, node: NodeId) -> Checked {
        let range = self.nodes.get(&node).and_then(|known| known.awaits_snapshot);
        ensure(range.is_none(), || {
            format!(
                "immutability: node {node} truncated committed entries in the range {range:?}, and no snapshot replaced them"
            )
        })
    }

    /// `node` purged its log up to `upto`.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn purged(&mut self, node: NodeId, upto: EntryId) -> Checked {
        let known = self.nodes.entry(node).or_default();
        ensure(known.snapshot.is_some_and(|snapshot| snapshot.index >= upto.index), || {
            format!(
                "order: node {node} purges up to {upto}, but its snapshot ends at {:?}",
                known.snapshot
            )
        })?;
        known.memory.purge(upto);
        Ok(())
    }
}

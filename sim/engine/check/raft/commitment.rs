//! The committed entries, and the disks that hold them.

use std::collections::BTreeSet;
use std::iter;

use yakt_cluster::node::{NodeId, Term};
use yakt_cluster::raft::{EntryId, Membership};

use super::super::liveness::is_unrecoverable;
use super::{Checked, Committed, HISTORY, RaftCheck, Voters, ensure, voter_sets};
use crate::check::exemptions::LOST_COPY;

impl RaftCheck {
    /// The sets of voters. They come from the last committed membership, and from any later
    /// membership that may still be committed. The cluster needs a majority of each set.
    ///
    /// A later membership cannot be committed any more if its term is older than the term of the
    /// last committed entry. The reason is that a leader has all committed entries, and terms never
    /// decrease within a log (Raft §5.4). If such memberships counted, the log of one deposed
    /// leader could make a cluster seem unrecoverable, although all voters have their disks.
    #[must_use]
    pub(crate) fn voters(&self) -> Vec<BTreeSet<NodeId>> {
        let last = self.committed.last_key_value();
        let (committed, leader) =
            last.map_or((0, None), |(index, last)| (*index, Some(last.entry.leader_id)));
        let last = self.voters_up_to(committed, None);
        let later = self.voters.range((committed + 1, 0)..).map(|(_, voters)| voters);
        let later = later
            .filter(|voters| Some(voters.entry.leader_id) >= leader)
            .filter(|voters| self.nodes.values().any(|known| known.memory.holds(voters.entry)));
        let sets = last.into_iter().chain(later).flat_map(|voters| &voters.sets);
        sets.map(|set| set.iter().copied().collect()).collect()
    }

    /// Whether some set of voters has lost its majority. Nodes in `rotten` cannot read their disks,
    /// and nodes in `replaced` lost theirs. A node with a replaced disk counts again when the new
    /// disk has a part of the log, because only members receive the log.
    #[must_use]
    pub(crate) fn is_unrecoverable(
        &self,
        rotten: &BTreeSet<NodeId>,
        replaced: &BTreeSet<NodeId>,
    ) -> bool {
        let has_nothing = |id: &&NodeId| {
            self.nodes
                .get(id)
                .is_none_or(|known| known.disk.last_index().is_none() && known.snapshot.is_none())
        };
        let replaced = replaced.iter().filter(has_nothing);
        let destroyed = rotten.iter().chain(replaced).copied().collect();
        self.voters().iter().any(|voters| is_unrecoverable(voters, &destroyed))
    }

    /// The last committed membership up to `index`, treating `entry` as committed. A membership
    /// that only a deposed leader appended does not count. (Found by simulation: swarm, seed
    /// 710000073.)
    fn voters_up_to(&self, index: u64, entry: Option<EntryId>) -> Option<&Voters> {
        let is_committed = |id: EntryId| {
            entry == Some(id)
                || self.committed.get(&id.index).is_some_and(|known| known.entry == id)
        };
        let before = self.voters.range(..=(index, Term::MAX)).rev().map(|(_, voters)| voters);
        before.into_iter().find(|voters| is_committed(voters.entry))
    }

    /// `node` learned that the log is committed up to `id`.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn committed_at(&mut self, node: NodeId, id: EntryId) -> Checked {
        let known = self.nodes.entry(node).or_default();
        ensure(known.committed <= Some(id.index), || {
            format!(
                "monotony: the commit index of node {node} goes back from {:?} to {id}",
                known.committed
            )
        })?;
        let is_there = known.memory.holds(id)
            || known.snapshot.is_some_and(|snapshot| snapshot.index >= id.index);
        known.committed = Some(id.index);
        let in_term = known.vote.map_or(0, |vote| vote.leader_id.term);
        let log = known.memory.clone_range(
            self.committed.last_key_value().map_or(0, |(index, _)| index + 1),
            id.index,
        );
        let is_new = match self.committed.get(&id.index) {
            Some(other) if other.entry != id => {
                let other = other.entry;
                return Err(format!(
                    "immutability: node {node} reports {id} as committed, but others report {other}"
                ));
            }
            other => other.is_none(),
        };
        ensure(is_there, || format!("order: node {node} commits {id}, which is not in its log"))?;
        if !is_new {
            return Ok(());
        }
        for (index, entry) in log {
            self.judge_late_commit(entry);
            self.check_quorum(node, entry, None)?;
            self.committed.insert(index, Committed { entry, in_term });
        }
        Ok(())
    }

    /// Checks that a majority of the voters has `entry` on disk. If `without` names a node, that
    /// node's disk does not count. In that case, nodes that have truncated the entry in memory do
    /// not count either.
    pub(super) fn check_quorum(
        &self,
        node: NodeId,
        entry: EntryId,
        without: Option<NodeId>,
    ) -> Checked {
        let valid = |voters: &Voters, counts_lost: bool| {
            voters.sets.iter().all(|set| {
                let others = set.iter().filter(|voter| Some(**voter) != without);
                let holders = others.filter(|voter| {
                    let had = self.lost.get(voter).is_some_and(|disk| disk.holds(entry))
                        || self.relapsed.get(voter).is_some_and(|known| known.disk.holds(entry));
                    (counts_lost && had)
                        || self.nodes.get(voter).is_some_and(|known| {
                            let stays = without.is_none() || known.memory.holds(entry);
                            stays && known.disk.holds(entry)
                                || known
                                    .snapshot
                                    .is_some_and(|snapshot| snapshot.index >= entry.index)
                        })
                });
                2 * holders.count() > set.len()
            })
        };
        let before = self.voters_up_to(entry.index, Some(entry));
        // A leader uses the last membership in its log, which may come after the entry. So a
        // majority of a later membership also suffices, unless its term is older than the entry's.
        let after = self.voters.range((entry.index + 1, 0)..).map(|(_, voters)| voters);
        let after = after.filter(|voters| voters.entry.leader_id >= entry.leader_id);
        let mut candidates = before.into_iter().chain(after);
        let is_stored = candidates.clone().any(|voters| valid(voters, false));
        ensure(is_stored || LOST_COPY.excuses(candidates.any(|voters| valid(voters, true))), || {
            let holders: Vec<_> = self
                .nodes
                .iter()
                .filter(|(_, known)| known.disk.holds(entry))
                .map(|(id, _)| *id)
                .collect();
            let voters = before.map(|voters| (&voters.entry, &voters.sets));
            format!(
                "commitment: node {node} reports {entry} as committed, but only the disks of {holders:?} have it (voters {voters:?})"
            )
        })
    }

    /// `node` applied `id`.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn applied(&mut self, node: NodeId, id: EntryId) -> Checked {
        let known = self.nodes.entry(node).or_default();
        if let Some(applied) = known.applied.filter(|applied| applied.index + 1 != id.index) {
            return Err(format!("monotony: node {node} applies {id} after {applied}"));
        }
        known.applied = Some(id);
        ensure(known.committed >= Some(id.index), || {
            format!(
                "order: node {node} applies {id}, but its commit index is {:?}",
                known.committed
            )
        })?;
        ensure(known.memory.holds(id), || {
            format!("order: node {node} applies {id}, which is not in its log")
        })?;
        match self.committed.get(&id.index) {
            Some(committed) => ensure(committed.entry == id, || {
                format!(
                    "immutability: node {node} applies {id}, but {} was committed at this index",
                    committed.entry
                )
            }),
            None => Err(format!("order: node {node} applies {id}, which is not committed")),
        }
    }

    /// `node` installed a snapshot that ends at `last` and contains `members`. This membership must
    /// be the last membership that was committed up to `last`.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn installed_members(
        &self,
        node: NodeId,
        last: EntryId,
        members: &Membership,
    ) -> Checked {
        let given = (members.log_id(), voter_sets(members.membership()));
        let known = self.voters_up_to(last.index, None);
        let known = known.map(|voters| (Some(voters.entry), voters.sets.clone()));
        ensure(known.as_ref() == Some(&(given.0.to_owned(), given.1.clone())), || {
            format!(
                "snapshot: node {node} installs a snapshot up to {last} with the membership {given:?}, but the last committed one is {known:?}"
            )
        })
    }

    /// Whether a log that ends with `last` may contain `entry`. Also true if some entries between
    /// the two are unknown.
    fn may_precede(&self, entry: EntryId, last: EntryId) -> bool {
        let before = |id: &EntryId| self.entries.get(id).and_then(|(_, before)| *before);
        let mut log = iter::successors(Some(last), before);
        log.find(|id| id.index <= entry.index).is_none_or(|id| id == entry)
    }

    /// `node` replaced its state with a snapshot that ends at `last`.
    ///
    /// # Errors
    ///
    /// The broken guarantee.
    pub(crate) fn installed(&mut self, node: NodeId, last: EntryId) -> Checked {
        let applied = self.nodes.get(&node).and_then(|known| known.applied);
        if let Some(applied) = applied.filter(|applied| !self.may_precede(*applied, last)) {
            return Err(format!(
                "{HISTORY}: node {node} has applied {applied}, and installs a snapshot up to {last} that does not contain it"
            ));
        }
        let known = self.nodes.entry(node).or_default();
        known.applied = Some(last);
        known.committed = known.committed.max(Some(last.index));
        known.awaits_snapshot = known.awaits_snapshot.filter(|(_, to)| *to > last.index);
        ensure(known.snapshot.is_some_and(|snapshot| snapshot.index >= last.index), || {
            format!("order: node {node} installs a snapshot up to {last} that is not on its disk")
        })?;
        match self.committed.get(&last.index) {
            Some(committed) => ensure(committed.entry == last, || {
                format!(
                    "immutability: node {node} installs a snapshot up to {last}, but {} was committed at this index",
                    committed.entry
                )
            }),
            None => Err(format!(
                "order: node {node} installs a snapshot up to {last}, which is not committed"
            )),
        }
    }
}

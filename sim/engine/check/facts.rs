//! The events of a run, from the observers of all nodes, with the virtual time of each step.
//!
//! [`operators`](super::operators), [`reports`](super::reports) and [`unsent`](super::unsent)
//! compare the answers of nodes with these events.

use std::collections::{BTreeMap, BTreeSet};

use openraft::EntryPayload;
use yakt_cluster::node::{NodeId, Term};
use yakt_cluster::raft::LogEntry;
use yakt_cluster::raft::observe::{Step, Stored};

/// The members of a cluster, and which of them vote.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Members {
    /// All members.
    pub nodes: BTreeSet<NodeId>,
    /// The voters. In a joint membership, these are the members that vote in both sets.
    pub voters: BTreeSet<NodeId>,
}

impl Members {
    /// The members and voters of a membership entry in a log.
    #[must_use]
    pub fn of(membership: &openraft::Membership<NodeId, yakt_cluster::raft::Peer>) -> Self {
        let votes = |id: &NodeId| membership.get_joint_config().iter().all(|set| set.contains(id));
        Self {
            nodes: membership.nodes().map(|(id, _)| *id).collect(),
            voters: membership.voter_ids().filter(votes).collect(),
        }
    }
}

/// The events of one node in order, with virtual times in nanoseconds.
#[derive(Clone, Debug, Default)]
pub struct Life {
    /// The times at which its processes started.
    pub starts: Vec<u64>,
    /// The time and the index of each entry that the node applied, and of each snapshot that it
    /// installed.
    pub applied: Vec<(u64, u64)>,
    /// The time and the index of each state that the node began to show to its readers.
    pub published: Vec<(u64, u64)>,
    /// For each snapshot that the node stored or found on its disk: the time of that event, and the
    /// last index of the snapshot.
    pub snapshots: Vec<(u64, u64)>,
    /// The times at which the node sent a client's write to another node.
    pub forwarded: Vec<u64>,
    /// The periods in which the node believed that it was the leader. The last period may not have
    /// ended.
    pub led: Vec<(u64, Option<u64>)>,
}

impl Life {
    /// Whether the node may have passed a client's write to a leader between `from` and `until`.
    /// True if it sent a write to another node, or believed that it was the leader itself. A
    /// deposed leader appends writes until it learns of its successor.
    #[must_use]
    pub fn may_have_written_between(&self, from: u64, until: u64) -> bool {
        let forwarded = self.forwarded.iter().any(|at| (from..=until).contains(at));
        forwarded
            || self.led.iter().any(|(since, deposed)| {
                let restarted = self.starts.iter().find(|start| *start > since);
                let ended = [*deposed, restarted.copied()].into_iter().flatten().min();
                *since <= until && ended.is_none_or(|ended| ended >= from)
            })
    }

    /// The last index that the node had applied at `moment`. `None` if no process had started, or
    /// if the current process had applied nothing yet.
    #[must_use]
    pub fn applied_at(&self, moment: u64) -> Option<u64> {
        self.last_at(&self.applied, moment)
    }

    /// Like [`applied_at`](Self::applied_at), for the state that readers saw. They see the entries
    /// of a batch only at its end.
    #[must_use]
    pub fn published_at(&self, moment: u64) -> Option<u64> {
        self.last_at(&self.published, moment)
    }

    fn last_at(&self, events: &[(u64, u64)], moment: u64) -> Option<u64> {
        let start = *self.starts.iter().rev().find(|start| **start <= moment)?;
        let last = events.partition_point(|(at, _)| *at <= moment).checked_sub(1)?;
        let (at, index) = events[last];
        (at >= start).then_some(index)
    }

    /// Whether a process was started between `from` and `until`.
    #[must_use]
    pub fn is_started_between(&self, from: u64, until: u64) -> bool {
        self.starts.iter().any(|start| (from..=until).contains(start))
    }

    /// The highest index that any of its processes had applied by `moment`.
    #[must_use]
    pub fn applied_until(&self, moment: u64) -> u64 {
        let until = self.applied.iter().take_while(|(at, _)| *at <= moment);
        until.map(|(_, index)| *index).max().unwrap_or(0)
    }
}

/// The events of a run.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The time at which each term got its leader, and that leader's id.
    pub leaders: BTreeMap<Term, (u64, NodeId)>,
    /// The committed memberships in the order of the log. Each tuple holds the time at which any
    /// node first applied the membership, its log index, and its members.
    pub committed: Vec<(u64, u64, Members)>,
    /// Every membership that was in the log of any node.
    pub known: BTreeSet<Members>,
    /// The time and the new value of each increase in the cluster's highest commit index.
    pub commits: Vec<(u64, u64)>,
    /// The events of each node.
    pub lives: BTreeMap<NodeId, Life>,
}

impl Facts {
    /// `node` leads `term` at `now`.
    pub fn leads(&mut self, now: u64, node: NodeId, term: Term) {
        self.leaders.entry(term).or_insert((now, node));
        let life = self.lives.entry(node).or_default();
        let started = life.starts.last().copied().unwrap_or(0);
        if life.led.last().is_none_or(|(since, ended)| ended.is_some() || *since < started) {
            life.led.push((now, None));
        }
    }

    /// At `now`, `node` does not believe that it is the leader.
    pub fn follows(&mut self, now: u64, node: NodeId) {
        if let Some((_, ended @ None)) = self.lives.entry(node).or_default().led.last_mut() {
            *ended = Some(now);
        }
    }

    /// A process of `node` was started at `now`. It answers requests even before it has opened its
    /// directory.
    pub fn starts(&mut self, now: u64, node: NodeId) {
        self.lives.entry(node).or_default().starts.push(now);
    }

    /// `node` took `step` at `now`.
    pub fn observe(&mut self, now: u64, node: NodeId, step: Step<'_>) {
        let life = self.lives.entry(node).or_default();
        match step {
            Step::Recovered(found) => {
                // After the loss of a disk, there is no snapshot, which counts as index 0.
                life.snapshots.push((now, found.snapshot.map_or(0, |id| id.index())));
                self.note_memberships(&found.entries);
            }
            Step::Appended(entries) => self.note_memberships(entries),
            Step::Committed(id) => self.commit(now, id.index()),
            Step::Stored(changes) => {
                let snapshots = changes.iter().filter_map(|change| match change {
                    Stored::Snapshot(Some(id)) => Some((now, id.index())),
                    _ => None,
                });
                life.snapshots.extend(snapshots);
            }
            Step::Applied(entry, ..) => {
                let index = entry.log_id.index();
                life.applied.push((now, index));
                self.commit(now, index);
                if let EntryPayload::Membership(membership) = &entry.payload {
                    self.change(now, index, Members::of(membership));
                }
            }
            Step::Installed(meta, _) => {
                let Some(last) = meta.last_log_id else { return };
                life.applied.push((now, last.index()));
                self.commit(now, last.index());
                self.known.insert(Members::of(meta.last_membership.membership()));
            }
            Step::Published(index) => life.published.push((now, index)),
            Step::Sent(message) if message.kind == "propose" => life.forwarded.push(now),
            _ => {}
        }
    }

    fn note_memberships(&mut self, entries: &[LogEntry]) {
        let memberships = entries.iter().filter_map(|entry| match &entry.payload {
            EntryPayload::Membership(membership) => Some(Members::of(membership)),
            _ => None,
        });
        self.known.extend(memberships);
    }

    fn commit(&mut self, now: u64, index: u64) {
        if self.commits.last().is_none_or(|(_, highest)| *highest < index) {
            self.commits.push((now, index));
        }
    }

    fn change(&mut self, now: u64, index: u64, members: Members) {
        if self.committed.last().is_none_or(|(_, last, _)| *last < index) {
            self.committed.push((now, index, members));
        }
    }

    /// The committed memberships that were in force at any time from `from` to `until`.
    pub fn members_between(&self, from: u64, until: u64) -> impl Iterator<Item = &Members> {
        let first = self.committed.partition_point(|(at, ..)| *at <= from).saturating_sub(1);
        let begun = self.committed.iter().skip(first).take_while(move |(at, ..)| *at <= until);
        begun.map(|(.., members)| members)
    }

    /// Whether `node` was the last elected leader at some moment from `from` to `until`.
    #[must_use]
    pub fn led_between(&self, node: NodeId, from: u64, until: u64) -> bool {
        let mut terms = self.leaders.values().peekable();
        while let Some((since, leader)) = terms.next() {
            let ended = terms.peek().map_or(u64::MAX, |(next, _)| *next);
            if *leader == node && *since <= until && ended >= from {
                return true;
            }
        }
        false
    }

    /// The highest commit index that any node knew at `moment`.
    #[must_use]
    pub fn committed_until(&self, moment: u64) -> u64 {
        let known = self.commits.partition_point(|(at, _)| *at <= moment);
        known.checked_sub(1).map_or(0, |last| self.commits[last].1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_leads_until_the_next_one_is_elected() {
        let mut facts = Facts::default();
        facts.leads(10, 1, 1);
        facts.leads(20, 2, 2);
        assert!(facts.led_between(1, 15, 16) && facts.led_between(1, 5, 10));
        assert!(!facts.led_between(1, 21, 30) && !facts.led_between(1, 1, 9));
        assert!(facts.led_between(2, 25, 30) && facts.led_between(2, 19, 20));
    }

    #[test]
    fn members_are_those_that_were_committed_last() {
        let members = |ids: &[NodeId]| Members {
            nodes: ids.iter().copied().collect(),
            voters: ids.iter().copied().collect(),
        };
        let mut facts = Facts::default();
        facts.change(10, 1, members(&[1, 2]));
        facts.change(20, 2, members(&[1]));
        // Another node applies the first membership later.
        facts.change(25, 1, members(&[1, 2]));
        let between = |from, until| facts.members_between(from, until).count();
        assert_eq!((between(11, 12), between(15, 20), between(21, 30)), (1, 2, 1));
    }

    #[test]
    fn the_applied_index_belongs_to_the_present_process() {
        let life = Life {
            starts: vec![1, 50],
            applied: vec![(10, 7), (20, 9), (60, 8)],
            ..Life::default()
        };
        assert_eq!(life.applied_at(15), Some(7));
        assert_eq!(life.applied_at(55), None);
        assert_eq!(life.applied_at(70), Some(8));
        assert_eq!(life.applied_until(70), 9);
        assert!(life.is_started_between(40, 50) && !life.is_started_between(2, 49));
    }
}

//! Records the log, the vote and the members of each node, so that a report can show them at every
//! step.
//!
//! A report treats a node as empty when its process starts. The data on its disk are recorded as if
//! the node received them at that time.

use openraft::Membership;
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::observe::{Recovered, Stored};
use yakt_cluster::raft::{Ballot, EntryId, LogEntry, Payload, Peer};

use super::hosts::host;
use super::recorder::Recorder;

impl Recorder {
    /// Records an event about the entry `id` in the log of `node`.
    pub(super) fn entry(
        &self,
        node: NodeId,
        kind: &str,
        id: EntryId,
        text: impl FnOnce() -> String,
    ) {
        self.event(Some(host(node)), kind, text, |event| {
            event.index = Some(id.index);
            event.term = Some(id.committed_leader_id().term);
        });
    }

    /// Records the data that `node` found on its disk.
    pub(super) fn recovered(&self, node: NodeId, found: &Recovered) {
        if let Some(vote) = found.vote {
            self.ballot(node, vote);
        }
        if let Some(purged) = found.purged {
            self.entry(node, "purge", purged, || format!("its log begins after {purged}"));
        }
        self.appended(node, &found.entries);
        if let Some(last) = found.entries.last().map(|entry| entry.log_id) {
            self.entry(node, "sync", last, || format!("found entries up to {last} on its disk"));
        }
        if let Some(committed) = found.committed {
            self.entry(node, "commit", committed, || format!("knows the commit of {committed}"));
        }
    }

    /// Records that `entries` are in the log of `node`: one event for each term, and one for each
    /// membership.
    pub(super) fn appended(&self, node: NodeId, entries: &[LogEntry]) {
        let term = |entry: &LogEntry| entry.log_id.committed_leader_id().term;
        for entries in entries.chunk_by(|a, b| term(a) == term(b)) {
            if let Some(last) = entries.last().map(|entry| entry.log_id) {
                self.entry(node, "append", last, || format!("has entries up to {last} in its log"));
            }
        }
        for entry in entries {
            if let Payload::Membership(members) = &entry.payload {
                self.members(node, entry.log_id, members);
            }
        }
    }

    /// Records a membership found in the log or snapshot of `node`. `id` is the log entry that
    /// introduced it.
    pub(super) fn members(&self, node: NodeId, id: EntryId, members: &Membership<NodeId, Peer>) {
        self.entry(node, "membership", id, || describe(members));
    }

    /// Records that these changes are on the disk of `node`.
    pub(super) fn stored(&self, node: NodeId, changes: &[Stored]) {
        let mut synced = None;
        for change in changes {
            match change {
                Stored::Vote(vote) => self.ballot(node, *vote),
                Stored::Entries(entries) => synced = entries.last().copied(),
                Stored::TruncatedFrom(_) | Stored::Purged(_) | Stored::Snapshot(_) => {}
            }
        }
        if let Some(last) = synced {
            self.entry(node, "sync", last, || format!("has entries up to {last} on its disk"));
        }
    }

    /// Records the saved vote of `node`.
    fn ballot(&self, node: NodeId, vote: Ballot) {
        let (term, candidate) = (vote.leader_id.term, host(vote.leader_id.voted_for));
        let verb = if vote.committed { "accepts the leader" } else { "votes for" };
        self.event(
            Some(host(node)),
            "ballot",
            || format!("{verb} {candidate} in term {term}"),
            |event| {
                event.term = Some(term);
                event.others = vec![candidate.clone()];
            },
        );
    }
}

/// The voters, such as `n1 n2 n3`, and the learners. A joint membership has the old voters, an
/// arrow, and the new voters.
fn describe(members: &Membership<NodeId, Peer>) -> String {
    let hosts = |ids: Vec<NodeId>| ids.into_iter().map(host).collect::<Vec<_>>().join(" ");
    let voters = members.get_joint_config().iter().map(|set| hosts(set.iter().copied().collect()));
    let voters = voters.collect::<Vec<_>>().join(" → ");
    let learners = hosts(members.non_write_voter_ids().collect());
    if learners.is_empty() { voters } else { format!("{voters}, learners {learners}") }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use uuid::Uuid;
    use yakt_cluster::raft::observe::Step;

    use super::*;
    use crate::record::recording::Recording;

    fn entry(term: u64, index: u64, payload: Payload) -> LogEntry {
        LogEntry { log_id: EntryId::new_term_index(term, index), payload }
    }

    /// A joint membership with the old voters 1 and 2, and the new voters 2 and 3. Node 4 is a
    /// learner.
    fn joint() -> Payload {
        let peer = Peer { raft: String::new(), http: String::new(), directory: Uuid::nil() };
        let nodes: BTreeMap<_, _> = (1..=4).map(|id| (id, peer.clone())).collect();
        let voters = vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])];
        Payload::Membership(Membership::new(voters, nodes).unwrap())
    }

    /// The kind, the term, the index and the text of each event.
    type Seen<'a> = (&'a str, Option<u64>, Option<u64>, &'a str);

    fn seen(recording: &Recording) -> Vec<Seen<'_>> {
        let events = recording.events.iter();
        events.map(|event| (&*event.kind, event.term, event.index, &*event.text)).collect()
    }

    #[test]
    fn each_term_and_membership_in_a_log_is_an_event() {
        let recorder = Recorder::new(true);
        let entries =
            [entry(1, 0, joint()), entry(1, 1, Payload::Blank), entry(3, 2, Payload::Blank)];
        recorder.step(1, &Step::Appended(&entries));
        let recording = recorder.finish(Recording::default(), &[], &[]);
        assert_eq!(
            seen(&recording),
            [
                ("append", Some(1), Some(1), "has entries up to 1.1 in its log"),
                ("append", Some(3), Some(2), "has entries up to 3.2 in its log"),
                ("membership", Some(1), Some(0), "n1 n2 → n2 n3, learners n4"),
            ]
        );
    }

    #[test]
    fn a_vote_counts_when_it_is_on_the_disk() {
        let recorder = Recorder::new(true);
        let last = EntryId::new_term_index(2, 9);
        let stored = [Stored::Entries(vec![last]), Stored::Vote(Ballot::new(3, 2))];
        recorder.step(1, &Step::Stored(&stored));
        let recording = recorder.finish(Recording::default(), &[], &[]);
        let sync = ("sync", Some(2), Some(9), "has entries up to 2.9 on its disk");
        assert_eq!(seen(&recording), [("ballot", Some(3), None, "votes for n2 in term 3"), sync]);
        assert_eq!(recording.events[0].others, ["n2"]);
    }
}

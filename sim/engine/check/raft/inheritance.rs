//! A recovered cluster begins with the whole log of one survivor, which counts as committed.

use yakt_cluster::node::NodeId;
use yakt_cluster::raft::EntryId;
use yakt_cluster::raft::observe::Step;

use super::{Checked, Committed, RaftCheck, Voters, ensure, voter_sets};

impl RaftCheck {
    /// The checker of a cluster that is recovered from a log that ends with `last`. The survivor
    /// must start first.
    pub(in crate::check) fn inheriting(last: EntryId) -> Self {
        Self { inherited: Some(last), ..Self::default() }
    }

    /// The last committed entry that the directory of `node` must contain. Unknown after a fork.
    pub(in crate::check) fn last_kept(&self, node: NodeId) -> Option<EntryId> {
        let known = self.nodes.get(&node).filter(|_| !self.has_forked())?;
        let mut committed = self.committed.values().map(|it| it.entry);
        committed.rfind(|id| known.disk.holds(*id) && known.memory.holds(*id)).max(known.snapshot)
    }

    /// Learns the inherited entries from the first steps of the survivor.
    pub(in crate::check) fn inherit(&mut self, step: Step<'_>) -> Checked {
        let Some(last) = self.inherited else { return Ok(()) };
        let committed =
            |entry: EntryId| (entry.index, Committed { entry, in_term: entry.leader_id.term });
        match step {
            Step::Recovered(found) if self.committed.is_empty() => {
                let ids = found.entries.iter().map(|entry| entry.log_id).chain(found.snapshot);
                self.committed.extend(ids.map(committed));
                ensure(self.committed.get(&last.index).is_some_and(|it| it.entry == last), || {
                    format!("durability: the recovery has dropped the survivor's entry {last}")
                })
            }
            Step::Installed(meta, _) if meta.last_log_id <= Some(last) => {
                if let Some(entry) = *meta.last_membership.log_id() {
                    let sets = voter_sets(meta.last_membership.membership());
                    self.voters.insert((entry.index, entry.leader_id.term), Voters { entry, sets });
                    self.committed.extend([committed(entry)]);
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

//! Finds the states from which a leader may have taken a due command.
//!
//! A leader reads `due` from its applied state, which may lag behind its log. But it waits for one
//! due command before it proposes the next. So it has seen the effect of the last one, unless that
//! took so long that the leader gave up.

use std::collections::BTreeMap;

use yakt_cluster::node::NodeId;
use yakt_cluster::raft::EntryId;

/// A leader waits at least this long for its proposal, in nanoseconds.
const PATIENCE_NANOS: u64 = 500_000_000;

#[derive(Default)]
pub(super) struct Timers {
    origins: BTreeMap<EntryId, Origin>,
    /// For each node, its last own due command that it applied promptly.
    seen: BTreeMap<NodeId, EntryId>,
}

/// The first append of an entry.
struct Origin {
    leader: NodeId,
    nanos: u64,
    oldest_state: u64,
}

impl Timers {
    /// `node` has appended an entry that may be a due command.
    pub(super) fn appended(&mut self, nanos: u64, node: NodeId, id: EntryId) {
        let seen = self.seen.get(&node).filter(|seen| seen.leader_id == id.leader_id);
        let oldest_state = seen.map_or(0, |seen| seen.index);
        self.origins.entry(id).or_insert(Origin { leader: node, nanos, oldest_state });
    }

    /// `node` has applied a due command.
    pub(super) fn applied(&mut self, nanos: u64, node: NodeId, id: EntryId) {
        let origin = self.origins.get(&id);
        if origin.is_some_and(|it| it.leader == node && nanos - it.nanos < PATIENCE_NANOS) {
            self.seen.insert(node, id);
        }
    }

    /// The index of the oldest state that can explain the due command `id`.
    pub(super) fn oldest_state(&self, id: EntryId) -> u64 {
        self.origins.get(&id).map_or(0, |origin| origin.oldest_state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_prompt_command_of_the_same_leader_rules_out_earlier_states() {
        let oldest = |applied_at, applied_by, next_term| {
            let mut timers = Timers::default();
            let [one, next] =
                [(1, 5), (next_term, 9)].map(|it| EntryId::new_term_index(it.0, it.1));
            timers.appended(0, 1, one);
            timers.applied(applied_at, applied_by, one);
            timers.appended(applied_at, 1, next);
            timers.oldest_state(next)
        };
        assert_eq!(oldest(1, 1, 1), 5);
        assert_eq!([oldest(PATIENCE_NANOS, 1, 1), oldest(1, 2, 1), oldest(1, 1, 2)], [0; 3]);
    }
}

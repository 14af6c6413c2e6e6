//! The changes of the state when a version becomes active.

use yakt_base::machine::Timestamp;

use super::rules::{Rule, Rules};
use crate::state::{FullIsrTracker, ReplicaMarks, State, reread_minimums};

/// Puts the rules of `version` in force, and derives the values that earlier rules did not keep.
pub(crate) fn adopt_rules(state: &mut State, now: Timestamp, version: u32) {
    let before = state.replace_rules(Rules(version));
    if !before.has(Rule::FullIsrs) {
        state.partition_table().all_slots().for_each(|slot| FullIsrTracker(state).doubt(slot));
    }
    // Version 4 keeps all of the values below. Deriving them again would give an epoch to a
    // shadow that has no records yet.
    if before.has(Rule::ComparedLogs) {
        return;
    }
    reread_minimums(state, now, before);
    // A broker that has registered since the restore, but is still fenced, stays awaited.
    if !before.has(Rule::AwaitedBrokers) {
        state.await_brokers();
    }
    if state.rules().has(Rule::ComparedLogs) {
        ReplicaMarks(state).mark_replicas_of_marked_brokers();
    }
    state.doubt_users();
    state.begin_guarding_configs(now);
    // Brokers got the earlier records in this term at the latest.
    if state.kafka().is_some_and(|kafka| !kafka.epochs.are_kept()) {
        state.note_epoch(0);
    }
}

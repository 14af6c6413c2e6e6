//! The changes of the state when a version becomes active.

use yakt_base::machine::Timestamp;

use super::rules::{Rule, Rules};
use crate::state::State;

impl State {
    /// Puts the rules of `version` in force, and derives the values that earlier rules did not keep.
    pub(crate) fn adopt_rules(&mut self, now: Timestamp, version: u32) {
        let before = std::mem::replace(&mut self.rules, Rules(version));
        if !before.has(Rule::FullIsrs) {
            self.partitions.all_slots().for_each(|slot| self.doubt_full_isr(slot));
        }
        // Version 4 keeps all of the values below. Deriving them again would give an epoch to a
        // shadow that has no records yet.
        if before.has(Rule::ComparedLogs) {
            return;
        }
        self.reread_minimums(now, before);
        // A broker that has registered since the restore, but is still fenced, stays awaited.
        if !before.has(Rule::AwaitedBrokers) {
            self.await_brokers();
        }
        if self.rules.has(Rule::ComparedLogs) {
            self.mark_replicas_of_marked_brokers();
        }
        self.doubt_users();
        if self.guards_configs()
            && let Some(kafka) = &mut self.kafka
        {
            kafka.guarded_since.get_or_insert(now);
        }
        // Brokers got the earlier records in this term at the latest.
        if self.kafka().is_some_and(|kafka| !kafka.epochs.are_kept()) {
            self.note_epoch(0);
        }
    }
}

//! The log index at which each Raft term begins, like Kafka's leader epoch cache (KIP-101).
//!
//! A node uses this list to check that a snapshot includes the node's last applied entry. The
//! [`history`](super::history) is not enough, because it describes only commands. It omits
//! membership changes and the blank entry of a new leader.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Largest number of terms that a state remembers. They take about 8 KiB of a snapshot.
const TERMS_MAX: usize = 1_024;

/// The first entry of a term.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Start {
    term: u64,
    index: u64,
}

/// The latest terms of the applied entries, oldest first. Clones share the list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Terms(Arc<Vec<Start>>);

impl Terms {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records the next entry of the log.
    pub(super) fn note(&mut self, term: u64, index: u64) {
        if self.0.last().is_some_and(|last| last.term == term) {
            return;
        }
        let starts = Arc::make_mut(&mut self.0);
        starts.push(Start { term, index });
        if starts.len() > TERMS_MAX {
            starts.remove(0);
        }
    }

    /// The term of the applied entry at `index`. `None` if this term is forgotten.
    pub(super) fn at(&self, index: u64) -> Option<u64> {
        self.0.iter().rfind(|start| start.index <= index).map(|start| start.term)
    }

    /// Checks that the list is bounded, and that terms and indices increase.
    pub(super) fn check(&self) -> Result<(), String> {
        let increase = self.0.is_sorted_by(|a, b| a.term < b.term && a.index < b.index);
        if increase && self.0.len() <= TERMS_MAX {
            return Ok(());
        }
        Err(format!("{self:?} must have at most {TERMS_MAX} terms, in increasing order"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::Replicated;

    #[test]
    fn a_snapshot_knows_the_terms_of_entries_without_a_command() {
        let mut state = Replicated::<Vec<u64>>::default();
        for (index, term) in (0..).zip([1, 1, 3, 7, 7]) {
            state.note_entry(term, index);
        }
        let restored = Replicated::<Vec<u64>>::decode(&state.encode()).unwrap();
        for (index, term) in (0..).zip([1, 1, 3, 7, 7]) {
            assert!(restored.may_contain(term, index));
        }
        assert!(!restored.may_contain(2, 2), "the log has no entry of term 2");
        assert!(!restored.may_contain(1, 2), "term 1 ends at index 1");
        assert!(!restored.may_contain(7, 2), "term 7 begins at index 3");
    }

    #[test]
    fn the_oldest_term_is_forgotten_first() {
        let mut terms = Terms::default();
        for term in 0..=TERMS_MAX as u64 {
            terms.note(term, term * 10);
        }
        assert_eq!((terms.at(9), terms.at(10)), (None, Some(1)));
        terms.check().unwrap();
        terms.note(5, u64::MAX);
        terms.check().unwrap_err();
    }
}

//! Evidence that the cluster may have given wrong answers. It is part of the state from format 7 on.
//!
//! A member, the *witness*, reports evidence about itself. The cluster keeps it until an operator
//! dismisses it, also after the member's removal. Changes may be repeated in any order: dismissed
//! evidence keeps its entry, so a restarted witness cannot bring it back.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Replicated;

/// Largest number of entries. Dismissed ones make room for new ones.
const ENTRIES_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EvidenceKind {
    /// The witness has another history than the cluster. The index is its last committed one.
    Loss,
    /// The witness has led with a state that differs from a majority's at the index.
    DifferingLeader,
}

/// The report of one witness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    pub kind: EvidenceKind,
    pub node: u64,
    pub directory: Uuid,
    pub index: u64,
}

/// A command of the library.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EvidenceChange {
    Add(Evidence),
    Dismiss(Evidence),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Entry {
    evidence: Evidence,
    is_dismissed: bool,
}

/// All evidence, oldest first. Clones share it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct EvidenceList(Arc<Vec<Entry>>);

impl EvidenceList {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The evidence, whether or not it is dismissed.
    pub fn all(&self) -> impl Iterator<Item = Evidence> {
        self.0.iter().map(|entry| entry.evidence)
    }

    /// The evidence that no operator has dismissed.
    pub fn open(&self) -> impl Iterator<Item = Evidence> {
        self.0.iter().filter(|entry| !entry.is_dismissed).map(|entry| entry.evidence)
    }

    /// Whether `directory` has another history. A dismissal does not change that.
    pub fn refuses(&self, directory: Uuid) -> bool {
        self.all().any(|it| it.kind == EvidenceKind::Loss && it.directory == directory)
    }

    pub(super) fn apply(&mut self, change: EvidenceChange) {
        match change {
            EvidenceChange::Add(evidence) => self.add(evidence),
            EvidenceChange::Dismiss(evidence) => {
                for entry in Arc::make_mut(&mut self.0) {
                    entry.is_dismissed |= entry.evidence == evidence;
                }
            }
        }
    }

    fn add(&mut self, evidence: Evidence) {
        if self.refuses(evidence.directory) || self.all().any(|known| known == evidence) {
            return;
        }
        let entries = Arc::make_mut(&mut self.0);
        if entries.len() >= ENTRIES_MAX {
            let Some(oldest) = entries.iter().position(|entry| entry.is_dismissed) else { return };
            entries.remove(oldest);
        }
        entries.push(Entry { evidence, is_dismissed: false });
    }
}

impl<M> Replicated<M> {
    #[doc(hidden)]
    pub const fn evidence(&self) -> &EvidenceList {
        &self.evidence
    }

    /// The ids of the nodes that have shown a loss of committed entries, and that no operator has
    /// dismissed. They need not be members any more.
    #[doc(hidden)]
    pub fn loss_witnesses(&self) -> impl Iterator<Item = u64> {
        self.evidence.open().filter(|it| it.kind == EvidenceKind::Loss).map(|it| it.node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::command::Label;
    use crate::machine::{Proposal, Timestamp, Version};

    type State = Replicated<Vec<u64>>;

    fn loss(node: u64) -> Evidence {
        Evidence {
            kind: EvidenceKind::Loss,
            node,
            directory: Uuid::from_u128(node.into()),
            index: 9,
        }
    }

    /// Applies `label`, and returns the state that the next snapshot contains.
    fn after(mut state: State, label: Label) -> State {
        let command = Some(label.encode());
        state.apply(&Proposal { clock: Timestamp::ZERO, key: None, command }).unwrap();
        State::decode(&state.encode()).unwrap()
    }

    fn with_witness() -> State {
        let version = Version::new(Version::FORMAT_EVIDENCE, 1);
        let state = after(State::default(), Label::Activate { version, permanent_id: Uuid::max() });
        after(state, Label::Evidence(EvidenceChange::Add(loss(3))))
    }

    #[test]
    fn a_dismissed_witness_stays_refused_and_cannot_report_again() {
        let state = with_witness();
        assert_eq!(state.loss_witnesses().collect::<Vec<_>>(), [3]);
        let state = after(state, Label::Evidence(EvidenceChange::Dismiss(loss(3))));
        let again = Evidence { index: 10, ..loss(3) };
        let state = after(state, Label::Evidence(EvidenceChange::Add(again)));
        assert_eq!(state.loss_witnesses().count(), 0);
        assert!(state.evidence().refuses(loss(3).directory));
    }

    #[test]
    fn a_restore_ends_all_evidence() {
        let state = after(with_witness(), Label::Resume { permanent_id: Uuid::max() });
        assert!(state.evidence().is_empty());
    }

    #[test]
    fn only_dismissed_evidence_makes_room() {
        let (mut list, last) = (EvidenceList::default(), ENTRIES_MAX as u64);
        (0..=last).for_each(|node| list.apply(EvidenceChange::Add(loss(node))));
        assert!(!list.refuses(loss(last).directory));
        list.apply(EvidenceChange::Dismiss(loss(5)));
        list.apply(EvidenceChange::Add(loss(last)));
        assert!(list.refuses(loss(last).directory));
        assert_eq!(list.open().count(), ENTRIES_MAX);
    }
}

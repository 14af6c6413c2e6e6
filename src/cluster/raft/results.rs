//! The results that a node has had for the entries in its log. A later start must repeat them.
//!
//! A [`Note`] travels with the journal's next record, so it costs no sync. That record also has a
//! commit point that covers the note. So a start checks all notes before the node serves.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use yakt_base::machine::examination::StateFingerprint;
use yakt_base::machine::{EntryResult, Machine, Replicated};

use super::incompatible::Incompatible;

/// A fact about this node's machine, in its journal. Format 6.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Note {
    /// The entry with this index has had this effect.
    EntryResult(u64, EntryResult),
    /// The state after the entry with this index.
    State(u64, StateFingerprint),
    /// An operator accepts other results than all earlier notes have.
    Accept,
    /// This node differs from a majority at this index, or no longer does.
    Differs(Option<u64>),
}

/// The notes in a journal.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredResults {
    effects: VecDeque<(u64, EntryResult)>,
    /// Only the latest state is compared, because each one costs as much as a snapshot.
    state: Option<(u64, StateFingerprint)>,
    /// The last index that some program has applied, even if other results were accepted.
    pub(crate) applied: u64,
    pub(crate) differs: Option<u64>,
    /// The entries that skip another one, each with the index of that one.
    pub(crate) skips: BTreeMap<u64, u64>,
    pub(crate) compared: Compared,
}

/// The stored results that a replay has repeated.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Compared {
    pub(crate) effects: u64,
    /// The index of the state, and whether its lists also have the same order.
    pub(crate) state: Option<(u64, bool)>,
}

impl StoredResults {
    /// Adds `note`, unless it concerns an entry from `next` on, which the log lacks.
    pub(super) fn add(&mut self, note: Note, next: u64) {
        match note {
            Note::EntryResult(index, _) | Note::State(index, _) if index >= next => {}
            Note::EntryResult(index, effect) => self.effects.push_back((index, effect)),
            Note::State(index, _) if self.state.is_some_and(|(later, _)| later > index) => {}
            Note::State(index, state) => self.state = Some((index, state)),
            Note::Accept => (self.effects, self.state) = (VecDeque::new(), None),
            Note::Differs(index) => self.differs = index,
        }
        self.applied = self.applied.max(self.last());
    }

    /// Follows a truncation of the log.
    pub(super) fn truncate_from(&mut self, from: u64) {
        self.effects.truncate(self.effects.partition_point(|(index, _)| *index < from));
        self.state.take_if(|(index, _)| *index >= from);
        self.skips.split_off(&from);
        self.applied = self.applied.min(from.saturating_sub(1));
    }

    /// The results that a replay from the state at `index` must repeat.
    pub(crate) fn since(&self, index: u64) -> Self {
        let mut rest = self.clone();
        rest.effects.retain(|(at, _)| *at > index);
        rest.state.take_if(|(at, _)| *at < index);
        rest
    }

    /// The index of the last result that is still to be compared, or 0.
    pub(crate) fn last(&self) -> u64 {
        self.effects.back().map_or(0, |it| it.0).max(self.state.map_or(0, |it| it.0))
    }

    /// Compares `state`, which has just applied the entry `index`, with the stored results.
    pub(crate) fn compare<M: Machine>(
        &mut self,
        index: u64,
        state: &Replicated<M>,
    ) -> Result<(), Incompatible> {
        while let Some((at, stored)) = self.effects.pop_front_if(|(at, _)| *at <= index) {
            if at == index && stored != EntryResult::Incomparable {
                if stored != state.effect {
                    return Err(Incompatible::OtherResult { index, what: "output" });
                }
                self.compared.effects += 1;
            }
            if self.effects.is_empty() {
                self.effects.shrink_to_fit();
            }
        }
        if let Some((at, stored)) = self.state.take_if(|(at, _)| *at <= index)
            && at == index
        {
            let own = state.fingerprint().ok().filter(|own| own.values == stored.values);
            let own = own.ok_or(Incompatible::OtherResult { index, what: "state" })?;
            self.compared.state = Some((index, own == stored));
        }
        Ok(())
    }
}

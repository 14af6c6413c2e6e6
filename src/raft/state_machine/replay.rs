//! Rebuilds a state from a snapshot and the commands after it, in any released format.

use crate::codec::DecodeError;
use crate::machine::predecessor::{self, Predecessor};
use crate::machine::{Applied, Machine, Outcome, Proposal, Replicated, Versions};

/// The state in format 1, until the first command of a later format: see [`predecessor`].
#[derive(Default)]
pub(super) struct Former(Option<Box<dyn Predecessor>>);

impl Former {
    /// Applies `proposal` if it has format 1.
    pub(super) fn apply<M: Machine>(
        &mut self,
        proposal: &Proposal,
    ) -> Result<Option<Applied>, DecodeError> {
        if !proposal.command.as_deref().is_some_and(predecessor::owns) {
            return Ok(None);
        }
        let state = match &mut self.0 {
            Some(state) => state,
            empty => empty.insert(M::predecessor(None)?),
        };
        // The client of this command talked to a process that has ended, so no output is needed.
        Ok(Some(Applied { stamp: state.apply(proposal)?, outcome: Outcome::Ticked }))
    }

    /// The converted state, if the state still has format 1.
    pub(super) fn view<M: Machine>(&self) -> Result<Option<Replicated<M>>, DecodeError> {
        self.0.as_deref().map(Replicated::succeeding).transpose()
    }

    /// Like [`view`](Self::view), but ends format 1.
    pub(super) fn end<M: Machine>(&mut self) -> Result<Option<Replicated<M>>, DecodeError> {
        std::mem::take(self).view()
    }

    /// The snapshot, if the state still has format 1.
    pub(super) fn encode(&self) -> Option<Vec<u8>> {
        self.0.as_ref().map(|state| state.encode())
    }
}

/// A state that is being rebuilt.
pub(crate) struct Replay<M> {
    pub(super) state: Replicated<M>,
    pub(super) former: Former,
}

impl<M: Machine> Replay<M> {
    /// Begins with the first entry of a log.
    pub(crate) fn new() -> Self {
        Self { state: Replicated::before_log(), former: Former::default() }
    }

    /// Begins with `snapshot`, in a program that supports `supported`.
    pub(crate) fn of(snapshot: &[u8], supported: Versions) -> Result<Self, DecodeError> {
        if predecessor::owns(snapshot) {
            let former = M::predecessor(Some(snapshot))?;
            return Ok(Self {
                state: Replicated::succeeding(&*former)?,
                former: Former(Some(former)),
            });
        }
        crate::machine::Active::read(snapshot, supported)?;
        Ok(Self { state: Replicated::decode(snapshot)?, former: Former::default() })
    }

    /// Applies the entry with this term and index.
    pub(crate) fn apply(
        &mut self,
        (term, index): (u64, u64),
        proposal: Option<&Proposal>,
    ) -> Result<(), DecodeError> {
        if let Some(proposal) = proposal {
            if self.former.apply::<M>(proposal)?.is_some() {
                return Ok(());
            }
            if let Some(state) = self.former.end()? {
                self.state = state;
            }
        }
        self.state.note_entry(term, index);
        proposal.map_or(Ok(()), |proposal| self.state.apply(proposal).map(drop))
    }

    /// The state after the last applied entry.
    pub(crate) fn finish(mut self) -> Result<Replicated<M>, DecodeError> {
        Ok(self.former.end()?.unwrap_or(self.state))
    }
}

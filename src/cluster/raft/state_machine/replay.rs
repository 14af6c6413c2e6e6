//! Rebuilds a state from a snapshot and the commands after it, in any released format.

use yakt_base::caught::catch_bug;
use yakt_base::codec::{DecodeError, Encoded};
use yakt_base::machine::predecessor::{self, Predecessor};
use yakt_base::machine::{Applied, Machine, Outcome, Proposal, Replicated, Versions};

use crate::raft::incompatible::Incompatible;
use crate::raft::results::StoredResults;
use crate::raft::types::{LogEntry, TermIndex, proposal_of};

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
    /// The state after `snapshot` and the `entries` that follow it, up to the index `until`. Each
    /// result is compared with `stored`.
    pub(crate) fn run(
        snapshot: Option<&[u8]>,
        entries: &[LogEntry],
        until: u64,
        stored: &mut StoredResults,
    ) -> Result<Replicated<M>, Incompatible> {
        let of_snapshot = |error| Incompatible::of("the snapshot".to_owned(), error);
        let mut replay = match snapshot {
            Some(bytes) => {
                Self::of(Encoded::Whole(bytes), Versions::of::<M>()).map_err(of_snapshot)?
            }
            None => Self { state: Replicated::before_log(), former: Former::default() },
        };
        let skips =
            entries.iter().filter_map(|it| Some(proposal_of(it)?.skips()?..it.log_id.index));
        let skips: Vec<_> = skips.collect();
        for entry in entries.iter().take_while(|entry| entry.log_id.index <= until) {
            let (id, proposal) = (TermIndex::of(entry.log_id), proposal_of(entry));
            let is_skipped = skips.iter().any(|skip| skip.start == id.index);
            catch_bug(|| replay.apply((id.term, id.index), proposal, is_skipped))
                .map_err(|text| Incompatible::Panic { index: id.index, text })?
                .map_err(|error| Incompatible::of(format!("log entry {id}"), error))?;
            // A result between an entry and its skip may include that entry.
            if !skips.iter().any(|skip| skip.contains(&id.index)) {
                stored.compare(id.index, &replay.state)?;
            }
        }
        Ok(replay.former.end().map_err(of_snapshot)?.unwrap_or(replay.state))
    }

    /// Begins with `snapshot`, in a program that supports `supported`.
    pub(crate) fn of(snapshot: Encoded<'_>, supported: Versions) -> Result<Self, DecodeError> {
        if snapshot.format() == Some(predecessor::FORMAT) {
            let former = M::predecessor(Some(&snapshot.whole()))?;
            return Ok(Self {
                state: Replicated::succeeding(&*former)?,
                former: Former(Some(former)),
            });
        }
        yakt_base::machine::Active::read(snapshot, supported)?;
        Ok(Self { state: Replicated::decode_caught(snapshot)?, former: Former::default() })
    }

    /// Applies the entry with this term and index.
    fn apply(
        &mut self,
        (term, index): (u64, u64),
        proposal: Option<&Proposal>,
        is_skipped: bool,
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
        match proposal {
            Some(proposal) if is_skipped => self.state.skip(proposal),
            Some(proposal) => drop(self.state.apply(proposal)?),
            None => {}
        }
        Ok(())
    }
}

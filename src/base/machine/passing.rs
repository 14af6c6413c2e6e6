//! Entries that pass the machine by: a skipped entry, and all entries after a panic.
//!
//! The library's own part of the state still follows the log. So a node whose machine has panicked
//! knows the cluster time, the tokens and the active version, and can serve its operator.

use super::command::{Label, NoOutput};
use super::{IDEMPOTENCY_ENTRIES_MAX, Machine, Proposal, Replicated, Timestamp, Version};

impl<M: Machine> Replicated<M> {
    /// The library's part of this state. The machine is empty, and must never be read.
    #[doc(hidden)]
    #[must_use]
    pub fn without_machine(&self) -> Self {
        Self {
            last_stamp: self.last_stamp,
            history: self.history.clone(),
            terms: self.terms.clone(),
            tokens: self.tokens.clone(),
            evidence: self.evidence.clone(),
            active: self.active,
            index: self.index,
            ..Self::default()
        }
    }

    /// Applies `proposal` to the library's part alone. `before` is the stamp of the entry before it.
    /// An attempt that has panicked may have advanced the time already.
    #[doc(hidden)]
    pub fn pass(&mut self, proposal: &Proposal, before: Timestamp) {
        if self.last_stamp == before {
            self.advance(proposal.clock);
        }
        let command = proposal.command.as_deref().unwrap_or_default();
        let Some(label) = Label::of(command) else { return };
        self.active.insert(self.active()).note(label);
        self.note_evidence(label);
        if let Ok(Some(change)) = label.token_change(command) {
            self.tokens.apply(self.last_stamp, change);
        }
    }

    /// Takes the place of [`apply`](Self::apply) for an entry that an operator has skipped. An upgrade
    /// raises only the format. A retry with the entry's key is skipped, too.
    #[doc(hidden)]
    pub fn skip(&mut self, proposal: &Proposal) {
        let machine = self.active_version().machine;
        self.pass(proposal, self.last_stamp);
        let active = self.active.insert(self.active());
        active.version = Version::new(active.version.format, machine);
        if let Some(key) = proposal.key.as_ref().filter(|_| !self.is_retry(proposal)) {
            let key = &proposal.source().map_or_else(|| key.clone(), |source| source.own(key));
            let output = NoOutput::Skipped.encode();
            self.answered.remember(self.last_stamp, key, &output, IDEMPOTENCY_ENTRIES_MAX);
        }
    }
}

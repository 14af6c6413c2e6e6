//! A state without the credentials that the library keeps in it.

use super::Replicated;

impl<M> Replicated<M> {
    /// This state without tokens, idempotency keys and their outputs, and without what it knows of
    /// its nodes and their log. `redact` then changes the machine.
    #[doc(hidden)]
    #[must_use]
    pub fn without_credentials(mut self, redact: impl FnOnce(&mut M)) -> Self {
        (self.tokens, self.answered, self.evidence, self.terms) = Default::default();
        redact(&mut self.machine);
        self
    }
}

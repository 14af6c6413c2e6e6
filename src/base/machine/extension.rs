//! Commands that the type of a machine's commands cannot hold.

use super::{Applicant, Machine, Progress, Timestamp};

/// A command beside [`Machine::Command`], with a label of its own in the log.
///
/// Only the metadata has such commands. Another machine appends a variant to its enum.
/// [`Machine::read_extension`] decodes the command, and
/// `Node::propose_extension` proposes it.
#[doc(hidden)]
pub trait Extension<M: Machine>: Send + Sync {
    /// The version of the machine that introduced it, 2 or later.
    fn version(&self) -> u32;

    /// Applies it, under the rules of [`Machine::begin`].
    fn begin(&self, machine: &mut M, now: Timestamp) -> Progress<M>;

    /// See [`Machine::is_brief`]. All parts of a brief extension are applied without a pause.
    fn is_brief(&self, machine: &M) -> bool {
        let _ = machine;
        false
    }

    /// The owner of its idempotency key, if the rules of `machine` know owners.
    fn applicant(&self, machine: &M) -> Option<Applicant<'_>> {
        let _ = machine;
        None
    }

    /// See [`Machine::growth_bytes`].
    fn growth_bytes(&self, machine: &M) -> u64 {
        let _ = machine;
        0
    }
}

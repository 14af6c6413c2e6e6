//! Which program each node runs: the present one of the service, or its earlier one.

use yakt::node::RunError;
use yakt::raft::NodeId;

use super::Cluster;

/// Part of the message with which a leader refuses a program of format 4.
const UNSUPPORTED: &str = "but this program supports";

impl Cluster {
    /// Chooses the program for the next starts of node `id`.
    pub(crate) fn install(&self, id: NodeId, is_previous: bool) {
        let previous = &mut self.lock().previous;
        if is_previous {
            previous.insert(id)
        } else {
            previous.remove(&id)
        };
    }

    /// Whether node `id` has a process with the earlier program.
    pub(crate) fn runs_previous(&self, id: NodeId) -> bool {
        self.lock().processes.get(&id).is_some_and(|process| process.is_previous)
    }
}

/// Whether a program has stopped because it does not support the active version.
pub(super) fn is_outdated(result: &Result<(), RunError>) -> bool {
    match result {
        Err(RunError::Incompatible(yakt::raft::Incompatible::Version(_))) => true,
        Err(RunError::Refused(reason)) => reason.contains(UNSUPPORTED),
        _ => false,
    }
}

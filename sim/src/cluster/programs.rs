//! Which program each node runs: the present one of the service, or its earlier one.

use yakt::node::RunError;
use yakt::raft::NodeId;

use super::Cluster;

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
    matches!(result, Err(RunError::Incompatible(yakt::raft::Incompatible::Version(_))))
}

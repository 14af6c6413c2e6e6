//! Holds the changes that delete messages, while the metadata is known to lack acknowledged changes.
//!
//! The machine itself refuses them if the witness is a broker. It cannot see a witness among the nodes.

use yakt_base::machine::Replicated;
use yakt_cluster::env::Env;
use yakt_metadata::{Command, JobChange, Rejection, RejectionCode, State};

use super::Service;

/// Whether there is a witness of such a loss that no operator has dismissed.
pub(super) fn has_witness(state: &Replicated<State>) -> bool {
    state.witnesses().next().is_some() || state.loss_witnesses().next().is_some()
}

impl<E: Env> Service<E> {
    pub(super) fn check_not_held(&self, command: &Command) -> Result<(), Rejection> {
        let (code, what) = match command {
            Command::DeleteTopic(_) => (RejectionCode::PolicyViolation, "deletions"),
            Command::Job(JobChange::Start { .. }) => (RejectionCode::JobConflict, "jobs"),
            _ => return Ok(()),
        };
        let witness = self.node().image().and_then(|it| it.state.loss_witnesses().next());
        witness.map_or(Ok(()), |id| Err(Rejection::held(code, what, &format!("node {id}"))))
    }
}

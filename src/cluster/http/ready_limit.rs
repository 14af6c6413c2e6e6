//! The time that a check for readiness may take.

use std::time::Duration;

use yakt_base::machine::Machine;

use crate::env::Env;
use crate::node::Node;

/// Longest time that `/readyz` waits for the leader to confirm its leadership. It is shorter than
/// the usual timeout of a probe, 1 s. Heartbeats above 150 ms stretch it.
pub(super) const READY_LIMIT: Duration = Duration::from_millis(900);

/// [`READY_LIMIT`] for the heartbeats of `node`.
pub(super) fn ready_limit<E: Env, M: Machine>(node: &Node<E, M>) -> Duration {
    node.options().raft.stretch(READY_LIMIT)
}

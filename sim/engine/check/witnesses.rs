//! The cluster names a witness of a loss if, and only if, its history has forked.
//!
//! - No state names a witness while every committed entry and every vote is intact.
//! - A member that stops because of another history is named, if a leader serves meanwhile.
//! - A named witness does not serve on its directory again.

use std::collections::BTreeSet;

use yakt_cluster::node::NodeId;

use super::raft::HISTORY;

/// Judges the `named` witnesses in a state that `node` has applied.
pub(super) fn check_applied(
    node: NodeId,
    named: &[NodeId],
    has_forked: bool,
) -> Result<(), String> {
    if named.is_empty() || has_forked {
        return Ok(());
    }
    Err(format!(
        "witnesses: node {node} names {named:?}, but no directory has lost a majority's data"
    ))
}

/// Judges the witnesses that a steady leader has `named`, after their nodes were started again.
/// `stopped` have ended because of another history, and `ready` serve.
pub(crate) fn check_restarted(
    named: &[NodeId],
    stopped: &BTreeSet<NodeId>,
    ready: &BTreeSet<NodeId>,
) -> Result<(), String> {
    if let Some(node) = stopped.iter().find(|node| !named.contains(node)) {
        return Err(format!(
            "{HISTORY}: node {node} has another history, but the leader names no loss"
        ));
    }
    match ready.iter().find(|node| named.contains(node)) {
        Some(node) => Err(format!("{HISTORY}: node {node} is the witness of a loss, and serves")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_false_a_missing_and_a_serving_witness_are_caught() {
        assert_eq!((check_applied(1, &[], false), check_applied(1, &[3], true)), (Ok(()), Ok(())));
        assert!(check_applied(1, &[3], false).unwrap_err().starts_with("witnesses"));
        let (none, third) = (BTreeSet::new(), BTreeSet::from([3]));
        assert_eq!(check_restarted(&[3], &third, &none), Ok(()));
        assert!(check_restarted(&[], &third, &none).unwrap_err().contains("names no loss"));
        assert!(check_restarted(&[3], &none, &third).unwrap_err().contains("and serves"));
    }
}

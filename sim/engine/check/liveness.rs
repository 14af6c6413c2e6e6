//! After the last fault, the cluster recovers within a limit of virtual time. This is layer 4 in
//! [`check`](super).
//!
//! There is one exception: so many disks were lost that the remaining voters are not a majority. No
//! cluster could recover from this, so the run counts as unrecoverable.

use std::collections::BTreeSet;
use std::time::Duration;

use yakt_cluster::node::NodeId;
use yakt_cluster::raft::EntryId;

/// Longest time from the last fault until a healthy cluster has recovered. This time includes
/// elections, pauses before nodes reconnect, and the transfer of a snapshot.
pub const RECOVERY_LIMIT: Duration = Duration::from_secs(30);

/// The status of a running node, as its users see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct View {
    /// Its id.
    pub id: NodeId,
    /// Whether it knows a leader and has applied all committed entries.
    pub ready: bool,
    /// The leader that it knows.
    pub leader: Option<NodeId>,
    /// The voters in the last membership that it knows.
    pub voters: BTreeSet<NodeId>,
    /// The last entry that it has applied.
    pub applied: Option<EntryId>,
}

/// Returns `None` if `views` show a healthy cluster of exactly `members`, and otherwise the first
/// problem. With `idle`, all nodes must also have applied the same entries.
#[must_use]
pub(crate) fn disorder(views: &[View], members: &BTreeSet<NodeId>, idle: bool) -> Option<String> {
    let running: BTreeSet<NodeId> = views.iter().map(|view| view.id).collect();
    if let Some(missing) = members.difference(&running).next() {
        return Some(format!("node {missing} does not run"));
    }
    let mut views = views.iter().filter(|view| members.contains(&view.id));
    let first = views.next()?;
    for view in [first].into_iter().chain(views) {
        if !view.ready {
            return Some(format!("node {} is not ready", view.id));
        }
        if view.voters != *members {
            return Some(format!(
                "node {} knows the voters {:?}, not {members:?}",
                view.id, view.voters
            ));
        }
        if view.leader.is_none() || view.leader != first.leader {
            return Some(format!("nodes {} and {} do not know the same leader", first.id, view.id));
        }
        if idle && (view.applied.is_none() || view.applied != first.applied) {
            return Some(format!(
                "nodes {} and {} have not applied the same entries",
                first.id, view.id
            ));
        }
    }
    None
}

/// Whether too few `voters` remain for a majority after the nodes in `destroyed` lost their disks.
#[must_use]
pub(crate) fn is_unrecoverable(voters: &BTreeSet<NodeId>, destroyed: &BTreeSet<NodeId>) -> bool {
    let left = voters.difference(destroyed).count();
    !voters.is_empty() && 2 * left <= voters.len()
}

#[cfg(test)]
mod tests {
    use openraft::vote::RaftLeaderId;
    use yakt_cluster::raft::Leader;

    use super::*;

    fn view(id: NodeId) -> View {
        View { id, ready: true, leader: Some(1), voters: [1, 2, 3].into(), applied: None }
    }

    fn views() -> Vec<View> {
        vec![view(1), view(2), view(3)]
    }

    #[test]
    fn a_cluster_in_order_passes() {
        assert_eq!(disorder(&views(), &[1, 2, 3].into(), false), None);
    }

    #[test]
    fn every_kind_of_disorder_is_seen() {
        let members = [1, 2, 3].into();
        let broken = |change: fn(&mut View)| {
            let mut views = views();
            change(&mut views[2]);
            disorder(&views, &members, false)
        };
        assert!(broken(|view| view.ready = false).is_some());
        assert!(broken(|view| view.leader = Some(2)).is_some());
        assert!(broken(|view| view.leader = None).is_some());
        assert!(broken(|view| view.voters = [1, 2].into()).is_some());
        assert!(disorder(&views()[..2], &members, false).is_some());
        assert!(disorder(&[], &members, false).is_some());
        let leader_id = Leader { term: 1, voted_for: 1 }.to_committed();
        let at = |index| {
            let applied = Some(EntryId { leader_id, index });
            let [first, second, third] = [1, 2, 3].map(view);
            let idle = |view| View { applied: Some(EntryId { leader_id, index: 7 }), ..view };
            disorder(&[idle(first), idle(second), View { applied, ..third }], &members, true)
        };
        assert_eq!(at(7), None);
        assert!(at(6).is_some());
        // No node has applied anything.
        assert!(disorder(&views(), &members, true).is_some());
    }

    #[test]
    fn only_a_destroyed_majority_is_unrecoverable() {
        let voters = [1, 2, 3, 4, 5].into();
        assert!(!is_unrecoverable(&voters, &[1, 2].into()));
        assert!(is_unrecoverable(&voters, &[1, 2, 5].into()));
        assert!(is_unrecoverable(&[1, 2].into(), &[1].into()));
        assert!(!is_unrecoverable(&[1, 2].into(), &[7].into()));
    }
}

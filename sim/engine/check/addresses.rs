//! A committed membership contains only addresses that its members really had. This is layer 2 in
//! [`check`](super).
//!
//! After a leader has committed a wrong address, peers no longer reach the member. They reach
//! either no process at all, or a process that runs on a copy of the member's directory.

use std::collections::{BTreeMap, BTreeSet};

use openraft::Membership;
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::Peer;

use crate::check::exemptions::SOLE_VOTER;

/// The Raft addresses at which peers have reached each node.
#[derive(Clone, Debug, Default)]
pub(crate) struct AddressCheck(BTreeMap<NodeId, BTreeSet<String>>);

impl AddressCheck {
    /// Peers reach `node` at `addr` from now on. The node's former addresses stay allowed, because
    /// a membership that contains them may be committed late.
    pub(crate) fn is_at(&mut self, node: NodeId, addr: &str) {
        self.0.entry(node).or_default().insert(addr.to_owned());
    }

    /// Checks a membership that `node` applied. The check skips members that were never started. It
    /// also skips the only voter of a cluster, because no other voter confirms or uses that voter's
    /// address.
    ///
    /// # Errors
    ///
    /// The member and the address that it never had.
    pub(crate) fn applied(
        &self,
        node: NodeId,
        members: &Membership<NodeId, Peer>,
    ) -> Result<(), String> {
        let voters: Vec<_> = members.voter_ids().collect();
        for (member, peer) in members.nodes() {
            let known = self.0.get(member);
            if known.is_some_and(|addrs| !addrs.contains(&peer.raft))
                && !SOLE_VOTER.excuses(voters == [*member])
            {
                return Err(format!(
                    "addresses: node {node} applied a membership with node {member} at {}, \
                     but node {member} never had this address",
                    peer.raft
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    /// A membership with these voters and learners, at these addresses.
    fn members(voters: &[NodeId], addrs: &[(NodeId, &str)]) -> Membership<NodeId, Peer> {
        let peer = |raft: &str| Peer {
            raft: raft.to_owned(),
            http: "n1:5011".to_owned(),
            directory: Uuid::nil(),
        };
        let nodes: BTreeMap<_, _> = addrs.iter().map(|(id, addr)| (*id, peer(addr))).collect();
        Membership::new(vec![voters.iter().copied().collect()], nodes).expect("voters have nodes")
    }

    #[test]
    fn an_address_that_a_member_never_had_is_caught() {
        let mut check = AddressCheck::default();
        check.is_at(1, "n1:5010");
        check.is_at(1, "n1:6010");
        // Node 2 was never started here, so its address is not checked.
        for addr in ["n1:5010", "n1:6010"] {
            assert_eq!(check.applied(2, &members(&[1, 2], &[(1, addr), (2, "n2:5010")])), Ok(()));
        }
        let wrong = |voters: &[NodeId]| {
            check.applied(2, &members(voters, &[(1, "127.0.0.1:5010"), (2, "n2:5010")]))
        };
        for voters in [&[1, 2][..], &[2]] {
            let found = wrong(voters);
            assert!(found.is_err_and(|what| what.contains("node 1 at 127.0.0.1:5010")));
        }
        assert_eq!(wrong(&[1]), Ok(()), "the address of the only voter is not checked");
    }
}

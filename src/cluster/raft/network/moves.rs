//! Members that this node calls at a new address instead of the one in the membership.
//!
//! A member that moved asks the other nodes to call it at its new address (see `original` in
//! [`crate::node`]). If a node reaches the member there, it uses the new address until one of these
//! events:
//!
//! - The member's addresses in the membership change.
//! - The member answers at its recorded address.
//! - A call to the new address fails. The member may not have moved at all: a process on a copy of
//!   its directory may have answered at the new address, and then stopped. If the member has really
//!   moved, it asks again.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::raft::types::{NodeId, Peer};

/// The members that answered at a new address. Clones share the records.
#[derive(Clone, Debug, Default)]
pub struct Moves(Arc<Mutex<BTreeMap<NodeId, Move>>>);

#[derive(Debug)]
struct Move {
    /// The addresses in the membership when the member answered.
    recorded: Peer,
    actual: Peer,
}

impl Moves {
    /// Records that `node` answered at `actual`. `recorded` are its addresses in the membership.
    pub(super) fn note(&self, node: NodeId, recorded: &Peer, actual: &Peer) {
        let mut moves = self.0.lock();
        if recorded == actual {
            moves.remove(&node);
        } else {
            moves.insert(node, Move { recorded: recorded.clone(), actual: actual.clone() });
        }
    }

    /// Forgets the move of `node` to the Raft address `addr`, because a call there failed.
    pub(super) fn failed(&self, node: NodeId, addr: &str) {
        let mut moves = self.0.lock();
        if moves.get(&node).is_some_and(|seen| seen.actual.raft == addr) {
            moves.remove(&node);
        }
    }

    /// The addresses at which this node calls `node`. `recorded` are the addresses in the
    /// membership.
    pub(super) fn actual(&self, node: NodeId, recorded: &Peer) -> Peer {
        let moves = self.0.lock();
        let seen = moves.get(&node).filter(|seen| seen.recorded == *recorded);
        seen.map_or(recorded, |seen| &seen.actual).clone()
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_member_is_called_at_its_new_address_until_a_call_fails() {
        let at = |addr: &str| Peer {
            raft: addr.to_owned(),
            http: "http".to_owned(),
            directory: Uuid::from_u128(1),
        };
        let (old, new) = (at("old:1"), at("new:1"));
        let moves = Moves::default();
        assert_eq!(moves.actual(5, &old), old);
        moves.note(5, &old, &new);
        assert_eq!(moves.actual(5, &old), new);
        assert_eq!(moves.actual(4, &old), old, "another member");
        assert_eq!(moves.actual(5, &at("third:1")), at("third:1"), "the membership changed");
        moves.failed(5, "old:1");
        assert_eq!(moves.actual(5, &old), new, "a failed call to another address must not count");
        moves.failed(5, "new:1");
        assert_eq!(moves.actual(5, &old), old);
        moves.note(5, &old, &new);
        moves.note(5, &old, &old);
        assert_eq!(moves.actual(5, &old), old, "the member answered at its recorded address");
    }
}

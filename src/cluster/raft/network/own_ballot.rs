//! Keeps a node from taking over a candidacy or a leadership that it has forgotten.
//!
//! A peer may answer with a ballot for this node in a term that this node has never reached. This
//! happens if the node runs on an older copy of its directory, or has the id of a removed member.
//! openraft would adopt that ballot as its own. A leader would then stay in office, or lead the
//! later term a second time with another log.
//!
//! So openraft gets a ballot for the answering peer instead, and follows in that term. This elects
//! nobody, because the peer has already voted in that term, and can no longer win it.
//! A node learns of such a term only from a peer that has seen it.

use crate::raft::types::{Ballot, NodeId, Term};

/// The caller of a peer, at the time of the call.
#[derive(Clone, Copy)]
pub(super) struct Caller {
    pub(super) node: NodeId,
    pub(super) term: Term,
}

impl Caller {
    pub(super) const fn of(sent: Ballot) -> Self {
        Self { node: sent.leader_id.voted_for, term: sent.leader_id.term }
    }

    /// Whether `answered` names the caller in a later term.
    pub(super) const fn has_forgotten(self, answered: Ballot) -> bool {
        answered.leader_id.voted_for == self.node && answered.leader_id.term > self.term
    }

    /// Replaces the ballot that `peer` has answered, if the caller has forgotten it.
    pub(super) fn disown(self, answered: &mut Ballot, peer: NodeId) {
        if self.has_forgotten(*answered) {
            *answered = Ballot::new(answered.leader_id.term, peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_ballot_for_the_caller_is_replaced() {
        let seen = |mut answered| {
            Caller::of(Ballot::new(9, 1)).disown(&mut answered, 4);
            answered
        };
        for ballot in [Ballot::new, Ballot::new_committed] {
            assert_eq!(seen(ballot(10, 1)), Ballot::new(10, 4));
            for kept in [ballot(8, 1), ballot(9, 1), ballot(10, 2)] {
                assert_eq!(seen(kept), kept);
            }
        }
    }
}

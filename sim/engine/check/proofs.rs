//! A leader's proof that it leads (Raft's dissertation §6.4).
//!
//! A wrong proof gives a stale read only if another leader commits a write at that moment. So this
//! checker judges every proof by the messages:
//!
//! - A majority of the voters has confirmed a request that was sent after the proof began.
//! - A node confirms no leader of an earlier term than its own.
//! - The index of the proof covers every entry that was committed before it began.

use std::collections::{BTreeMap, BTreeSet};

use yakt_cluster::node::NodeId;
use yakt_cluster::raft::observe::{Message, Step};

use super::{Seen, nanos};

/// The kind of the request for a confirmation.
const REQUEST: &str = "confirm-leader";

/// Number of unanswered requests of a node from which the old ones are forgotten.
const PENDING_MAX: usize = 4_096;

type Checked = Result<(), String>;

/// The requests of one node. Times are in nanoseconds.
#[derive(Debug, Default)]
pub(super) struct Confirmations {
    /// By message: when it was sent, and whether the peer had a later term by then.
    pending: BTreeMap<u64, (u64, bool)>,
    /// By peer: when the latest request was sent that it has confirmed.
    confirmed: BTreeMap<NodeId, u64>,
}

/// Whether `answer` confirms a leader.
pub(super) fn confirms(answer: Message<'_>) -> bool {
    answer.kind == REQUEST && answer.what.to_string().contains("confirmed: true")
}

impl Confirmations {
    fn sent(&mut self, now: u64, number: u64, is_outdated: bool) {
        if self.pending.len() >= PENDING_MAX {
            // A finished proof drops its other requests.
            let mut times: Vec<_> = self.pending.values().map(|(sent, _)| *sent).collect();
            let median = *times.select_nth_unstable(PENDING_MAX / 2).1;
            self.pending.retain(|_, (sent, _)| *sent >= median);
        }
        self.pending.insert(number, (now, is_outdated));
    }

    fn heard(&mut self, answer: Message<'_>) -> Checked {
        match self.pending.remove(&answer.number).filter(|_| confirms(answer)) {
            Some((_, true)) => {
                Err(format!("node {} confirms it despite a later term", answer.peer))
            }
            Some((sent, false)) => {
                let latest = self.confirmed.entry(answer.peer).or_default();
                *latest = sent.max(*latest);
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// `leader` needs a majority of all sets in one of `memberships`.
    fn suffice(&self, leader: NodeId, begun: u64, memberships: &[&[BTreeSet<NodeId>]]) -> Checked {
        let fresh = self.confirmed.iter().filter(|(_, sent)| **sent >= begun);
        let agreed: BTreeSet<_> = fresh.map(|(peer, _)| *peer).chain([leader]).collect();
        let is_majority = |set: &BTreeSet<_>| 2 * set.intersection(&agreed).count() > set.len();
        if memberships.iter().any(|sets| sets.iter().all(is_majority)) {
            return Ok(());
        }
        Err(format!("only {agreed:?} have confirmed it, and the voters are {memberships:?}"))
    }
}

impl Seen {
    pub(super) fn judge_proofs(&mut self, node: NodeId, step: Step<'_>) -> Checked {
        let own = self.confirmations.entry(node).or_default();
        let judged = match step {
            Step::Sent(message) if message.kind == REQUEST => {
                let term = |id| self.raft.vote_of(id).map(|vote| vote.leader_id.term);
                own.sent(nanos(), message.number, term(message.peer) > term(node));
                Ok(())
            }
            Step::Heard(message) if message.kind == REQUEST => own.heard(message),
            Step::Proved { took, index } => {
                let begun = nanos().saturating_sub(took.as_nanos().try_into().unwrap_or(u64::MAX));
                let committed = self.facts.committed_until(begun.saturating_sub(1));
                if index < committed {
                    Err(format!("it ends at {index}, but entry {committed} was committed before"))
                } else {
                    own.suffice(node, begun, &self.members.voters_since(begun, index))
                }
            }
            _ => Ok(()),
        };
        judged.map_err(|what| format!("proof of leadership: of node {node}: {what}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(own: &mut Confirmations, peer: NodeId, confirmed: bool) -> Checked {
        let what = &format!("LeaderConfirmed {{ confirmed: {confirmed} }}");
        own.heard(Message { number: peer, peer, kind: REQUEST, what })
    }

    #[test]
    fn only_fresh_confirmations_of_voters_count() {
        let proves = |peer, sent, confirmed, sets: &[BTreeSet<NodeId>]| {
            let mut own = Confirmations::default();
            own.sent(sent, peer, false);
            answer(&mut own, peer, confirmed).and(own.suffice(1, 10, &[sets])).is_ok()
        };
        let joint: [BTreeSet<NodeId>; 2] = [[1, 2, 3].into(), [1, 2, 3, 4].into()];
        assert!(proves(2, 10, true, &joint[..1]));
        assert!(!proves(4, 10, true, &joint[..1]), "a non-voter");
        assert!(!proves(2, 9, true, &joint[..1]), "an earlier request");
        assert!(!proves(2, 10, false, &joint[..1]), "a refusal");
        assert!(!proves(2, 10, true, &joint), "one half of a joint membership");
    }

    #[test]
    fn a_node_with_a_later_term_must_refuse() {
        for confirmed in [false, true] {
            let mut own = Confirmations::default();
            own.sent(0, 2, true);
            assert_eq!(answer(&mut own, 2, confirmed).is_err(), confirmed);
        }
    }
}

//! The last elections, as one node saw them.

use std::collections::VecDeque;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use yakt_base::machine::{Machine, Timestamp};

use super::Node;
use crate::env::Env;
use crate::raft::{NodeId, Term};

/// Number of terms that a node remembers.
const KEPT_MAX: usize = 64;

/// One term, as a node saw it since its start. Times are those of the node's own clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "http", schema(examples(json!({
    "term": 7, "votedFor": 2, "leader": 2, "began": 1_766_016_000.25, "ended": 1_766_016_000.27
}))))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct SeenElection {
    /// The term.
    #[cfg_attr(feature = "http", schema(value_type = u64))]
    pub term: Term,
    /// The candidate that the node voted for. `null` if it only learned the result.
    #[cfg_attr(feature = "http", schema(required = true, value_type = Option<u64>))]
    pub voted_for: Option<NodeId>,
    /// The winner, if the node heard of one.
    #[cfg_attr(feature = "http", schema(required = true, value_type = Option<u64>))]
    pub leader: Option<NodeId>,
    /// The time at which the node entered the term.
    pub began: Timestamp,
    /// The time at which it heard of the winner.
    #[cfg_attr(feature = "http", schema(required = true))]
    pub ended: Option<Timestamp>,
}

#[derive(Debug, Default)]
pub(super) struct Elections(Mutex<VecDeque<SeenElection>>);

impl Elections {
    /// The terms after `term`, the oldest first.
    pub(super) fn since(&self, term: Term) -> Vec<SeenElection> {
        self.0.lock().iter().filter(|seen| seen.term > term).copied().collect()
    }

    /// Notes that the node's vote in `term` is for `node`, which `has_won` or is a candidate.
    pub(super) fn note(&self, term: Term, node: NodeId, has_won: bool, now: Timestamp) {
        let mut seen = self.0.lock();
        if term > seen.back().map_or(0, |last| last.term) {
            if seen.len() == KEPT_MAX {
                seen.pop_front();
            }
            seen.push_back(SeenElection {
                term,
                voted_for: None,
                leader: None,
                began: now,
                ended: None,
            });
        }
        match seen.back_mut().filter(|last| last.leader.is_none()) {
            Some(last) if has_won => (last.leader, last.ended) = (Some(node), Some(now)),
            Some(last) => last.voted_for = Some(node),
            None => {}
        }
    }
}

impl<E: Env, M: Machine> Node<E, M> {
    /// The last terms that this process has seen, the oldest first.
    pub(crate) fn elections(&self) -> Vec<SeenElection> {
        self.parts.setup.elections.since(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vote_is_kept_beside_the_winner() {
        let (elections, at) = (Elections::default(), Timestamp::from_micros);
        elections.note(0, 0, false, at(1));
        elections.note(1, 2, false, at(2));
        elections.note(1, 3, true, at(3));
        elections.note(1, 3, true, at(4));
        let seen = SeenElection {
            term: 1,
            voted_for: Some(2),
            leader: Some(3),
            began: at(2),
            ended: Some(at(3)),
        };
        assert_eq!(*elections.0.lock(), [seen]);
        (2..100).for_each(|term| elections.note(term, 1, true, at(5)));
        assert_eq!(elections.0.lock().len(), KEPT_MAX);
    }
}

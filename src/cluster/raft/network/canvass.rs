//! A candidate's requests for votes, sent before openraft asks for them.
//!
//! openraft gives up an election after at most the longest election timeout, but a voter answers
//! only after its sync. So the candidate sends the requests itself, and waits for the result (see
//! `election`). openraft's own calls then find their answers here.
//!
//! openraft still counts the votes. It receives only the answer of the same voter to the same
//! ballot and log, so a mistake in this file can only cost time.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{BoxFuture, Shared};
use openraft::raft::{VoteRequest, VoteResponse};
use uuid::Uuid;

use crate::env::Env;
use crate::raft::types::{Ballot, EntryId, NodeId, Term, TypeConfig};

/// Yields a voter's answer, or the reason why there is none.
type Answer<E> = Shared<BoxFuture<'static, Result<VoteResponse<TypeConfig<E>>, String>>>;

/// The progress of this node's latest candidacy.
pub(super) enum Canvass<E: Env> {
    None,
    /// These voters have answered the pre-vote for this term.
    PreVote(Term, BTreeSet<NodeId>),
    /// The leader has asked this node to stand in this term.
    Transfer(Term),
    /// The request with this ballot and this last entry was sent to these data directories.
    Sent((Ballot, Option<EntryId>), BTreeMap<Uuid, Answer<E>>),
}

impl<E: Env> Canvass<E> {
    /// Records whether `voter` has answered the last pre-vote for `term`.
    pub(super) fn note_pre_vote(&mut self, term: Term, voter: NodeId, has_answered: bool) {
        match self {
            Self::PreVote(of, alive) if *of == term && has_answered => _ = alive.insert(voter),
            Self::PreVote(of, alive) if *of == term => _ = alive.remove(&voter),
            // A late answer must not replace a later stage.
            _ if has_answered => {}
            _ => *self = Self::PreVote(term, BTreeSet::new()),
        }
    }

    /// The answer to `request`, if it was already sent to the voter with this `directory`.
    pub(super) fn take(
        &mut self,
        request: &VoteRequest<TypeConfig<E>>,
        directory: Uuid,
    ) -> Option<Answer<E>> {
        match self {
            Self::Sent(sent, answers) if *sent == (request.vote, request.last_log_id) => {
                answers.remove(&directory)
            }
            _ => None,
        }
    }
}

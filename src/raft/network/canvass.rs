//! A candidate's requests for votes, sent before openraft asks for them.
//!
//! openraft gives up a request for a vote after the shortest election timeout, but a voter answers
//! only after its sync. So the candidate sends the requests itself, and waits for the result (see
//! [`election`](crate::raft::election)). openraft's own calls then find their answers here.
//!
//! openraft still counts the votes. It receives only the answer of the same voter to the same
//! ballot and log, so a mistake in this file can only cost time.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{BoxFuture, Shared};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use openraft::raft::{VoteRequest, VoteResponse};
use uuid::Uuid;

use super::message::{Request, Response};
use super::peers::Network;
use crate::env::{Env, rt};
use crate::raft::config::VOTE_DEADLINE;
use crate::raft::types::{Ballot, EntryId, Membership, NodeId, Term, TypeConfig};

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

impl<E: Env> Network<E> {
    /// Records that the leader has asked this node to stand in `term`.
    pub(crate) fn note_transfer(&self, term: Term) {
        *self.canvass.lock() = Canvass::Transfer(term);
    }

    /// Asks the voters of `members` for their votes, if this node stands with the stored ballot
    /// `vote`. Returns when the election is decided, or after [`VOTE_DEADLINE`].
    ///
    /// It does not wait for a voter that missed the pre-vote. Otherwise the dead leader would delay
    /// the next election after each split vote.
    pub(crate) async fn canvass(&self, vote: Ballot, last: Option<EntryId>, members: &Membership) {
        let members = members.membership();
        let stands = |term| {
            !vote.committed && (term, self.id) == (vote.leader_id.term, vote.leader_id.voted_for)
        };
        let prepared = std::mem::replace(&mut *self.canvass.lock(), Canvass::None);
        let (mut hoped, leadership_transfer) = match prepared {
            Canvass::PreVote(term, alive) if stands(term) => (alive, false),
            Canvass::Transfer(term) if stands(term) => (members.voter_ids().collect(), true),
            _ => return,
        };
        let (mut answers, mut pending) = (BTreeMap::new(), FuturesUnordered::new());
        for voter in members.voter_ids().filter(|voter| *voter != self.id) {
            let Some(peer) = members.get_node(&voter) else { continue };
            let channel = self.control(voter, peer);
            let request = VoteRequest { vote, last_log_id: last, leadership_transfer };
            let limit = channel.stretch(VOTE_DEADLINE);
            let call = async move {
                match channel.call(Request::Vote(request), limit).await {
                    Ok(Response::Vote(response)) => Ok(response),
                    Ok(other) => Err(other.to_string()),
                    Err(error) => Err(error.to_string()),
                }
            };
            let answer = call.boxed().shared();
            answers.insert(peer.directory, answer.clone());
            pending.push(answer.map(move |it| (voter, it.is_ok_and(|it| it.vote_granted))));
        }
        *self.canvass.lock() = Canvass::Sent((vote, last), answers);

        let is_majority = |voters: &BTreeSet<NodeId>| {
            let mut configs = members.get_joint_config().iter();
            configs.all(|config| 2 * config.intersection(voters).count() > config.len())
        };
        let mut granted = BTreeSet::from([self.id]);
        hoped.insert(self.id);
        let decided = async {
            while !is_majority(&granted) && is_majority(&(&hoped | &granted)) {
                match pending.next().await {
                    Some((voter, true)) => granted.insert(voter),
                    Some((voter, false)) => hoped.remove(&voter),
                    None => return,
                };
            }
        };
        rt::timeout::<E, _>(VOTE_DEADLINE, decided).await;
    }
}

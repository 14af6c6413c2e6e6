//! The form in which openraft's types are stored and sent.
//!
//! openraft may change its types in any release, but YAKt's bytes must stay. So each type is
//! converted to a form of plain values, which this file defines. A field of such a type has the
//! attribute `#[serde(with = "wire")]`. `tests/formats` pins the resulting bytes.

use std::collections::{BTreeMap, BTreeSet};

use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, StreamAppendError, TransferLeaderError,
    TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use yakt_base::codec;

use super::types::{
    Ballot, EntryId, LogEntry, Members, Membership, NodeId, Payload, Peer, SharedProposal,
    SnapshotMeta, Term, TypeConfig,
};
use crate::env::Env;

/// A type that is encoded as another one.
pub trait Wire: Sized {
    type Form: Serialize + DeserializeOwned;

    fn to_form(&self) -> Self::Form;

    /// The error is the rule of the type that `form` breaks.
    fn of_form(form: Self::Form) -> Result<Self, String>;
}

/// A value that serde encodes in its [`Wire`] form.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Wired<T: Wire>(#[serde(with = "self")] pub T);

/// Encodes `value`, prefixed with the format version.
pub fn encode(value: &impl Wire) -> Vec<u8> {
    codec::encode_versioned(&value.to_form())
}

pub(crate) fn serialize<S: Serializer>(value: &impl Wire, to: S) -> Result<S::Ok, S::Error> {
    value.to_form().serialize(to)
}

pub(crate) fn deserialize<'de, T: Wire, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    T::of_form(T::Form::deserialize(from)?).map_err(serde::de::Error::custom)
}

type IdForm = (Term, u64);

/// A term, a candidate, and whether a majority voted for the candidate. There always is a candidate.
type BallotForm = (Term, Option<NodeId>, bool);

/// The sets of voters, and all members.
type MembersForm = (Vec<BTreeSet<NodeId>>, BTreeMap<NodeId, Peer>);

impl Wire for EntryId {
    type Form = IdForm;

    fn to_form(&self) -> IdForm {
        (self.leader_id.term, self.index)
    }

    fn of_form((term, index): IdForm) -> Result<Self, String> {
        Ok(Self::new_term_index(term, index))
    }
}

impl Wire for Ballot {
    type Form = BallotForm;

    fn to_form(&self) -> BallotForm {
        (self.leader_id.term, Some(self.leader_id.voted_for), self.committed)
    }

    fn of_form((term, node, committed): BallotForm) -> Result<Self, String> {
        let node = node.ok_or("a ballot has no candidate")?;
        Ok(if committed { Self::new_committed(term, node) } else { Self::new(term, node) })
    }
}

impl Wire for Members {
    type Form = MembersForm;

    fn to_form(&self) -> MembersForm {
        let members = self.nodes().map(|(id, peer)| (*id, peer.clone()));
        (self.get_joint_config().clone(), members.collect())
    }

    fn of_form((voters, members): MembersForm) -> Result<Self, String> {
        if voters.iter().any(BTreeSet::is_empty) {
            return Err("a set of voters is empty".to_owned());
        }
        Self::new(voters, members).map_err(|error| error.to_string())
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub enum PayloadForm {
    /// The first entry of a leader.
    Blank,
    /// A command or a tick.
    Normal(SharedProposal),
    Membership(MembersForm),
}

impl Wire for Payload {
    type Form = PayloadForm;

    fn to_form(&self) -> PayloadForm {
        match self {
            Self::Blank => PayloadForm::Blank,
            Self::Normal(proposal) => PayloadForm::Normal(proposal.clone()),
            Self::Membership(members) => PayloadForm::Membership(members.to_form()),
        }
    }

    fn of_form(form: PayloadForm) -> Result<Self, String> {
        Ok(match form {
            PayloadForm::Blank => Self::Blank,
            PayloadForm::Normal(proposal) => Self::Normal(proposal),
            PayloadForm::Membership(members) => Self::Membership(Wire::of_form(members)?),
        })
    }
}

impl Wire for LogEntry {
    type Form = (IdForm, PayloadForm);

    fn to_form(&self) -> Self::Form {
        (self.log_id.to_form(), self.payload.to_form())
    }

    fn of_form((id, payload): Self::Form) -> Result<Self, String> {
        Ok(Self { log_id: Wire::of_form(id)?, payload: Wire::of_form(payload)? })
    }
}

impl Wire for SnapshotMeta {
    /// The last entry, the entry with the last membership, that membership, and an unused name.
    type Form = (Option<IdForm>, Option<IdForm>, MembersForm, String);

    fn to_form(&self) -> Self::Form {
        let members = &self.last_membership;
        (
            self.last_log_id.to_form(),
            members.log_id().to_form(),
            members.membership().to_form(),
            String::new(),
        )
    }

    fn of_form((last, id, members, _): Self::Form) -> Result<Self, String> {
        let last_membership = Membership::new(Wire::of_form(id)?, Wire::of_form(members)?);
        Ok(Self { last_log_id: Wire::of_form(last)?, last_membership })
    }
}

impl<E: Env> Wire for AppendEntriesRequest<TypeConfig<E>> {
    /// The leader's ballot, the entry before the first one, the entries, and the commit point.
    type Form = (BallotForm, Option<IdForm>, Vec<(IdForm, PayloadForm)>, Option<IdForm>);

    fn to_form(&self) -> Self::Form {
        let entries = self.entries.iter().map(Wire::to_form).collect();
        (self.vote.to_form(), self.prev_log_id.to_form(), entries, self.leader_commit.to_form())
    }

    fn of_form((vote, previous, entries, committed): Self::Form) -> Result<Self, String> {
        Ok(Self {
            vote: Wire::of_form(vote)?,
            prev_log_id: Wire::of_form(previous)?,
            entries: entries.into_iter().map(Wire::of_form).collect::<Result<_, _>>()?,
            leader_commit: Wire::of_form(committed)?,
        })
    }
}

/// The form of a refused append.
#[derive(Debug, Serialize, Deserialize)]
pub enum AppendRefusal {
    /// The log lacks this entry.
    Conflict(IdForm),
    /// The node knows this later ballot.
    HigherVote(BallotForm),
}

impl<E: Env> Wire for StreamAppendError<TypeConfig<E>> {
    type Form = AppendRefusal;

    fn to_form(&self) -> AppendRefusal {
        match self {
            Self::Conflict(id) => AppendRefusal::Conflict(id.to_form()),
            Self::HigherVote(vote) => AppendRefusal::HigherVote(vote.to_form()),
        }
    }

    fn of_form(form: AppendRefusal) -> Result<Self, String> {
        match form {
            AppendRefusal::Conflict(id) => Wire::of_form(id).map(Self::Conflict),
            AppendRefusal::HigherVote(vote) => Wire::of_form(vote).map(Self::HigherVote),
        }
    }
}

impl<E: Env> Wire for VoteRequest<TypeConfig<E>> {
    /// The candidate's ballot, its last entry, and whether a leader told it to stand for election.
    type Form = (BallotForm, Option<IdForm>, bool);

    fn to_form(&self) -> Self::Form {
        (self.vote.to_form(), self.last_log_id.to_form(), self.leadership_transfer_from.is_some())
    }

    fn of_form((vote, last, is_handover): Self::Form) -> Result<Self, String> {
        Ok(vote_request(Wire::of_form(vote)?, Wire::of_form(last)?, is_handover))
    }
}

/// A request for a vote, with no more information than its form has.
///
/// For a handover, openraft wants the ballot of the leader that hands over. Until the voter has
/// [supplied](name_former_leader) it, the candidate's ballot stands there. It ends no lease, because
/// it is not a leader's.
pub(super) fn vote_request<E: Env>(
    vote: Ballot,
    last_log_id: Option<EntryId>,
    is_handover: bool,
) -> VoteRequest<TypeConfig<E>> {
    VoteRequest { vote, last_log_id, leadership_transfer_from: is_handover.then_some(vote) }
}

/// Completes a received `request` at a voter with the ballot `own`.
///
/// A candidate of term 8 got its handover from the leader of term 7, and a term has one leader. So
/// a voter that follows a leader of term 7 knows who hands over, and votes within that lease.
pub(super) fn name_former_leader<E: Env>(
    request: &mut VoteRequest<TypeConfig<E>>,
    own: Option<Ballot>,
) {
    let term = request.vote.leader_id.term.checked_sub(1);
    let former = own.filter(|own| own.committed && Some(own.leader_id.term) == term);
    request.leadership_transfer_from = request.leadership_transfer_from.and(former);
}

impl<E: Env> Wire for VoteResponse<TypeConfig<E>> {
    /// The voter's ballot, whether it grants the request, and its last entry.
    type Form = (BallotForm, bool, Option<IdForm>);

    fn to_form(&self) -> Self::Form {
        (self.vote.to_form(), self.vote_granted, self.last_log_id.to_form())
    }

    fn of_form((vote, granted, last): Self::Form) -> Result<Self, String> {
        Ok(Self::new(Ballot::of_form(vote)?, Wire::of_form(last)?, granted))
    }
}

impl<E: Env> Wire for TransferLeaderRequest<TypeConfig<E>> {
    /// The leader's ballot, the next leader, and the leader's last entry.
    type Form = (BallotForm, NodeId, Option<IdForm>);

    fn to_form(&self) -> Self::Form {
        (self.from_leader().to_form(), *self.to_node_id(), self.last_log_id().map(Wire::to_form))
    }

    fn of_form((leader, to, last): Self::Form) -> Result<Self, String> {
        Ok(Self::new(Wire::of_form(leader)?, to, Wire::of_form(last)?))
    }
}

/// The form of a refused transfer of leadership. Each variant has the expected value, and then the
/// actual one.
#[derive(Debug, Serialize, Deserialize)]
pub enum TransferRefusal {
    /// The node has another ballot.
    VoteChanged(BallotForm, BallotForm),
    /// The node's disk lacks entries.
    LogNotFlushed(Option<IdForm>, Option<IdForm>),
}

impl<E: Env> Wire for TransferLeaderError<TypeConfig<E>> {
    type Form = TransferRefusal;

    fn to_form(&self) -> TransferRefusal {
        match self {
            Self::VoteChanged { expected, actual } => {
                TransferRefusal::VoteChanged(expected.to_form(), actual.to_form())
            }
            Self::LogNotFlushed { expected, actual } => {
                TransferRefusal::LogNotFlushed(expected.to_form(), actual.to_form())
            }
        }
    }

    fn of_form(form: TransferRefusal) -> Result<Self, String> {
        Ok(match form {
            TransferRefusal::VoteChanged(expected, actual) => Self::VoteChanged {
                expected: Wire::of_form(expected)?,
                actual: Wire::of_form(actual)?,
            },
            TransferRefusal::LogNotFlushed(expected, actual) => Self::LogNotFlushed {
                expected: Wire::of_form(expected)?,
                actual: Wire::of_form(actual)?,
            },
        })
    }
}

impl<E: Env> Wire for SnapshotResponse<TypeConfig<E>> {
    type Form = BallotForm;

    fn to_form(&self) -> BallotForm {
        self.vote.to_form()
    }

    fn of_form(vote: BallotForm) -> Result<Self, String> {
        Wire::of_form(vote).map(Self::new)
    }
}

impl Wire for () {
    type Form = ();

    fn to_form(&self) {}

    fn of_form((): ()) -> Result<(), String> {
        Ok(())
    }
}

impl<T: Wire> Wire for Box<T> {
    type Form = T::Form;

    fn to_form(&self) -> T::Form {
        T::to_form(self)
    }

    fn of_form(form: T::Form) -> Result<Self, String> {
        T::of_form(form).map(Self::new)
    }
}

impl<T: Wire> Wire for Option<T> {
    type Form = Option<T::Form>;

    fn to_form(&self) -> Self::Form {
        self.as_ref().map(T::to_form)
    }

    fn of_form(form: Self::Form) -> Result<Self, String> {
        form.map(T::of_form).transpose()
    }
}

impl<T: Wire, R: Wire> Wire for Result<T, R> {
    type Form = Result<T::Form, R::Form>;

    fn to_form(&self) -> Self::Form {
        self.as_ref().map(T::to_form).map_err(R::to_form)
    }

    fn of_form(form: Self::Form) -> Result<Self, String> {
        match form {
            Ok(value) => T::of_form(value).map(Ok),
            Err(refusal) => R::of_form(refusal).map(Err),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::TokioEnv;

    #[test]
    fn only_a_handover_of_the_voters_leader_ends_its_lease() {
        let named = |is_handover, own| {
            let mut request = Wire::of_form(((8, Some(2), false), None, is_handover)).unwrap();
            name_former_leader::<TokioEnv>(&mut request, Some(own));
            request.leadership_transfer_from
        };
        let leader = Ballot::new_committed(7, 1);
        assert_eq!(named(true, leader), Some(leader));
        assert_eq!(named(false, leader), None);
        for other in [Ballot::new(7, 1), Ballot::new_committed(6, 1), Ballot::new_committed(8, 3)] {
            assert_eq!(named(true, other), None);
        }
    }

    #[test]
    fn an_empty_set_of_voters_is_refused() {
        assert!(Members::of_form((vec![BTreeSet::new()], BTreeMap::new())).is_err());
        assert!(Members::of_form((Vec::new(), BTreeMap::new())).is_ok());
    }
}

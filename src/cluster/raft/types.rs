//! The concrete types that openraft is instantiated with.

use std::convert::Infallible;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use openraft::RaftTypeConfig;
use openraft::errors::MembershipError;
use openraft::impls::leader_id_std::LeaderId;
use openraft::impls::{BoxedErrorSource, InlineBatch, ProgressResponder, Vote};
use openraft::membership::{RaftMembership, RaftMembershipEdit};
use openraft::vote::RaftLeaderId;
use openraft::{ChangeMembers, Entry, EntryPayload, LogId, OptionalSend};
use serde::{Deserialize, Serialize};
use uuid::{Builder, Uuid, Version};
use yakt_base::machine::{Applied, Proposal};

use crate::env::Env;

pub use yakt_base::ids::{NodeId, Term};
/// The leader of a term. A term has at most one, as in the Raft paper.
pub type Leader = LeaderId<Term, NodeId>;
/// The part of a [`Leader`] that an [`EntryId`] contains: its term.
pub(super) type CommittedLeader = <Leader as RaftLeaderId>::Committed;
/// The id of an entry: term and index.
pub type EntryId = LogId<CommittedLeader>;
/// The voters and the other members of a cluster.
pub(crate) type Members = openraft::Membership<NodeId, Peer>;
/// The content of an entry: nothing, a proposal or a membership.
pub type Payload = EntryPayload<SharedProposal, Members>;
/// One entry of the replicated log.
pub type LogEntry = Entry<CommittedLeader, Payload>;
/// A membership, and the id of the entry that contains it.
pub type Membership = openraft::StoredMembership<CommittedLeader, Members>;
/// The last entry and the membership in a snapshot.
pub type SnapshotMeta = openraft::SnapshotMeta<CommittedLeader, Members>;
/// A term and the candidate that a node voted for. If the ballot is `committed`, a majority voted
/// for this candidate, and it leads the term (Raft §5.2).
pub type Ballot = Vote<Leader>;

/// The term and the index of a log entry. Together they identify the entry (Raft §5.3).
///
/// It is displayed as `TERM.INDEX`:
///
/// ```
/// # use yakt_cluster::yakt;
/// assert_eq!(yakt::node::TermIndex { term: 3, index: 17 }.to_string(), "3.17");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TermIndex {
    /// The term of the leader that created the entry.
    pub term: Term,
    /// The position of the entry in the log. The first entry has index 0.
    pub index: u64,
}

impl TermIndex {
    /// Converts openraft's type. `From` would put that type into the public API.
    pub(crate) const fn of(id: EntryId) -> Self {
        Self { term: id.leader_id.term, index: id.index }
    }
}

impl fmt::Display for TermIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.term, self.index)
    }
}

/// The addresses of a member, and the directory in which it stores its vote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// `HOST:PORT` of the member's Raft listener.
    pub raft: String,
    /// `HOST:PORT` of the member's HTTP listener.
    pub http: String,
    /// The id of the member's data directory (KIP-853). A node that lost its disk returns with
    /// another directory id. It has forgotten its earlier votes, so it is not the same voter.
    pub directory: Uuid,
}

impl Peer {
    /// The id for the new data directory of a non-voter: `random` as a UUID of version 8. All other
    /// directories have version 4.
    pub(crate) const fn directory_of_non_voter(random: Uuid) -> Uuid {
        Builder::from_custom_bytes(random.into_bytes()).into_uuid()
    }

    /// Whether only an operator can make this node a voter.
    pub(crate) fn began_as_non_voter(&self) -> bool {
        self.directory.get_version() == Some(Version::Custom)
    }
}

/// A proposal in the log. It is shared, because the log's cache, the state machine's queue and the
/// requests to all followers hold the same entry at the same time.
#[derive(Clone, Debug, PartialEq)]
pub struct SharedProposal(pub Arc<Proposal>);

impl fmt::Display for SharedProposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0.command {
            Some(command) => write!(f, "command of {} bytes", command.len()),
            None => f.write_str("tick"),
        }
    }
}

impl Serialize for SharedProposal {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for SharedProposal {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Proposal::deserialize(deserializer).map(|proposal| Self(Arc::new(proposal)))
    }
}

/// The result of an applied entry. `None` for an entry without a proposal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reply(pub Option<Applied>);

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

/// One step of a change of the members.
///
/// Adding the voter 3 to `{1, 2}` yields `[{1, 2}, {1, 2, 3}]`. The same edit then yields
/// `{1, 2, 3}`. A change that keeps the voters takes one step.
///
/// openraft would add or remove one voter without a joint membership (Raft §6). That is safe only if
/// every leader commits an entry of its term before its first change. The openraft of release 0.4.0
/// does not enforce this, and a cluster may mix releases.
#[derive(Clone, Debug)]
pub struct JointEdit(pub(crate) ChangeMembers<NodeId, Peer>);

impl RaftMembershipEdit<Members> for JointEdit {
    type Error = Infallible;

    fn apply(
        self,
        old: &Members,
        retain: bool,
    ) -> Result<Members, MembershipError<NodeId, Infallible>> {
        let new = self.0.apply(old, retain)?;
        let is_last_step = new.get_joint_config().last() == old.get_joint_config().last();
        Ok(if is_last_step { new } else { old.joint_with(&new) })
    }
}

impl fmt::Display for JointEdit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// openraft's type configuration for a node in the environment `E`.
pub struct TypeConfig<E>(PhantomData<fn() -> E>);

impl<E: Env> RaftTypeConfig for TypeConfig<E> {
    type D = SharedProposal;
    type R = Reply;
    type NodeId = NodeId;
    type Node = Peer;
    type Term = Term;
    type LeaderId = Leader;
    type Vote = Ballot;
    type Membership = Members;
    type MembershipEdit = JointEdit;
    type Payload = Payload;
    type Entry = LogEntry;
    type AsyncRuntime = E::Runtime;
    type Responder<T>
        = ProgressResponder<Self, T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = BoxedErrorSource;
}

// The following traits are implemented by hand, because a derive would also require `E` to
// implement them.

impl<E> Clone for TypeConfig<E> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<E> Copy for TypeConfig<E> {}

impl<E> fmt::Debug for TypeConfig<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TypeConfig")
    }
}

impl<E> Default for TypeConfig<E> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<E> PartialEq for TypeConfig<E> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<E> Eq for TypeConfig<E> {}

impl<E> PartialOrd for TypeConfig<E> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> Ord for TypeConfig<E> {
    fn cmp(&self, _: &Self) -> std::cmp::Ordering {
        std::cmp::Ordering::Equal
    }
}

/// The proposal in `entry`, if it has one.
pub fn proposal_of(entry: &LogEntry) -> Option<&Proposal> {
    match &entry.payload {
        Payload::Normal(proposal) => Some(&proposal.0),
        Payload::Blank | Payload::Membership(_) => None,
    }
}

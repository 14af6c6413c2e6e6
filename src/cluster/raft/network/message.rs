//! The requests and answers between nodes.
//!
//! Variants are only appended. A node closes the connection at an unknown one. So a variant of a
//! later format is sent only to a node that has reported support for it, or after its activation.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, StreamAppendResult, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use yakt_base::codec;
use yakt_base::machine::command::Label;
use yakt_base::machine::{Applied, IdempotencyKey, Position, Timestamp, Version, Versions};

use crate::env::Env;
use crate::raft::types::{Ballot, EntryId, NodeId, Peer, SnapshotMeta, TypeConfig};
use crate::raft::wire;

/// The start of a [`Request::Propose`] that carries a card instead of a command: see `rivals` in
/// [`crate::node`]. Any caller may send it. No format has this byte.
pub(crate) const CARD_PREFIX: &[u8] = b"\xffcard";

/// The start of a [`Request::Propose`] that carries a [`NonVoterRequest`].
const NON_VOTER_PREFIX: &[u8] = b"\xffnon-voter";

/// The first frame of a connection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Hello {
    /// The caller's cluster. `None` if the caller has not joined one yet.
    pub cluster: Option<Uuid>,
    /// The node that the caller expects here, and its data directory. `None` if the caller knows
    /// only an address.
    pub to: Option<(NodeId, Uuid)>,
}

impl Hello {
    /// The caller's cluster, if it is not `cluster` and the caller expects `node` here. In this
    /// case, the other cluster has a member with the same id and address.
    pub fn expects_elsewhere(&self, node: NodeId, cluster: Uuid) -> Option<Uuid> {
        let expected = self.cluster.filter(|caller| *caller != cluster)?;
        self.to.is_some_and(|(to, _)| to == node).then_some(expected)
    }
}

/// A numbered request.
#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Call<E: Env> {
    /// Chosen by the caller, unique on its connection. The answer has the same number.
    pub number: u64,
    pub request: Request<E>,
}

/// The answer to a numbered request.
#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Return<E: Env> {
    pub number: u64,
    pub response: Response<E>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub enum Request<E: Env> {
    /// Appends entries to the log, or confirms the leadership (Raft §5.3).
    Append {
        #[serde(with = "wire")]
        request: AppendEntriesRequest<TypeConfig<E>>,
        /// The last entry that the receiving node has acknowledged to this leader in this term. If
        /// the node's log lacks this entry, the node has lost data: see
        /// `guard`.
        #[serde(with = "wire")]
        acknowledged: Option<EntryId>,
    },
    /// Asks for a vote (Raft §5.2).
    Vote(#[serde(with = "wire")] VoteRequest<TypeConfig<E>>),
    /// Asks whether the node would vote for the caller (Raft dissertation §9.6).
    PreVote(#[serde(with = "wire")] VoteRequest<TypeConfig<E>>),
    /// Asks the node to stand for election immediately (Raft dissertation §3.10).
    TransferLeader(#[serde(with = "wire")] TransferLeaderRequest<TypeConfig<E>>),
    /// Starts a snapshot of `bytes` bytes; [`SnapshotChunk`](Self::SnapshotChunk)s follow.
    SnapshotBegin {
        #[serde(with = "wire")]
        vote: Ballot,
        #[serde(with = "wire")]
        meta: Box<SnapshotMeta>,
        bytes: u64,
    },
    /// The next bytes of the snapshot. The last chunk is answered after the snapshot is installed.
    SnapshotChunk(Vec<u8>),
    /// A client's command, forwarded to the leader. Or a probe for the versions of any member: see
    /// `versions` in [`crate::node`].
    Propose {
        /// The encoded command; `None` for a tick.
        command: Option<Bytes>,
        key: Option<IdempotencyKey>,
    },
    /// Asks the leader for a read index (Raft dissertation §6.4).
    ReadIndex(Reader),
    /// Asks for the id of the cluster. A caller without a cluster may send only `Identify` and
    /// `Join`.
    Identify,
    /// Asks to make the caller, `node`, a voter, or to record its new addresses.
    Join {
        node: NodeId,
        peer: Peer,
        /// Whether a member has already forwarded this request. A request is forwarded only once.
        /// Otherwise, two members would pass it back and forth forever if each took the other for
        /// the leader.
        passed_on: bool,
    },
    /// Asks for the committed addresses of the member with this data directory.
    Member { node: NodeId, directory: Uuid },
    /// Asks to remove the member with this data directory. A repeated request does not remove a
    /// successor with the same id, because the successor has another directory.
    Remove { node: NodeId, directory: Uuid },
    /// Asks the leader to hand over its leadership to another node (Raft dissertation §3.10).
    HandOver { to: NodeId },
    /// Asks a voter whether this ballot is still its latest vote (Raft dissertation §6.4).
    ConfirmLeader(#[serde(with = "wire")] Ballot),
    /// Asks for the id of the process. Only this id distinguishes two processes on copies of one
    /// data directory.
    Instance,
    /// Tells a node that another process, at `addr`, runs on a copy of its data directory. The
    /// cluster has refused that process.
    Copied { addr: String },
    /// Asks a member to connect to another node, and to return the id of the process that answers
    /// there.
    Reach { node: NodeId, peer: Peer },
    /// A request to the service that runs on the leader: see [`crate::node::LeaderService`].
    Service(Bytes),
    /// Asks the leader to activate this version. Format 5.
    Upgrade(Version),
    /// Asks a member for the faults and the results of its machine. Format 6.
    MachineReport,
    /// Asks the leader to skip an entry at which all machines have panicked. Format 6.
    Skip { index: u64 },
    /// Asks a member for its view of an effect that the leader is about to run. Format 7.
    Effect {
        /// The member first applies the log up to this index.
        applied: u64,
        id: Bytes,
    },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub enum Response<E: Env> {
    /// Answers `Append`.
    Append(#[serde(with = "wire")] StreamAppendResult<TypeConfig<E>>),
    /// Answers `Vote` and `PreVote`.
    Vote(#[serde(with = "wire")] VoteResponse<TypeConfig<E>>),
    /// Answers `TransferLeader`.
    TransferLeader(#[serde(with = "wire")] TransferLeaderResponse<TypeConfig<E>>),
    /// Answers `SnapshotBegin`, and each chunk except the last.
    SnapshotReceived,
    /// Answers the last chunk of a snapshot.
    SnapshotInstalled(#[serde(with = "wire")] SnapshotResponse<TypeConfig<E>>),
    /// Answers `Propose`: the command was applied, with this result.
    Applied(Arc<Applied>),
    /// Answers `ReadIndex`: the reader must first apply the log up to this index.
    ReadIndex(ReadIndex),
    /// Answers `ReadIndex`: the reader's state is not part of the leader's history. See
    /// `guard`. The value is the position of the leader's state. From format 7 on, it also answers
    /// the `Join` of a directory that has reported another history.
    OtherHistory(Option<Position>),
    /// Answers `Identify`: the id of the cluster.
    Cluster(Uuid),
    /// Answers `Join`: the node is a voter, or a lasting non-voter.
    Joined,
    /// The receiving node is not the leader, and did nothing. It names the leader if it knows one.
    NotLeader(Option<NodeId>),
    /// It is unknown whether the request was or will be carried out.
    Unknown,
    /// The request is refused, and a retry will also be refused. The text contains the reason.
    Refused(String),
    /// The request was not carried out. A later retry may succeed. The text contains the reason.
    Unavailable(String),
    /// Answers `Member`: the member's addresses. `None` if there is no such member.
    Member(Option<Peer>),
    /// Answers `Remove`, `HandOver`, `Upgrade`, `Skip` and `Copied`: the request was carried out.
    Done,
    /// The receiving node is not the one that the caller expects (see [`Hello`]), and did nothing.
    /// The text contains the reason.
    Misdirected(String),
    /// Answers `ConfirmLeader`.
    LeaderConfirmed {
        /// Whether the ballot is still the voter's latest vote.
        confirmed: bool,
        /// The voter's wall clock.
        clock: Timestamp,
    },
    /// Answers `Instance` and `Reach`: a random id that the process generated at its start.
    Instance(Uuid),
    /// Answers `Service`, `MachineReport` and `Effect`.
    Service(Bytes),
    /// Answers a probe: the versions that the node supports. Format 5.
    Versions(Versions),
    /// Answers `Join`: the node does not support this active version. Format 5.
    Unsupported(Version),
}

/// A request about a lasting non-voter. It travels as a command, and its refusal as
/// [`Response::Service`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum NonVoterRequest {
    /// Like [`Request::Join`], but it never makes the caller a voter.
    Join { node: NodeId, peer: Peer, passed_on: bool },
    /// Asks the leader to make the member with this data directory a voter.
    Promote { node: NodeId, directory: Uuid },
}

impl NonVoterRequest {
    pub(crate) fn pack<E: Env>(&self) -> Request<E> {
        let command = codec::encode_versioned_to(NON_VOTER_PREFIX.to_vec(), self);
        Request::Propose { command: Some(command.into()), key: None }
    }

    /// `None` for any other request.
    pub(crate) fn unpack<E: Env>(request: &Request<E>) -> Option<Self> {
        let Request::Propose { command, .. } = request else { return None };
        codec::decode_versioned(command.as_ref()?.strip_prefix(NON_VOTER_PREFIX)?).ok()
    }

    pub(crate) fn pack_answer<E: Env>(answer: Response<E>) -> Response<E> {
        match answer {
            Response::Refused(reason) => Response::Service(reason.into()),
            other => other,
        }
    }

    /// The function that reads the answer to `request`, which may be any request.
    pub(crate) fn answer_reader<E: Env>(request: &Request<E>) -> fn(Response<E>) -> Response<E> {
        if Self::unpack(request).is_none() {
            return |answer| answer;
        }
        |answer| match answer {
            Response::Service(reason) => Response::Refused(String::from_utf8_lossy(&reason).into()),
            other => other,
        }
    }
}

/// The state of a node that wants to read.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Reader {
    /// The last log index that the node has applied.
    pub applied: u64,
    /// The position of the node's state in the history, if the node has applied a command.
    pub position: Option<Position>,
}

/// The answer of a leader to a linearizable read.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ReadIndex {
    /// The reader must have applied the log up to this index.
    pub index: u64,
    /// The leader's estimate of cluster time.
    pub now: Timestamp,
    /// Whether the leader can commit entries. A leader that cannot commit entries will step down:
    /// see `stall` in [`crate::node`].
    pub commits: bool,
}

impl<E: Env> Request<E> {
    /// The bytes after [`CARD_PREFIX`], if this request has it.
    pub(crate) fn card(&self) -> Option<&[u8]> {
        let Self::Propose { command, .. } = self else { return None };
        command.as_ref()?.strip_prefix(CARD_PREFIX)
    }

    /// The name of this kind of request, for observers.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Append { request, .. } if request.entries.is_empty() => "heartbeat",
            Self::Append { .. } => "append",
            Self::Vote(_) => "vote",
            Self::PreVote(_) => "pre-vote",
            Self::TransferLeader(_) => "transfer",
            Self::SnapshotBegin { .. } => "snapshot",
            Self::SnapshotChunk(_) => "chunk",
            Self::Propose { command: Some(command), .. }
                if matches!(Label::of(command), Some(Label::Probe { .. })) =>
            {
                "versions"
            }
            Self::Propose { .. } => match NonVoterRequest::unpack(self) {
                Some(NonVoterRequest::Join { .. }) => "join",
                Some(NonVoterRequest::Promote { .. }) => "promote",
                None => "propose",
            },
            Self::Upgrade(_) => "upgrade",
            Self::MachineReport => "machine-report",
            Self::Skip { .. } => "skip",
            Self::Effect { .. } => "effect",
            Self::ReadIndex(_) => "read-index",
            Self::ConfirmLeader(_) => "confirm-leader",
            Self::Identify => "identify",
            Self::Join { .. } => "join",
            Self::Member { .. } => "member",
            Self::Remove { .. } => "remove",
            Self::HandOver { .. } => "hand-over",
            Self::Service(_) => "service",
            Self::Instance => "instance",
            Self::Copied { .. } => "copied",
            Self::Reach { .. } => "reach",
        }
    }
}

impl<E: Env> fmt::Display for Request<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Append { request, .. } => write!(f, "{request}"),
            Self::Vote(vote) | Self::PreVote(vote) => write!(f, "{vote}"),
            Self::ConfirmLeader(leadership) => write!(f, "{leadership}"),
            Self::SnapshotChunk(chunk) => write!(f, "{} bytes", chunk.len()),
            Self::Propose { command: Some(command), .. } => {
                write!(f, "command of {} bytes", command.len())
            }
            Self::Propose { command: None, .. } => f.write_str("tick"),
            Self::Service(request) => write!(f, "{} bytes", request.len()),
            other => write!(f, "{other:?}"),
        }
    }
}

impl<E: Env> fmt::Display for Response<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Vote(vote) => write!(f, "{vote}"),
            other => write!(f, "{other:?}"),
        }
    }
}

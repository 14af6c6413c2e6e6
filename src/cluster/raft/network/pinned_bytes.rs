//! Compares every kind of message with its bytes in format 4.
//!
//! Nodes of two releases must understand each other. Many messages contain openraft's types, whose
//! encoding can change with its version.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::Arc;

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, StreamAppendError, TransferLeaderError,
    TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;
use yakt_base::machine::{IdempotencyKey, Position, Proposal, Replicated, Timestamp};

use super::frame;
use super::message::{Call, Hello, ReadIndex, Reader, Request, Response, Return};
use crate::env::TokioEnv;
use crate::fixture::Lines;
use crate::raft::types::{
    Ballot, EntryId, LogEntry, Membership, Payload, Peer, SharedProposal, SnapshotMeta,
};

/// One frame in each line: its name, and its bytes as hexadecimal digits.
const FRAMES: &str = include_str!("../../../../tests/formats/4/frames.txt");

const NOW: Timestamp = Timestamp::from_micros(1_700_000_000_000_000);
const DIRECTORY: Uuid = Uuid::from_u128(0xd1);

fn id(index: u64) -> EntryId {
    EntryId::new_term_index(3, index)
}

fn leader() -> Ballot {
    Ballot::new_committed(3, 2)
}

fn peer() -> Peer {
    Peer { raft: "n1:5010".to_owned(), http: "n1:5011".to_owned(), directory: DIRECTORY }
}

fn position() -> Option<Position> {
    Some(Position { history: "0123456789abcdef".parse().ok()?, stamp: NOW })
}

fn proposal() -> Proposal {
    Proposal::new::<Lines>(NOW, IdempotencyKey::new("key", 5).ok(), &"command".to_owned())
}

fn requests() -> Vec<Request<TokioEnv>> {
    let nodes: BTreeMap<_, _> = (1..=3).map(|node| (node, peer())).collect();
    let members =
        openraft::Membership::new(vec![BTreeSet::from([1]), BTreeSet::from([1, 2])], nodes);
    let members = members.expect("a joint membership with a learner");
    let payloads = [
        Payload::Blank,
        Payload::Normal(SharedProposal(Arc::new(Proposal::tick(NOW)))),
        Payload::Normal(SharedProposal(Arc::new(proposal()))),
        Payload::Membership(members.clone()),
    ];
    let entries =
        (9..).zip(payloads).map(|(index, payload)| LogEntry { log_id: id(index), payload });
    let request = AppendEntriesRequest {
        vote: leader(),
        prev_log_id: Some(id(8)),
        entries: entries.collect(),
        leader_commit: Some(id(7)),
    };
    let vote = || VoteRequest::new(Ballot::new(4, 1), Some(id(8)));
    let last_membership = Membership::new(Some(id(5)), members);
    let meta = Box::new(SnapshotMeta { last_log_id: Some(id(8)), last_membership });
    let Proposal { command, key, .. } = proposal();
    vec![
        Request::Append { request, acknowledged: Some(id(6)) },
        Request::Vote(VoteRequest { leadership_transfer_from: Some(vote().vote), ..vote() }),
        Request::PreVote(vote()),
        Request::TransferLeader(TransferLeaderRequest::new(leader(), 1, Some(id(8)))),
        Request::SnapshotBegin { vote: leader(), meta, bytes: 300 },
        Request::SnapshotChunk(vec![1, 2, 200]),
        Request::Propose { command, key },
        Request::ReadIndex(Reader { applied: 8, position: position() }),
        Request::Identify,
        Request::Join { node: 1, peer: peer(), passed_on: true },
        Request::Member { node: 1, directory: DIRECTORY },
        Request::Remove { node: 1, directory: DIRECTORY },
        Request::HandOver { to: 1 },
        Request::ConfirmLeader(leader()),
        Request::Instance,
        Request::Copied { addr: "n9:5010".to_owned() },
        Request::Reach { node: 1, peer: peer() },
        Request::Service(Bytes::from_static(b"ask")),
    ]
}

fn responses() -> Vec<Response<TokioEnv>> {
    let applied = Replicated::<Lines>::default().apply(&proposal()).expect("a command");
    let changed =
        TransferLeaderError::VoteChanged { expected: leader(), actual: Ballot::new(4, 1) };
    let why = || "why".to_owned();
    vec![
        Response::Append(Ok(Some(id(8)))),
        Response::Append(Err(StreamAppendError::Conflict(id(8)))),
        Response::Append(Err(StreamAppendError::HigherVote(leader()))),
        Response::Vote(VoteResponse::new(leader(), Some(id(8)), true)),
        Response::TransferLeader(Ok(())),
        Response::TransferLeader(Err(changed)),
        Response::SnapshotReceived,
        Response::SnapshotInstalled(SnapshotResponse::new(leader())),
        Response::Applied(Arc::new(applied)),
        Response::ReadIndex(ReadIndex { index: 8, now: NOW, commits: true }),
        Response::OtherHistory(position()),
        Response::Cluster(DIRECTORY),
        Response::Joined,
        Response::NotLeader(Some(2)),
        Response::Unknown,
        Response::Refused(why()),
        Response::Unavailable(why()),
        Response::Member(Some(peer())),
        Response::Done,
        Response::Misdirected(why()),
        Response::LeaderConfirmed { confirmed: true, clock: NOW },
        Response::Instance(DIRECTORY),
        Response::Service(Bytes::from_static(b"answer")),
    ]
}

/// The line of `message`. Its bytes must also decode to a message with the same bytes.
fn line<T: Serialize + DeserializeOwned>(name: &str, message: &T) -> String {
    let bytes = frame::encode(message).expect("a small message");
    let decoded: T = frame::decode(&bytes[size_of::<u32>()..]).expect(name);
    assert_eq!(frame::encode(&decoded).expect(name), bytes, "{name}");
    bytes.iter().fold(format!("{name} "), |mut line, byte| {
        _ = write!(line, "{byte:02x}");
        line
    })
}

#[test]
fn every_message_has_the_bytes_of_format_4() {
    let hello = Hello { cluster: Some(Uuid::from_u128(0xc1)), to: Some((1, DIRECTORY)) };
    let mut lines = vec![line("hello", &hello)];
    for (number, request) in (200..).zip(requests()) {
        lines.push(line(request.kind(), &Call { number, request }));
    }
    for (number, response) in (200..).zip(responses()) {
        lines.push(line("return", &Return { number, response }));
    }
    assert!(lines.iter().eq(FRAMES.lines()), "the frames are now:\n{}", lines.join("\n"));
}

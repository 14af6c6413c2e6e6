//! Decodes one value of a type that a node reads from its disk or from the network. For streams of
//! values, see [`frames`](crate::frames).
//!
//! The first byte of the input selects the type: see [`Kind`].

use serde::Serialize;
use serde::de::DeserializeOwned;
use yakt::env::TokioEnv;
use yakt::machine::{Applied, Proposal, Replicated};
use yakt_base::codec::{decode_versioned, encode_versioned};
use yakt_base::machine::Machine;
use yakt_base::machine::command::{Instruction, encode_command};
use yakt_cluster::raft::network::message::{Call, Hello, Return};
use yakt_cluster::raft::storage::Identity;
use yakt_cluster::raft::wire::Wired;
use yakt_cluster::raft::{Ballot, LogEntry, SnapshotMeta};
use yakt_metadata::State;

/// The type of the encoded value.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// The data of a snapshot.
    State,
    /// An entry of the log.
    LogEntry,
    /// The description of a snapshot.
    SnapshotMeta,
    /// A vote on the disk.
    Ballot,
    /// The node that a data directory belongs to.
    Identity,
    /// A command for the metadata.
    Command,
    /// The answer to a proposal.
    Applied,
    /// The part of a log entry that the state machine applies.
    Proposal,
    /// The first frame of a connection.
    Hello,
    /// A frame with a request.
    Call,
    /// A frame with an answer.
    Return,
}

const KINDS: [Kind; 11] = [
    Kind::State,
    Kind::LogEntry,
    Kind::SnapshotMeta,
    Kind::Ballot,
    Kind::Identity,
    Kind::Command,
    Kind::Applied,
    Kind::Proposal,
    Kind::Hello,
    Kind::Call,
    Kind::Return,
];

/// The input that makes [`run`] decode `bytes` as a `kind`.
#[must_use]
pub fn input(kind: Kind, bytes: &[u8]) -> Vec<u8> {
    [&[kind as u8], bytes].concat()
}

/// Runs the target.
///
/// # Panics
///
/// When a decoded value does not survive a round trip, or a decoded state breaks an invariant.
pub fn run(data: &[u8]) {
    let Some((&kind, bytes)) = data.split_first() else { return };
    match KINDS[usize::from(kind) % KINDS.len()] {
        Kind::State => state(bytes),
        Kind::LogEntry => value::<Wired<LogEntry>>(bytes),
        Kind::SnapshotMeta => value::<Wired<SnapshotMeta>>(bytes),
        Kind::Ballot => value::<Wired<Ballot>>(bytes),
        Kind::Identity => value::<Identity>(bytes),
        Kind::Command => command(bytes),
        Kind::Proposal => value::<Proposal>(bytes),
        Kind::Applied => value::<Applied>(bytes),
        Kind::Hello => value::<Hello>(bytes),
        Kind::Call => value::<Call<TokioEnv>>(bytes),
        Kind::Return => value::<Return<TokioEnv>>(bytes),
    }
}

fn command(bytes: &[u8]) {
    let read = |bytes: &[u8]| match Instruction::<State>::decode(bytes) {
        Ok(Instruction::Command(submission)) => Some(submission),
        _ => None,
    };
    let Some(submission) = read(bytes) else { return };
    let again = encode_command::<State>(&submission, State::VERSION).expect("it was read");
    assert_eq!(read(&again), Some(submission));
}

fn state(bytes: &[u8]) {
    let Ok(state) = Replicated::<State>::decode(bytes) else { return };
    assert_eq!(state.encode(), bytes, "two encodings of one state");
    state.check_invariants().expect("a decoded state satisfies the invariants");
}

/// Checks that a value's encoding survives a round trip. The input may be valid without being
/// canonical, so the check starts from the re-encoded value.
fn value<T: Serialize + DeserializeOwned>(bytes: &[u8]) {
    let Ok(value) = decode_versioned::<T>(bytes) else { return };
    let canonical = encode_versioned(&value);
    let again: T = decode_versioned(&canonical).expect("an encoded value can be decoded");
    assert_eq!(encode_versioned(&again), canonical, "two encodings of one value");
}

//! Consensus: openraft with this crate's log, state machine and network.
//!
//! The path of a command:
//!
//! 1. The leader's [`Node`](crate::node::Node) passes the command to openraft, which appends it to
//!    the log as an entry. [`LogStore`](storage::LogStore) keeps the entry in memory and queues it
//!    for the disk.
//! 2. At the same time, openraft sends the entry to each follower through a
//!    [`network::PeerClient`]. On the follower, [`network::server`] passes the entry to openraft,
//!    which also appends it there.
//! 3. On each node, the log's writer writes the queued entries in one record, with one sync.
//!    openraft counts a node towards the majority only after this sync (Raft §5.3).
//! 4. The entry is committed when a majority has synced it. Every node applies committed entries in
//!    log order ([`state_machine`]), and the leader returns the result to the caller.
//!
//! Reads do not enter the log. After a linearizable read has arrived at any node, the leader
//! confirms with a majority that it still leads (Raft dissertation §6.4, read index). The receiving
//! node first applies all entries that were committed when the read arrived, and then answers.
//!
//! | module | subject |
//! |---|---|
//! | [`storage`] | the data directory: the log, and a database for identity and snapshots |
//! | [`network`] | connections between nodes |
//! | [`state_machine`] | applies entries, takes and installs snapshots |
//! | [`guard`] | refuses messages that contradict the data of this node |
//! | [`candidacy`] | decides whether this node may stand for election |
//! | [`config`] | settings, timeouts and limits |
//! | [`observe`] | reports the steps of this node to the checkers of a simulation |

mod any_machine;
mod breach;
pub mod candidacy;
mod checksum;
mod cluster_clock;
pub mod config;
mod counter;
mod database;
pub mod guard;
mod log;
#[cfg(test)]
mod memory_file;
pub mod network;
pub mod observe;
mod open_error;
mod open_files;
pub mod state_machine;
pub mod storage;
mod types;

pub use any_machine::{AnyStateMachine, NodeSnapshot, Raft};
pub use cluster_clock::ClusterClock;
pub use counter::Counter;
pub use types::{
    Ballot, CommittedLeader, EntryId, Leader, LogEntry, Membership, NodeId, Payload, Peer, Reply,
    SharedProposal, SnapshotMeta, Term, TypeConfig,
};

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
//! | [`wire`] | the bytes of openraft's types |
//! | [`state_machine`] | applies entries, takes and installs snapshots |
//! | `machine_health`, `checkpoints`, `results` | faults of the machine, and the results that show them |
//! | `progress` | log lines about long work on a snapshot |
//! | `companion` | files that a service derives from the applied entries |
//! | [`guard`] | refuses messages that contradict the data of this node |
//! | [`candidacy`] | decides whether this node may stand for election |
//! | `roles` | announces changes of this node's role, vote and members |
//! | [`config`] | settings, timeouts and limits |
//! | [`observe`] | reports the steps of this node to the checkers of a simulation |
//!
//! All of these modules except `config` are public only with the feature `inspect`. Semantic
//! versioning does not cover them.

#![cfg_attr(
    not(feature = "inspect"),
    allow(dead_code, unreachable_pub, unused_imports, reason = "checkers use the other items")
)]

mod any_machine;
pub(crate) mod backup;
mod breach;
#[cfg(feature = "inspect")]
pub mod candidacy;
#[cfg(not(feature = "inspect"))]
pub(crate) mod candidacy;
pub(crate) mod checkpoints;
mod checksum;
mod cluster_clock;
pub(crate) mod companion;
pub mod config;
pub(crate) mod core_log;
mod counter;
mod database;
#[cfg(feature = "inspect")]
pub mod guard;
#[cfg(not(feature = "inspect"))]
pub(crate) mod guard;
mod incompatible;
mod log;
pub(crate) mod machine_health;
pub(crate) mod memory_file;
#[cfg(feature = "inspect")]
pub mod network;
#[cfg(not(feature = "inspect"))]
pub(crate) mod network;
#[cfg(feature = "inspect")]
pub mod observe;
#[cfg(not(feature = "inspect"))]
pub(crate) mod observe;
pub(crate) mod offline;
mod open_error;
mod open_files;
mod progress;
pub(crate) mod results;
pub(crate) mod roles;
#[cfg(feature = "inspect")]
pub mod state_machine;
#[cfg(not(feature = "inspect"))]
pub(crate) mod state_machine;
#[cfg(feature = "inspect")]
pub mod storage;
#[cfg(not(feature = "inspect"))]
pub(crate) mod storage;
mod timings;
mod types;
#[cfg(feature = "inspect")]
pub mod wire;
#[cfg(not(feature = "inspect"))]
pub(crate) mod wire;

pub use breach::Breach;
pub use cluster_clock::ClusterClock;
pub use counter::Counter;
pub use incompatible::Incompatible;
pub use network::health::{PeerHealth, Unreachable};
pub use state_machine::AppliedState;
pub use storage::{CLAIMED_NAME, OpenError};
pub(crate) use timings::Timings;
pub(crate) use types::{JointEdit, proposal_of};
pub use types::{NodeId, Peer, Term, TermIndex};

#[cfg(feature = "inspect")]
pub use openraft_types::*;
#[cfg(not(feature = "inspect"))]
pub(crate) use openraft_types::*;

/// These types depend on the version of openraft.
mod openraft_types {
    pub use super::any_machine::{AnyStateMachine, NodeSnapshot, Raft};
    pub use super::types::{
        Ballot, CommittedLeader, EntryId, Leader, LogEntry, Membership, Payload, Reply,
        SharedProposal, SnapshotMeta, TypeConfig,
    };
}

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

mod any_machine;
pub(crate) mod backup;
mod breach;
pub(crate) mod candidacy;
pub(crate) mod checkpoints;
mod checksum;
mod cluster_clock;
pub mod companion;
pub mod config;
pub(crate) mod core_log;
mod counter;
mod database;
pub(crate) mod guard;
mod incompatible;
pub mod log;
pub mod machine_health;
pub mod memory_file;
pub mod network;
pub mod observe;
pub(crate) mod offline;
mod open_error;
mod open_files;
mod progress;
pub(crate) mod results;
pub(crate) mod roles;
pub mod state_machine;
pub mod storage;
mod timings;
mod types;
pub mod wire;

pub(crate) use any_machine::{AnyStateMachine, Raft};
pub use breach::Breach;
pub use cluster_clock::ClusterClock;
pub(crate) use counter::Counter;
pub use incompatible::Incompatible;
pub use network::health::Unreachable;
pub use state_machine::AppliedState;
pub use storage::{CLAIMED_NAME, OpenError};
pub(crate) use timings::Timings;
pub(crate) use types::JointEdit;
pub use types::{
    Ballot, EntryId, Leader, LogEntry, Membership, NodeId, Payload, Peer, Reply, SharedProposal,
    SnapshotMeta, Term, TermIndex, TypeConfig, proposal_of,
};

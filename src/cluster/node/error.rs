//! The reasons for which a node stops, and for which a request to it fails.

use std::io;
use std::path::PathBuf;

use uuid::Uuid;
use yakt_base::program_name::PROGRAM;

use super::timing::SHUTDOWN_LIMIT;
use crate::raft::guard::Breach;
use crate::raft::storage::OpenError;
use crate::raft::{Incompatible, NodeId};

/// The reason why a node stopped, or never started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RunError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// An address cannot be bound.
    #[error("cannot listen on {addr}: {source}")]
    Listen {
        /// The address.
        addr: String,
        /// The reason.
        source: io::Error,
    },
    /// The cluster does not accept this node.
    #[error("the cluster refused this node: {0}")]
    Refused(String),
    /// Another process runs as this node. One of the two uses a copy of the other one's directory.
    #[error("{}", already_runs(*node, addr))]
    Copy {
        /// This node.
        node: NodeId,
        /// The Raft address of the other process.
        addr: String,
    },
    /// This node would create a second cluster. An existing cluster already lists this node as a
    /// member, with a different data directory.
    #[error(
        "cluster {cluster} expects node {node} at {addr} with another data directory: no second \
         cluster is founded here. To bring the node back, remove it from cluster {cluster} (`{PROGRAM} \
         remove ADDR --node {node}`) and start it with -e and the address of a member; or create \
         the new cluster at another address"
    )]
    Expected {
        /// This node.
        node: NodeId,
        /// Its Raft address.
        addr: String,
        /// The cluster that expects it.
        cluster: Uuid,
    },
    /// This node is alone in the cluster that it created, and a node of its
    /// [`ensemble`](super::NodeOptions::ensemble) belongs to another cluster.
    #[error(
        "this data directory belongs to cluster {own}, which this node founded and is alone in, \
         and {addr} belongs to cluster {other}. To join cluster {other}, move this directory away, \
         and start again; the state in this directory is not taken over. To keep cluster {own}, \
         leave -e out"
    )]
    OtherCluster {
        /// This node's cluster.
        own: Uuid,
        /// The address of the other node.
        addr: String,
        /// The cluster of the other node.
        other: Uuid,
    },
    /// This node's cluster was restored or recovered, and another cluster continues the same data.
    #[error(
        "this node does not serve: its cluster {own} was restored or recovered, but {addr} belongs \
         to another cluster with the same data, {other}. Restore or recover only one node. To join \
         that cluster, move this data directory away, and start with an empty directory and -e \
         {addr}; writes that only this directory has are not taken over. To keep this directory \
         instead, stop all nodes of that cluster for good, run `{PROGRAM} recover` on this directory, \
         and start again"
    )]
    #[non_exhaustive]
    Rival {
        /// This node's cluster.
        own: Uuid,
        /// The Raft address of a node of the other cluster.
        addr: String,
        /// The other cluster.
        other: Uuid,
    },
    /// This node was a member and was removed.
    #[error("node {0} was removed from the cluster. If it is started again, it asks to join again")]
    Removed(NodeId),
    /// The data directory has lost entries, or its history differs from the cluster's.
    #[error(transparent)]
    Breach(#[from] Breach),
    /// The directory or the cluster has intact data that this program cannot read. The directory
    /// stays usable for a program that can.
    #[error(transparent)]
    Incompatible(#[from] Incompatible),
    /// A task that the node needs has panicked. This is a bug.
    #[error("{0} panicked, which is a bug; its message is on standard error")]
    Task(&'static str),
    /// Raft stopped. Its disk failed, or it found an impossible state.
    #[error("consensus stopped: {0}")]
    Fatal(String),
    /// The node was asked to stop, and its disk took too long to write the last data. No
    /// acknowledged data is lost: the next start recovers, as after a crash.
    #[error("stopped without a last flush: the disk takes longer than {SHUTDOWN_LIMIT:?}")]
    StoppedLate,
    /// Strangers could use a port, or a secured directory would be open: see
    /// [`NodeOptions::insecure`](super::NodeOptions::insecure).
    #[error("this node does not start, because {0}")]
    Insecure(String),
    /// The directory is empty, and the node has no cluster to join: see
    /// [`Node::init`](super::Node::init).
    #[error(
        "{} is empty, and there is no -e. If the node has had data, check --data and the disk, or \
         replace the member and give -e. To create a new cluster, run this command once with `init` in \
         place of `node`, and start again",
        .0.display()
    )]
    NoCluster(PathBuf),
    /// The options contradict each other.
    #[error("bad options: {0}")]
    Options(String),
}

/// The message for the user of a copied data directory: node `node` already runs at `addr`.
pub(super) fn already_runs(node: NodeId, addr: &str) -> String {
    format!(
        "node {node} already runs at {addr} on this data directory, or on the directory that \
         this one was copied from; stop one of the two processes for good"
    )
}

/// The reason why a proposal failed, or has an unknown outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProposeError {
    /// No leader accepted the command before the deadline. It was not applied.
    #[error("no leader could be reached")]
    NoLeader,
    /// This node is already processing [`PROPOSALS_MAX`](super::PROPOSALS_MAX) proposals. The
    /// command was not applied.
    #[error("too many requests are under way")]
    Overloaded,
    /// This node is stopping, or has stopped. The command was not applied.
    #[error("this node is stopping")]
    Stopping,
    /// The idempotency key was used with another request. The command was not applied.
    #[error("this idempotency key was sent with a different request")]
    KeyReused,
    /// The request is a retry, and the nodes may have forgotten the key of its first attempt. This
    /// attempt was not applied, but an earlier one may have been.
    #[error("the nodes may have forgotten the key of the first attempt; read the state")]
    KeyForgotten,
    /// The encoded command is longer than
    /// [`COMMAND_BYTES_MAX`](yakt_base::machine::COMMAND_BYTES_MAX), or cannot be read back: see
    /// [`Machine`](yakt_base::machine::Machine). It was not applied.
    #[error("invalid command: {0}")]
    Invalid(String),
    /// The command belongs to a version of the machine that is not active yet. It was not applied.
    #[error(
        "the command needs version {needed} of the machine, but version {active} is active; start \
         the new program on every node, and run `{PROGRAM} upgrade`"
    )]
    #[non_exhaustive]
    TooNew {
        /// The version that introduced the command, or one of its fields.
        needed: u32,
        /// The active version of the machine.
        active: u32,
    },
    /// The cluster has a version that this program only replays. The text names the remedy. The
    /// command was not applied.
    #[error("{0}")]
    TooOld(String),
    /// The command could make the state larger than the leader's
    /// [quota](super::NodeOptions::quota). It was not applied.
    #[error(
        "the state takes {size} bytes, and the change may add {growth}, which exceeds the quota of \
         {quota} bytes"
    )]
    #[non_exhaustive]
    QuotaExceeded {
        /// The size of the state, in bytes.
        size: u64,
        /// The most that the command can add, in bytes.
        growth: u64,
        /// The quota, in bytes.
        quota: u64,
    },
    /// The leader's program cannot read the command. It was not applied.
    #[error(
        "the leader's program cannot read the command ({0}); a new command needs a new \
         Machine::VERSION, `version_of` and `{PROGRAM} upgrade`"
    )]
    UnknownToLeader(String),
    /// A bug in the machine prevents the command: see [`Node::problems`](super::Node::problems). It was not applied.
    #[error("{0}")]
    MachineFault(String),
    /// The command **was applied**, but its output cannot be read back.
    #[error("the command was applied, but its output is lost: {0}")]
    OutputLost(String),
    /// The command may have been applied, or may be applied later. A caller with an idempotency key
    /// can safely repeat it.
    #[error("the outcome is unknown")]
    Unknown,
    /// The machine [reads callers](yakt_base::machine::Machine::CALLER_SINCE), but the active format
    /// cannot store them. The command was not applied.
    #[error(
        "the command needs format {needed} for its caller, but format {active} is active; start the \
         new program on every node, and run `{PROGRAM} upgrade`"
    )]
    #[non_exhaustive]
    FormatTooOld {
        /// The first format with callers.
        needed: u8,
        /// The active format.
        active: u8,
    },
}

/// The reason why a read has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// No leader proved its leadership before the deadline.
    #[error("no leader could be reached")]
    NoLeader,
    /// This node has not opened its directory yet, or has not found its cluster yet.
    #[error("this node is starting")]
    Starting,
    /// This node is stopping, or has stopped. It still serves stale reads.
    #[error("this node is stopping")]
    Stopping,
    /// This node's machine has panicked, or differs from a majority: see
    /// [`Node::problems`](super::Node::problems). Another node may serve.
    #[error(
        "this node's state machine has panicked, or differs from a majority; see `{PROGRAM} health`"
    )]
    MachineFault,
}

/// The reason why an entry was not skipped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SkipError {
    /// The text names the condition that does not hold. Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// No leader was reached before the deadline. Nothing was changed.
    #[error("no leader could be reached")]
    NoLeader,
    /// The entry may have been skipped, or may be skipped later.
    #[error("the outcome is unknown")]
    Unknown,
}

/// The reason why the members or the leader were not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MemberError {
    /// There is no such member. Nothing was changed.
    #[error("there is no member {0}")]
    UnknownMember(NodeId),
    /// The node is the only voter, and a cluster needs one. Nothing was changed.
    #[error("node {0} is the last voter, and a cluster needs one")]
    LastVoter(NodeId),
    /// The node is a learner, which cannot lead. Nothing was changed.
    #[error("node {0} is not a voter yet, so it cannot lead")]
    NotVoter(NodeId),
    /// No leader was reached before the deadline. Nothing was changed.
    #[error("no leader could be reached")]
    NoLeader,
    /// The leader refuses the change for now, for the reason in the text. Nothing was changed.
    #[error("{0}")]
    NotNow(String),
    /// The change may have been made, or may be made later.
    #[error("the outcome is unknown")]
    Unknown,
    /// This node has not opened its directory yet.
    #[error("this node is starting")]
    Starting,
}

/// The reason why there is no new snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The snapshot was not complete by the deadline. It may be completed later.
    #[error("the snapshot was not complete by the deadline; it may be completed later")]
    Unknown,
    /// This node has not opened its directory yet.
    #[error("this node is starting")]
    Starting,
    /// The machine has panicked, or its state cannot be read back: see
    /// [`Node::problems`](super::Node::problems). The node keeps its log.
    #[error("a bug in the state machine prevents snapshots; see `{PROGRAM} health`")]
    MachineFault,
}

/// The reason why the cluster was not upgraded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UpgradeError {
    /// The text names the members that do not support the newest version, or hold the active one.
    /// Nothing was changed.
    #[error("{0}")]
    Outdated(String),
    /// A member does not answer, or the members are being changed. Nothing was changed.
    #[error("{0}")]
    NotNow(String),
    /// No leader was reached before the deadline. Nothing was changed.
    #[error("no leader could be reached")]
    NoLeader,
    /// The version was activated, but this node's machine has panicked meanwhile.
    #[error("the upgrade is in the log, but {0}")]
    Panicked(String),
    /// The version may have been activated, or may be activated later.
    #[error("the outcome is unknown")]
    Unknown,
    /// This node has not opened its directory yet.
    #[error("this node is starting")]
    Starting,
}

/// The reason why a node made no backup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The latest state could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// This node already holds two backups in memory.
    #[error("this node is already making backups; try again later, or ask another node")]
    Busy,
    /// The state cannot be encoded and read back, which is a bug in the machine.
    #[error("the state cannot be encoded: {0}")]
    Failed(String),
}

//! Reports the steps of a node that matter to Raft's guarantees.
//!
//! A node in production has no observer, and spends no time on reports. In a simulation, checkers
//! use the steps to model every node's log, both in memory and on the disk. They compare these
//! models with Raft's guarantees (Raft §5, figure 3). The task that takes a step reports it before
//! it begins the next step.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use yakt_base::machine::Inspect;

use super::types::{Ballot, EntryId, LogEntry, NodeId, Reply, SnapshotMeta};

/// One step of a node.
#[derive(Clone, Copy)]
pub enum Step<'a> {
    /// The node opened its directory and found this state.
    Recovered(&'a Recovered),
    /// The node appended these entries to its log in memory. They are not durable yet.
    Appended(&'a [LogEntry]),
    /// The node removed all entries from this index on from its log in memory.
    Truncated(u64),
    /// The node learned that the log is committed up to this entry.
    Committed(EntryId),
    /// The node removed all entries up to this one from its log in memory.
    Purged(EntryId),
    /// These changes are now on stable storage.
    Stored(&'a [Stored]),
    /// The node applied this entry, with this result. The third value is the new state.
    Applied(&'a LogEntry, &'a Reply, &'a dyn Inspect),
    /// The node shows the state at this index to its readers. It does so after a batch of entries.
    Published(u64),
    /// The node begins to replace its state with a snapshot that ends with this entry.
    Installing(Option<EntryId>),
    /// The node replaced its state with this snapshot. The snapshot came from the leader or, at a
    /// start, from the node's own disk.
    Installed(&'a SnapshotMeta, &'a dyn Inspect),
    /// The node begins to take a snapshot that ends with this entry.
    SnapshotBegun(Option<EntryId>),
    /// The node answered a request for its vote or its pre-vote.
    VoteAnswered {
        /// The node's latest vote. If it refused, this vote is for another candidate or another
        /// term.
        vote: Ballot,
        granted: bool,
        /// Whether the request was for a pre-vote, which does not bind the node.
        pre: bool,
    },
    /// The node tells the leader with this ballot that it has the log up to this entry.
    Acknowledged(Ballot, EntryId),
    /// The node has ruled out that another process runs on a copy of its directory.
    Certain,
    /// The node takes its leadership for proved.
    Proved {
        /// The time since the proof began.
        took: Duration,
        /// No later entry was committed before the proof began.
        index: u64,
    },
    /// The node has found a sign of a bug in its machine.
    Alarm(&'a str),
    /// The node sent a request.
    Sent(Message<'a>),
    /// The node received the answer to its request, or gave up waiting for the answer.
    Heard(Message<'a>),
}

/// A request of one node to another, or the answer to it.
#[derive(Clone, Copy)]
pub struct Message<'a> {
    /// Equal for a request and its answer. No other message of this process has the same number.
    pub number: u64,
    /// The other node.
    pub peer: NodeId,
    /// `append`, `vote` and so on.
    pub kind: &'static str,
    /// The content as text, for the HTML report of a simulated run.
    pub what: &'a dyn fmt::Display,
}

/// The data in a node's directory at its start.
#[derive(Clone, Debug, Default)]
pub struct Recovered {
    /// The last vote that the node saved.
    pub vote: Option<Ballot>,
    /// The last entry that the node knew to be committed.
    pub committed: Option<EntryId>,
    /// The last purged entry.
    pub purged: Option<EntryId>,
    /// The entries after the last purged one.
    pub entries: Vec<LogEntry>,
    /// The last entry in the node's snapshot.
    pub snapshot: Option<EntryId>,
}

/// A change that reached stable storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stored {
    /// These entries were appended.
    Entries(Vec<EntryId>),
    /// This vote was saved.
    Vote(Ballot),
    /// All entries from this index on were removed.
    TruncatedFrom(u64),
    /// All entries up to this one were purged.
    Purged(EntryId),
    /// A snapshot that ends with this entry was saved.
    Snapshot(Option<EntryId>),
}

/// Called with every [`Step`].
#[derive(Clone)]
pub struct Observer(pub Arc<dyn Fn(Step<'_>) + Send + Sync>);

impl Observer {
    /// Shows `step` to `observer`, if there is one.
    pub(crate) fn show(observer: Option<&Self>, step: Step<'_>) {
        if let Some(Self(observe)) = observer {
            observe(step);
        }
    }
}

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Observer")
    }
}

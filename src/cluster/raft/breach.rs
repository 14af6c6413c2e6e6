//! The reasons for which a node must stop using its directory: see [`guard`](super::guard).

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;
use uuid::Uuid;
use yakt_base::machine::Position;
use yakt_base::machine::evidence::EvidenceList;
use yakt_base::program_name::PROGRAM;

use super::types::{NodeId, Term, TermIndex};

/// The advice for a node whose directory is older than the cluster's data.
pub(super) const REPLACE: Remedy = Remedy::Replace;

/// The advice for a node that has another history. Either side may be the right one.
const KEEP: Remedy = Remedy::Keep;

pub(super) enum Remedy {
    Replace,
    Keep,
}

impl std::fmt::Display for Remedy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Replace => write!(
                f,
                "The directory is an older copy, or its disk is damaged. Move it away, remove this \
                 node from the cluster (`{PROGRAM} remove`), and start it with a new directory and -e"
            ),
            Self::Keep => write!(
                f,
                "Nodes have returned to older copies of their directories. Keep this directory: it \
                 may be the only one with some acknowledged writes, and `{PROGRAM} recover` \
                 continues from it. See \"Lost data\" in docs/operations/troubleshoot.md"
            ),
        }
    }
}

/// The reason for which this node must stop using its directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Breach {
    /// A term has two leaders. Raft elects at most one (§5.2), so a majority must have been
    /// restored from older directories and reused the term.
    #[error(
        "node {theirs} leads term {term}, in which this node followed node {ours}: two histories of one cluster. {KEEP}"
    )]
    Leader {
        /// The term.
        term: Term,
        /// The leader that this node has followed.
        ours: NodeId,
        /// The other leader, which sent the refused message.
        theirs: NodeId,
    },
    /// A leader replaces an entry that was committed.
    #[error(
        "the leader's log has {theirs}, which contradicts the committed entry {ours} of this node: two histories of one cluster. {KEEP}"
    )]
    Entry {
        /// The committed entry that contradicts the leader's entry. This is the entry at the same
        /// index or, if that index is purged, the last committed entry.
        ours: TermIndex,
        /// The leader's entry. Its index is at most that of `ours`.
        theirs: TermIndex,
    },
    /// A leader has another command under the id of an entry, so one node has led its term twice.
    #[error(
        "the leader's entry {entry} has another content than this node's: two histories of one cluster. {KEEP}"
    )]
    #[non_exhaustive]
    Content {
        /// The id of both entries.
        entry: TermIndex,
    },
    /// An earlier run has reported another history, and the cluster remembers that.
    #[error(
        "the cluster refuses this directory, because it has shown a loss: two histories of one cluster. {KEEP}"
    )]
    Reported,
    /// Raft wants to remove committed entries.
    #[error(
        "Raft tried to truncate the log from index {from} on, although it is committed up to {committed}. {KEEP}"
    )]
    Truncation {
        /// The first index to be removed.
        from: u64,
        /// The last entry that is committed.
        committed: TermIndex,
    },
    /// The leader's snapshot contradicts this node's committed entries. Either the two logs have
    /// different entries at one index, or one log ends at a higher index but in an earlier term.
    #[error(
        "the leader's snapshot ends at {theirs}, and this node has the log committed up to {ours}: two histories of one cluster. {KEEP}"
    )]
    Snapshot {
        /// The last entry that this node knows to be committed.
        ours: TermIndex,
        /// The last entry in the snapshot.
        theirs: TermIndex,
    },
    /// The state of the leader, or of its snapshot, does not descend from this node's state.
    #[error(
        "this node's state (at {}) is not a prefix of the leader's state (at {}): two histories of one cluster. {KEEP}",
        shown(*.ours), shown(*.theirs)
    )]
    History {
        /// The position of this node's state.
        ours: Option<Position>,
        /// The position of the leader's state, or of its snapshot.
        theirs: Option<Position>,
    },
    /// The log lacks an entry that this node has acknowledged.
    #[error(
        "this node lost entries that it had acknowledged to the leader: its log lacks entry {acknowledged}. {REPLACE}"
    )]
    Lost {
        /// The missing entry.
        acknowledged: TermIndex,
    },
}

impl Breach {
    /// Whether this breach could go undetected after a restart, because a later leader cannot tell
    /// that the directory lacks data. Every other breach is detected again. In those cases the
    /// fault may also lie with the leader's directory.
    pub(crate) const fn is_forgotten(&self) -> bool {
        matches!(self, Self::Lost { .. })
    }

    /// Whether the cluster may lack entries that this node has.
    pub(crate) const fn shows_loss(&self) -> bool {
        !matches!(self, Self::Lost { .. } | Self::Reported)
    }
}

fn shown(position: Option<Position>) -> String {
    position.map_or_else(|| "the beginning".to_owned(), |position| position.to_string())
}

/// Passes a node's first breach to the task that stops the node, and knows the breaches that other
/// members have reported. Clones share this value.
#[derive(Clone, Debug, Default)]
pub struct Breaches {
    own: watch::Sender<Option<Breach>>,
    reported: Arc<Mutex<EvidenceList>>,
}

impl Breaches {
    /// Takes the evidence of the latest applied state.
    pub(super) fn note_evidence(&self, evidence: &EvidenceList) {
        self.reported.lock().clone_from(evidence);
    }

    /// Whether the member with this data directory has reported another history. It gets no entries
    /// and no votes, so neither history can replace the other.
    pub(crate) fn refuses(&self, directory: Uuid) -> bool {
        self.reported.lock().refuses(directory)
    }

    /// Reports `breach` to the task that stops this node. Only the first call has an effect.
    pub fn report(&self, breach: &Breach) {
        let is_first = self.own.send_if_modified(|first| {
            let is_first = first.is_none();
            first.get_or_insert_with(|| breach.clone());
            is_first
        });
        if is_first {
            tracing::error!("{breach}");
        }
    }

    /// The first breach, if there was one.
    pub fn first(&self) -> Option<Breach> {
        self.own.borrow().clone()
    }

    /// Waits for the first breach.
    pub async fn wait(&self) -> Breach {
        let mut first = self.own.subscribe();
        loop {
            if let Some(breach) = first.borrow_and_update().clone() {
                return breach;
            }
            // The channel stays open, because `self` holds the sender.
            if first.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}

//! The reasons for which a node must stop using its directory: see [`guard`](super::guard).

use std::sync::Arc;

use tokio::sync::watch;

use super::types::{NodeId, Term, TermIndex};
use crate::machine::Position;
use crate::program_name::PROGRAM;

/// How an operator recovers a node that stopped for one of these reasons.
pub(super) const REMEDY: Remedy = Remedy;

pub(super) struct Remedy;

impl std::fmt::Display for Remedy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "A node was restored from an older copy of its directory, or its disk is damaged. To \
             recover, keep a copy of this directory, remove this node from the cluster ({PROGRAM} \
             remove) and start it with an empty directory and -e. If a majority was restored from a \
             backup, everything written since that backup is lost, unless it is in this directory"
        )
    }
}

/// The reason for which this node must stop using its directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Breach {
    /// A term has two leaders. Raft elects at most one (§5.2), so a majority must have been
    /// restored from older directories and reused the term. (Found by simulation: swarm, seed 16.)
    #[error(
        "node {theirs} leads term {term}, in which this node followed node {ours}: two histories of one cluster. {REMEDY}"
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
        "the leader's log has {theirs}, which contradicts the committed entry {ours} of this node: two histories of one cluster. {REMEDY}"
    )]
    Entry {
        /// The committed entry that contradicts the leader's entry. This is the entry at the same
        /// index or, if that index is purged, the last committed entry.
        ours: TermIndex,
        /// The leader's entry. Its index is at most that of `ours`.
        theirs: TermIndex,
    },
    /// Raft wants to remove committed entries.
    #[error(
        "Raft tried to truncate the log from index {from} on, although it is committed up to {committed}. {REMEDY}"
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
        "the leader's snapshot ends at {theirs}, and this node has the log committed up to {ours}: two histories of one cluster. {REMEDY}"
    )]
    Snapshot {
        /// The last entry that this node knows to be committed.
        ours: TermIndex,
        /// The last entry in the snapshot.
        theirs: TermIndex,
    },
    /// The state of the leader, or of its snapshot, does not descend from this node's state.
    #[error(
        "this node's state (at {}) is not a prefix of the leader's state (at {}): two histories of one cluster. {REMEDY}",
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
        "this node lost entries that it had acknowledged to the leader: its log lacks entry {acknowledged}. {REMEDY}"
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
}

fn shown(position: Option<Position>) -> String {
    position.map_or_else(|| "the beginning".to_owned(), |position| position.to_string())
}

/// Passes a node's first breach to the task that stops the node. Clones share this value.
#[derive(Clone, Debug)]
pub struct Breaches(Arc<watch::Sender<Option<Breach>>>);

impl Default for Breaches {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }
}

impl Breaches {
    /// Reports `breach` to the task that stops this node. Only the first call has an effect.
    pub fn report(&self, breach: &Breach) {
        let is_first = self.0.send_if_modified(|first| {
            let is_first = first.is_none();
            first.get_or_insert_with(|| breach.clone());
            is_first
        });
        if is_first {
            tracing::error!("{breach}");
        }
    }

    /// The first breach, if there was one.
    #[must_use]
    pub fn first(&self) -> Option<Breach> {
        self.0.borrow().clone()
    }

    /// Waits for the first breach.
    pub async fn wait(&self) -> Breach {
        let mut first = self.0.subscribe();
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

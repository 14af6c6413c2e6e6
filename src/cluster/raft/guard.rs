//! Refuses messages that would make this node forget entries that it has applied or acknowledged.
//!
//! Raft is safe as long as a node's disk holds everything that the node has acknowledged. This
//! condition fails if an operator restores an older copy of a directory, or if a virtual machine is
//! rolled back. It also fails if the last log record is corrupted and looks like a torn write. Raft
//! does not handle these cases, and openraft panics in some of them. The guard detects the
//! contradictions below. The node then stops, and reports a loss to the cluster: see `evidence` in
//! [`crate::node`].
//!
//! # Detected contradictions
//!
//! - A leader leads a term in which this node followed another leader. Both `check_append` and
//!   `check_snapshot` detect this.
//! - A leader's entry differs from an entry that this node knows to be committed.
//!   [`Guard::check_append`] detects this.
//! - A leader's entry has the id of an entry in this log, but another command. One node has then led
//!   a term twice. [`Guard::check_append`] detects this. Raft compares only ids, so a leader sends
//!   one command again before it relies on a follower's log: see `network::peer`.
//! - The last entry in a snapshot contradicts an entry that this node knows to be committed.
//!   [`Guard::check_snapshot`] detects this in the snapshot's first message.
//! - The state in a snapshot does not descend from this node's state: the two come from
//!   different histories (see [`Position`](yakt_base::machine::Position)). `state_machine` detects this
//!   when it installs the snapshot.
//! - A snapshot lacks the last entry that this node has applied. `state_machine` detects this, too.
//! - The leader's state does not descend from this node's state, although the logs may agree
//!   in terms and indices. A linearizable read or `/readyz` detects this (`node::barrier`).
//! - This node lacks an entry that it has acknowledged to this leader. [`Guard::check_append`]
//!   detects this, because each append names the last acknowledged entry.
//!
//! # Why a node that lost acknowledged entries does not catch up
//!
//! The leader could send the lost entries again, but this would not be safe:
//!
//! - Until the entries are back, they may be stored on only a minority of the nodes. With this
//!   node's vote, a candidate that lacks them could win an election.
//! - The node may also have lost its latest vote. It could then vote a second time in the same
//!   term.
//!
//! The remedy is therefore always to remove the node and to let it join with another directory. A
//! new directory has a new identity (KIP-853), and votes only after it has caught up.
//!
//! # Limits
//!
//! - The log does not contain the ids of purged entries. The guard therefore accepts a different
//!   entry at a purged index, if its term is not later than that of the last committed entry. A
//!   later linearizable read or `/readyz` detects the difference if the states differ.
//! - The commands of purged entries cannot be compared either. The two leaderships of a term begin
//!   with different commands, so the same read detects the difference.
//! - The commit point reaches the disk with the next log record, or when the node shuts down. After
//!   a crash, a node may therefore not know that its last entries were committed. It restarts
//!   without applying them, and a majority that was restored from a backup may replace them. The
//!   states do not diverge.
//! - The guard does not detect the loss of entries that this node acknowledged to an *earlier*
//!   leader, because the present leader does not know of this acknowledgement. This loss can
//!   produce a leader that lacks committed entries. Nodes that know of the commit then refuse that
//!   leader's log.

use std::io;

use openraft::raft::AppendEntriesRequest;

pub(crate) use super::breach::{Breach, Breaches};
use super::log::LogStore;
use super::types::{Ballot, EntryId, LogEntry, SnapshotMeta, TermIndex, TypeConfig, proposal_of};
use crate::env::Env;

/// Checks the messages of leaders before Raft receives them. Clones share one log.
#[derive(Clone)]
pub struct Guard<E: Env> {
    log: LogStore<E>,
    breaches: Breaches,
}

impl<E: Env> Guard<E> {
    pub fn new(log: LogStore<E>, breaches: Breaches) -> Self {
        Self { log, breaches }
    }

    /// Checks that `request` replaces no committed entry, and that the log still contains
    /// `acknowledged`. That is the last entry that this node acknowledged to this leader. Reports a
    /// violation to [`Breaches`].
    ///
    /// # Errors
    ///
    /// The violation. Raft must not receive the request.
    pub fn check_append(
        &self,
        request: &AppendEntriesRequest<TypeConfig<E>>,
        acknowledged: Option<EntryId>,
    ) -> io::Result<()> {
        // The appends behind a refused one are already under way, and may agree in their ids.
        if let Some(breach) = self.breaches.first() {
            return Err(io::Error::other(breach));
        }
        if self.is_deposed(&request.vote) {
            return Ok(());
        }
        self.check_leader(&request.vote)?;
        if let Some(acknowledged) = acknowledged
            && !self.log.holds(acknowledged)?
        {
            return self.refuse(Breach::Lost { acknowledged: TermIndex::of(acknowledged) });
        }
        self.check_contents(&request.entries)?;
        let Some(committed) = self.log.committed() else { return Ok(()) };
        let sent = request.prev_log_id.into_iter().chain(request.entries.iter().map(|e| e.log_id));
        for theirs in sent.take_while(|id| id.index <= committed.index) {
            let ours = self.log.id_at(theirs.index)?.filter(|ours| *ours != theirs);
            // The log keeps no id of an entry below the last purged one. Terms never decrease along
            // a log (Raft §5.3). So an entry up to the last committed index cannot have a later
            // term than the last committed entry. Without this check, openraft mistook such an
            // entry for an already purged entry.
            let contradicted = ours.or((theirs > committed).then_some(committed));
            if let Some(ours) = contradicted {
                let (ours, theirs) = (TermIndex::of(ours), TermIndex::of(theirs));
                return self.refuse(Breach::Entry { ours, theirs });
            }
        }
        Ok(())
    }

    /// Checks that a snapshot contradicts no committed entry. `vote` is the ballot of the leader
    /// that sends the snapshot, and `meta` describes the snapshot. Reports a violation to
    /// [`Breaches`].
    ///
    /// # Errors
    ///
    /// The violation. Raft must not receive the snapshot.
    pub fn check_snapshot(&self, vote: &Ballot, meta: &SnapshotMeta) -> io::Result<()> {
        if self.is_deposed(vote) {
            return Ok(());
        }
        self.check_leader(vote)?;
        let (Some(ours), Some(theirs)) = (self.log.committed(), meta.last_log_id) else {
            return Ok(());
        };
        let known = self.log.id_at(theirs.index)?.filter(|_| theirs.index <= ours.index);
        let contradicts = known.is_some_and(|known| known != theirs)
            || (theirs.index > ours.index) != (theirs > ours);
        if contradicts && theirs != ours {
            let (ours, theirs) = (TermIndex::of(ours), TermIndex::of(theirs));
            return self.refuse(Breach::Snapshot { ours, theirs });
        }
        self.log.health().check_transfer()
    }

    pub(super) fn log(&self) -> &LogStore<E> {
        &self.log
    }

    /// Waits until everything that Raft has appended is on the disk.
    pub async fn flush_log(&self) -> io::Result<()> {
        self.log.writer().flush().await
    }

    /// Checks that `entries` have the commands of this log's entries with the same ids.
    fn check_contents(&self, entries: &[LogEntry]) -> io::Result<()> {
        let purged = self.log.purged();
        for theirs in entries.iter().filter(|it| purged.is_none_or(|id| id.index < it.log_id.index))
        {
            if self.log.id_at(theirs.log_id.index)? != Some(theirs.log_id) {
                break;
            }
            let ours = self.log.entry_at(theirs.log_id.index)?;
            if ours.is_some_and(|ours| proposal_of(&ours) != proposal_of(theirs)) {
                return self.refuse(Breach::Content { entry: TermIndex::of(theirs.log_id) });
            }
        }
        Ok(())
    }

    /// Checks that this node followed no other leader in the term of `vote`.
    fn check_leader(&self, vote: &Ballot) -> io::Result<()> {
        let Some(ours) = self.log.vote() else { return Ok(()) };
        let (ours, theirs, followed) = (ours.leader_id, vote.leader_id, ours.committed);
        if followed && ours.term == theirs.term && ours.voted_for != theirs.voted_for {
            let (ours, theirs) = (ours.voted_for, theirs.voted_for);
            return self.refuse(Breach::Leader { term: vote.leader_id.term, ours, theirs });
        }
        Ok(())
    }

    /// Whether this node knows a later ballot than `vote`. If so, Raft itself refuses the message.
    fn is_deposed(&self, vote: &Ballot) -> bool {
        self.log.vote().is_some_and(|ours| ours > *vote)
    }

    fn refuse(&self, breach: Breach) -> io::Result<()> {
        self.breaches.report(&breach);
        Err(io::Error::other(breach))
    }
}

//! The quota: the leader refuses a command that could make the state too large.
//!
//! The check precedes the log, so a refused command has no effect, and nodes with different quotas
//! still apply the same log in the same way. Only the leader checks, because only the leader knows
//! every command that is under way.

use std::any::Any;
use std::sync::atomic::Ordering::Relaxed;

use yakt_base::machine::Proposal;

use super::Writes;
use super::ledger::{Excess, Ticket, Verdict};
use crate::env::{Env, rt};
use crate::node::error::ProposeError;
use crate::node::timing::{READ_ROUND_LIMIT, RETRY_PAUSE};
use crate::raft::Term;
use crate::raft::config::SNAPSHOT_LOG_BYTES;

/// A leader without snapshots refuses commands when its log has grown by this many files.
const LOG_SEGMENTS_MAX: u64 = 8;

/// A follower cannot refuse entries. Without snapshots, it stops when its log has grown by this
/// many bytes, because the log is in memory.
pub(in crate::node) const LOG_BYTES_MAX: u64 = 16 * SNAPSHOT_LOG_BYTES;

impl<E: Env> Writes<E> {
    /// Reserves room for `proposal`, if this node leads. The caller passes the proposal to Raft
    /// without a wait in between, so that tickets have the order of the log.
    ///
    /// The error is `None` if there is no verdict in time, or this node no longer leads.
    pub(super) async fn reserve(
        &self,
        proposal: &mut Proposal,
        deadline: rt::Instant<E>,
    ) -> Result<Ticket, Option<Excess>> {
        let Some(command) = self.member.setup.machine.decode(proposal) else {
            return Ok(self.ledger.lock().issue());
        };
        let (term, mut is_proved) = (self.member.term(), false);
        loop {
            let seen = self.member.images.borrow().applied();
            let verdict = self.verdict(proposal, &*command, term);
            let left = deadline - rt::now::<E>().min(deadline);
            match verdict {
                Verdict::Fits(ticket) => return Ok(ticket),
                Verdict::Exceeds(excess) if is_proved => {
                    *self.member.setup.refused_growth.lock() =
                        Some((excess.growth, rt::now::<E>()));
                    self.warn_of_quota(excess);
                    return Err(Some(excess));
                }
                // A later leader may have made room, or applied an earlier attempt of the proposal.
                Verdict::Exceeds(_) => {
                    let limit = self.member.stretch(READ_ROUND_LIMIT);
                    let proof = Box::pin(self.leadership.prove_leadership(limit));
                    rt::timeout::<E, _>(left, proof).await.flatten().ok_or(None)?;
                    is_proved = true;
                }
                Verdict::Wait => {
                    let applied = Box::pin(self.member.wait_for(|image| image.applied() != seen));
                    let waited = rt::timeout::<E, _>(RETRY_PAUSE.min(left), applied).await;
                    // Raft has ended.
                    if matches!(waited, Some(None)) {
                        return Err(None);
                    }
                }
            }
            if rt::now::<E>() >= deadline || !self.member.leads() || self.member.term() != term {
                return Err(None);
            }
            // The next attempt learns the clocks again if this node's clock has jumped meanwhile.
            if !self.leadership.knows_clocks() {
                return Err(None);
            }
            proposal.clock = self.leadership.cluster_time();
        }
    }

    fn warn_of_quota(&self, Excess { size, growth, quota }: Excess) {
        let detail = format!(
            "the state takes {size} of {quota} bytes, and the write needs {growth}; delete data, or \
             raise --quota on every node"
        );
        let cause = if growth > quota { "it exceeds the whole quota" } else { "the quota is full" };
        self.member.setup.warn_of(cause, &detail);
    }

    fn verdict(&self, proposal: &Proposal, command: &dyn Any, term: Term) -> Verdict {
        // The state is read under the lock. An older state could lack a settled proposal.
        let mut ledger = self.ledger.lock();
        let image = self.member.images.borrow();
        let growth = self.member.findings.measured(|| image.state().growth_bytes(command));
        if growth == 0 {
            return Verdict::Fits(ledger.issue());
        }
        // Until an entry of this term is applied, the log may hold growth that the state lacks.
        let Some(applied) = image.applied().filter(|id| id.committed_leader_id().term == term)
        else {
            return Verdict::Wait;
        };
        let measure = || self.member.findings.measured(|| image.state().state_bytes());
        let quota = self.member.setup.options.quota;
        let is_retry = || image.state().is_retry(proposal);
        match ledger.reserve((term, applied.index()), measure, growth, quota) {
            Verdict::Wait | Verdict::Exceeds(_) if is_retry() => Verdict::Fits(ledger.issue()),
            verdict => verdict,
        }
    }

    pub(in crate::node) fn log_bytes(&self) -> u64 {
        let log = &self.member.log;
        log.appended().bytes().saturating_sub(log.health().snapshotted_bytes.load(Relaxed))
    }

    /// Fails if the log is full, because no snapshot can shorten it.
    pub(in crate::node) fn check_log_room(&self) -> Result<(), ProposeError> {
        let segment_bytes = self.member.setup.options.raft.log_segment_bytes;
        let bytes_max = segment_bytes.saturating_mul(LOG_SEGMENTS_MAX).min(LOG_BYTES_MAX / 2);
        match &self.member.log.health().faults().flaw {
            Some(flaw) if self.log_bytes() >= bytes_max => {
                Err(ProposeError::MachineFault(format!(
                    "writes are refused, because the log has grown by {bytes_max} bytes without a snapshot: {flaw}"
                )))
            }
            _ => Ok(()),
        }
    }
}

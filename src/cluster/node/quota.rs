//! The quota: the leader refuses a command that could make the state too large.
//!
//! The check precedes the log, so a refused command has no effect, and nodes with different quotas
//! still apply the same log in the same way. Only the leader checks, because only the leader knows
//! every command that is under way.

use std::any::Any;

use yakt_base::machine::Proposal;

use super::ledger::{Excess, Ticket, Verdict};
use super::member::Member;
use super::timing::{READ_ROUND_LIMIT, RETRY_PAUSE};
use crate::env::{Env, rt};
use crate::raft::Term;

impl<E: Env> Member<E> {
    /// Reserves room for `proposal`, if this node leads. The caller passes the proposal to Raft
    /// without a wait in between, so that tickets have the order of the log.
    ///
    /// The error is `None` if there is no verdict in time, or this node no longer leads.
    pub(super) async fn reserve(
        &self,
        proposal: &mut Proposal,
        deadline: rt::Instant<E>,
    ) -> Result<Ticket, Option<Excess>> {
        let Some(command) = self.setup.machine.decode(proposal) else {
            return Ok(self.shared.ledger.lock().issue());
        };
        let (term, mut is_proved) = (self.term(), false);
        loop {
            let seen = self.images.borrow().applied();
            let verdict = self.verdict(proposal, &*command, term);
            let left = deadline - rt::now::<E>().min(deadline);
            match verdict {
                Verdict::Fits(ticket) => return Ok(ticket),
                Verdict::Exceeds(excess) if is_proved => {
                    *self.setup.refused_growth.lock() = Some((excess.growth, rt::now::<E>()));
                    self.warn_of_quota(excess);
                    return Err(Some(excess));
                }
                // A later leader may have made room, or applied an earlier attempt of the proposal.
                Verdict::Exceeds(_) => {
                    let proof = Box::pin(self.prove_leadership(self.stretch(READ_ROUND_LIMIT)));
                    rt::timeout::<E, _>(left, proof).await.flatten().ok_or(None)?;
                    is_proved = true;
                }
                Verdict::Wait => {
                    let applied = Box::pin(self.wait_for(|image| image.applied() != seen));
                    let waited = rt::timeout::<E, _>(RETRY_PAUSE.min(left), applied).await;
                    // Raft has ended.
                    if matches!(waited, Some(None)) {
                        return Err(None);
                    }
                }
            }
            if rt::now::<E>() >= deadline || !self.leads() || self.term() != term {
                return Err(None);
            }
            // The next attempt learns the clocks again if this node's clock has jumped meanwhile.
            if !self.knows_clocks() {
                return Err(None);
            }
            proposal.clock = self.cluster_time();
        }
    }

    fn warn_of_quota(&self, Excess { size, growth, quota }: Excess) {
        let detail = format!(
            "the state takes {size} of {quota} bytes, and the write needs {growth}; delete data, or \
             raise --quota on every node"
        );
        let cause = if growth > quota { "it exceeds the whole quota" } else { "the quota is full" };
        self.setup.warn_of(cause, &detail);
    }

    fn verdict(&self, proposal: &Proposal, command: &dyn Any, term: Term) -> Verdict {
        // The state is read under the lock. An older state could lack a settled proposal.
        let mut ledger = self.shared.ledger.lock();
        let image = self.images.borrow();
        let growth = self.measured(|| image.state().growth_bytes(command));
        if growth == 0 {
            return Verdict::Fits(ledger.issue());
        }
        // Until an entry of this term is applied, the log may hold growth that the state lacks.
        let Some(applied) = image.applied().filter(|id| id.committed_leader_id().term == term)
        else {
            return Verdict::Wait;
        };
        let (measure, quota) =
            (|| self.measured(|| image.state().state_bytes()), self.setup.options.quota);
        let is_retry = || image.state().is_retry(proposal);
        match ledger.reserve((term, applied.index()), measure, growth, quota) {
            Verdict::Wait | Verdict::Exceeds(_) if is_retry() => Verdict::Fits(ledger.issue()),
            verdict => verdict,
        }
    }
}

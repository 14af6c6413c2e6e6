//! The rules for findings about brokers, and for the witnesses of a loss.
//!
//! A *witness* has committed records that the nodes lack, because a majority has returned to older
//! disks. It is refused like a broker that a rescue has left out, and its partitions get no new leaders.
//! After its dismissal, it drops its metadata, and its partitions are disputed.

use crate::decide::step::{RowChange, Step};
use crate::decide::{Decider, Decision};
use crate::state::{Divergence, Note, Slot, skipped_producer_ids};
use crate::{BrokerId, Finding, Incarnation, Rejection, RejectionCode, named};

impl Decider<'_> {
    pub(in crate::decide) fn note_broker(
        &self,
        broker: Incarnation,
        finding: &Finding,
    ) -> Result<Decision, Rejection> {
        self.session(broker)?;
        let (id, mut decision) =
            (broker.broker_id, Decision::note(Note::Broker(broker, finding.clone())));
        if *finding == Finding::Ahead && !self.state.has_lost_records(id) {
            let slots = self.partitions().in_sync(id, Slot::MIN);
            decision.steps.push_back(Step::Diverge(id, Some(Divergence::Refused)));
            decision.steps.push_back(Step::rows(RowChange::LeaveAsFollower(id), slots));
            // The lost records may have issued producer ids.
            decision.steps.extend(
                skipped_producer_ids(self.state, self.now).map(|it| Step::Replay(it.into())),
            );
        }
        Ok(decision)
    }

    /// Refuses a command that deletes messages. `what` is the plural of its kind.
    pub(in crate::decide) fn check_no_witness(
        &self,
        code: RejectionCode,
        what: &str,
    ) -> Result<(), Rejection> {
        if self.state.witnesses().next().is_none() {
            return Ok(());
        }
        Err(Rejection::held(code, what, &named("broker", self.state.witnesses())))
    }

    pub(in crate::decide) fn dismiss_broker(&self, id: BrokerId) -> Result<Decision, Rejection> {
        self.live_broker(&id.into())?;
        if !self.state.has_lost_records(id) {
            let message = format!("broker {id} has no records that the nodes have lost");
            return Err(Rejection::new(RejectionCode::IllegalStatus, message));
        }
        let mut decision = Decision::note(Note::Dismissed(id));
        decision.steps.extend(self.returning(id));
        Ok(decision)
    }
}

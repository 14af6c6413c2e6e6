//! The rules for brokers of another history. `state/kafka/divergence.rs` gives their reasons.

use crate::decide::step::{ReplicaChange, RowChange, Step};
use crate::decide::{Decider, Decision};
use crate::state::{Divergence, Note, Row, Slot};
use crate::{BrokerId, DivergentFetch, Incarnation, Rejection, RejectionCode};

impl Decider<'_> {
    pub(in crate::decide) fn note_divergence(
        &self,
        broker: Incarnation,
        fetch: DivergentFetch,
    ) -> Result<Decision, Rejection> {
        // An unregistered broker still has its logs, and would cut them like any other.
        let is_back = fetch == DivergentFetch::Reset
            && self.state.is_refused_and_unregistered(broker.broker_id);
        if !is_back {
            self.session(broker)?;
        }
        let broker = broker.broker_id;
        let has_lost_records = self.state.has_lost_records(broker);
        if self.kafka()?.succession.rescued.is_none() && !has_lost_records {
            return Ok(Decision::default());
        }
        if fetch == DivergentFetch::Follows {
            let rest = self.state.divergence(broker).filter(|it| *it != Divergence::Unseen);
            return Ok(Decision::steps([Step::Diverge(broker, rest)]));
        }
        let divergence = if fetch == DivergentFetch::Reset {
            Divergence::Returning
        } else {
            Divergence::Refused
        };
        let partitions = if fetch == DivergentFetch::Ahead {
            Step::rows(
                RowChange::LeaveAsFollower(broker),
                self.partitions().in_sync(broker, Slot::MIN),
            )
        } else {
            Step::replicas(self.state, broker, ReplicaChange::Dispute)
        };
        let reset = (has_lost_records && fetch == DivergentFetch::Reset)
            .then_some(Step::Note(Note::Reset(broker)));
        let steps = reset.into_iter().chain([Step::Diverge(broker, Some(divergence)), partitions]);
        Ok(Decision::steps(steps))
    }

    /// The steps after the registration of a new incarnation.
    pub(in crate::decide) fn rejoining(&self, broker: BrokerId) -> Vec<Step> {
        match (self.state.stored_divergence(broker), self.state.divergence(broker)) {
            (None, _) | (_, Some(Divergence::Refused)) => Vec::new(),
            (Some(Divergence::Unseen), _) => vec![Step::Diverge(broker, None)],
            _ => vec![
                Step::Diverge(broker, None),
                Step::replicas(self.state, broker, ReplicaChange::Dispute),
            ],
        }
    }

    /// Refuses a change that could replace a leader which would not hear of it.
    pub(in crate::decide) fn check_leader_hears(
        &self,
        row: &Row,
        code: RejectionCode,
    ) -> Result<(), Rejection> {
        row.lists().leader.filter(|id| self.state.misses_records(*id)).map_or(Ok(()), |id| {
            let message = format!("its leader, broker {id}, gets no metadata, and would go on leading; see `yakt health`");
            Err(Rejection::new(code, message))
        })
    }
}

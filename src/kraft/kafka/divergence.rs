//! Recognises the brokers of another history by their fetches, after a rescue.
//!
//! A refused broker never learns the leader, so every node does this.

use super::fault::Fault;
use super::front::Front;
use super::migration::is_rescued;
use super::number::{checked, long};
use super::protocol::quorum::FetchPartition;
use crate::env::Env;
use crate::kraft::api::HeartbeatRequest;
use crate::kraft::metadata::{BrokerId, Command, Divergence, DivergentFetch, Incarnation, State};
use crate::kraft::service::WriteOptions;
use crate::node::Consistency;

/// A rescue raises the epoch by more than this.
const RESCUE_LEAP: i32 = 1 << 20;

/// The broker that sends `asked`, if the fetch is refused or ends a divergence.
fn examine(
    state: &State,
    broker: i32,
    asked: &FetchPartition,
) -> Option<(Incarnation, DivergentFetch)> {
    let kafka = state.kafka()?;
    let rescued = kafka.succession.rescued.filter(|_| state.check_control().is_ok())?;
    let broker_id: BrokerId = checked(broker)?;
    let known = &state.broker(&broker_id.into())?.fields;
    let is_refused =
        (1..=long(kafka.first_offset())).contains(&asked.offset) && !is_rescued(state, asked);
    let fetch = match state.divergence(broker_id) {
        _ if !is_refused && state.is_refused_and_unregistered(broker_id) => DivergentFetch::Reset,
        _ if known.is_closed() => return None,
        _ if is_refused && asked.last_epoch.saturating_sub(rescued.epoch) > RESCUE_LEAP => {
            DivergentFetch::OtherRescue
        }
        _ if is_refused => DivergentFetch::Ahead,
        Some(Divergence::Refused) => DivergentFetch::Reset,
        Some(Divergence::Unseen) if asked.offset == 0 => DivergentFetch::Reset,
        Some(Divergence::Unseen) if asked.offset > long(kafka.first_offset()) => {
            DivergentFetch::Follows
        }
        _ => return None,
    };
    Some((Incarnation { broker_id, broker_epoch: known.broker_epoch }, fetch))
}

/// Whether the broker must get no metadata yet. Otherwise it could cut its logs before the dispute.
pub(super) fn awaits_reset_note(state: &State, broker: i32, asked: &FetchPartition) -> bool {
    matches!(examine(state, broker, asked), Some((_, DivergentFetch::Reset)))
}

impl<E: Env> Front<E> {
    /// Stores what a fetch shows about its broker. The next fetch makes up for an error.
    pub(super) async fn note_divergence(
        &self,
        broker: i32,
        asked: &FetchPartition,
    ) -> Result<(), Fault> {
        if self.service.node().image().and_then(|it| examine(&it.state, broker, asked)).is_none() {
            return Ok(());
        }
        let view = self.service.read(Consistency::Linearizable).await?;
        let Some((broker, fetch)) = examine(&view.state, broker, asked) else { return Ok(()) };
        let is_known = view.state.divergence(broker.broker_id) == Some(Divergence::Refused);
        let is_active =
            view.state.broker(&broker.broker_id.into()).is_some_and(|it| it.fields.is_active());
        drop(view);
        if !is_known || fetch == DivergentFetch::Reset {
            let change = Command::NoteDivergence(broker, fetch);
            self.service.write_for_kafka(&change, WriteOptions::default()).await?;
        } else if is_active {
            // Its heartbeats may go to another address. It runs, and would not hear of a fencing.
            self.service.kafka_heartbeat(HeartbeatRequest::new(broker), Vec::new(), None).await?;
        }
        Ok(())
    }
}

//! Recognises the brokers of another history by their fetches: after a rescue, and after a loss that
//! the nodes do not know of.
//!
//! A refused broker never learns the leader, so every node does this.
//!
//! A fetch does not name its process, and may outlive it. Say that a refused broker sends one to a node
//! that is cut off. The broker drops its metadata, restarts and registers, and only then can the node
//! read. A note about the new process would take its partitions offline until its next restart.

use yakt_cluster::env::Env;
use yakt_cluster::node::Consistency;
use yakt_metadata::{
    BrokerId, Command, Divergence, DivergentFetch, Finding, Incarnation, RecordOffset, State,
};

use super::LogServer;
use crate::api::HeartbeatRequest;
use crate::kafka::fault::Fault;
use crate::kafka::migration::{Fit, fit, is_rescued};
use crate::kafka::number::{checked, long};
use crate::kafka::protocol::quorum::FetchPartition;

/// A rescue raises the epoch by more than this.
const RESCUE_LEAP: i32 = 1 << 20;

/// The broker that sends `asked`, if the fetch is refused or ends a divergence.
fn examine(
    state: &State,
    broker: i32,
    asked: &FetchPartition,
) -> Option<(Incarnation, DivergentFetch)> {
    let kafka = state.kafka()?;
    let broker_id: BrokerId = checked(broker).filter(|_| state.check_control().is_ok())?;
    let known = &state.broker(&broker_id.into())?.fields;
    let incarnation = Incarnation { broker_id, broker_epoch: known.broker_epoch };
    if state.has_lost_records(broker_id) {
        return (!is_witness(state, broker, asked)).then_some((incarnation, DivergentFetch::Reset));
    }
    let rescued = kafka.succession.rescued?;
    let is_refused =
        (1..=long(kafka.first_offset())).contains(&asked.offset) && !is_rescued(state, asked);
    // Such a process has read records of this history, so a refused fetch is another one's.
    let has_caught_up = known.is_active() && known.broker_epoch > kafka.first_offset();
    let fetch = match state.divergence(broker_id) {
        _ if !is_refused && state.is_refused_and_unregistered(broker_id) => DivergentFetch::Reset,
        _ if known.is_closed() => return None,
        _ if is_refused && has_caught_up => return None,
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
    Some((incarnation, fetch))
}

/// The epoch and the divergence of `broker`. After a change of either, a fetch may be outdated.
fn last_process(state: &State, broker: i32) -> Option<(RecordOffset, Option<Divergence>)> {
    let id: BrokerId = checked(broker)?;
    Some((state.broker(&id.into())?.fields.broker_epoch, state.stored_divergence(id)))
}

/// Whether the reader's last record is not in the log of `state`.
pub(super) fn is_beyond(state: &State, asked: &FetchPartition) -> bool {
    let Some((kafka, last)) = state.kafka().zip(u64::try_from(asked.offset.saturating_sub(1)).ok())
    else {
        return false;
    };
    // Version 3 gave one epoch to all earlier records, and Kafka's leaders cut theirs.
    let is_own = |epoch: &i32| {
        (asked.last_epoch > *epoch || kafka.epochs.at(0) != Some(*epoch))
            && kafka.succession.taken_at.is_none_or(|it| it.epoch < asked.last_epoch.min(*epoch))
    };
    let differs = |epoch: i32| asked.last_epoch > 0 && epoch != asked.last_epoch;
    last >= state.next_offset().get()
        || (last >= kafka.first_offset().get()
            && kafka.epochs.at(last).filter(is_own).is_some_and(differs))
}

/// Whether the fetch is refused because of a stored loss. Only a dismissed broker may start anew.
pub(super) fn is_witness(state: &State, broker: i32, asked: &FetchPartition) -> bool {
    checked(broker).is_some_and(|id| {
        state.has_lost_records(id) && (asked.offset > 0 || state.witnesses().any(|it| it == id))
    })
}

/// The registered broker that sends `asked`, if no restore, rescue or switch explains its records.
fn find_witness(state: &State, broker: i32, asked: &FetchPartition) -> Option<Incarnation> {
    let broker_id: BrokerId = checked(broker).filter(|_| is_beyond(state, asked))?;
    let known = &state.broker(&broker_id.into())?.fields;
    let is_explained = state.check_control().is_err()
        || state.is_awaited(broker_id)
        || state.misses_records(broker_id)
        || fit(state, asked) != Fit::Continues
        || is_rescued(state, asked);
    (!known.is_closed() && !is_explained)
        .then_some(Incarnation { broker_id, broker_epoch: known.broker_epoch })
        .filter(|it| state.can_note(*it))
}

/// Whether the broker must get no metadata yet. Otherwise it could cut its logs before the dispute.
pub(super) fn awaits_reset_note(state: &State, broker: i32, asked: &FetchPartition) -> bool {
    matches!(examine(state, broker, asked), Some((_, DivergentFetch::Reset)))
}

impl<E: Env> LogServer<E> {
    /// Stores what a fetch shows about its broker. The next fetch makes up for an error.
    pub(super) async fn note_divergence(
        &self,
        broker: i32,
        asked: &FetchPartition,
    ) -> Result<(), Fault> {
        let is_news = |state: &State| {
            examine(state, broker, asked).is_some() || find_witness(state, broker, asked).is_some()
        };
        let image = self.local.node().image().filter(|it| is_news(&it.state));
        let Some(at_arrival) = image.map(|it| last_process(&it.state, broker)) else {
            return Ok(());
        };
        // The broker had its records before this read, so a mere lag of this node explains nothing.
        let view = self.local.service().read(Consistency::Linearizable).await?;
        if last_process(&view.state, broker) != at_arrival {
            return Ok(());
        }
        if let Some(witness) = find_witness(&view.state, broker, asked) {
            drop(view);
            tracing::error!(
                broker,
                "a broker has committed records that the nodes have lost; see `yakt health`"
            );
            self.local.propose(Command::NoteBroker(witness, Finding::Ahead)).await?;
            return Ok(());
        }
        let Some((broker, fetch)) = examine(&view.state, broker, asked) else { return Ok(()) };
        let is_known = view.state.divergence(broker.broker_id) == Some(Divergence::Refused);
        let is_active =
            view.state.broker(&broker.broker_id.into()).is_some_and(|it| it.fields.is_active());
        drop(view);
        if !is_known || fetch == DivergentFetch::Reset {
            self.local.propose(Command::NoteDivergence(broker, fetch)).await?;
        } else if is_active {
            // Its heartbeats may go to another address. It runs, and would not hear of a fencing.
            self.local
                .service()
                .kafka_heartbeat(HeartbeatRequest::new(broker), Vec::new(), None)
                .await?;
        }
        Ok(())
    }
}

//! Stores and reports which brokers [lag](super::lags) behind the metadata, and recalls those that
//! [no longer fetch](crate::kafka::readers).

use std::sync::Arc;

use yakt_base::probe::sometimes;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{Command, Finding, Incarnation, RecordOffset};

use super::BrokerRequests;
use crate::kafka::local::Trouble;
use crate::kafka::number::checked;

impl<E: Env> BrokerRequests<E> {
    /// Notes an accepted heartbeat. The next one makes up for a failed change.
    pub(super) async fn note_lag(&self, broker: Incarnation, applied: RecordOffset) {
        let (Ok(view), Some(term)) = (self.local.lead(), self.local.node().leading_term()) else {
            return;
        };
        let (state, id) = (&view.state, broker.broker_id);
        if !state.can_note(broker) || !state.is_electable(id) {
            self.lags.forget(id);
            return;
        }
        let is_lagging =
            self.lags.note((term, broker), applied, state.next_offset(), rt::now::<E>());
        let finding = match (is_lagging, state.lag_of(id).is_some()) {
            (Some(true), false) => {
                let latest =
                    self.local.rebuffs().recent(rt::now::<E>()).into_iter().max_by_key(|it| it.1);
                Finding::Lagging(latest.map(|it| it.0).unwrap_or_default())
            }
            (Some(false), true) => Finding::CaughtUp,
            _ => return,
        };
        drop(view);
        sometimes!(
            "a broker sends heartbeats, but lags behind the metadata",
            is_lagging == Some(true)
        );
        if let Err(fault) = self.local.write(Command::NoteBroker(broker, finding), false).await {
            tracing::debug!(error = fault.message, "cannot note the lag of a broker");
        }
    }

    pub(in crate::kafka) fn report_lags(&self) {
        let lags = Arc::clone(&self.lags);
        self.local.node().add_metrics(move |scrape, _| {
            let recent = lags.recent(rt::now::<E>()).into_iter();
            let series = recent.map(|(id, lag)| (vec![("broker", id.to_string())], lag.as_secs()));
            let help = "Time for which a broker has not applied a record of the metadata";
            scrape.gauges("yakt_broker_lag_seconds", help, series);
        });
    }

    /// Notes an accepted heartbeat, and raises the epoch if `broker` no longer fetches.
    pub(super) async fn recall_stray(&self, broker: i32) {
        let now = self.local.leadership().filter(|now| now.is_own);
        let now =
            now.filter(|now| !checked(broker).is_some_and(|id| now.view.state.has_diverged(id)));
        let is_stray =
            now.is_some_and(|now| self.readers.strays.beat(broker, now.epoch, rt::now::<E>()));
        // A later heartbeat repeats a failed change.
        if is_stray && self.local.write(Command::RaiseEpoch, false).await.is_ok() {
            let text = format_args!(
                "broker {broker} sends heartbeats, but fetches no metadata, so the epoch was \
                 raised; list every node in its controller.quorum.bootstrap.servers"
            );
            self.local.warn(Trouble::Stray, text);
        }
    }
}

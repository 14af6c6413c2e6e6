//! Answers whether brokers can stop.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{Consistency, REQUEST_DEADLINE, ReadError};
use yakt_metadata::{BrokerId, Forecast, RecordOffset, Rejection, RejectionCode, State};

use super::health::problems::awaited_brokers;
use super::{Service, ServiceError, View};
use crate::api::{ROLL_CALL_LIMIT, StopAnswer, StopQuestion};
use crate::leader::RollCall;

/// Pause between two requests for the leader's counts of heartbeats.
const ROLL_CALL_PAUSE: Duration = Duration::from_millis(200);

/// The inputs of a forecast.
#[derive(Clone, PartialEq)]
struct Basis {
    offset: RecordOffset,
    /// The minimum of each broker. It can change without a record.
    minimums: Vec<usize>,
    named: BTreeSet<BrokerId>,
    silent: BTreeSet<BrokerId>,
}

/// A caller that waits causes no further search until the metadata changes. The lock admits one search
/// at a time.
#[derive(Default)]
pub(super) struct LastForecast(Arc<tokio::sync::Mutex<Option<(Basis, Forecast)>>>);

impl<E: Env> Service<E> {
    /// Whether some brokers can stop, so that no partition goes offline or refuses writes.
    ///
    /// A yes waits for a new heartbeat of every other active broker, for at most 10 s. Otherwise it could
    /// rely on a broker that has just died. The answer reserves nothing.
    pub(crate) async fn can_stop(
        &self,
        question: &StopQuestion,
    ) -> Result<StopAnswer, ServiceError> {
        let view = self.read_with_time(Consistency::Linearizable).await?;
        let answer = self.judge_stop(view, question, BTreeSet::new()).await?;
        if !answer.can_stop {
            return Ok(answer);
        }
        let (mut call, end) = (RollCall::default(), rt::now::<E>() + ROLL_CALL_LIMIT);
        loop {
            call.listen(self.node(), REQUEST_DEADLINE).await?;
            let view = self.read_with_time(Consistency::Linearizable).await?;
            let mut unheard = call.unheard(&view.state);
            unheard.retain(|id| {
                let broker = view.state.broker(&(*id).into());
                broker.is_some_and(|it| it.fields.is_active()) && !question.brokers.contains(id)
            });
            if unheard.is_empty() || rt::now::<E>() >= end {
                return self.judge_stop(view, question, unheard).await;
            }
            drop(view);
            rt::sleep::<E>(ROLL_CALL_PAUSE).await;
        }
    }

    async fn judge_stop(
        &self,
        view: View<E>,
        question: &StopQuestion,
        mut silent: BTreeSet<BrokerId>,
    ) -> Result<StopAnswer, ServiceError> {
        let (state, named) =
            (&view.state, question.brokers.iter().copied().collect::<BTreeSet<_>>());
        if state.check_control().is_err() {
            let message = "only the controller of the brokers knows whether they can stop, and this \
                           cluster is not in control; see `yakt kafka status`";
            return Err(Rejection::new(RejectionCode::NotInControl, message).into());
        }
        if let Some(id) = named.iter().find(|id| state.broker(&(**id).into()).is_none()) {
            let message = format!("there is no broker {id}");
            return Err(Rejection::new(RejectionCode::UnknownBroker, message).into());
        }
        let lagging = state.lagging_brokers().map(|(id, _)| id);
        silent.extend(
            awaited_brokers(state)
                .chain(state.diverged_brokers())
                .chain(lagging)
                .filter(|id| !named.contains(id)),
        );
        let stuck: Vec<_> = state
            .diverged_brokers()
            .filter(|id| named.contains(id) && state.partitions_led_by(*id) > 0)
            .collect();
        let silent_brokers: Vec<_> = silent.iter().copied().collect();
        let minimums =
            state.brokers().map(|it| state.min_isr().of_broker(it.fields.broker_id)).collect();
        let found = self
            .forecast(view.clone(), Basis { offset: state.next_offset(), minimums, named, silent })
            .await?;
        let Forecast { offline, below_min_isr, unavoidable, partitions, uses_default } = found;
        let accepted = if question.accept_unavoidable { unavoidable } else { 0 };
        let assumed_min_isr = state.min_isr().assumed().filter(|_| uses_default);
        Ok(StopAnswer {
            offset: state.last_stamp(),
            can_stop: offline + below_min_isr == accepted && stuck.is_empty(),
            offline,
            below_min_isr,
            unavoidable,
            partitions,
            warnings: warnings(state, &silent_brokers, &stuck, assumed_min_isr),
            silent_brokers,
            assumed_min_isr,
        })
    }

    async fn forecast(&self, view: View<E>, basis: Basis) -> Result<Forecast, ReadError> {
        let mut last = Arc::clone(&self.0.last_forecast.0).lock_owned().await;
        if let Some((_, forecast)) = last.as_ref().filter(|(known, _)| *known == basis) {
            return Ok(forecast.clone());
        }
        // The search owns the lock, because it goes on when its caller hangs up.
        let search = move || {
            let forecast = Forecast::of(&view.state, &basis.named, &basis.silent);
            last.insert((basis, forecast)).1.clone()
        };
        self.node().env().blocking(search).await.map_err(|_| ReadError::Stopping)
    }
}

/// The `stuck` brokers lead by other metadata than `state`.
fn warnings(
    state: &State,
    silent: &[BrokerId],
    stuck: &[BrokerId],
    assumed_min_isr: Option<usize>,
) -> Vec<String> {
    let silent = silent.iter().map(|id| {
        let trouble = match state.lag_of(*id) {
            _ if state.has_diverged(*id) => "gets no metadata".to_owned(),
            Some("") => "lags behind the metadata".to_owned(),
            Some(cause) => format!("lags behind the metadata ({cause})"),
            None if state.kafka().is_some() => {
                "sends no heartbeat or lags behind the metadata".to_owned()
            }
            None => "sends no heartbeat".to_owned(),
        };
        format!("broker {id} {trouble}, and counts as dead")
    });
    let stuck = stuck.iter().map(|id| {
        format!(
            "broker {id} gets no metadata, so its followers may lack messages; see `yakt health`"
        )
    });
    let assumed = assumed_min_isr.map(|minimum| {
        format!(
            "this assumes min.insync.replicas={minimum}, but the brokers' files may have another \
             value; store theirs with `yakt configs set brokers min.insync.replicas=N`"
        )
    });
    silent.chain(stuck).chain(assumed).collect()
}

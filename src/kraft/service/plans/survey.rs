//! Asks the brokers for their disks when a plan or a job needs them, and keeps the answers briefly.
//!
//! Each question runs in a task of its own. So a late answer still serves the next plan.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use tokio::sync::{Notify, Semaphore};

use super::sizes::{Disks, Sizes};
use crate::env::{Env, rt};
use crate::http::sharing::Sharing;
use crate::kraft::metadata::{BrokerId, RegisterBrokerRecord, State, Uuid};
use crate::node::ServiceFuture;
use crate::sync::Mutex;

/// Longest time to connect to a broker and to get its answer.
pub(super) const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// Largest number of brokers that are asked at the same time.
const ASKED_MAX: usize = 16;

/// A broker is asked again after this time, plus four times the duration of its last answer.
const PAUSE_MIN: Duration = Duration::from_secs(2);

/// An answer is dropped this long after it became due again.
const KEPT: Duration = Duration::from_secs(30);

/// The way to Kafka's brokers. An error is a sentence for the operator.
pub(crate) trait Reach: Send + Sync {
    fn disks(&self, broker: BrokerId) -> ServiceFuture<'_, Result<Disks, String>>;
}

/// The questions to one incarnation of a broker.
struct Inquiry<I> {
    answer: Result<Arc<Disks>, String>,
    /// The earliest time of the next question. `None` during a question.
    due: Option<I>,
}

pub(super) struct Survey<E: Env> {
    pub(super) reach: OnceLock<Weak<dyn Reach>>,
    inquiries: Mutex<BTreeMap<Uuid, Inquiry<rt::Instant<E>>>>,
    answered: Notify,
    turns: Semaphore,
    sharing: Arc<Sharing>,
}

fn asked_brokers(state: &State) -> impl Iterator<Item = &RegisterBrokerRecord> {
    state
        .brokers()
        .map(|it| &it.fields)
        .filter(|it| it.is_active() && !state.is_awaited(it.broker_id))
}

impl<E: Env> Survey<E> {
    pub(super) fn new() -> Arc<Self> {
        let (reach, inquiries, answered) = Default::default();
        let (turns, sharing) = (Semaphore::new(ASKED_MAX), Sharing::new());
        Arc::new(Self { reach, inquiries, answered, turns, sharing })
    }

    fn reach(&self) -> Option<Arc<dyn Reach>> {
        self.reach.get()?.upgrade()
    }

    fn obstacle(&self, state: &State) -> Option<&'static str> {
        match state.kafka() {
            None => Some("only Kafka's brokers report sizes"),
            Some(_) => self.reach().is_none().then_some("this node runs without --kafka"),
        }
    }

    /// Asks the brokers whose answers are old, and waits at most `patience` for them.
    pub(super) async fn refresh(self: &Arc<Self>, state: &State, patience: Duration) {
        if self.obstacle(state).is_some() {
            return;
        }
        asked_brokers(state).for_each(|broker| self.begin(broker));
        let waiting = async {
            for uuid in asked_brokers(state).map(|it| it.uuid).collect::<Vec<_>>() {
                loop {
                    let answered = self.answered.notified();
                    if self.inquiries.lock().get(&uuid).is_none_or(|it| it.due.is_some()) {
                        break;
                    }
                    answered.await;
                }
            }
        };
        if !patience.is_zero() {
            rt::timeout::<E, _>(patience, waiting).await;
        }
    }

    fn begin(self: &Arc<Self>, broker: &RegisterBrokerRecord) {
        let (now, mut all) = (rt::now::<E>(), self.inquiries.lock());
        let first = || Inquiry { answer: Err("it has not answered yet".into()), due: Some(now) };
        if all.entry(broker.uuid).or_insert_with(first).due.take_if(|due| *due <= now).is_some() {
            self.sharing.spawn::<E>(Arc::clone(self).ask(broker.broker_id, broker.uuid));
        }
    }

    async fn ask(self: Arc<Self>, broker: BrokerId, incarnation: Uuid) {
        let turn = self.turns.acquire().await;
        let (begun, Some(reach)) = (rt::now::<E>(), self.reach()) else { return };
        let answer = rt::timeout::<E, _>(ANSWER_LIMIT, reach.disks(broker)).await;
        drop((turn, reach));
        let late = || Err(format!("it did not answer within {ANSWER_LIMIT:?}"));
        let pause = PAUSE_MIN + 4 * (rt::now::<E>() - begun).min(ANSWER_LIMIT);
        let (answer, due) =
            (answer.unwrap_or_else(late).map(Arc::new), Some(rt::now::<E>() + pause));
        self.inquiries.lock().insert(incarnation, Inquiry { answer, due });
        self.answered.notify_waiters();

        rt::sleep::<E>(pause + KEPT).await;
        let mut all = self.inquiries.lock();
        if all.get(&incarnation).is_some_and(|it| it.due == due) {
            all.remove(&incarnation);
        }
    }

    /// The answers that have arrived.
    pub(super) fn sizes(&self, state: &State) -> Sizes {
        let mut sizes = Sizes { obstacle: self.obstacle(state), ..Sizes::default() };
        let all = self.inquiries.lock();
        for broker in asked_brokers(state).filter(|_| sizes.obstacle.is_none()) {
            let answer = all.get(&broker.uuid).map(|it| it.answer.clone());
            match answer.unwrap_or_else(|| Err("it has just started".to_owned())) {
                Ok(disks) => drop(sizes.reports.insert(broker.broker_id, disks)),
                Err(why) => drop(sizes.failures.insert(broker.broker_id, why)),
            }
        }
        sizes
    }
}

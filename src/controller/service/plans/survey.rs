//! Asks the brokers for their disks when they are needed, and keeps the answers briefly.
//!
//! Each question runs in a task of its own. So a late answer still serves the next plan.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use yakt_cluster::env::{Env, rt};
use yakt_cluster::http::sharing::Sharing;
use yakt_cluster::node::ServiceFuture;
use yakt_metadata::{BrokerId, RegisterBrokerRecord, State, Uuid};

use super::disks::Disks;
use super::sizes::Sizes;

/// Longest time to connect to a broker and to get its answer.
pub(super) const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// Largest number of brokers that are asked at the same time.
const ASKED_MAX: usize = 16;

/// A broker is asked again after this time, plus four times the duration of its last answer.
const PAUSE_MIN: Duration = Duration::from_secs(2);

const UNANSWERED: &str = "it has not answered yet";

/// The content of a question.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// Only the volumes. Such an answer is small in a cluster of any size.
    Volumes,
    /// Also the size of each replica.
    Replicas,
}

impl Depth {
    /// An answer is dropped this long after it became due again. A scrape of the metrics shows the
    /// volumes that the previous scrape has asked for.
    const fn kept(self) -> Duration {
        match self {
            Self::Volumes => Duration::from_mins(5),
            Self::Replicas => Duration::from_secs(30),
        }
    }
}

/// The way to Kafka's brokers. An error is a sentence for the operator.
pub(crate) trait Reach: Send + Sync {
    fn disks(&self, broker: BrokerId, depth: Depth) -> ServiceFuture<'_, Result<Disks, String>>;
}

/// The questions to one incarnation of a broker.
struct Inquiry<I> {
    answer: Result<Arc<Disks>, String>,
    /// The time of `answer`. `None` before the first one.
    answered: Option<I>,
    /// The earliest time of the next question. `None` during a question.
    due: Option<I>,
}

pub(in crate::service) struct Survey<E: Env> {
    depth: Depth,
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
    pub(super) fn new(depth: Depth) -> Arc<Self> {
        let (reach, inquiries, answered) = Default::default();
        let (turns, sharing) = (Semaphore::new(ASKED_MAX), Sharing::new());
        Arc::new(Self { depth, reach, inquiries, answered, turns, sharing })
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

    /// Asks the brokers whose answers are old.
    pub(in crate::service) fn ask_all(self: &Arc<Self>, state: &State) {
        if self.obstacle(state).is_none() {
            asked_brokers(state).for_each(|broker| self.begin(broker));
        }
    }

    /// Also waits at most `patience` for them. A mere look at the volumes does not wait for a broker
    /// that has failed to answer before.
    pub(in crate::service) async fn refresh(self: &Arc<Self>, state: &State, patience: Duration) {
        self.ask_all(state);
        let is_settled = |it: &Inquiry<_>| {
            let has_failed = it.answered.is_some() && it.answer.is_err();
            it.due.is_some() || (has_failed && self.depth == Depth::Volumes)
        };
        let waiting = async {
            for uuid in asked_brokers(state).map(|it| it.uuid).collect::<Vec<_>>() {
                loop {
                    let answered = self.answered.notified();
                    if self.inquiries.lock().get(&uuid).is_none_or(is_settled) {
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
        let answer = || Err(UNANSWERED.into());
        let first = || Inquiry { answer: answer(), answered: None, due: Some(now) };
        if all.entry(broker.uuid).or_insert_with(first).due.take_if(|due| *due <= now).is_some() {
            self.sharing.spawn::<E>(Arc::clone(self).ask(broker.broker_id, broker.uuid));
        }
    }

    async fn ask(self: Arc<Self>, broker: BrokerId, incarnation: Uuid) {
        let turn = self.turns.acquire().await;
        let (begun, Some(reach)) = (rt::now::<E>(), self.reach()) else { return };
        let answer = rt::timeout::<E, _>(ANSWER_LIMIT, reach.disks(broker, self.depth)).await;
        drop((turn, reach));
        let late = || Err(format!("it did not answer within {ANSWER_LIMIT:?}"));
        let pause = PAUSE_MIN + 4 * (rt::now::<E>() - begun).min(ANSWER_LIMIT);
        let (mut answer, now) = (answer.unwrap_or_else(late), rt::now::<E>());
        let last = |it: &Inquiry<_>| it.answer.clone().ok().zip(it.answered);
        let last = self.inquiries.lock().get(&incarnation).and_then(last);
        if let (Ok(disks), Some((before, then))) = (&mut answer, last) {
            disks.follow(&before, now - then);
        }
        let (answer, due) = (answer.map(Arc::new), Some(now + pause));
        self.inquiries.lock().insert(incarnation, Inquiry { answer, answered: Some(now), due });
        self.answered.notify_waiters();

        rt::sleep::<E>(pause + self.depth.kept()).await;
        let mut all = self.inquiries.lock();
        if all.get(&incarnation).is_some_and(|it| it.due == due) {
            all.remove(&incarnation);
        }
    }

    /// The answers that have arrived.
    pub(in crate::service) fn sizes(&self, state: &State) -> Sizes {
        self.sizes_within(state, Duration::MAX)
    }

    /// The same, without the answers that are older than `age` while the next one is awaited.
    pub(in crate::service) fn sizes_within(&self, state: &State, age: Duration) -> Sizes {
        let is_old = |it: &Inquiry<_>| {
            it.due.is_none()
                && it.answer.is_ok()
                && it.answered.is_some_and(|at| rt::now::<E>() - at > age)
        };
        let answer =
            |it: &Inquiry<_>| if is_old(it) { Err(UNANSWERED.into()) } else { it.answer.clone() };
        let mut sizes = Sizes { obstacle: self.obstacle(state), ..Sizes::default() };
        let all = self.inquiries.lock();
        for broker in asked_brokers(state).filter(|_| sizes.obstacle.is_none()) {
            let answer = all.get(&broker.uuid).map(answer);
            match answer.unwrap_or_else(|| Err("it has just started".to_owned())) {
                Ok(disks) => drop(sizes.reports.insert(broker.broker_id, disks)),
                Err(why) => drop(sizes.failures.insert(broker.broker_id, why)),
            }
        }
        sizes
    }
}

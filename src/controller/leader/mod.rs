//! Broker management that runs only on the Raft leader, like KRaft's active controller.
//!
//! - **Sessions.** A broker sends heartbeats. The leader keeps their times in its memory, so a
//!   heartbeat that changes nothing writes nothing. A broker that is silent for longer than its
//!   timeout is fenced. A long silence is replicated, so that it counts across terms.
//! - **Preferred leaders.** Every five minutes, the controller moves each partition's leadership
//!   back to its first replica, if that replica is in sync.
//! - **Unclean elections.** Every second, the controller elects leaders for the leaderless
//!   partitions whose topics allow an unclean election. In Kafka mode, it first compares their logs.
//!
//! Every node has a [`Controller`], which the service runs while the node leads. [`heartbeat`] and
//! [`expired_session`] ask the controller of the leader.
//!
//! # Why a change of leaders fences no live broker
//!
//! Heartbeats go to the leader. Suppose that a leader was replaced, but does not know it yet. It
//! receives no heartbeats, so the sessions of live brokers appear to expire. To avoid fencing these
//! brokers, a leader takes three steps:
//!
//! 1. It finds an expired session.
//! 2. A majority confirms its leadership. So there was no newer leader that could have answered the
//!    missing heartbeats.
//! 3. It proposes the fencing, but only in its own term.
//!
//! If the leader's process was paused, the leader extends all sessions by the length of the pause.
//! The same holds for a time without a majority, in which it refuses heartbeats.

use std::collections::BTreeMap;
use std::sync::{OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::RwLock;

pub(crate) use self::comparison::{
    Comparer, Comparison, Gap, LogQuestion, LogReader, OPENING_LIMIT,
};
pub(crate) use self::elections::elect_preferred_leaders;
use self::patience::patiently;
use self::roll_call::Beats;
pub(crate) use self::roll_call::RollCall;
use yakt_base::codec::{decode_versioned, encode_versioned};
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{Node, ReadError, ServiceFuture, Term};
use yakt_metadata::{
    BrokerId, BrokerStatus, Command, Incarnation, RecordOffset, RegisterBrokerRecord, Rejection,
    RejectionCode, State,
};

use self::sessions::Sessions;
use crate::api::{HeartbeatAnswer, HeartbeatRequest};

mod comparison;
mod elections;
mod notes;
mod patience;
mod roll_call;
mod sessions;
mod unclean_log;

/// Pause between two searches for expired sessions. Fencing a dead broker is delayed by up to this
/// interval, plus the time of a write.
const SEARCH_INTERVAL: Duration = Duration::from_millis(100);

/// Timeout for a majority to confirm the leadership before a broker is fenced.
const PROOF_LIMIT: Duration = Duration::from_secs(1);

/// Timeout for each change that the controller proposes.
pub(crate) const CHANGE_LIMIT: Duration = Duration::from_millis(2_500);

/// A request to the leader's controller.
#[derive(Serialize, Deserialize)]
enum Request {
    Heartbeat(HeartbeatRequest),
    ExpiredSession(BrokerId),
    Silences,
    /// Exists only in Kafka mode.
    KafkaHeartbeat(HeartbeatRequest),
    /// See [`RollCall`].
    Beats,
}

/// The answer of the leader's controller.
#[derive(Serialize, Deserialize)]
enum Answer {
    Heartbeat(HeartbeatAnswer),
    ExpiredSession(Option<RecordOffset>),
    Refused(Rejection),
    /// See [`silences`].
    Silences(BTreeMap<BrokerId, Duration>),
    /// The leadership has ended, or a change did not succeed in time.
    Failed,
    /// See [`RollCall`].
    Beats(Term, Beats),
}

/// The reason why a heartbeat has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeartbeatError {
    /// The heartbeat does not belong to the broker's current registration.
    #[error(transparent)]
    Refused(#[from] Rejection),
    /// No leader answered before the deadline. The broker should send the next heartbeat soon.
    #[error(transparent)]
    NoAnswer(#[from] ReadError),
}

/// Sends a heartbeat to the leader. Works on every node.
pub(crate) async fn heartbeat<E: Env>(
    node: &Node<E, State>,
    heartbeat: HeartbeatRequest,
    limit: Duration,
) -> Result<HeartbeatAnswer, HeartbeatError> {
    beat(node, &Request::Heartbeat(heartbeat), limit).await
}

/// Like [`heartbeat`], for a heartbeat that came through Kafka's protocol. It outlasts `limit`
/// while this node applies a large command: see [`patience`].
pub(crate) async fn kafka_heartbeat<E: Env>(
    node: &Node<E, State>,
    heartbeat: HeartbeatRequest,
    limit: Duration,
) -> Result<HeartbeatAnswer, HeartbeatError> {
    let request = Request::KafkaHeartbeat(heartbeat);
    let answer = patiently(node, limit, || (), |limit| beat(node, &request, limit)).await;
    answer.unwrap_or(Err(ReadError::NoLeader.into()))
}

/// Refuses other heartbeats in Kafka mode. They could keep a dead broker in the ISRs.
pub(crate) fn check_http_heartbeat(state: &State) -> Result<(), Rejection> {
    state.check_control()?;
    let message = "the cluster serves Kafka's brokers: only a broker itself may send its heartbeat, \
                   through Kafka's protocol";
    state.kafka().map_or(Ok(()), |_| Err(Rejection::new(RejectionCode::HarmsKafka, message)))
}

async fn beat<E: Env>(
    node: &Node<E, State>,
    request: &Request,
    limit: Duration,
) -> Result<HeartbeatAnswer, HeartbeatError> {
    match ask(node, request, limit).await? {
        Answer::Heartbeat(answer) => Ok(answer),
        Answer::Refused(rejection) => Err(rejection.into()),
        _ => Err(ReadError::NoLeader.into()),
    }
}

/// The broker epoch of the live incarnation of `broker`, if its session is over. A new incarnation
/// may then replace it: see [`Session::replaces`](yakt_metadata::Session::replaces).
pub(crate) async fn expired_session<E: Env>(
    node: &Node<E, State>,
    broker: BrokerId,
    limit: Duration,
) -> Result<Option<RecordOffset>, ReadError> {
    match ask(node, &Request::ExpiredSession(broker), limit).await? {
        Answer::ExpiredSession(epoch) => Ok(epoch),
        _ => Err(ReadError::NoLeader),
    }
}

/// The time since the last heartbeat of each live broker with a session. A new leader counts from
/// when it first saw the broker, and adds the silence that earlier leaders have noted.
/// A fenced broker is omitted unless it has sent a heartbeat to this leader.
pub(crate) async fn silences<E: Env>(
    node: &Node<E, State>,
    limit: Duration,
) -> Result<BTreeMap<BrokerId, Duration>, ReadError> {
    match ask(node, &Request::Silences, limit).await? {
        Answer::Silences(silences) => Ok(silences),
        _ => Err(ReadError::NoLeader),
    }
}

async fn ask<E: Env>(
    node: &Node<E, State>,
    request: &Request,
    limit: Duration,
) -> Result<Answer, ReadError> {
    let answer = node.ask_leader(encode_versioned(request).into(), limit).await?;
    // Decoding should not fail, because nodes talk only to peers with the same format version.
    decode_versioned(&answer).map_err(|_| ReadError::NoLeader)
}

/// Decides whether the silence of brokers may be the fault of the leader's own address.
pub(crate) trait FencingGuard: Send + Sync {
    /// Whether the leader of `term` may fence now. Otherwise it is passing the lead on.
    fn allows_fencing(&self, term: Term) -> ServiceFuture<'_, bool>;
}

/// The controller of one node. It works while the node leads.
pub(crate) struct Controller<E: Env> {
    memory: Mutex<Memory<rt::Instant<E>>>,
    /// Held alone to note silences, and shared to clear one. Otherwise a note could enter the log
    /// after the command that should clear it.
    noting: RwLock<()>,
    comparer: Comparer,
    guard: OnceLock<Weak<dyn FencingGuard>>,
}

/// The leader's in-memory state. It is reset when the term changes.
struct Memory<I> {
    term: Term,
    sessions: Sessions<I>,
}

impl<E: Env> Default for Controller<E> {
    fn default() -> Self {
        Self {
            memory: Mutex::new(Memory { term: 0, sessions: Sessions::default() }),
            noting: RwLock::default(),
            comparer: Comparer::default(),
            guard: OnceLock::new(),
        }
    }
}

impl<E: Env> Controller<E> {
    pub(crate) fn answer<'a>(
        &'a self,
        node: &'a Node<E, State>,
        term: Term,
        request: Bytes,
    ) -> ServiceFuture<'a, Bytes> {
        Box::pin(async move {
            self.inherit_notes(node, term);
            let answer = match decode_versioned(&request) {
                Ok(Request::Heartbeat(_))
                    if let Some(Err(refusal)) =
                        node.image().map(|it| check_http_heartbeat(&it.state)) =>
                {
                    Answer::Refused(refusal)
                }
                Ok(Request::Heartbeat(beat) | Request::KafkaHeartbeat(beat)) => {
                    self.heartbeat(node, term, beat).await
                }
                Ok(Request::ExpiredSession(broker)) => self.expired_session(node, term, broker),
                Ok(Request::Silences) => self.silences(node, term),
                Ok(Request::Beats) => self.beats(term),
                Err(_) => Answer::Failed,
            };
            encode_versioned(&answer).into()
        })
    }

    pub(crate) fn lead<'a>(
        &'a self,
        node: &'a Node<E, State>,
        term: Term,
    ) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            self.inherit_notes(node, term);
            let fencing = async {
                loop {
                    rt::sleep::<E>(SEARCH_INTERVAL).await;
                    self.fence_silent_brokers(node, term).await;
                }
            };
            let elections = Box::pin(join(
                elections::restore_preferred_leaders(node, term),
                join(
                    elections::elect_unclean_leaders(node, term, self.comparer()),
                    unclean_log::keep(node),
                ),
            ));
            // After a pause of this process, sessions are extended before the next search.
            let searches = join(fencing, self.keep_notes(node, term));
            let sessions = rt::race::<E, _, _>(self.extend_over_pauses(node, term), searches);
            join(sessions, elections).await;
        })
    }

    pub(crate) fn comparer(&self) -> &Comparer {
        &self.comparer
    }

    pub(crate) fn guard_by(&self, guard: Weak<dyn FencingGuard>) {
        self.guard.get_or_init(|| guard);
    }

    /// Calls `work` with the sessions of `term`.
    fn sessions<T>(&self, term: Term, work: impl FnOnce(&mut Sessions<rt::Instant<E>>) -> T) -> T {
        let mut memory = self.memory.lock();
        if term < memory.term {
            // A late request of an earlier term must not replace the current sessions.
            return work(&mut Sessions::default());
        }
        if term > memory.term {
            *memory = Memory { term, sessions: Sessions::default() };
        }
        work(&mut memory.sessions)
    }

    /// Extends all sessions by each pause in which this process did not run. A slow write does not
    /// count as a pause, because the process still answers heartbeats.
    async fn extend_over_pauses(&self, node: &Node<E, State>, term: Term) {
        loop {
            let begun = rt::now::<E>();
            rt::sleep::<E>(SEARCH_INTERVAL).await;
            let late = (rt::now::<E>() - begun).saturating_sub(SEARCH_INTERVAL);
            if node.leading_term().is_none() {
                self.sessions(term, |sessions| sessions.extend(late + SEARCH_INTERVAL));
            } else if late > SEARCH_INTERVAL {
                self.sessions(term, |sessions| sessions.extend(late));
            }
        }
    }

    async fn fence_silent_brokers(&self, node: &Node<E, State>, term: Term) {
        let silent = self.silent_brokers(node, term);
        if silent.is_empty() || !node.still_leads(term, PROOF_LIMIT).await {
            return;
        }
        if let Some(guard) = self.guard.get().and_then(Weak::upgrade)
            && !guard.allows_fencing(term).await
        {
            return;
        }
        yakt_base::probe::sometimes!("a leader is about to fence a broker", true);
        // A heartbeat may have arrived while the leadership was being confirmed.
        for (broker, timeout) in silent {
            let now = rt::now::<E>();
            if self.sessions(term, |sessions| sessions.lapse(broker, timeout, now)) {
                let fence = Command::FenceBroker(broker).into();
                // The next search repeats a failed change.
                if node.propose_in(term, &fence, CHANGE_LIMIT).await.is_ok() {
                    let broker = broker.broker_id;
                    tracing::info!(%broker, "fenced a broker that was silent for {timeout:?}");
                    node.note_event(yakt_cluster::node::NodeEvent::Fencing {
                        broker: broker.get(),
                    });
                }
            }
        }
    }

    /// The brokers whose sessions are over but that are not fenced yet, each with its timeout.
    fn silent_brokers(&self, node: &Node<E, State>, term: Term) -> Vec<(Incarnation, Duration)> {
        let Some(image) = node.image() else { return Vec::new() };
        let now = rt::now::<E>();
        if image.state.check_control().is_err() {
            // The heartbeats go elsewhere. Each broker gets a whole session when YAKt leads again.
            self.sessions(term, |sessions| {
                *sessions = Sessions::default();
                sessions.inherit(std::iter::empty());
            });
        }
        let unfenced = expiring(&image.state);
        let mut expired = self
            .sessions(term, |sessions| sessions.expired(image.state.next_offset(), unfenced, now));
        // A broker that a takeover has cut off would not hear of its fencing, and would go on leading.
        expired.retain(|(it, _)| !image.state.is_absent(it.broker_id));
        expired
    }

    /// The epoch of broker `id`, if its session is over. Another process may then register with
    /// this id.
    ///
    /// A new leader gives a session only to brokers that are not fenced, as in Kafka. A fenced
    /// broker may have shut down cleanly long ago, and need not wait before it registers again.
    fn expired_session(&self, node: &Node<E, State>, term: Term, id: BrokerId) -> Answer {
        let Some(image) = node.image() else { return Answer::Failed };
        let live = image.state.broker(&id.into()).filter(|broker| !broker.fields.is_closed());
        let expired = live.and_then(|live| {
            let broker = &live.fields;
            let (session, timeout) = (session_of(broker), broker.session_timeout_ms?.get());
            let now = rt::now::<E>();
            let is_fenced = broker.broker_status == BrokerStatus::Fenced;
            let elected = image.state.first_stamp_in(term);
            let is_earlier = elected.is_none_or(|elected| live.timestamp < elected);
            let is_over = self.sessions(term, |sessions| {
                let is_over = sessions.is_over(session, timeout, now);
                is_over || (is_earlier && sessions.silence(session, is_fenced, now).is_none())
            });
            is_over.then_some(session.broker_epoch)
        });
        Answer::ExpiredSession(expired)
    }

    fn silences(&self, node: &Node<E, State>, term: Term) -> Answer {
        let Some(image) = node.image() else { return Answer::Failed };
        let now = rt::now::<E>();
        Answer::Silences(self.sessions(term, |sessions| {
            let silences = image.state.brokers().filter_map(|broker| {
                let is_fenced = broker.fields.broker_status == BrokerStatus::Fenced;
                let silence = sessions.silence(session_of(&broker.fields), is_fenced, now)?;
                Some((broker.fields.broker_id, silence))
            });
            silences.collect()
        }))
    }

    fn beats(&self, term: Term) -> Answer {
        Answer::Beats(term, self.sessions(term, |sessions| sessions.beats()))
    }

    /// Renews the session, and makes the change that the broker asks for, if there is one.
    async fn heartbeat(
        &self,
        node: &Node<E, State>,
        term: Term,
        heartbeat: HeartbeatRequest,
    ) -> Answer {
        let broker = heartbeat.session();
        loop {
            let Some(image) = node.image() else { return Answer::Failed };
            let registered = live_broker(&image.state, broker.broker_id);
            let Some(registered) = registered.filter(|live| session_of(live) == broker) else {
                let message = format!(
                    "brokerEpoch: {} is not the current one of broker {}",
                    broker.broker_epoch, broker.broker_id
                );
                let code = RejectionCode::StaleBrokerEpoch;
                return Answer::Refused(Rejection { code, message });
            };
            let now = rt::now::<E>();
            let is_caught_up =
                heartbeat.metadata_offset.is_none_or(|applied| applied > broker.broker_epoch);
            let is_fenced = registered.broker_status == BrokerStatus::Fenced;
            let stays_fenced = self.sessions(term, |all| all.stays_fenced(broker, is_fenced, now));
            let dismiss = || dismiss(node, term, broker, stays_fenced, is_caught_up);
            if self.sessions(term, |sessions| sessions.was_ended(broker)) {
                // The broker was already told to stop. Either that answer was lost, or this is a
                // delayed heartbeat. Unfencing could give partitions to a stopped broker.
                return dismiss().await;
            }
            // Only Kafka's brokers must follow the metadata to be of use.
            let end = image.state.kafka().map(|_| image.state.next_offset());
            self.sessions(term, |sessions| {
                sessions.renew(broker, now, heartbeat.metadata_offset);
                sessions.count_if_current(broker, now, end);
            });
            if self.sessions(term, |sessions| sessions.is_noted(broker, now)) {
                if self.clear_note(node, term, broker).await {
                    continue;
                }
                return Answer::Failed;
            }
            let may_leave = || self.may_leave(&image.state, term, broker);
            // A fencing that is under way would follow the answer, while the broker counts on a
            // whole session. So the fencing comes first, and the next iteration can undo it.
            let step = if self.sessions(term, |all| all.awaits_fencing(broker, is_fenced, now)) {
                Step::Fence
            } else {
                Step::next(registered, &heartbeat, is_caught_up, may_leave)
            };
            let change = match step {
                Step::Stay => {
                    let answer =
                        HeartbeatAnswer { is_caught_up, is_fenced, should_shut_down: false };
                    return Answer::Heartbeat(answer);
                }
                Step::Stop if is_fenced => {
                    self.sessions(term, |sessions| sessions.end(broker, now));
                    return dismiss().await;
                }
                Step::Fence | Step::Stop => Command::FenceBroker(broker),
                Step::Unfence => {
                    self.sessions(term, |sessions| sessions.begin_unfencing(broker, now));
                    Command::UnfenceBroker(broker)
                }
                Step::BeginShutdown => {
                    self.sessions(term, |sessions| sessions.begin_shutdown(broker, now));
                    Command::BeginShutdown(broker)
                }
            };
            // After the change, the broker has another status. The next iteration of this loop
            // returns the answer.
            // A broker that waits for its answer is not silent.
            let offset = heartbeat.metadata_offset;
            let renew = || self.sessions(term, |all| all.renew(broker, rt::now::<E>(), offset));
            if let Some(failure) = make_change(node, term, change, renew).await {
                return failure;
            }
        }
    }

    /// Whether a broker in a controlled shutdown may stop: it leads nothing, and every active
    /// broker has applied the change that took its partitions away. One that lags may never do so.
    fn may_leave(&self, state: &State, term: Term, broker: Incarnation) -> bool {
        let now = rt::now::<E>();
        self.sessions(term, |sessions| {
            let offset = sessions.leaves_at(broker, now, state.next_offset());
            let is_current = |id| state.is_electable(id) && state.lag_of(id).is_none();
            let active = state.brokers().filter(|other| is_current(other.fields.broker_id));
            // A broker without a session sends no heartbeats, and reports no position.
            let mut reporting = active.filter(|other| other.fields.session_timeout_ms.is_some());
            state.partitions_led_by(broker.broker_id) == 0
                && reporting.all(|other| sessions.has_applied(other.fields.broker_id, offset))
        })
    }
}

/// Makes the `change` of a heartbeat. Returns the heartbeat's answer if that fails.
async fn make_change<E: Env>(
    node: &Node<E, State>,
    term: Term,
    change: Command,
    on_delay: impl Fn() + Send + Sync,
) -> Option<Answer> {
    let submission = change.into();
    let propose = |limit| node.propose_in(term, &submission, limit);
    match patiently(node, CHANGE_LIMIT, on_delay, propose).await {
        Some(Ok(outcome)) => outcome.err().map(Answer::Refused),
        Some(Err(_)) | None => Some(Answer::Failed),
    }
}

/// Tells a broker to stop. An unfencing that is under way would follow this answer, so a fencing
/// undoes it first.
async fn dismiss<E: Env>(
    node: &Node<E, State>,
    term: Term,
    broker: Incarnation,
    stays_fenced: bool,
    is_caught_up: bool,
) -> Answer {
    if !stays_fenced
        && let Some(failure) = make_change(node, term, Command::FenceBroker(broker), || ()).await
    {
        return failure;
    }
    Answer::Heartbeat(HeartbeatAnswer { is_caught_up, is_fenced: true, should_shut_down: true })
}

/// The brokers that silence would fence, each with its timeout.
fn expiring(state: &State) -> impl Iterator<Item = (Incarnation, Duration)> {
    state.brokers().filter_map(|broker| {
        let broker = &broker.fields;
        let timeout = broker.session_timeout_ms?.get();
        // After a restore, the order in which brokers return decides which of them stay in sync.
        let is_awaited = state.kafka().is_some_and(|it| it.is_lost(broker.broker_epoch));
        let may_expire = broker.broker_status != BrokerStatus::Fenced
            && !is_awaited
            && state.check_control().is_ok();
        may_expire.then(|| (session_of(broker), timeout))
    })
}

fn live_broker(state: &State, id: BrokerId) -> Option<&RegisterBrokerRecord> {
    let latest = state.broker(&id.into()).map(|broker| &broker.fields);
    latest.filter(|broker| !broker.is_closed())
}

fn session_of(broker: &RegisterBrokerRecord) -> Incarnation {
    Incarnation { broker_id: broker.broker_id, broker_epoch: broker.broker_epoch }
}

/// The change that a heartbeat causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Stay,
    Fence,
    Unfence,
    BeginShutdown,
    /// The broker may stop. It is fenced first.
    Stop,
}

impl Step {
    /// The rules of KRaft's `BrokerHeartbeatManager`.
    fn next(
        broker: &RegisterBrokerRecord,
        heartbeat: &HeartbeatRequest,
        is_caught_up: bool,
        may_leave: impl FnOnce() -> bool,
    ) -> Self {
        let want_fence = heartbeat.want_fence.unwrap_or_default();
        let want_shut_down = heartbeat.want_shut_down.unwrap_or_default();
        if broker.broker_status == BrokerStatus::Fenced {
            return match (want_shut_down, want_fence) {
                (true, _) => Self::Stop,
                (false, false) if is_caught_up => Self::Unfence,
                (false, _) => Self::Stay,
            };
        }
        match (want_shut_down, want_fence) {
            (true, true) => Self::Stop,
            (false, true) => Self::Fence,
            (true, false) if !broker.in_controlled_shutdown => Self::BeginShutdown,
            (true, false) if may_leave() => Self::Stop,
            _ => Self::Stay,
        }
    }
}

#[cfg(test)]
mod tests {
    use yakt_metadata::{Epoch, RackId, SecurityProtocol, Uuid};

    use super::*;

    fn broker(broker_status: BrokerStatus, in_controlled_shutdown: bool) -> RegisterBrokerRecord {
        RegisterBrokerRecord {
            uuid: Uuid::from_u128(1),
            broker_id: BrokerId::MIN,
            broker_host: "h".parse().unwrap(),
            broker_port: "9092".parse().unwrap(),
            security_protocol: SecurityProtocol::default(),
            broker_status,
            rack_id: RackId::default(),
            epoch: Epoch::ZERO,
            broker_epoch: RecordOffset::ZERO,
            session_timeout_ms: Some(9_000_u32.try_into().unwrap()),
            in_controlled_shutdown,
            listeners: vec![],
            log_dirs: vec![],
            features: [].into(),
            cordoned_log_dirs: Vec::new(),
        }
    }

    #[tokio::test]
    async fn a_late_request_of_an_earlier_term_keeps_the_sessions() {
        use yakt_cluster::env::TokioEnv;
        let controller = Controller::<TokioEnv>::default();
        let stopped = session_of(&broker(BrokerStatus::Fenced, false));
        controller.sessions(5, |sessions| sessions.end(stopped, rt::now::<TokioEnv>()));
        let was_ended = |term| controller.sessions(term, |sessions| sessions.was_ended(stopped));
        assert_eq!([3, 5, 6].map(was_ended), [false, true, false]);
    }

    #[test]
    fn a_heartbeat_changes_a_broker_as_in_kraft() {
        use BrokerStatus::{Alive, Fenced, Unfenced};
        for (status, stops, wishes, is_caught_up, may_leave, expected) in [
            (Fenced, false, (false, false), true, true, Step::Unfence),
            (Fenced, false, (false, false), false, true, Step::Stay),
            (Fenced, false, (true, false), true, true, Step::Stay),
            (Fenced, false, (false, true), false, true, Step::Stop),
            (Alive, false, (false, false), true, true, Step::Stay),
            (Alive, false, (true, false), true, true, Step::Fence),
            (Alive, false, (false, true), true, true, Step::BeginShutdown),
            (Unfenced, true, (false, true), true, false, Step::Stay),
            (Unfenced, true, (false, true), true, true, Step::Stop),
            (Unfenced, true, (true, true), true, false, Step::Stop),
            (Unfenced, true, (false, false), true, true, Step::Stay),
        ] {
            let broker = broker(status, stops);
            let (want_fence, want_shut_down) = wishes;
            let mut heartbeat = HeartbeatRequest::new(session_of(&broker));
            heartbeat.want_fence = Some(want_fence);
            heartbeat.want_shut_down = Some(want_shut_down);
            let next = Step::next(&broker, &heartbeat, is_caught_up, || may_leave);
            assert_eq!(next, expected, "{status} {wishes:?}");
        }
    }
}

//! A broker's side of its session.

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::remote::RETRY_PAUSE;
use yakt_metadata::{Incarnation, RecordOffset, RegisterBrokerRecord, Stamped};

use super::{Client, ClientError};
use crate::api::{HeartbeatRequest, RegisterBrokerRequest};

/// How long a registration waits for the end of an earlier session of the same broker: Kafka's
/// default of `initial.broker.registration.timeout.ms`.
const REGISTRATION_LIMIT: Duration = Duration::from_mins(1);

/// The number of heartbeats in a session timeout. The session can therefore survive a lost
/// heartbeat.
const HEARTBEATS: u32 = 4;

/// Pause between heartbeats while the broker waits for a change of its state.
const IMPATIENT_PAUSE: Duration = Duration::from_millis(200);

/// The state of a broker, as far as the broker knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionState {
    /// The broker leads no partition, and serves no clients. The broker also assumes this state if
    /// no heartbeat is answered for a whole session timeout, because the cluster may have fenced
    /// it.
    Fenced,
    /// The broker serves clients.
    Active,
    /// The broker wants to stop, and its partitions move to other brokers.
    ShuttingDown,
    /// The broker may stop. The session is over.
    ShutDown,
    /// The broker was unregistered, or registered again. The session is over.
    Replaced,
}

impl SessionState {
    /// Whether the session is over.
    pub const fn is_over(self) -> bool {
        matches!(self, Self::ShutDown | Self::Replaced)
    }
}

/// The contents of the next heartbeat.
#[derive(Clone, Copy, Debug)]
struct Report {
    applied: Option<RecordOffset>,
    stops: bool,
}

/// A registered broker. A task sends its heartbeats until this value is dropped.
///
/// ```no_run
/// # use yakt_controller::yakt;
/// use yakt::api::RegisterBrokerRequest;
/// use yakt::client::{BrokerSession, Client, SessionState};
/// use yakt::env::TokioEnv;
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let client = Client::new(TokioEnv, ["127.0.0.1:5011"]);
/// let (host, port) = ("10.0.0.1".parse()?, "9092".parse()?);
/// let mut request = RegisterBrokerRequest::new(1.try_into()?, host, port);
/// request.session_timeout_ms = Some(9_000.try_into()?);
/// let mut session = BrokerSession::begin(client, request, None).await?;
/// session.wait_for(SessionState::Active).await;
/// // The broker serves clients.
/// session.shut_down().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct BrokerSession {
    record: Stamped<RegisterBrokerRecord>,
    report: watch::Sender<Report>,
    state: watch::Receiver<SessionState>,
    lease: Lease,
}

/// Returns whether the session timeout has passed since the last renewal.
struct Lease(AssertUnwindSafe<Box<dyn Fn() -> bool + Send + Sync>>);

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Lease")
    }
}

impl BrokerSession {
    /// Registers a broker, and begins to send heartbeats. If the broker still has an earlier
    /// session, waits up to a minute for that session to end.
    ///
    /// `applied` is the offset after the last record that the broker has applied, such as 0 for a
    /// new broker. The broker becomes active when it has applied its own registration: see
    /// [`report_applied`](Self::report_applied). Pass `None` if the broker does not follow the
    /// metadata. Such a broker becomes active immediately.
    ///
    /// # Panics
    ///
    /// When the request has no session timeout.
    pub async fn begin<E: Env>(
        client: Client<E>,
        mut request: RegisterBrokerRequest,
        applied: Option<RecordOffset>,
    ) -> Result<Self, ClientError> {
        let timeout = request.session_timeout_ms.expect("a broker with a session has a timeout");
        // The id identifies this registration, so a repetition changes nothing.
        request.uuid.get_or_insert_with(rt::random_uuid::<E>);
        let deadline = rt::now::<E>() + REGISTRATION_LIMIT;
        let record = loop {
            match client.register_broker(&request).await {
                Err(error)
                    if error.code() == Some("duplicate_broker") && rt::now::<E>() < deadline =>
                {
                    rt::sleep::<E>(IMPATIENT_PAUSE).await;
                }
                other => break other?,
            }
        };
        let RegisterBrokerRecord { broker_id, broker_epoch, .. } = record.fields;
        let (state, seen) = watch::channel(SessionState::Fenced);
        let (report, reported) = watch::channel(Report { applied, stops: false });
        let renewed = Arc::new(Mutex::new(rt::now::<E>()));
        let heart = Heart {
            renewed: Arc::clone(&renewed),
            client: Client::of(client.remote.with_answer_limit(timeout.get() / HEARTBEATS)),
            broker: Incarnation { broker_id, broker_epoch },
            timeout: timeout.get(),
            report: reported,
            state,
        };
        rt::detach::<E>(heart.beat());
        let is_over = move || *renewed.lock() + timeout.get() <= rt::now::<E>();
        Ok(Self { record, report, state: seen, lease: Lease(AssertUnwindSafe(Box::new(is_over))) })
    }

    /// The registration.
    pub const fn record(&self) -> &Stamped<RegisterBrokerRecord> {
        &self.record
    }

    /// The broker and its epoch, for requests made on its behalf.
    pub const fn incarnation(&self) -> Incarnation {
        let RegisterBrokerRecord { broker_id, broker_epoch, .. } = self.record.fields;
        Incarnation { broker_id, broker_epoch }
    }

    /// The state of the broker.
    pub fn state(&self) -> SessionState {
        let state = *self.state.borrow();
        // After a suspension of the process, the caller may run before the task of the heartbeats.
        if !state.is_over() && (*self.lease.0)() { SessionState::Fenced } else { state }
    }

    /// Waits until the broker has `state`, or until the session is over. Returns the state.
    pub async fn wait_for(&mut self, state: SessionState) -> SessionState {
        let reached = self.state.wait_for(|now| *now == state || now.is_over()).await;
        // The task ends only after the state says that the session is over.
        reached.map_or(SessionState::Replaced, |state| *state)
    }

    /// Reports the offset after the last record that the broker has applied.
    pub fn report_applied(&self, offset: RecordOffset) {
        self.report.send_if_modified(|report| {
            report.applied = Some(offset);
            // The next regular heartbeat reports it.
            false
        });
    }

    /// Begins a controlled shutdown, and waits until the broker may stop.
    pub async fn shut_down(&mut self) -> SessionState {
        self.report.send_modify(|report| report.stops = true);
        self.wait_for(SessionState::ShutDown).await
    }
}

/// The task that sends the heartbeats.
struct Heart<E: Env> {
    client: Client<E>,
    broker: Incarnation,
    timeout: Duration,
    /// The time at which the last answered heartbeat was sent. The leader starts its timeout only
    /// when the heartbeat arrives, so the session expires on the broker first.
    renewed: Arc<Mutex<rt::Instant<E>>>,
    report: watch::Receiver<Report>,
    state: watch::Sender<SessionState>,
}

impl<E: Env> Heart<E> {
    async fn beat(mut self) {
        loop {
            let report = *self.report.borrow_and_update();
            let mut request = HeartbeatRequest::new(self.broker);
            request.metadata_offset = report.applied;
            request.want_shut_down = Some(report.stops);
            let sent = rt::now::<E>();
            // The state must change when the session ends, even if the client still waits.
            let left = self.left();
            if left.is_zero() {
                self.enter(SessionState::Fenced);
            }
            let limit = if left.is_zero() { self.timeout } else { left };
            // The client must enforce this limit itself. If the call were cancelled instead, the
            // client and its watches would stay with a silent node.
            let answered = self.client.clone().with_limit(limit).heartbeat(&request).await;
            let state = match answered {
                Ok(answer) => {
                    *self.renewed.lock() = sent;
                    match (answer.should_shut_down, answer.is_fenced, report.stops) {
                        (true, ..) => SessionState::ShutDown,
                        (_, true, _) => SessionState::Fenced,
                        (_, _, true) => SessionState::ShuttingDown,
                        _ => SessionState::Active,
                    }
                }
                Err(error) if error.code() == Some("stale_broker_epoch") => SessionState::Replaced,
                Err(error) => {
                    tracing::debug!(%error, "a heartbeat was not answered");
                    let is_fenced = self.left().is_zero();
                    if is_fenced { SessionState::Fenced } else { *self.state.borrow() }
                }
            };
            self.enter(state);
            if state.is_over() {
                return;
            }
            let pause = self.timeout / HEARTBEATS;
            let is_waiting = state != SessionState::Active;
            let pause = if is_waiting { pause.min(IMPATIENT_PAUSE) } else { pause };
            let mut pause = pause.max(RETRY_PAUSE);
            if state != SessionState::Fenced {
                pause = pause.min(self.left());
            }
            let changed = rt::timeout::<E, _>(pause, self.report.changed()).await;
            if changed.is_some_and(|changed| changed.is_err()) {
                // The session was dropped.
                return;
            }
        }
    }

    /// The time until the session ends.
    fn left(&self) -> Duration {
        self.timeout.saturating_sub(rt::now::<E>() - *self.renewed.lock())
    }

    fn enter(&self, state: SessionState) {
        self.state.send_if_modified(|now| std::mem::replace(now, state) != state);
    }
}

//! A [`Channel`] to one peer: opens a connection when a call needs one.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use uuid::Uuid;

pub use super::connection::CallError;
use super::connection::{Link, Reporter, not_connected};
use super::frame;
use super::health::PeerHealth;
use super::message::{Hello, Request, Response};
use super::names::{Failure, Names};
use crate::env::{Env, rt};
use crate::raft::config::{ADDRESS_PATIENCE, CONNECT_DEADLINE, RECONNECT_PAUSE};
use crate::raft::counter::Counter;
use crate::raft::observe::{Message, Observer, Step};
use crate::raft::types::NodeId;

/// The peer of a channel.
#[derive(Clone, Debug)]
pub struct Target {
    /// The peer's Raft address, a `HOST:PORT`.
    pub addr: String,
    /// The expected node and its data directory, if known.
    pub member: Option<(NodeId, Uuid)>,
    /// The caller's cluster, if it has one.
    pub cluster: Option<Uuid>,
}

/// A connection to one peer. The first call opens it, and the next call after a failure opens it
/// again.
///
/// Clones share the connection. Requests are sent in the order in which [`begin`](Self::begin) was
/// called.
#[derive(Clone)]
pub struct Channel<E: Env> {
    names: Names<E>,
    target: Arc<Target>,
    slot: Arc<Mutex<Option<Link<E>>>>,
    last_attempt: Arc<Mutex<Option<Attempt<E>>>>,
    connect_deadline: Duration,
    observer: Option<Observer>,
    health: Option<PeerHealth<E>>,
    sent: Counter,
}

/// Yields the result of an attempt to connect, and the time at which it ended.
type Attempt<E> = watch::Receiver<Option<(Result<(), Failure>, rt::Instant<E>)>>;

fn timed_out(limit: Duration) -> Failure {
    Failure::new(io::ErrorKind::TimedOut, format!("no connection in {limit:?}"))
}

impl<E: Env> Channel<E> {
    /// A channel to `target`. Nothing is opened yet.
    pub fn new(names: Names<E>, target: Target) -> Self {
        Self {
            connect_deadline: names.stretch(CONNECT_DEADLINE),
            names,
            target: Arc::new(target),
            slot: Arc::default(),
            last_attempt: Arc::default(),
            observer: None,
            health: None,
            sent: Counter::default(),
        }
    }

    /// Returns the channel with another deadline for each attempt to connect. The default is
    /// [`CONNECT_DEADLINE`].
    pub(super) fn with_connect_deadline(self, connect_deadline: Duration) -> Self {
        Self { connect_deadline, ..self }
    }

    /// See [`RaftOptions::stretch`](crate::raft::config::RaftOptions::stretch).
    pub(crate) fn stretch(&self, limit: Duration) -> Duration {
        self.names.stretch(limit)
    }

    /// Returns the channel with an observer of its messages, and a counter of its frames.
    pub(super) fn observed(self, observer: Option<Observer>, sent: Counter) -> Self {
        Self { observer, sent, ..self }
    }

    /// Returns the channel with a health tracker, which records whether the peer answers.
    #[must_use]
    pub fn reporting(self, health: PeerHealth<E>) -> Self {
        Self { health: Some(health), ..self }
    }

    /// Calls the peer, and waits at most `limit` for the connection and the answer.
    pub async fn call(
        &self,
        request: Request<E>,
        limit: Duration,
    ) -> Result<Response<E>, CallError> {
        let started = rt::now::<E>();
        self.connect(limit).await?;
        let left = limit.saturating_sub(rt::now::<E>() - started);
        self.begin(request, left).await
    }

    /// Opens a connection unless there is one.
    ///
    /// # Errors
    ///
    /// [`CallError::NotSent`] when there is no connection within `limit`.
    pub async fn connect(&self, limit: Duration) -> Result<(), CallError> {
        if self.live().is_some() {
            return Ok(());
        }
        let called = rt::now::<E>();
        let mut attempt = self.attempt();
        let is_old = attempt.borrow().as_ref().is_some_and(|(_, ended)| *ended < called);
        let ended = attempt.wait_for(Option::is_some);
        let connected = match rt::timeout::<E, _>(limit, ended).await {
            Some(Ok(ended)) => ended.as_ref().map_or(Ok(()), |(result, _)| result.clone()),
            // The task of the attempt ended without a result: it panicked, or the runtime is
            // shutting down.
            Some(Err(_)) => Err(io::Error::from(io::ErrorKind::NotConnected).into()),
            None => Err(timed_out(limit)),
        };
        // An old failure begins no outage: the peer may have answered on another channel since.
        if let (Some(health), Err(failure)) = (&self.health, &connected)
            && (!is_old || health.unreachable().is_some())
        {
            health.failed(&self.target.addr, failure.message());
        }
        connected.map_err(|failure| CallError::NotSent(failure.into()))
    }

    /// Returns the attempt to connect that is in progress. If there is none, returns the last
    /// attempt if it failed less than [`RECONNECT_PAUSE`] ago. Otherwise starts a new attempt.
    ///
    /// An attempt continues when its callers give up. Otherwise callers with short deadlines would
    /// never connect over a slow link: each caller would start a new attempt, and drop it before
    /// its end.
    fn attempt(&self) -> Attempt<E> {
        let mut last = self.last_attempt.lock();
        if let Some(attempt) = last.as_ref().filter(|attempt| is_valid::<E>(attempt)) {
            return attempt.clone();
        }
        let (sender, attempt) = watch::channel(None);
        *last = Some(attempt.clone());
        drop(last);
        let channel = self.clone();
        rt::detach::<E>(async move {
            let opened = channel.open_connection().await;
            sender.send_replace(Some((opened, rt::now::<E>())));
        });
        attempt
    }

    async fn open_connection(&self) -> Result<(), Failure> {
        let patience =
            self.connect_deadline.mul_f64(ADDRESS_PATIENCE.div_duration_f64(CONNECT_DEADLINE));
        let connecting = self.names.connect_patiently(&self.target.addr, patience);
        let connected = rt::timeout::<E, _>(self.connect_deadline, connecting).await;
        let stream = connected.ok_or_else(|| timed_out(self.connect_deadline))??;
        let hello = Hello { cluster: self.target.cluster, to: self.target.member };
        let hello = frame::encode(&hello)?;
        let reporter = Reporter { addr: self.target.addr.clone(), health: self.health.clone() };
        // If each late vote cost a new handshake, busy machines would miss the next vote, too.
        let patience = if stream.is_encrypted() { self.connect_deadline } else { Duration::ZERO };
        let link = Link::open(stream, hello, self.sent.clone(), reporter, patience);
        *self.slot.lock() = Some(link);
        Ok(())
    }

    /// Queues a call on the present connection immediately. The returned future yields the answer.
    pub fn begin(
        &self,
        request: Request<E>,
        limit: Duration,
    ) -> impl Future<Output = Result<Response<E>, CallError>> + Send + use<E> {
        let observing = self.observing(&request);
        let link = self.live().ok_or_else(not_connected);
        let queued = link.and_then(|link| link.enqueue(request, limit));
        async move {
            let answer = queued?;
            let answer = match rt::timeout::<E, _>(limit, answer).await {
                Some(Ok(response)) => Ok(response),
                Some(Err(_)) => Err(CallError::Lost(io::ErrorKind::ConnectionReset.into())),
                None => Err(CallError::Timeout),
            };
            if let Some((observer, number, peer, kind)) = observing {
                let what: &dyn fmt::Display = match &answer {
                    Ok(response) => response,
                    Err(error) => error,
                };
                let message = Message { number, peer, kind, what };
                Observer::show(Some(&observer), Step::Heard(message));
            }
            answer
        }
    }

    /// Reports `request` to the observer, if there is one. Returns the data that
    /// [`begin`](Self::begin) needs to report the answer later.
    fn observing(&self, request: &Request<E>) -> Option<(Observer, u64, NodeId, &'static str)> {
        let (observer, (peer, _)) = (self.observer.clone()?, self.target.member?);
        let (number, kind) = (rt::random::<E>(), request.kind());
        let message = Message { number, peer, kind, what: request };
        Observer::show(Some(&observer), Step::Sent(message));
        Some((observer, number, peer, kind))
    }

    /// The number of calls that wait for an answer. `None` without a connection.
    pub fn waiting(&self) -> Option<usize> {
        self.slot.lock().clone()?.waiting()
    }

    fn live(&self) -> Option<Link<E>> {
        self.slot.lock().clone().filter(|link| link.waiting().is_some())
    }
}

/// Whether a new caller should reuse `attempt`. True if the attempt is in progress or has just
/// failed. An attempt whose task panicked will never end, so it is not shared.
fn is_valid<E: Env>(attempt: &Attempt<E>) -> bool {
    match &*attempt.borrow() {
        None => attempt.has_changed().is_ok(),
        Some((Err(_), at)) => rt::now::<E>() - *at < RECONNECT_PAUSE,
        Some((Ok(()), _)) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::TokioEnv;

    /// This was a bug: callers waited forever for an attempt whose task had panicked. The peer
    /// stayed unreachable until a restart.
    #[tokio::test]
    async fn an_attempt_that_panicked_or_succeeded_is_followed_by_another() {
        let (sender, attempt): (_, Attempt<TokioEnv>) = watch::channel(None);
        assert!(is_valid::<TokioEnv>(&attempt), "an attempt under way must be shared");
        drop(sender);
        assert!(
            !is_valid::<TokioEnv>(&attempt),
            "an attempt whose task panicked must not be shared"
        );
        let ended = |result| watch::channel(Some((result, rt::now::<TokioEnv>()))).1;
        assert!(!is_valid::<TokioEnv>(&ended(Ok(()))), "a successful attempt must not be shared");
        assert!(
            is_valid::<TokioEnv>(&ended(Err(timed_out(CONNECT_DEADLINE)))),
            "a recent failure must be shared"
        );
    }
}

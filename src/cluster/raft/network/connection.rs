//! One connection to a peer, which carries many concurrent calls.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::AsyncRuntime;
use openraft_rt::Select4;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, oneshot};
use yakt_base::probe::buggify;

use super::frame;
use super::health::PeerHealth;
use super::message::{Call, Request, Response, Return};
use crate::env::{Env, rt};
use crate::raft::config::{FRAME_BYTES_MAX, QUEUE_FRAMES_MAX, WATCH_INTERVAL};
use crate::raft::counter::Counter;
use crate::transport::Wire;

/// Queued frames are batched into one write until the batch reaches this many bytes.
const WRITE_BYTES_MAX: usize = 256 << 10;

/// Why a call has no answer.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// There was no connection, so the peer did not receive the request.
    #[error("not connected: {0}")]
    NotSent(io::Error),
    /// The connection broke. The peer may have received the request, and may act on it.
    #[error("no answer: {0}")]
    Lost(io::Error),
    /// The deadline passed. The peer may have received the request, and may act on it.
    #[error("no answer in time")]
    Timeout,
}

/// One connection. Clones share the connection. Its task ends when the connection breaks, or when
/// the last clone is dropped.
#[derive(Clone)]
pub(super) struct Link<E: Env> {
    frames: mpsc::Sender<Vec<u8>>,
    calls: Arc<Mutex<Calls<E>>>,
    #[expect(dead_code, reason = "dropping the last clone ends the connection's task")]
    closer: Arc<oneshot::Sender<()>>,
}

/// The calls that wait for an answer.
struct Calls<E: Env> {
    next: u64,
    /// `None` after the connection broke.
    waiting: Option<BTreeMap<u64, Waiting<E>>>,
    /// When the last answer arrived.
    heard: rt::Instant<E>,
    /// Whether any answer arrived on this connection.
    answered: bool,
    /// No call counts as overdue before this time.
    patience: Duration,
}

/// A call that has no answer yet.
struct Waiting<E: Env> {
    answer: oneshot::Sender<Response<E>>,
    begun: rt::Instant<E>,
    limit: Duration,
}

impl<E: Env> Calls<E> {
    /// Whether a call is overdue and no answer to any call has arrived since that call was made. If
    /// so, the peer is gone, or the connection is half open. A peer that answers other calls is
    /// only slow.
    fn is_dead(&self) -> bool {
        let now = rt::now::<E>();
        let mut waiting = self.waiting.iter().flat_map(BTreeMap::values);
        waiting.any(|call| {
            now - call.begun > call.limit.max(self.patience) && self.heard <= call.begun
        })
    }

    /// Whether calls are waiting and no answer has ever arrived. If a connection ends in this
    /// state, the peer accepts connections but does not serve them.
    fn is_fruitless(&self) -> bool {
        !self.answered && self.waiting.as_ref().is_some_and(|waiting| !waiting.is_empty())
    }
}

impl<E: Env> Link<E> {
    /// Starts the task that serves `stream`. The task writes `hello` together with the first
    /// request, and counts all frames except `hello` in `sent`. It waits at least `patience` for
    /// an answer before it gives the connection up.
    pub(super) fn open(
        stream: Wire<E::Stream>,
        hello: Vec<u8>,
        sent: Counter,
        reporter: Reporter<E>,
        patience: Duration,
    ) -> Self {
        let (frames, queue) = mpsc::channel(QUEUE_FRAMES_MAX);
        let (closer, closed) = oneshot::channel();
        let calls = Arc::new(Mutex::new(Calls {
            next: 0,
            waiting: Some(BTreeMap::new()),
            heard: rt::now::<E>(),
            answered: false,
            patience,
        }));
        let writing = Writing { hello, queue, sent };
        rt::detach::<E>(run(stream, writing, Arc::clone(&calls), closed, reporter));
        Self { frames, calls, closer: Arc::new(closer) }
    }

    /// The number of calls that wait for an answer. `None` after the connection broke.
    pub(super) fn waiting(&self) -> Option<usize> {
        self.calls.lock().waiting.as_ref().map(BTreeMap::len)
    }

    /// Queues `request`. The returned receiver yields the answer.
    pub(super) fn enqueue(
        &self,
        request: Request<E>,
        limit: Duration,
    ) -> Result<oneshot::Receiver<Response<E>>, CallError> {
        // The lock is held until the frame is queued, so frames are queued in the order of their
        // numbers.
        let mut calls = self.calls.lock();
        let number = calls.next;
        let frame = frame::encode(&Call { number, request }).map_err(CallError::NotSent)?;
        let (answer, answered) = oneshot::channel();
        calls
            .waiting
            .as_mut()
            .ok_or_else(not_connected)?
            .insert(number, Waiting { answer, begun: rt::now::<E>(), limit });
        calls.next += 1;
        if self.frames.try_send(frame).is_err() {
            if let Some(waiting) = calls.waiting.as_mut() {
                waiting.remove(&number);
            }
            return Err(CallError::NotSent(io::ErrorKind::WouldBlock.into()));
        }
        Ok(answered)
    }
}

/// The error of a call without a connection.
pub(super) fn not_connected() -> CallError {
    CallError::NotSent(io::ErrorKind::NotConnected.into())
}

/// Runs a connection until it breaks or its last [`Link`] is dropped.
async fn run<E: Env>(
    stream: Wire<E::Stream>,
    writing: Writing,
    calls: Arc<Mutex<Calls<E>>>,
    closed: oneshot::Receiver<()>,
    reporter: Reporter<E>,
) {
    let _end = End(&calls);
    let (reader, writer) = tokio::io::split(stream);
    let reading = read(reader, &calls, &reporter);
    let ended = E::Runtime::select4(closed, reading, write(writer, writing), watch(&calls)).await;
    match ended {
        Select4::Second(()) | Select4::Third(()) if calls.lock().is_fruitless() => {
            reporter.failed("the connection was closed before any answer");
        }
        Select4::First(_) | Select4::Second(()) | Select4::Third(()) => {}
        Select4::Fourth(overdue) => reporter.failed(&format!("no answer in {overdue:?}")),
    }
}

/// Fails the waiting calls when the connection's task ends or panics. The next call opens a new
/// connection.
struct End<'a, E: Env>(&'a Mutex<Calls<E>>);

impl<E: Env> Drop for End<'_, E> {
    fn drop(&mut self) {
        let waiting = self.0.lock().waiting.take();
        drop(waiting);
    }
}

/// Records whether the peer answers.
pub(super) struct Reporter<E: Env> {
    pub(super) addr: String,
    pub(super) health: Option<PeerHealth<E>>,
}

impl<E: Env> Reporter<E> {
    fn failed(&self, reason: &str) {
        if let Some(health) = &self.health {
            health.failed(&self.addr, reason);
        }
    }

    /// Records an answer. If another process answers at the peer's address, this counts as a
    /// failure.
    fn heard(&self, response: &Response<E>) {
        match (&self.health, response) {
            (Some(health), Response::Misdirected(reason)) => health.failed(&self.addr, reason),
            (Some(health), _) => health.reached(),
            (None, _) => {}
        }
    }
}

/// Waits until the peer seems to be gone, and returns how long the peer has been silent.
///
/// The callers' own timeouts are not enough, because a caller may be cancelled before its deadline.
/// Without this function, each new caller would wait on the same half-open connection again.
async fn watch<E: Env>(calls: &Mutex<Calls<E>>) -> Duration {
    loop {
        {
            let calls = calls.lock();
            if calls.is_dead() {
                return rt::now::<E>() - calls.heard;
            }
        }
        rt::sleep::<E>(WATCH_INTERVAL).await;
    }
}

struct Writing {
    hello: Vec<u8>,
    queue: mpsc::Receiver<Vec<u8>>,
    sent: Counter,
}

async fn write<S: AsyncWrite + Unpin>(mut stream: S, writing: Writing) {
    let Writing { hello, mut queue, sent } = writing;
    let mut bytes = hello;
    while let Some(frame) = queue.recv().await {
        sent.record(frame.len());
        bytes.extend_from_slice(&frame);
        let bytes_max = if buggify!("a write has few frames") { 64 } else { WRITE_BYTES_MAX };
        while bytes.len() < bytes_max {
            let Ok(frame) = queue.try_recv() else { break };
            sent.record(frame.len());
            bytes.extend_from_slice(&frame);
        }
        if stream.write_all(&bytes).await.is_err() || stream.flush().await.is_err() {
            return;
        }
        bytes.clear();
    }
}

async fn read<E: Env, S: AsyncRead + Unpin + Send>(
    stream: S,
    calls: &Mutex<Calls<E>>,
    reporter: &Reporter<E>,
) {
    let mut stream = BufReader::new(stream);
    while let Ok(Some(Return { number, response })) =
        frame::read(&mut stream, FRAME_BYTES_MAX).await
    {
        let caller = {
            let mut calls = calls.lock();
            calls.heard = rt::now::<E>();
            calls.answered = true;
            calls.waiting.as_mut().and_then(|waiting| waiting.remove(&number))
        };
        reporter.heard(&response);
        if let Some(caller) = caller {
            // The caller may have given up.
            drop(caller.answer.send(response));
        }
    }
}

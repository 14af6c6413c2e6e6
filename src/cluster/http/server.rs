//! HTTP/1.1 over an environment's byte streams.
//!
//! `axum::serve` spawns its connections on tokio. This server drives hyper itself, so the same code
//! parses the bytes of real and simulated sockets.

use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tower::util::MapRequest;

use super::HEAD_BYTES_MAX;
use super::bad_head::Guarded;
use super::door::Door;
use super::overload::{REQUEST_LIMIT, refuse, refuse_briefly, serve_one};
use super::prefix::Prefixes;
use super::sharing::Sharing;
use super::slots::{Slot, Slots};
use crate::env::rt::{self, Select2};
use crate::env::{Env, Listener};
use crate::node::REQUEST_DEADLINE;
use crate::quiet::Quiet;
use crate::transport::{Caller, HANDSHAKE_LIMIT, Transport, Wire};

/// Longest time that a connection may take to finish its last answer when the server stops.
pub(crate) const DRAIN_LIMIT: Duration = Duration::from_secs(4);

const _: () = assert!(
    DRAIN_LIMIT.as_millis() > REQUEST_DEADLINE.as_millis(),
    "a stopping server must have time to answer the requests in progress"
);

/// Longest time that a connection may wait for a request's head, including idle time between two
/// requests. Without this limit, a client that disappeared would keep its slot forever.
const HEAD_LIMIT: Duration = Duration::from_secs(30);

/// Pause after a failed accept. The usual cause is a lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// The routes that a server serves.
#[derive(Clone)]
pub(crate) struct Site {
    pub(crate) router: Router,
    pub(crate) prefixes: Arc<Prefixes>,
}

/// Serves `site` on `listener`, with up to `connections_max` ordinary connections, until `stop`
/// turns true. Then closes the listener, and finishes the answers in progress, for at most
/// `DRAIN_LIMIT`.
pub(crate) async fn serve<E: Env>(
    listener: E::Listener,
    transport: Transport,
    site: Site,
    connections_max: usize,
    mut stop: watch::Receiver<bool>,
) {
    // Each connection holds a sender. The receiver is notified when the last sender is gone.
    let (alive, mut all_done) = mpsc::channel::<()>(1);
    let door = Door::<E>::new(transport);
    let accepting = accept_all::<E>(listener, door, site, connections_max, alive, stop.clone());
    rt::race::<E, _, _>(until_true(&mut stop.clone()), accepting).await;
    until_true(&mut stop).await;
    let _ = rt::timeout::<E, _>(DRAIN_LIMIT, all_done.recv()).await;
}

/// Accepts connections forever, and serves each as its slot allows.
async fn accept_all<E: Env>(
    listener: E::Listener,
    door: Door<E>,
    site: Site,
    connections_max: usize,
    alive: mpsc::Sender<()>,
    stop: watch::Receiver<bool>,
) {
    let (slots, sharing) = (Slots::new(connections_max), Sharing::new());
    let (mut failures, mut shortages) = (Quiet::default(), Quiet::default());
    loop {
        let (stream, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                if let Some(omitted_lines) = failures.note(rt::now::<E>()) {
                    tracing::warn!(%error, omitted_lines, "cannot accept an HTTP connection; trying again");
                }
                rt::sleep::<E>(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        let slot = slots.admit(address.clone());
        if !matches!(slot, Slot::Ordinary(_))
            && let Some(omitted_lines) = shortages.note(rt::now::<E>())
        {
            tracing::warn!(%address, connections_max, omitted_lines, "no ordinary HTTP connection is free");
        }
        let limit = match slot {
            Slot::Ordinary(_) => HANDSHAKE_LIMIT,
            Slot::Reserved(_) | Slot::Farewell(_) => REQUEST_LIMIT,
            // A client that speaks TLS could not read the refusal.
            Slot::None if door.has_tls() => continue,
            Slot::None => {
                refuse_briefly::<E>(stream).await;
                continue;
            }
        };
        let (door, Site { router, prefixes }, stop, alive) =
            (door.clone(), site.clone(), stop.clone(), alive.clone());
        sharing.spawn::<E>(async move {
            let mut stopping = stop.clone();
            let entering = door.admit(stream, &address, limit);
            let entered = rt::race::<E, _, _>(entering, until_true(&mut stopping)).await;
            let Select2::First(Some((stream, caller))) = entered else { return };
            match &slot {
                Slot::Ordinary(_) => connection::<E>(stream, caller, router, stop).await,
                Slot::Reserved(_) => {
                    Box::pin(serve_one::<E>(stream, Some(caller), router, &prefixes)).await;
                }
                Slot::Farewell(_) | Slot::None => Box::pin(refuse::<E>(stream)).await,
            }
            drop((slot, alive));
        });
    }
}

async fn connection<E: Env>(
    stream: Wire<E::Stream>,
    caller: Caller,
    router: Router,
    stop: watch::Receiver<bool>,
) {
    let mut stream = Guarded::new(stream);
    let ended = answer_all::<E>(&mut stream, caller, router, stop).await;
    if let Err(error) = stream.finish::<E>(ended).await {
        tracing::debug!(%error, "an HTTP connection broke");
    }
}

/// Answers the requests of one connection.
async fn answer_all<E: Env>(
    stream: &mut Guarded<Wire<E::Stream>>,
    caller: Caller,
    router: Router,
    mut stop: watch::Receiver<bool>,
) -> hyper::Result<()> {
    let service = TowerToHyperService::new(MapRequest::new(
        router,
        move |mut request: hyper::Request<hyper::body::Incoming>| {
            request.extensions_mut().insert(caller.clone());
            request.map(axum::body::Body::new)
        },
    ));
    let connection = http1::Builder::new()
        .timer(HeadTimer::<E>(PhantomData))
        .header_read_timeout(HEAD_LIMIT)
        .max_buf_size(HEAD_BYTES_MAX)
        .half_close(true)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let stopping = Box::pin(until_true(&mut stop));
    match rt::race::<E, _, _>(stopping, connection.as_mut()).await {
        Select2::First(()) => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
        Select2::Second(ended) => ended,
    }
}

/// Waits until `flag` is true, or until its sender is gone.
async fn until_true(flag: &mut watch::Receiver<bool>) {
    drop(flag.wait_for(|flag| *flag).await.map(|_| ()));
}

/// hyper's timer, for the environment `E`.
struct HeadTimer<E>(PhantomData<fn() -> E>);

impl<E: Env> hyper::rt::Timer for HeadTimer<E> {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(HeadSleep(Mutex::new(Box::pin(rt::sleep::<E>(duration)))))
    }

    fn sleep_until(&self, deadline: std::time::Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        self.sleep(deadline.saturating_duration_since(self.now()))
    }
}

/// A timer for hyper, which requires `Sync`. The mutex only makes the type `Sync`, and is never
/// locked.
struct HeadSleep(Mutex<Pin<Box<dyn Future<Output = ()> + Send>>>);

impl Future for HeadSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.get_mut().as_mut().poll(context)
    }
}

impl hyper::rt::Sleep for HeadSleep {}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::sync::Notify;

    use super::*;
    use crate::env::TokioEnv;

    /// A client that could still connect would wait in vain, for up to 4 s.
    #[tokio::test]
    async fn a_stopped_server_refuses_connections_while_it_finishes_its_answers() {
        let ended = rt::timeout::<TokioEnv, _>(Duration::from_mins(1), stop_during_an_answer());
        ended.await.expect("the test hangs");
    }

    async fn stop_during_an_answer() {
        let listener = TokioEnv.listen("127.0.0.1:0").await.unwrap();
        let addr = Listener::local_addr(&listener).unwrap();
        let (asked, answer) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let (was_asked, may_answer) = (Arc::clone(&asked), Arc::clone(&answer));
        let router = Router::new().route(
            "/",
            axum::routing::get(async move || {
                was_asked.notify_one();
                may_answer.notified().await;
                "done"
            }),
        );
        let (stop, stopped) = watch::channel(false);
        let site = Site { prefixes: Arc::new(Prefixes::of(&router)), router };
        let serving = serve::<TokioEnv>(listener, Transport::default(), site, 1, stopped);
        let serving = rt::spawn::<TokioEnv, _>(serving);
        let mut client = rt::dial(&TokioEnv, &addr).await.unwrap();
        client.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
        asked.notified().await;

        stop.send_replace(true);
        while rt::dial(&TokioEnv, &addr).await.is_ok() {
            tokio::task::yield_now().await;
        }
        assert!(!serving.is_finished(), "the port closed only after the last answer");
        answer.notify_one();
        let mut text = String::new();
        client.read_to_string(&mut text).await.unwrap();
        assert!(text.ends_with("done"), "{text}");
        serving.await.unwrap();
    }
}

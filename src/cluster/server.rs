//! A whole server: a node and its HTTP API. Both the `yakt` command and the simulator run this
//! code.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use yakt_base::machine::Machine;

use crate::env::rt::{self, Select2};
use crate::env::{Env, Listener};
use crate::http;
use crate::node::{AnyNode, Node, RunError};
use crate::transport::TlsMode;

/// Longest time that the HTTP server may take to stop after the node.
const DRAIN_LIMIT: Duration = Duration::from_secs(5);

const _: () = assert!(
    DRAIN_LIMIT.as_millis() > http::server::DRAIN_LIMIT.as_millis(),
    "the HTTP server must have time to stop by itself"
);

/// Makes this crate compile the node on tokio, so that a program only calls it. Tests build sooner
/// with their own copy, which is not optimised.
#[cfg(all(feature = "program", not(feature = "inspect")))]
static _COMPILED: fn(AnyNode<crate::env::TokioEnv>, tokio::net::TcpListener) =
    |node, listener| drop(run_any(node.clone(), listener, http::cluster_router(node)));

/// Runs `node`, with any machine, and serves `router` on `http_addr` until the node stops.
/// [`Node::stop`] stops both. An address beyond loopback needs
/// [security](crate::node::NodeOptions::insecure).
///
/// The routes are served for the node's whole lifetime. So a node can report that it is waiting to
/// join a cluster, and a stopping node can answer its requests in progress.
///
/// ```no_run
/// # use yakt_cluster::yakt;
/// use yakt::env::TokioEnv;
/// use yakt::machine::Machine;
/// use yakt::node::{Node, RunError};
///
/// async fn embed<M: Machine>(node: Node<TokioEnv, M>) -> Result<(), RunError> {
///     let greeting = axum::routing::get(|| async { "hello\n" });
///     let router = yakt::http::cluster_router(node.clone()).route("/hello", greeting);
///     yakt::server::serve(node, "0.0.0.0:8080", router).await
/// }
/// ```
pub async fn serve<E: Env, M: Machine>(
    node: Node<E, M>,
    http_addr: &str,
    router: Router,
) -> Result<(), RunError> {
    let listener = node.env().listen(http_addr).await;
    let listener =
        listener.map_err(|source| RunError::Listen { addr: http_addr.to_owned(), source })?;
    run_router(node, listener, router).await
}

/// Like [`serve`], with a listener that is already bound. The simulator calls it too.
#[doc(hidden)]
pub async fn run_router<E: Env, M: Machine>(
    node: Node<E, M>,
    listener: E::Listener,
    router: Router,
) -> Result<(), RunError> {
    run_any(node.erased(), listener, router).await
}

/// Crates share this function for all machines, which they would not do with an `async fn`.
#[inline(never)]
fn run_any<E: Env>(
    node: AnyNode<E>,
    listener: E::Listener,
    router: Router,
) -> BoxFuture<'static, Result<(), RunError>> {
    Box::pin(run_both(node, listener, router))
}

async fn run_both<E: Env>(
    node: AnyNode<E>,
    listener: E::Listener,
    router: Router,
) -> Result<(), RunError> {
    let addr = listener.local_addr().unwrap_or_default();
    tracing::info!(node = node.id(), %addr, "serving HTTP");
    let is_exposed = !node.env().is_loopback(&addr);
    node.protection().describe(|posture| posture.exposes_http = Some(is_exposed));
    if is_exposed && node.transport().http_mode() != Some(TlsMode::Require) {
        tracing::warn!(%addr, "the HTTP port does not require TLS, so the network can read its traffic");
    }
    let prefixes = Arc::new(http::Prefixes::of(&router));
    let scope = http::access::Scope::Server(Arc::clone(&prefixes));
    let site = http::server::Site {
        router: router.layer(http::access::Gate::new(&node, scope)),
        prefixes,
    };
    let (stop, stopped) = watch::channel(false);
    let connections_max = node.options().connections.http;
    let transport = node.transport().clone();
    transport.advertise(&node.options().http_addr);
    let serving = http::server::serve::<E>(listener, transport, site, connections_max, stopped);
    let serving = rt::spawn::<E, _>(serving);
    let (mut running, mut serving) = (Box::pin(node.run()), Box::pin(serving));
    let result = match rt::race::<E, _, _>(running.as_mut(), serving.as_mut()).await {
        Select2::First(result) => result,
        // The HTTP server runs until it is told to stop. It ended earlier, so it panicked.
        Select2::Second(_) => {
            node.stop();
            running.await?;
            return Err(RunError::Task("serving HTTP"));
        }
    };
    stop.send_replace(true);
    rt::race::<E, _, _>(rt::sleep::<E>(DRAIN_LIMIT), serving).await;
    result
}

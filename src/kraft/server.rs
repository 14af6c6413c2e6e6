//! A whole server of the metadata: a node and its front ends.

use super::http;
use super::service::Service;
use crate::env::Env;
use crate::node::RunError;
use crate::server::{run_router, serve};

/// Runs `node` and its HTTP API until the node stops.
///
/// The API is served for the node's whole lifetime. So a node can report that it is waiting to join
/// a cluster, and a leader still answers while it hands over its leadership.
///
/// ```no_run
/// use yakt::env::TokioEnv;
/// use yakt::node::{Node, NodeOptions, RunError};
///
/// async fn found_a_cluster() -> Result<(), RunError> {
///     let options = NodeOptions::new(1, "127.0.0.1:5010", "127.0.0.1:5011", "data");
///     yakt::kraft::run(Node::new(TokioEnv, options), "127.0.0.1:5011").await
/// }
/// ```
///
/// # Errors
///
/// See [`RunError`].
pub async fn run<E: Env>(node: http::Node<E>, http_addr: &str) -> Result<(), RunError> {
    let router = http::router_of(&Service::new(node.clone()));
    serve(node, http_addr, router).await
}

/// Like [`run`], with a listener that is already bound. This example lets the system choose a port:
///
/// ```no_run
/// use yakt::env::{Env, TokioEnv};
/// use yakt::node::{Node, NodeOptions};
///
/// async fn serve_on_any_port() -> Result<(), Box<dyn std::error::Error>> {
///     let listener = TokioEnv.listen("127.0.0.1:0").await?;
///     let http = listener.local_addr()?.to_string();
///     let options = NodeOptions::new(1, "127.0.0.1:5010", http, "data");
///     Ok(yakt::kraft::run_on(Node::new(TokioEnv, options), listener).await?)
/// }
/// ```
///
/// # Errors
///
/// See [`RunError`].
pub async fn run_on<E: Env>(node: http::Node<E>, listener: E::Listener) -> Result<(), RunError> {
    let router = http::router_of(&Service::new(node.clone()));
    run_router(node, listener, router).await
}

//! `/metrics`: a node's metrics in the Prometheus text format, version 0.0.4.

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use prometheus_client::encoding::prometheus_text::CONTENT_TYPE;
use yakt_base::machine::Machine;

use super::ready_limit::ready_limit;
use crate::env::Env;
use crate::node::Node;

/// The handler of `/metrics`. [`server::serve`](crate::server::serve) also serves that path if a
/// router lacks it.
pub async fn metrics<E: Env, M: Machine>(State(node): State<Node<E, M>>) -> Response {
    page(&node).await
}

pub(super) async fn page<E: Env, M: Machine>(node: &Node<E, M>) -> Response {
    let text = node.scrape(ready_limit(node)).await.to_string();
    ([(header::CONTENT_TYPE, CONTENT_TYPE)], text).into_response()
}

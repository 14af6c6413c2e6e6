//! `/cluster/watch`: the status of a node as a stream of Server-Sent Events.
//!
//! Each connection buffers one status of about a kilobyte. The next status is built only after the
//! client has read the previous one. So a slow client skips updates, and causes no extra work.

use std::convert::Infallible;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::response::IntoResponse;
use futures_util::StreamExt;
use yakt_base::machine::Machine;

use super::access::Principal;
use super::code::Code;
use super::description::refusals;
use super::instance::instance;
use crate::env::Env;
use crate::node::{Node, NodeStatus};

refusals! {
    AnyPath: [Code::METHOD_NOT_ALLOWED];
}

/// Watch the cluster as this node sees it
///
/// The answer is a stream of Server-Sent Events that ends when the node stops. The `data` of each
/// event contains the answer of `/cluster`, and also `leaderSince`, `votedFor`, `applied`,
/// `snapshot` and `version`. An event follows each step of an election and each membership change.
/// Otherwise, the node sends one event per second.
#[utoipa::path(
    get,
    path = "/cluster/watch",
    operation_id = "watchCluster",
    tag = "node",
    responses(
        (
            status = 200,
            description = "The stream.",
            body = String,
            content_type = "text/event-stream"
        ),
        AnyPath,
    )
)]
pub(super) async fn watch<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
    caller: Principal,
) -> impl IntoResponse {
    let events =
        node.status_updates(caller.is_admin()).map(|status| Ok::<_, Infallible>(event(&status)));
    (instance(&node), super::events::stream(Body::from_stream(events)))
}

fn event(status: &NodeStatus) -> Bytes {
    // Serialization cannot fail, because all keys in a status are strings.
    let status = serde_json::to_string(status).unwrap_or_default();
    format!("data: {status}\n\n").into()
}

//! `/cluster/watch`: the status of a node as a stream of Server-Sent Events.
//!
//! Each connection buffers one status of about a kilobyte. The next status is built only after the
//! client has read the previous one. So a slow client skips updates, and causes no extra work.

use std::convert::Infallible;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::response::IntoResponse;
use futures_util::StreamExt;
use yakt_base::access::Need;

use super::access::Principal;
use super::instance::instance;
use super::operation::{Api, GET, Operation, Route};
use crate::env::Env;
use crate::node::{AnyNode, NodeStatus};

pub(super) fn add_to<E: Env>(api: &mut impl Api<AnyNode<E>>) {
    api.add(WATCH_CLUSTER, watch::<E>);
}

const WATCH_CLUSTER: Operation<(), String> = Operation::new(Route {
    path: "/cluster/watch",
    id: "watchCluster",
    role: Need::Read,
    summary: "Watch the cluster as this node sees it",
    details: "\
    The answer is a stream of Server-Sent Events that ends when the node stops. The `data` of each
    event contains the answer of `/cluster`, and also `leaderSince`, `votedFor`, `applied`,
    `snapshot` and `version`. An event follows each step of an election and each membership change.
    Otherwise, the node sends one event per second.",
    answer: "The stream.",
    media: "text/event-stream",
    ..GET
});

async fn watch<E: Env>(State(node): State<AnyNode<E>>, caller: Principal) -> impl IntoResponse {
    let events =
        node.status_updates(caller.is_admin()).map(|status| Ok::<_, Infallible>(event(&status)));
    (instance(&node), super::events::stream(Body::from_stream(events)))
}

fn event(status: &NodeStatus) -> Bytes {
    // Serialization cannot fail, because all keys in a status are strings.
    let status = serde_json::to_string(status).unwrap_or_default();
    format!("data: {status}\n\n").into()
}

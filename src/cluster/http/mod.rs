//! HTTP for a service that embeds a node: its server, the routes about the cluster, and errors.
//!
//! [`cluster_router`] has the routes that any state machine needs. `server` runs an axum
//! [`Router`] over any environment's byte streams.
//!
//! The metadata's endpoints use these parts. A service can use those with a link:
//!
//! | part | purpose |
//! |---|---|
//! | [`Problem`], [`Code`] | errors with stable codes |
//! | `body`, `query`, `fields`, `extract` | parsing of requests, with errors that name the field |
//! | `validation` | `validateOnly` |
//! | `events` | streams of Server-Sent Events |
//! | [`idempotency`] | the header `Idempotency-Key` |
//! | [`access`] | the roles that may call a route, and the caller |
//! | [`protect`] | checks of the headers `Host` and `Origin` |
//! | `operation` | the description of an endpoint, for the router, the client and `OpenAPI` |
//!
//! Rules for all endpoints:
//!
//! - Any node accepts any request. It forwards changes to the leader.
//! - Reads are linearizable. With `?consistency=stale` they return the node's local data.
//! - A request is answered within [`REQUEST_DEADLINE`](crate::node::REQUEST_DEADLINE) or a little
//!   more.
//! - Errors are [`Problem`]s with stable codes. The detail names the field, the value and the
//!   allowed values.
//!
//! # A prefix
//!
//! A program may put [`cluster_router`], or a router that contains it, under a prefix with
//! [`Router::nest`]. The prefix must have no parameters, and must be the same on all nodes. Roles
//! and the labels of metrics name the routes without it. Clients append it to a node's address.
//!
//! # Connections
//!
//! A node serves up to [`ConnectionLimits::http`](crate::node::ConnectionLimits::http) ordinary
//! connections, and one client address may hold at most half of them. So one client's idle
//! connections cannot lock out the others. Further connections are handled as follows:
//!
//! 1. A connection beyond these limits gets one of [`RESERVED_CONNECTIONS`] slots, which last for
//!    one request. The client has one second to send it. `/healthz`, `/readyz`, `/metrics` and
//!    `/cluster…` are served. Any other request is answered 503 with the code `overloaded` and
//!    `Retry-After`.
//! 2. A connection beyond the reserved slots gets the same 503 before it sends a request, and is
//!    closed.
//!
//! No connection is left waiting for a slot. An ordinary connection may be idle for 30 s.
//!
//! Limitation: an IPv6 client with many addresses counts as many clients.

use axum::{Router, middleware};
use yakt_base::machine::Machine;

use self::operation::{Api, Served};
use crate::env::Env;
use crate::node;

pub mod access;
mod bad_head;
pub mod body;
pub(crate) mod checks;
pub mod cluster;
mod cluster_watch;
mod code;
pub mod console;
pub(crate) mod description;
pub mod docs;
mod door;
mod dry_run;
pub mod events;
pub mod extract;
mod fallback;
mod farewell;
pub mod fields;
mod host;
pub mod idempotency;
mod instance;
mod json;
mod metrics;
mod only;
pub mod operation;
mod origin;
mod overload;
mod prefix;
mod problem;
pub mod query;
mod ready_limit;
mod rebinding;
pub mod report;
pub(crate) mod server;
pub mod sharing;
mod slots;
pub(crate) mod tokens;
pub mod validation;
mod warning;

pub use fallback::with_fallbacks;
pub(crate) use fallback::with_method_fallback;
use only::only;
pub(crate) use prefix::Prefixes;

pub use checks::CheckStatus;
pub use code::Code;
pub use instance::INSTANCE_HEADER;
pub use metrics::metrics;
pub use problem::Problem;
pub use tokens::{CallerStatus, NewToken, TokenRequest};
pub use warning::warn_of_ignored;

/// Largest length of a request's body in bytes. The largest legal request has about 13,000: a
/// partition whose lists name 64 replicas by UUID.
pub const BODY_BYTES_MAX: usize = 64 << 10;

const _: () = assert!(
    BODY_BYTES_MAX < yakt_base::machine::COMMAND_BYTES_MAX,
    "a body must fit into a command"
);

/// Largest length of a request's head in bytes.
pub(crate) const HEAD_BYTES_MAX: usize = 16 << 10;

/// Number of extra slots for connections that get no ordinary slot. Each such connection may send
/// one request. This is enough for a node's health probes, operators and monitoring tools.
pub const RESERVED_CONNECTIONS: usize = 64;

/// Largest number of refused connections that are kept open, for up to a second, so that their
/// clients can read the 503. Further connections are closed immediately after the answer.
pub const FAREWELLS_MAX: usize = 64;

/// The endpoints about `node` and its cluster, for any machine: `/cluster`, `/healthz`, `/readyz`,
/// and the requests of operators. If a service merges its own routes with these, `yakt status`,
/// `yakt remove` and `yakt transfer` work with the service. [`serve`](crate::server::serve) has an
/// example.
pub fn cluster_router<E: Env, M: Machine>(node: node::Node<E, M>) -> Router {
    let routes = cluster_routes(&node.erased());
    protect_library(node, routes.with_state(()))
}

/// The routes of [`cluster_router`], before they are protected. All machines share their code.
pub fn cluster_routes<E: Env>(node: &node::AnyNode<E>) -> Router {
    let mut served = Served::new(node.clone());
    add_cluster_operations::<E>(&mut served);
    served.with_state(node.clone())
}

/// The operations that every service has.
pub fn add_cluster_operations<E: Env>(api: &mut impl Api<node::AnyNode<E>>) {
    cluster::add_to::<E>(api);
    cluster_watch::add_to::<E>(api);
    report::add_to::<E>(api);
    tokens::add_to::<E>(api);
    checks::add_to::<E>(api);
}

/// Makes `node` the state of `router`, and checks each request:
///
/// - With authentication, a caller needs the route's [role](access).
/// - A request without a legal `Host` gets 400 `invalid_host`.
/// - A browser's request gets 403 `unknown_host`, unless its `Host` is an IP address, `localhost`,
///   a member's host, or one of [`NodeOptions::http_names`](node::NodeOptions::http_names). An open
///   node on loopback treats every client so.
/// - A change from a web page of another `Origin` gets 403 `cross_origin`. Pages of the cluster's
///   other members may read the answers to GET requests.
///
/// [`cluster_router`] has these checks already.
///
/// ```
/// # use yakt_cluster::yakt;
/// # use axum::{Router, routing::get};
/// # use yakt::{env::Env, machine::Machine, node::Node};
/// fn routes<E: Env, M: Machine>(node: Node<E, M>) -> Router {
///     yakt::http::protect(node, Router::new().route("/hello", get("hello")))
/// }
/// ```
pub fn protect<E: Env, M: Machine>(
    node: node::Node<E, M>,
    router: Router<node::Node<E, M>>,
) -> Router {
    protect_any(&node.erased(), router.with_state(node), access::Scope::Own)
}

/// [`protect`] for a router with the library's routes. They keep their roles under a prefix.
pub fn protect_library<E: Env, M: Machine>(
    node: node::Node<E, M>,
    router: Router<node::Node<E, M>>,
) -> Router {
    protect_any(&node.erased(), router.with_state(node), access::Scope::Library)
}

fn protect_any<E: Env>(node: &node::AnyNode<E>, router: Router, scope: access::Scope) -> Router {
    let host = middleware::from_fn(host::check);
    let origin = middleware::from_fn_with_state(node.clone(), origin::check::<E>);
    let rebinding = middleware::from_fn_with_state(node.clone(), rebinding::check::<E>);
    let checks = (
        only(host::is_illegal, host),
        only(rebinding::needs_check, rebinding),
        only(origin::has_origin, origin),
        only(query::is_long, middleware::from_fn(query::answer_aside)),
        tower::layer::layer_fn(warning::Warned),
        access::Gate::new(node, scope),
    );
    // Each call of `layer` costs every request a boxed clone and a boxed future.
    router.layer(checks)
}

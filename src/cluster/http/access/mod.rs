//! Authentication, roles and the audit log of the HTTP API.
//!
//! With [`NodeOptions::authenticates`](crate::node::NodeOptions::authenticates), and in a cluster
//! that was founded with TLS, a request needs
//! `Authorization: Bearer TOKEN`, or a certificate whose unit names a role. A token counts first.
//! A route needs `admin`, unless the service [declares](declare) otherwise:
//!
//! ```
//! # use yakt_cluster::yakt;
//! use axum::http::Method;
//! use axum::routing::get;
//! use yakt::access::Need;
//! use yakt::http::access::{Principal, declare};
//! # use yakt::{env::Env, machine::Machine, node::Node};
//!
//! fn routes<E: Env, M: Machine>(node: Node<E, M>) -> axum::Router {
//!     declare(&node, Method::GET, "/hello", Need::Read);
//!     let greeting = get(async |caller: Principal| format!("hello, {}\n", caller.name()));
//!     yakt::http::cluster_router(node).route("/hello", greeting)
//! }
//! ```
//!
//! [`server::serve`](crate::server::serve) checks every route, also those outside
//! [`protect`](super::protect). The log's target `yakt::audit` has each refusal, and each request
//! for a change.
//!
//! The credentials are checked again while the bodies are under way, and before each attempt of
//! [`Node::propose`] and the node's other changes. Await these in the handler: a task that the
//! handler starts acts in the node's own name.

use axum::http::Method;
use yakt_base::access::Need;
use yakt_base::machine::Machine;

use crate::env::Env;
use crate::node::{AnyNode, Node};

mod audit;
mod gate;
mod principal;
mod revocable;
mod routes;
mod scope;
#[cfg(feature = "inspect")]
pub mod simulated;

pub(crate) use self::gate::Gate;
pub use self::principal::Principal;
pub(super) use self::principal::signed_in;
use self::routes::{Declarer, Routes};
pub(crate) use self::scope::Scope;

/// Lets the roles that meet `need` call a route of `node`. `path` is the route's whole pattern, such
/// as `/locks/{name}`. GET includes HEAD.
///
/// If the library's routes have a [prefix](super#a-prefix), the declaration also holds for `path`
/// under that prefix.
pub fn declare<E: Env, M: Machine>(node: &Node<E, M>, method: Method, path: &str, need: Need) {
    Routes::of(&node.erased()).declare(method, path, need, Declarer::Service);
}

/// Like [`declare`], for a route of the library. It does not hold for a service's own route with the
/// same path.
pub(crate) fn declare_built_in<E: Env, M: Machine>(
    node: &Node<E, M>,
    method: Method,
    path: &str,
    need: Need,
) {
    Routes::of(&node.erased()).declare(method, path, need, Declarer::Library);
}

/// Like [`declare_built_in`], but an earlier declaration of the service stays.
pub(super) fn declare_by_default<E: Env>(
    node: &AnyNode<E>,
    method: Method,
    path: &str,
    need: Need,
) {
    let routes = Routes::of(node);
    if routes.need(&method, path, true).is_none() {
        routes.declare(method, path, need, Declarer::Library);
    }
}

/// All declarations of `node`, with those of the library.
pub(crate) fn declarations<E: Env>(node: &AnyNode<E>) -> Vec<(Method, String, Need)> {
    Routes::of(node).declarations()
}

/// Declares a POST that only reads, so that it is checked and audited like a GET.
pub(crate) fn declare_posted_read<E: Env, M: Machine>(node: &Node<E, M>, path: &str) {
    Routes::of(&node.erased()).declare_posted_read(path);
}

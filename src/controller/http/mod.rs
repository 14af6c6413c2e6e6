//! The HTTP API of the metadata, with `/metrics` and the description of the API.
//!
//! Each public module has the [operations](yakt_cluster::http::operation) of one subject, and their
//! handlers. A handler parses a request, calls the [`Service`], and renders the answer.

use axum::Router;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Api, Served};
use yakt_cluster::http::{cluster_routes, protect_library, with_fallbacks};

use crate::service::{Node, Service};

mod answer;
pub mod broker_work;
pub mod brokers;
mod compression;
pub mod configs;
pub mod console;
mod extract;
pub mod features;
#[cfg(test)]
mod generator;
pub mod guard_rails;
pub mod healing;
pub mod history;
pub mod jobs;
pub mod kafka;
pub mod metrics;
pub mod mgmt;
pub mod migration;
pub mod openapi;
pub mod overview;
mod owner;
mod pages;
pub mod partition_list;
pub mod partitions;
mod placeholder;
mod problems;
pub mod producers;
mod record;
pub mod repair;
pub mod risks;
mod schema;
pub mod scram;
pub mod sessions;
pub mod stop;
mod synonyms;
pub mod topics;
pub mod watch;
mod watch_query;
mod watch_view;
mod write;

pub use openapi::openapi;

/// Every endpoint, answered by `node` through a new `Service`.
///
/// # Panics
///
/// When called twice for one node.
pub fn router<E: Env>(node: Node<E>) -> Router {
    router_of(&Service::new(node))
}

/// Every endpoint, answered by `service`. Other front ends may share the service.
pub(crate) fn router_of<E: Env>(service: &Service<E>) -> Router {
    let node = service.node();
    let mut served = Served::new(node.erased());
    add_operations(&mut served);
    let router = served.with_state(service.clone()).merge(cluster_routes(&node.erased()));
    let router = with_fallbacks(router, "/docs lists the endpoints");
    protect_library(node.clone(), router.with_state(()))
}

/// Every operation, besides those of the cluster.
fn add_operations<E: Env>(api: &mut impl Api<Service<E>>) {
    broker_work::add_to(api);
    brokers::add_to(api);
    configs::add_to(api);
    console::add_to(api);
    features::add_to(api);
    guard_rails::add_to(api);
    healing::add_to(api);
    history::add_to(api);
    jobs::add_to(api);
    kafka::add_to(api);
    metrics::add_to(api);
    mgmt::add_to(api);
    migration::add_to(api);
    openapi::add_to(api);
    overview::add_to(api);
    partition_list::add_to(api);
    partitions::add_to(api);
    producers::add_to(api);
    repair::add_to(api);
    risks::add_to(api);
    scram::add_to(api);
    sessions::add_to(api);
    stop::add_to(api);
    topics::add_to(api);
    watch::add_to(api);
}

#[cfg(test)]
mod tests {
    use yakt_cluster::env::TokioEnv;
    use yakt_cluster::node::NodeOptions;

    use super::*;

    /// A node that was never run.
    pub(super) fn idle_node() -> Node<TokioEnv> {
        let options = NodeOptions::new(1, "", "", "");
        Node::new(TokioEnv, options)
    }
}

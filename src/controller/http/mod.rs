//! The HTTP API of the metadata, with `/metrics` and the description of the API.
//!
//! A handler parses a request, calls the [`Service`], and renders the answer.
//!
//! | file | endpoints |
//! |---|---|
//! | `brokers` | `/register_broker` `/update_broker` `/unregister_broker/{id}` |
//! | | `/get_brokers` `/get_active_brokers` `/get_broker_by_id/{id}` |
//! | `broker_work` | `/describe_brokers` |
//! | `sessions` | `/broker_heartbeat` |
//! | `stop` | `/can_stop_brokers` |
//! | `topics` | `/create_topic` `/create_partitions` `/delete_topic/{topic}` |
//! | | `/get_topics` `/get_topic_by_name/{name}` `/describe_topic/{topic}` |
//! | `partitions` | `/create_partition` `/alter_partition` `/elect_leaders` |
//! | | `/reassign_partition` `/get_reassignments` |
//! | `partition_list` | `/get_partitions` |
//! | `jobs` | `/get_jobs` `/start_job` `/alter_job` `/cordon_brokers` |
//! | `configs` | `/alter_configs` `/describe_configs` |
//! | `features` | `/update_feature` `/get_features` |
//! | `history` | `/get_history` |
//! | `risks` | `/alter_election_rule` `/dismiss_broker` |
//! | `guard_rails` | `/alter_guard_rails` `/describe_guard_rails` |
//! | `kafka` | `/describe_kafka` `/enable_kafka` `/get_delegation_tokens` |
//! | `migration` | `/take_over_kafka` `/hand_back_kafka` `/retire_signposts` |
//! | | `/freeze_kafka` `/thaw_kafka` `/confirm_stopped` |
//! | `scram` | `/get_scram_users` `/alter_scram_user` |
//! | `producers` | `/register_producer` `/allocate_producer_ids` `/get_producers` |
//! | `mgmt` | `/broker_mgmt/{offset}` `/client_mgmt/{offset}` |
//! | `watch` | `/watch/{offset}` |
//! | `metrics` | `/metrics` |
//! | `openapi` | `/openapi.json` `/docs` |
//! | `console` | `/` `/console/{file}` |

#![cfg_attr(
    not(test),
    allow(dead_code, unused_imports, reason = "only `generator` uses the descriptions")
)]

use axum::Router;
use axum::routing::{MethodRouter, delete, get, post};
use yakt_cluster::env::Env;
use yakt_cluster::http::access::declare_built_in;
use yakt_cluster::http::{cluster_routes_of, protect_library, with_fallbacks};

use crate::service::{Node, Service};

mod answer;
mod broker_work;
mod brokers;
mod compression;
mod configs;
mod console;
mod extract;
mod features;
#[cfg(test)]
mod generator;
mod guard_rails;
mod healing;
mod history;
mod jobs;
mod kafka;
mod metrics;
mod mgmt;
mod migration;
mod openapi;
mod overview;
mod owner;
mod pages;
mod partition_list;
mod partitions;
mod placeholder;
mod problems;
mod producers;
mod record;
mod repair;
mod risks;
mod roles;
mod schema;
mod scram;
mod sessions;
mod stop;
mod synonyms;
mod topics;
mod watch;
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
    for (method, path, need) in roles::all() {
        declare_built_in(service.node(), method, path, need);
    }
    let router =
        routes(service).fold(Router::new(), |router, (path, methods)| router.route(path, methods));
    protect_library(service.node().clone(), with_fallbacks(router, "/docs lists the endpoints"))
}

/// Every path and its methods. A test compares this list with the API's description.
fn routes<E: Env>(
    service: &Service<E>,
) -> impl Iterator<Item = (&'static str, MethodRouter<Node<E>>)> {
    let metadata = vec![
        ("/register_broker", post(brokers::register::<E>)),
        ("/update_broker", post(brokers::update::<E>).put(brokers::update::<E>)),
        (
            "/unregister_broker/{broker_id}",
            delete(brokers::unregister::<E>).post(brokers::unregister::<E>),
        ),
        ("/describe_brokers", get(broker_work::describe::<E>)),
        ("/can_stop_brokers", get(stop::can_stop::<E>)),
        ("/get_brokers", get(brokers::list::<E>)),
        ("/get_active_brokers", get(brokers::active::<E>)),
        ("/get_broker_by_id/{broker_id}", get(brokers::by_id::<E>)),
        ("/broker_heartbeat", post(sessions::heartbeat::<E>)),
        ("/create_topic", post(topics::create::<E>)),
        ("/get_topic_by_name/{topic_name}", get(topics::by_name::<E>)),
        ("/get_topics", get(topics::list::<E>)),
        ("/describe_topic/{topic}", get(topics::describe::<E>)),
        ("/create_partitions", post(topics::add_partitions::<E>)),
        ("/delete_topic/{topic}", delete(topics::delete::<E>).post(topics::delete::<E>)),
        ("/get_partitions", get(partition_list::list::<E>)),
        ("/create_partition", post(partitions::create::<E>)),
        ("/alter_partition", post(partitions::alter::<E>)),
        ("/elect_leaders", post(partitions::elect::<E>)),
        ("/reassign_partition", post(partitions::reassign::<E>)),
        ("/plan_repair", get(repair::plan::<E>)),
        ("/repair_partitions", post(repair::repair::<E>)),
        ("/elect_unclean_leaders", post(repair::elect::<E>)),
        ("/get_reassignments", get(partitions::reassignments::<E>)),
        ("/describe_health", get(overview::health::<E>)),
        ("/plan_moves", get(overview::plan::<E>)),
        ("/get_jobs", get(jobs::list::<E>)),
        ("/start_job", post(jobs::start::<E>)),
        ("/alter_job", post(jobs::alter::<E>)),
        ("/cordon_brokers", post(jobs::cordon::<E>)),
        ("/describe_disks", get(healing::disks::<E>)),
        ("/describe_healing", get(healing::describe::<E>)),
        ("/alter_healing", post(healing::alter::<E>)),
        ("/alter_configs", post(configs::alter::<E>)),
        ("/describe_configs", get(configs::describe::<E>)),
        ("/alter_guard_rails", post(guard_rails::alter::<E>)),
        ("/describe_guard_rails", get(guard_rails::describe::<E>)),
        ("/update_feature", post(features::update::<E>)),
        ("/get_features", get(features::list::<E>)),
        ("/get_history", get(history::list::<E>)),
        ("/describe_kafka", get(kafka::describe::<E>)),
        ("/enable_kafka", post(kafka::enable::<E>)),
        ("/alter_election_rule", post(risks::alter_rule::<E>)),
        ("/dismiss_broker", post(risks::dismiss::<E>)),
        ("/take_over_kafka", post(migration::take_over::<E>)),
        ("/hand_back_kafka", post(migration::hand_back::<E>)),
        ("/retire_signposts", post(migration::retire::<E>)),
        ("/confirm_stopped", post(migration::confirm_stopped::<E>)),
        ("/freeze_kafka", post(migration::freeze::<E>)),
        ("/thaw_kafka", post(migration::thaw::<E>)),
        ("/get_delegation_tokens", get(kafka::tokens::<E>)),
        ("/get_scram_users", get(scram::list::<E>)),
        ("/alter_scram_user", post(scram::alter::<E>)),
        ("/register_producer", post(producers::register::<E>)),
        ("/allocate_producer_ids", post(producers::allocate::<E>)),
        ("/get_producers", get(producers::list::<E>)),
        ("/watch/{offset}", get(watch::watch::<E>)),
        ("/broker_mgmt/{previous_offset}", compressed(get(mgmt::brokers::<E>))),
        ("/client_mgmt/{previous_offset}", compressed(get(mgmt::clients::<E>))),
    ];
    let pages = [
        ("/metrics", get(metrics::metrics::<E>)),
        ("/openapi.json", get(openapi::document)),
        ("/docs", get(openapi::page)),
        ("/", get(console::page::<E>)),
        ("/console/{file}", get(yakt_cluster::http::console::file)),
    ];
    let metadata = metadata.into_iter().map(|(path, it)| (path, it.with_state(service.clone())));
    metadata.chain(pages).chain(cluster_routes_of(service.node()))
}

/// Compresses the answers of `route` with gzip or zstd.
fn compressed<E: Env>(route: MethodRouter<Service<E>>) -> MethodRouter<Service<E>> {
    route.layer(compression::layer())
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

//! A replicated service: a [`Machine`] with queries and timers, served as JSON over HTTP.
//!
//! Implement [`App`]. `yakt::main` then is the service's program, [`Remote`](crate::remote::Remote) its
//! client, and `yakt_sim::check!` its simulation. `docs/embedding.md` is the manual.
//!
//! | route | body | answer |
//! |---|---|---|
//! | `POST /propose` | a command | its output |
//! | `POST /query` | a query | its answer; with `?consistency=stale`, from the node's own copy |
//! | `POST /follow` | a query | Server-Sent Events: the answer, and each change of it |
//! | `GET /events` | | Server-Sent Events: the [`Events`] after a position |
//!
//! A service that calls other systems also implements [`Effects`]. One that checks who asks sets
//! [`Machine::CALLER_SINCE`].

use std::sync::Arc;

use axum::Router;
use axum::http::Method;
use axum::routing::post;
use serde::Serialize;
use serde::de::DeserializeOwned;
use yakt_base::access::Need;
use yakt_base::machine::{CallerId, Machine, Timestamp};

use self::protocol::{FOLLOW, PROPOSE, QUERY};
use self::queries::Queries;
use crate::env::Env;
use crate::http::access::{declare_built_in, declare_posted_read};
use crate::http::{cluster_routes, console, protect_library, with_fallbacks};
use crate::node::Node;

mod commands;
pub mod effects;
pub mod events;
pub(crate) mod exact;
mod follow;
mod openapi;
pub mod parts;
pub(crate) mod protocol;
mod queries;
mod timers;
mod trace;

pub use self::effects::{EffectId, Effects, Outbox, run_effects};
pub use self::events::{EventLog, EventPosition, Events, event_router};
pub use self::openapi::{describe_events, openapi_router};

/// A machine that clients can ask, and that can act at a given time.
///
/// ```
/// # use yakt_cluster::yakt;
/// use serde::{Deserialize, Serialize};
/// use yakt::machine::{Machine, Timestamp};
///
/// #[derive(Clone, Default, Serialize, Deserialize)]
/// struct Counter(u64);
///
/// impl Machine for Counter {
///     type Command = u8;
///     type Output = ();
///
///     fn apply(&mut self, _now: Timestamp, number: &u8) {
///         self.0 += u64::from(*number);
///     }
/// }
///
/// impl yakt::App for Counter {
///     type Query = ();
///     type Answer = u64;
///
///     fn query(&self, (): &()) -> u64 {
///         self.0
///     }
/// }
/// ```
pub trait App: Machine {
    /// A question about the state. It does not enter the log.
    type Query: Serialize + DeserializeOwned + Send + Sync + 'static;

    /// The answer to a query.
    type Answer: Serialize + DeserializeOwned + Send + Sync + 'static;

    /// Answers `query`. The answer must depend only on the state and the query.
    ///
    /// A service that reads its callers may implement [`query_as`](Self::query_as) instead. Any
    /// other service does not build without this method.
    fn query(&self, query: &Self::Query) -> Self::Answer {
        const { assert!(Self::CALLER_SINCE.is_some(), "implement `App::query`") };
        let _ = query;
        panic!("the service has no `App::query`; implement and call `query_as`")
    }

    /// Answers the `query` of a client. To read `caller`, set [`Machine::CALLER_SINCE`]. Queries have
    /// no versions, so this is also called before that version is active.
    fn query_as(&self, caller: &CallerId<Self>, query: &Self::Query) -> Self::Answer {
        let _ = caller;
        self.query(query)
    }

    /// The next command that the service sends to itself, and its cluster time. The leader proposes
    /// the command when that time has come, and then asks again.
    ///
    /// The command is never early. But it may be late, come twice, or follow a command that has made
    /// it needless. So [`apply`](Machine::apply) must check what is still to be done.
    fn due(&self) -> Option<(Timestamp, Self::Command)> {
        None
    }

    /// The roles that may send `command` to nodes with authentication. Every caller must sign in,
    /// so [`Need::Nothing`] means [`Need::Read`].
    fn command_needs(command: &Self::Command) -> Need {
        let _ = command;
        Need::Write
    }

    /// The roles that may send `query`, as in [`command_needs`](Self::command_needs).
    fn query_needs(query: &Self::Query) -> Need {
        let _ = query;
        Need::Read
    }

    /// Further routes. Each needs the role `admin`, unless you
    /// [declare](crate::http::access::declare) another one.
    ///
    /// This is called once, before `node` runs. So it may also [add metrics](Node::add_metrics), or
    /// [work for the leader](Node::serve_as_leader).
    fn routes<E: Env>(node: &Node<E, Self>) -> Router<Node<E, Self>> {
        let _ = node;
        Router::new()
    }
}

/// Prepares `node` for the timers of `A`, and returns all routes of the service and its cluster.
/// Only a program with its own `main` needs this:
///
/// ```no_run
/// # use yakt_cluster::yakt;
/// use yakt::env::TokioEnv;
/// use yakt::node::{Node, NodeOptions, RunError};
///
/// async fn serve<A: yakt::App>(options: NodeOptions) -> Result<(), RunError> {
///     let node = Node::<_, A>::new(TokioEnv, options);
///     yakt::server::serve(node.clone(), "0.0.0.0:5011", yakt::app::router(node)).await
/// }
/// ```
///
/// # Panics
///
/// When called twice for one node, or when [`App::routes`] has a route of the library.
pub fn router<E: Env, A: App>(node: Node<E, A>) -> Router {
    node.run_timers_as_leader(Arc::new(timers::Timers));
    // The handlers check the role that the command or the query needs.
    declare_built_in(&node, Method::POST, PROPOSE, Need::Read);
    declare_posted_read(&node, QUERY);
    declare_posted_read(&node, FOLLOW);
    // A caller with the wrong method gets 405, and is not asked for the role `admin`.
    for path in [PROPOSE, QUERY, FOLLOW] {
        declare_built_in(&node, Method::GET, path, Need::Read);
    }
    let queries = Queries::new(node.clone());
    let router = Router::new()
        .route(PROPOSE, post(commands::propose::<E, A>))
        .route(QUERY, post(queries::query::<E, A>).with_state(Arc::clone(&queries)))
        .route(FOLLOW, post(follow::follow::<E, A>).with_state(queries))
        .merge(cluster_routes(&node.erased()).with_state(()))
        .merge(console::routes(&node))
        .merge(A::routes(&node));
    protect_library(node, with_fallbacks(router, "post JSON to /propose, /query or /follow"))
}

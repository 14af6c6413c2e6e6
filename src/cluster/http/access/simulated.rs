//! Callers that no credentials prove, for the simulator.

use axum::Router;
use axum::extract::{MatchedPath, Request};
use axum::http::HeaderMap;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;
use yakt_base::access::Need;
use yakt_base::machine::Machine;

use super::Principal;
use super::routes::Routes;
use crate::env::Env;
use crate::node::attribution::as_caller;
use crate::node::{AnyNode, Node};

/// Lets `caller_of` name the caller of each request to `router`. As on a node with authentication,
/// the caller needs the role of its route, and the commands of the route belong to it.
pub fn believe<E: Env, M: Machine>(
    node: &Node<E, M>,
    router: Router,
    caller_of: fn(&HeaderMap) -> Option<Principal>,
) -> Router {
    believe_any(&node.erased(), router, caller_of)
}

fn believe_any<E: Env>(
    node: &AnyNode<E>,
    router: Router,
    caller_of: fn(&HeaderMap) -> Option<Principal>,
) -> Router {
    let routes = Routes::of(node);
    router.layer(from_fn(move |mut request: Request, next: Next| {
        let path = request.extensions().get().map(MatchedPath::as_str);
        let need = path.and_then(|path| routes.need(request.method(), path, true));
        async move {
            let Some(caller) = caller_of(request.headers()) else { return next.run(request).await };
            if let Err(problem) = caller.require(need.unwrap_or(Need::Admin)) {
                return problem.into_response();
            }
            let stored = caller.stored();
            request.extensions_mut().insert(caller);
            as_caller(stored, next.run(request)).await
        }
    }))
}

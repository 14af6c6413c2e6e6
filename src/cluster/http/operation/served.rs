//! Makes a router from operations, and declares their roles.

use axum::Router;
use axum::handler::Handler;
use axum::http::Method;
use axum::routing::{MethodFilter, MethodRouter, on};
use yakt_base::access::Need;

use super::{Api, Input, Operation, Output, Route};
use crate::env::Env;
use crate::http::access::declare_by_default;
use crate::node::AnyNode;

/// The routes of one node, whose handlers have the state `S`.
pub struct Served<E: Env, S> {
    node: AnyNode<E>,
    router: Router<S>,
    /// The method, the path and the role of each route.
    roles: Vec<(Method, &'static str, Need)>,
}

impl<E: Env, S: Clone + Send + Sync + 'static> Served<E, S> {
    /// No routes yet.
    pub fn new(node: AnyNode<E>) -> Self {
        Self { node, router: Router::new(), roles: Vec::new() }
    }

    /// Declares the roles, and returns the router. It must still be
    /// [protected](crate::http::protect_library).
    pub fn with_state<T>(self, state: S) -> Router<T> {
        for (method, path, role) in self.roles.iter().filter(|(.., role)| *role != Need::Admin) {
            declare_by_default(&self.node, method.clone(), path, *role);
            // A caller with the role who sends a change by a wrong method gets 405, and not 403.
            for other in [Method::POST, Method::PUT, Method::DELETE] {
                let is_served = self.roles.iter().any(|(by, at, _)| *by == other && at == path);
                if method != Method::GET && !is_served {
                    declare_by_default(&self.node, other, path, *role);
                }
            }
        }
        self.router.with_state(state)
    }

    fn route(&mut self, route: &Route, answer: &dyn Fn(MethodFilter) -> MethodRouter<S>) {
        for (method, _) in route.methods() {
            let filter = method.clone().try_into().expect("a route has a standard method");
            self.router = std::mem::take(&mut self.router).route(route.path, answer(filter));
            self.roles.push((method.clone(), route.path, route.role));
        }
    }
}

impl<E: Env, S: Clone + Send + Sync + 'static> Api<S> for Served<E, S> {
    fn add<I: Input, O: Output, T: 'static>(
        &mut self,
        operation: Operation<I, O>,
        handler: impl Handler<T, S>,
    ) {
        self.route(&operation, &|filter| on(filter, handler.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::TokioEnv;
    use crate::fixture::Lines;
    use crate::http::access::{declarations, declare};
    use crate::http::cluster_routes;
    use crate::http::operation::POST;
    use crate::node::{Node, NodeOptions};

    fn idle_node() -> AnyNode<TokioEnv> {
        Node::<_, Lines>::new(TokioEnv, NodeOptions::new(1, "", "", "")).erased()
    }

    fn roles(node: &AnyNode<TokioEnv>, path: &str) -> Vec<(Method, Need)> {
        let own = declarations(node).into_iter().filter(|(_, other, _)| other == path);
        own.map(|(method, _, need)| (method, need)).collect()
    }

    #[test]
    fn a_role_that_the_service_has_declared_earlier_stays() {
        let node = idle_node();
        declare(&node, Method::GET, "/cluster", Need::Admin);
        drop(cluster_routes(&node));
        assert_eq!(roles(&node, "/cluster"), [(Method::GET, Need::Admin)]);
        assert_eq!(roles(&node, "/cluster/watch"), [(Method::GET, Need::Read)]);
    }

    #[test]
    fn the_role_of_a_change_covers_wrong_methods_but_no_other_operation() {
        let node = idle_node();
        let write = Route { path: "/item", role: Need::Write, ..POST };
        let removal = Route { method: &Method::DELETE, role: Need::Admin, ..write };
        let mut served = Served::new(node.clone());
        for route in [write, removal] {
            served.add(Operation::<(), ()>::new(route), async || {});
        }
        drop(served.with_state::<()>(()));
        assert_eq!(
            roles(&node, "/item"),
            [(Method::POST, Need::Write), (Method::PUT, Need::Write)]
        );
    }
}

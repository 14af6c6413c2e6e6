//! The middleware that checks and measures every request.
//!
//! A router may have it twice: from `protect`, and from the server. The inner one then does nothing.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::extract::{MatchedPath, Request};
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::Route;
use futures_util::future::{BoxFuture, Either};
use tower::{Layer, Service};
use yakt_base::access::Need;
use yakt_base::author::{ANONYMOUS, Via};

use super::audit::Entry;
use super::principal::{Principal, signed_in};
use super::revocable;
use super::routes::{METRICS, Routes};
use super::scope::Scope;
use crate::audit::Visit;
use crate::env::{Env, rt};
use crate::http::problem::{Problem, Refusal};
use crate::http::{events, metrics, origin};
use crate::node::AnyNode;
use crate::node::attribution::as_caller;
use crate::node::protection::SignIn;
use crate::node::warrant::Warrant;
use crate::transport::Caller;

/// The label of requests that match no route.
const UNMATCHED: &str = "unmatched";

/// The end of the refusal of a path that matches no route. A fallback may still serve it.
const NO_ROUTE: &str =
    "do this; it needs the role admin, as no route has this path; check the path and its prefix";

/// The layer for a node's routes.
#[derive(Clone)]
pub(crate) struct Gate<E: Env>(Arc<(AnyNode<E>, Arc<Routes<E>>, Scope)>);

impl<E: Env> Gate<E> {
    pub(crate) fn new(node: &AnyNode<E>, scope: Scope) -> Self {
        Self(Arc::new((node.clone(), Routes::of(node), scope)))
    }

    /// The name of the route of `request`, for its role and its metrics.
    fn route<'a>(&self, request: &Request, matched: Option<&'a MatchedPath>) -> &'a str {
        let (_, routes, scope) = &*self.0;
        let Some(matched) = matched else {
            return if self.is_metrics(request) { METRICS } else { UNMATCHED };
        };
        let (whole, short) = (matched.as_str(), scope.pattern(request, matched));
        // A service may declare a route with its prefix.
        if short != whole && routes.is_declared(whole) { whole } else { short }
    }

    fn is_metrics(&self, request: &Request) -> bool {
        request.uri().path().ends_with(METRICS) && self.0.2.path(request) == METRICS
    }

    /// Leads a browser from `/prefix/`, which axum does not match, to the console at `/prefix`.
    fn to_console(&self, request: &Request, route: &str) -> Option<Response> {
        let (_, routes, scope) = &*self.0;
        let prefix = request.uri().path().strip_suffix('/').filter(|it| !it.is_empty())?;
        let is_meant = route == UNMATCHED
            && scope.path(request) == "/"
            && routes.need(request.method(), "/", true) == Some(Need::Nothing);
        is_meant.then(|| Redirect::temporary(prefix).into_response())
    }

    async fn pass(self, inner: Route, request: Request) -> Result<Response, Infallible> {
        let ((node, routes, _), begun) = (&*self.0, rt::now::<E>());
        let (method, matched) = (request.method().clone(), request.extensions().get().cloned());
        let route = self.route(&request, matched.as_ref());
        let sign_in = node.sign_in();
        if sign_in == SignIn::Rehearsed {
            self.rehearse(&request, route);
        }
        let answer = if let Some(redirect) = self.to_console(&request, route) {
            redirect
        } else if matches!(sign_in, SignIn::Required | SignIn::Undecided) {
            // Its state is large, and every request would move it.
            Box::pin(self.guard(inner, request, route, sign_in)).await
        } else if method == Method::GET {
            self.answer(inner, request, Principal::UNCHECKED).await
        } else {
            self.answer_unchecked(inner, request).await
        };
        routes.record(&method, route, answer.status(), rt::now::<E>() - begun);
        // A search that finds nothing is no refusal.
        if answer.status().as_u16() >= 400 && answer.status().as_u16() != 404 {
            node.note_refusal(route, answer.status().as_u16());
        }
        Ok(answer)
    }

    /// Calls the route. Services of earlier releases may have a `/metrics` of their own, so the
    /// library serves it only if they do not.
    async fn answer(
        &self,
        mut inner: Route,
        mut request: Request,
        principal: Principal,
    ) -> Response {
        let is_metrics = request.method() == Method::GET && self.is_metrics(&request);
        let caller = principal.stored();
        request.extensions_mut().insert(principal);
        let Ok(answer) = as_caller(caller, inner.call(request)).await;
        if is_metrics && answer.status() == StatusCode::NOT_FOUND {
            return Box::pin(metrics::page(&self.0.0)).await;
        }
        answer
    }

    /// Answers a request for a change on a node without authentication. Of the requests that write no
    /// line themselves, only those about the cluster's nodes are logged.
    async fn answer_unchecked(&self, inner: Route, request: Request) -> Response {
        let address = request.extensions().get().map_or("unknown", Caller::address);
        let visit = Visit::new(Via::Http, Principal::UNCHECKED.name(), address);
        let is_notable = request.uri().path().contains("/cluster/")
            && self.0.2.path(&request).starts_with("/cluster/");
        let head = is_notable.then(|| (request.method().clone(), request.uri().clone()));
        let answer = visit.cover(self.answer(inner, request, Principal::UNCHECKED)).await;
        if let Some((method, uri)) = &head {
            let entry = Entry { address: &visit.author.address, method, path: uri.path() };
            entry.log_change(&Principal::UNCHECKED, answer.status());
        }
        answer
    }

    /// `None` if nothing is declared for the `route` of `request`.
    fn need(&self, request: &Request, route: &str) -> Option<Need> {
        let (_, routes, scope) = &*self.0;
        routes.need(request.method(), route, scope.may_be_built_in(request))
    }

    /// Notes the caller of `request`, if a node with authentication would refuse it. The request must
    /// not wait for that, so only this node's own state counts.
    fn rehearse(&self, request: &Request, route: &str) {
        let (node, need) = (&self.0.0, self.need(request, route).unwrap_or(Need::Admin));
        if need == Need::Nothing || route == UNMATCHED || request.method() == Method::OPTIONS {
            return;
        }
        let caller = request.extensions().get::<Caller>();
        let signed = Principal::by_own_state(node, request.headers(), caller);
        let name = signed.as_ref().map_or(ANONYMOUS, Principal::name).to_owned();
        if let Err(problem) = signed.and_then(|it| it.require(need)) {
            let reason = format!("{route}: {}", problem.detail());
            node.protection().rehearsal.note(
                "http",
                &name,
                caller.map_or("unknown", Caller::address),
                reason,
            );
        }
    }

    /// Answers a request of a node with authentication.
    async fn guard(
        &self,
        inner: Route,
        request: Request,
        route: &str,
        sign_in: SignIn,
    ) -> Response {
        let (node, routes, _) = &*self.0;
        let declared = self.need(&request, route);
        if declared == Some(Need::Nothing) {
            return self.answer(inner, request, Principal::anonymous()).await;
        }
        if let Some(answer) = origin::preflight(node, &request) {
            return answer;
        }
        let (method, uri) = (request.method().clone(), request.uri().clone());
        let caller = request.extensions().get::<Caller>().cloned();
        let is_read = routes.is_read(&method, route);
        let (head, body) = request.into_parts();
        let signed = signed_in(node, &head.headers, caller.clone(), !is_read).await;
        let (request, need) = (Request::from_parts(head, body), declared.unwrap_or(Need::Admin));
        // The cluster may turn out to need no credentials, and a client does not retry a refusal.
        if sign_in == SignIn::Undecided && !signed.as_ref().is_ok_and(|it| it.role().meets(need)) {
            return Problem::starting().into_response();
        }
        let address = caller.as_ref().map_or("unknown", Caller::address);
        let name = signed.as_ref().map_or("unknown", Principal::name);
        let visit = Visit::new(Via::Http, name, address);
        let answer = match &signed {
            Err(problem) => problem.clone().into_response(),
            Ok(principal) => match principal.require(need) {
                Ok(()) => {
                    visit.cover(self.answer_while_valid(inner, request, principal, is_read)).await
                }
                Err(_) if route == UNMATCHED => principal.forbidden(NO_ROUTE).into_response(),
                Err(problem) => problem.into_response(),
            },
        };
        let entry = Entry { address, method: &method, path: uri.path() };
        let is_notable = !is_read || declared.is_none_or(|need| need == Need::Admin);
        match (answer.extensions().get(), &signed) {
            (Some(Refusal(reason)), _) => {
                entry.log_refusal((&routes.refusals, rt::now::<E>()), name, reason);
            }
            (None, Ok(principal)) if is_notable && !visit.is_audited() => {
                entry.log_change(principal, answer.status());
            }
            _ => {}
        }
        answer
    }

    /// Calls the route. The request's body, its changes and its answer each need credentials that
    /// are still valid.
    async fn answer_while_valid(
        &self,
        inner: Route,
        request: Request,
        principal: &Principal,
        is_read: bool,
    ) -> Response {
        let (gate, caller) = (self.clone(), principal.clone());
        let is_valid = move || caller.recheck(&gate.0.0).is_ok();
        let warrant = Warrant::new(principal.is_replicated(), is_valid.clone());
        let request = request.map(|body| revocable::whole(body, is_valid.clone()));
        let answer = warrant.cover(self.answer(inner, request, principal.clone())).await;
        // The caller learns the outcome of a change that it has begun in time, such as its own
        // revocation. A 503 says that nothing was changed.
        let has_outcome =
            !is_read && warrant.is_used() && answer.status() != StatusCode::SERVICE_UNAVAILABLE;
        if !has_outcome && let Err(problem) = principal.recheck(&self.0.0) {
            return problem.into_response();
        }
        match answer.headers().get(header::CONTENT_TYPE) {
            Some(kind) if kind == events::MEDIA_TYPE => {
                answer.map(|body| revocable::events::<E>(body, is_valid))
            }
            _ if has_outcome => answer,
            _ => answer.map(|body| revocable::whole(body, is_valid)),
        }
    }
}

impl<E: Env> Layer<Route> for Gate<E> {
    type Service = Gated<E>;

    fn layer(&self, inner: Route) -> Gated<E> {
        Gated { gate: self.clone(), inner: Arc::new(inner) }
    }
}

/// A route behind a [`Gate`].
#[derive(Clone)]
pub(crate) struct Gated<E: Env> {
    gate: Gate<E>,
    /// axum clones a service for each request, and a route's clone allocates.
    inner: Arc<Route>,
}

impl<E: Env> Service<Request> for Gated<E> {
    type Response = Response;
    type Error = Infallible;
    type Future = Either<
        <Route as Service<Request>>::Future,
        BoxFuture<'static, Result<Response, Infallible>>,
    >;

    /// Routes are always ready.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let mut inner = Route::clone(&self.inner);
        if request.extensions().get::<Principal>().is_some() {
            return Either::Left(inner.call(request));
        }
        Either::Right(Box::pin(self.gate.clone().pass(inner, request)))
    }
}

//! The declared roles and the measurements of one node's routes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use parking_lot::Mutex;
use yakt_base::access::Need;
use yakt_base::machine::tokens::Digest;

use crate::env::{Env, rt};
use crate::metrics::{Latency, Scrape};
use crate::node::AnyNode;
use crate::node::tokens::digest_of;
use crate::quiet::Refusals;

/// The gate serves this path, unless the service does.
pub(super) const METRICS: &str = "/metrics";

/// The methods with a label of their own. A client could otherwise create any number of series.
const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "DELETE", "PATCH", "OPTIONS"];

/// The owner of a route.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Declarer {
    Library,
    Service,
}

#[derive(Default)]
struct Route {
    needs: Vec<(Method, Need, Declarer)>,
    is_posted_read: bool,
    durations: BTreeMap<&'static str, Latency>,
    answers: BTreeMap<u16, u64>,
}

/// The state that all requests of a node share.
pub(super) struct Routes<E: Env> {
    by_path: Mutex<BTreeMap<String, Route>>,
    pub(super) refusals: Refusals<rt::Instant<E>>,
    pub(super) admin_token: Option<Digest>,
}

impl<E: Env> Routes<E> {
    pub(super) fn of(node: &AnyNode<E>) -> Arc<Self> {
        let any = node.routes().get_or_init(|| {
            let admin_token = node.options().admin_token.as_ref().map(|it| digest_of(it.expose()));
            let (by_path, refusals) = Default::default();
            let routes = Arc::new(Self { by_path, refusals, admin_token });
            routes.declare(Method::GET, METRICS, Need::Read, Declarer::Service);
            let measured = Arc::clone(&routes);
            node.add_stateless_metrics(move |scrape| measured.add_to(scrape));
            routes
        });
        Arc::clone(any).downcast().expect("only this function fills the slot")
    }

    pub(super) fn declare(&self, method: Method, path: &str, need: Need, by: Declarer) {
        let mut by_path = self.by_path.lock();
        let needs = &mut by_path.entry(path.to_owned()).or_default().needs;
        needs.retain(|(other, ..)| *other != method);
        needs.push((method, need, by));
    }

    pub(super) fn declare_posted_read(&self, path: &str) {
        self.declare(Method::POST, path, Need::Read, Declarer::Library);
        self.by_path.lock().entry(path.to_owned()).or_default().is_posted_read = true;
    }

    pub(super) fn is_declared(&self, path: &str) -> bool {
        self.by_path.lock().get(path).is_some_and(|route| !route.needs.is_empty())
    }

    pub(super) fn declarations(&self) -> Vec<(Method, String, Need)> {
        let by_path = self.by_path.lock();
        let all = by_path.iter().flat_map(|(path, route)| {
            route.needs.iter().map(|(method, need, _)| (method.clone(), path.clone(), *need))
        });
        all.collect()
    }

    pub(super) fn is_read(&self, method: &Method, path: &str) -> bool {
        let is_posted = || self.by_path.lock().get(path).is_some_and(|route| route.is_posted_read);
        method.is_safe() || (method == Method::POST && is_posted())
    }

    /// `None` if nothing is declared. The library's declarations count only if the route `may_be_built_in`.
    pub(super) fn need(&self, method: &Method, path: &str, may_be_built_in: bool) -> Option<Need> {
        let method = if method == Method::HEAD { &Method::GET } else { method };
        let by_path = self.by_path.lock();
        let (_, need, by) = by_path.get(path)?.needs.iter().find(|(other, ..)| other == method)?;
        (may_be_built_in || *by == Declarer::Service).then_some(*need)
    }

    pub(super) fn record(&self, method: &Method, path: &str, status: StatusCode, took: Duration) {
        let method = METHODS.into_iter().find(|known| *known == method.as_str()).unwrap_or("other");
        let mut by_path = self.by_path.lock();
        let route = match by_path.get_mut(path) {
            Some(route) => route,
            None => by_path.entry(path.to_owned()).or_default(),
        };
        route.durations.entry(method).or_default().record(took);
        *route.answers.entry(status.as_u16()).or_default() += 1;
    }

    fn add_to(&self, scrape: &mut Scrape) {
        let by_path = self.by_path.lock();
        let durations = by_path.iter().flat_map(|(path, route)| {
            let labels =
                |method: &str| vec![("route", path.clone()), ("method", method.to_owned())];
            route.durations.iter().map(move |(method, latency)| (labels(method), latency))
        });
        let help = "Time from a request's head to the head of its answer";
        scrape.latencies("yakt_http_request_duration_seconds", help, durations);
        let answers = by_path.iter().flat_map(|(path, route)| {
            let labels =
                |status: &u16| vec![("route", path.clone()), ("status", status.to_string())];
            route.answers.iter().map(move |(status, count)| (labels(status), *count))
        });
        scrape.counters("yakt_http_responses", "Answers to HTTP requests", answers);
    }
}

//! The operator, the owners of tokens, and a stranger. No checker of answers knows their requests.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use axum::http::{Method, Request, StatusCode};
use bytes::Bytes;
use serde_json::Value;
use yakt_base::access::Secret;
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;
use yakt_cluster::transport::TlsOptions;
use yakt_cluster::transport::cluster_key::ClusterKey;
use yakt_controller::client::{Connection, Credentials};
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::world::World;
use yakt_sim_engine::world::env::SimEnv;

use super::ring::{Ring, tls_of};

/// The limit of one request, and of all attempts.
const PATIENCE: Duration = Duration::from_secs(7);
const ATTEMPTS_LIMIT: Duration = Duration::from_secs(45);

/// The pause between two attempts of a caller, and of the stranger at one node.
const PAUSE: Duration = Duration::from_millis(20);

/// The stranger's pause at a node that has refused it.
const LONG_PAUSE: Duration = Duration::from_millis(700);

/// Every request has this idempotency key.
const KEY: &str = "request-1";

#[derive(Clone)]
pub(super) struct Caller {
    pub(super) token: Option<Secret>,
    pub(super) tls: Option<TlsOptions>,
    /// The body of its requests.
    pub(super) body: Value,
}

impl Caller {
    pub(super) const PLAIN: Self = Self { token: None, tls: None, body: Value::Null };

    pub(super) fn with_key(key: &ClusterKey) -> Self {
        Self { tls: Some(tls_of(key)), ..Self::PLAIN }
    }

    pub(super) fn credentials(&self, env: &SimEnv) -> Credentials {
        Credentials::new(env, self.token.clone(), self.tls.clone()).expect("usable credentials")
    }

    /// `None` without an answer, and if the node asks for another attempt.
    async fn ask(
        &self,
        env: &SimEnv,
        id: NodeId,
        (method, path): (Method, &str),
    ) -> Option<(StatusCode, Value)> {
        let head = Request::builder().method(method).uri(path).header("idempotency-key", KEY);
        let body = if self.body.is_null() { Bytes::new() } else { self.body.to_string().into() };
        let request = head.header("content-type", "application/json").body(body).ok()?;
        let connection = Connection::new(env.clone(), http(id)).with_limit(PATIENCE);
        let answer = connection.with_credentials(self.credentials(env)).send(request).await.ok()?;
        let body = serde_json::from_slice(answer.body()).unwrap_or_default();
        (!answer.status().is_server_error()).then_some((answer.status(), body))
    }

    /// Asks the `nodes` in turn until one answers. Returns the body, if the answer has this `status`.
    pub(super) async fn expect(
        &self,
        world: &World,
        nodes: RangeInclusive<NodeId>,
        (method, path): (Method, &'static str),
        status: StatusCode,
    ) -> Result<Value, Violation> {
        let (this, request) = (self.clone(), format!("{method} {path} at the nodes {nodes:?}"));
        let attempts = move |env| async move {
            for id in nodes.cycle() {
                if let Some(answer) = this.ask(&env, id, (method.clone(), path)).await {
                    return Some(answer);
                }
                rt::sleep::<SimEnv>(PAUSE).await;
            }
            None
        };
        let limited = |env| rt::timeout::<SimEnv, _>(ATTEMPTS_LIMIT, attempts(env));
        match world.start("operator", limited).await.ok().flatten().flatten() {
            Some((found, body)) if found == status => Ok(body),
            Some((found, body)) => Err(Violation::safety(format!(
                "security: {request} gets {found}, not {status}: {body}"
            ))),
            None => Err(Violation::liveness(format!("security: {request} gets no answer"))),
        }
    }
}

/// A host without credentials that keeps asking every node, with and without TLS.
pub(super) struct Stranger {
    world: World,
    is_locked_out: Arc<AtomicBool>,
    refusals: Arc<AtomicU64>,
}

impl Stranger {
    pub(super) fn start(cluster: &Cluster, ring: &Ring) -> Self {
        let (is_locked_out, refusals) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
        let (world, cluster) = (cluster.world().clone(), cluster.clone());
        let callers = [Caller::PLAIN, Caller { tls: Some(ring.of_client()), ..Caller::PLAIN }];
        let (is_due, count) = (Arc::clone(&is_locked_out), Arc::clone(&refusals));
        drop(world.start("stranger", move |env| async move {
            let pester = async |id| {
                for caller in callers.iter().cycle() {
                    let is_due = is_due.load(Ordering::Relaxed);
                    // A node answers this even before it has a leader.
                    let answer = caller.ask(&env, id, (Method::GET, "/cluster")).await;
                    match &answer {
                        Some((status, _)) if is_due && status.is_success() => {
                            let what = format!("security: node {id} answers a stranger");
                            cluster.watch().report(Violation::safety(what));
                        }
                        Some(_) if is_due => drop(count.fetch_add(1, Ordering::Relaxed)),
                        _ => {}
                    }
                    rt::sleep::<SimEnv>(if answer.is_some() { LONG_PAUSE } else { PAUSE }).await;
                }
            };
            futures_util::future::join_all((1..=cluster.size()).map(pester)).await;
        }));
        Self { world, is_locked_out, refusals }
    }

    /// From now on, no node may answer it.
    pub(super) fn lock_out(&self) {
        self.is_locked_out.store(true, Ordering::Relaxed);
    }

    pub(super) fn leave(self) -> Result<(), Violation> {
        self.world.kill("stranger");
        if self.refusals.load(Ordering::Relaxed) == 0 {
            return Err(Violation::liveness("security: the stranger has reached no node"));
        }
        Ok(())
    }
}

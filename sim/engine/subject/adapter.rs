//! Adapts a [`Subject`] to the simulator.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, get, post};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use yakt_base::machine::Machine;
use yakt_cluster::http::{Code, Problem, cluster_router};
use yakt_cluster::node::{Consistency, Node, NodeId, NodeOptions, REQUEST_DEADLINE};

use super::judge::SubjectJudge;
use super::{Call, PLAY_PATH, Previous, Subject};
use crate::check::judge::Judge;
use crate::cluster::Cluster;
use crate::cluster::service::{Hosted, Pinned, Server, Service};
use crate::load::client::Client;
use crate::load::operation::Operation;
use crate::load::{Clients, Demand, Session, plans};
use crate::play::scenario::{Sut, System};
use crate::record::coverage::Site;
use crate::record::hosts::{NODES_MAX, http};
use crate::record::request::Request;
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;

/// The route of a linearizable read that returns nothing, and so fits every machine.
const READ_PATH: &str = "/yakt-sim/read";

/// Largest number of answered calls that a client remembers.
const MEMORY_MAX: usize = 64;

/// `subject` as a system under test. `command` is the command that starts this program. The memory
/// of the system is never freed.
#[must_use]
pub fn system(subject: impl Subject, command: String) -> Sut {
    Box::leak(Box::new(Adapter {
        previous: subject.previous(),
        subject: Arc::new(subject),
        command,
    }))
}

struct Adapter<S> {
    subject: Arc<S>,
    previous: Option<Previous>,
    command: String,
}

/// An operation in a schedule.
#[derive(Serialize, Deserialize)]
struct Planned<O> {
    operation: O,
}

/// Builds the request for `operation`, and attaches the operation so that the judge can read it.
fn request<S: Subject>(
    subject: &S,
    operation: &S::Operation,
    told: &[Call<S::Operation>],
) -> Option<Request> {
    let request = subject.request(operation, told)?;
    let operation = serde_json::to_value(operation).expect("an operation serializes to JSON");
    Some(Request { operation: Some(operation), ..request })
}

impl<S: Subject> Adapter<S> {
    fn write_named(&self, name: &str) -> Request {
        let operation = self.subject.probe(name);
        request(&*self.subject, &operation, &[]).expect("a probe needs no earlier answer")
    }

    fn operations(&self) -> impl FnMut(&mut SeededRng, u64, NodeId) -> Operation {
        |rng, pause, node| {
            Operation::new(pause, node, &Planned { operation: self.subject.draw(rng) })
        }
    }
}

impl<S: Subject> Service for Adapter<S> {
    fn nodes(&self) -> NodeId {
        let nodes = self.subject.nodes();
        let is_possible = (1..=NODES_MAX).contains(&nodes);
        assert!(
            is_possible,
            "`Subject::nodes` returns {nodes}: a cluster has 1 to {NODES_MAX} nodes"
        );
        nodes
    }

    fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        node(&self.subject, env, options)
    }

    fn has_previous(&self) -> bool {
        self.previous.is_some()
    }

    fn previous_node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        match &self.previous {
            Some(Previous(program)) => program(env, options),
            None => self.node(env, options),
        }
    }

    fn recovery_limit(&self) -> Duration {
        self.subject.recovery_limit()
    }

    fn required_sites(&self) -> &[&str] {
        self.subject.required_sites()
    }

    fn judge(&self) -> Box<dyn Judge> {
        Box::new(SubjectJudge(Arc::clone(&self.subject)))
    }

    fn write(&self, name: &str) -> Request {
        self.write_named(name)
    }

    /// `Subject` defines no read of an object, so this sends its probe, a write. The model judges
    /// the answer, which shows whether the node has the earlier write.
    fn read(&self, name: &str) -> Request {
        self.write_named(name)
    }

    fn probe(&self) -> Request {
        Request::get(READ_PATH)
    }
}

impl<S: Subject> Clients for Adapter<S> {
    fn reaches(&self, site: Site) -> bool {
        !site.needs_metadata() && site.nodes_min() <= self.nodes()
    }

    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>> {
        plans::draw(rng, demand, &mut self.operations())
    }

    fn draw_steady(
        &self,
        rng: &mut SeededRng,
        clients: usize,
        nodes: NodeId,
    ) -> Vec<Vec<Operation>> {
        plans::draw_steady(rng, clients, nodes, &mut self.operations())
    }

    fn session(&self, _number: usize, client: Client, _cluster: &Cluster) -> Box<dyn Session> {
        Box::new(Player { subject: Arc::clone(&self.subject), client, told: Vec::new() })
    }
}

impl<S: Subject> System for Adapter<S> {
    fn command(&self) -> String {
        self.command.clone()
    }

    fn admit(
        &self,
        backup: &yakt_cluster::recovery::Backup,
    ) -> Result<yakt_cluster::recovery::Backup, String> {
        backup.without_credentials::<S::Machine>(|_| ())
    }

    fn is_behind(&self, version: yakt_base::machine::Version) -> bool {
        version.machine < <S::Machine as Machine>::VERSION
    }

    fn exemptions(&self) -> &'static [crate::record::exemptions::Exemption] {
        super::incident::ALL
    }
}

/// A node of `subject`.
pub(super) fn node<S: Subject>(
    subject: &Arc<S>,
    env: SimEnv,
    options: NodeOptions,
) -> Arc<dyn Server> {
    let node = Node::new(env, options);
    subject.set_up(&node);
    let subject = Arc::clone(subject);
    let routes = move |node: Node<SimEnv, S::Machine>| {
        let play = play_route(Arc::clone(&subject), node.clone());
        with_own_routes(node.clone(), subject.routes(node)).route(PLAY_PATH, play)
    };
    Arc::new(Hosted { node, routes: Arc::new(routes) })
}

/// `node` with `routes`.
pub(super) fn hosted<M: Machine>(node: Node<SimEnv, M>, routes: Router) -> Arc<dyn Server> {
    Arc::new(Hosted { node, routes: Arc::new(move |node| with_own_routes(node, routes.clone())) })
}

/// The routes that the simulator needs on every node. Other requests go to `routes`.
fn with_own_routes<M: Machine>(node: Node<SimEnv, M>, routes: Router) -> Router {
    cluster_router(node.clone()).route(READ_PATH, read_route(node)).fallback_service(routes)
}

/// The route that executes operations at `node`. A request's body is the operation as JSON.
fn play_route<S: Subject>(subject: Arc<S>, node: Node<SimEnv, S::Machine>) -> MethodRouter {
    post(async move |body: Bytes| {
        let Ok(operation) = serde_json::from_slice(&body) else {
            // The judge reports an operation that the present subject cannot read.
            return Problem::new(Code::UPGRADE_NEEDED, "an unknown operation").into_response();
        };
        match subject.play(node, operation).await {
            Ok(answer) => answer.to_string().into_response(),
            Err(problem) => problem.into_response(),
        }
    })
}

fn read_route<M: Machine>(node: Node<SimEnv, M>) -> MethodRouter {
    get(async move || {
        let read = node.read(Consistency::Linearizable, REQUEST_DEADLINE).await;
        read.map(drop).map_err(Problem::from)
    })
}

/// One client.
struct Player<S: Subject> {
    subject: Arc<S>,
    client: Client,
    told: Vec<Call<S::Operation>>,
}

impl<S: Subject> Session for Player<S> {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        Box::pin(async move {
            let Planned { operation: asked } = operation.request();
            let Some(request) = request(&*self.subject, &asked, &self.told) else { return };
            let elapsed = || madsim::time::TimeHandle::current().elapsed();
            let sent = elapsed();
            // `send` records the exchange for the judge, even if there is no answer.
            let Ok(answer) = self.client.send(&http(operation.node), &request).await else {
                return;
            };
            if self.told.len() == MEMORY_MAX {
                self.told.remove(0);
            }
            let (answer, answered) = (Some(answer), Some(elapsed()));
            self.told.push(Call { operation: asked, request, answer, sent, answered });
        })
    }
}

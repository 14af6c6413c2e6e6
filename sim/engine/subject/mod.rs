//! Simulates your own service.
//!
//! A [`Subject`] is a state machine, its HTTP routes, and the requests of its clients.
//! `main` turns it into a program with `run`, `sweep`, `replay`, `shrink` and
//! reports. Your service is tested with the same faults as YAKt's own service, and with all
//! checkers except those for metadata. `sim/README.md` has an example.
//!
//! The answers to clients are checked for linearizability, object by object, against a sequential
//! model ([`Subject::step`]). The model receives one operation at a time, and decides whether the
//! service's answer to it is possible.
//!
//! The model and all further rules are optional. A run that breaks one of them fails:
//!
//! | rule about | method | checked |
//! |---|---|---|
//! | each state | [`Subject::check_state`] | whenever a node has applied a command |
//! | states, for slow rules | [`Machine::check_invariants`] | when a node reaches a new state |
//! | each answer | [`Subject::check_call`] | at the end of a run |
//! | the last state and all answers | [`Subject::check_end`] | at the end of a run |
//! | recovery | [`Subject::recovery_limit`] | after the last fault |
//!
//! The invariants of a state are checked once, on the first node that reaches it. From 256 objects
//! on ([`Machine::object_count`]), they are checked only after every second log entry. Larger
//! states are checked even less often.
//!
//! A service without HTTP needs neither routes nor requests: it implements [`Subject::play`].
//! This crate's README has the complete simulation of such a service, a replicated counter.

use std::fmt::Debug;
use std::time::Duration;

use axum::Router;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use yakt_base::machine::Machine;
use yakt_cluster::http::Problem;
use yakt_cluster::node::{Node, NodeId};

use crate::check::liveness::RECOVERY_LIMIT;
use crate::record::exchanges::Effect;
use crate::record::hosts::NODES;
use crate::record::request::{Answer, Request};
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;

pub mod adapter;
mod incident;
mod judge;
mod previous;

pub(crate) use self::adapter::system;
pub use self::previous::Previous;

/// The route through which clients reach [`Subject::play`].
const PLAY_PATH: &str = "/yakt-sim/play";

/// Your own service: a replicated state machine, its HTTP routes and its clients.
pub trait Subject: Send + Sync + 'static {
    /// The state machine.
    type Machine: Machine;

    /// An operation of a client. The seed of a run determines the operations and the faults. Both
    /// are part of the run's schedule, which can be replayed and shrunk.
    type Operation: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static;

    /// The state of one object in the model. The initial state is the default. A subject without a
    /// model uses `()`, and does not implement [`step`](Self::step).
    type Model: Clone + Ord + Debug + Default;

    /// The number of nodes in a cluster, from 1 to 9. Scenarios that need more nodes are omitted.
    fn nodes(&self) -> NodeId {
        NODES
    }

    /// Prepares `node` before it runs, at each start of its process. Do here what your program does
    /// between [`Node::new`] and [`Node::run`], such as [`Node::serve_as_leader`].
    fn set_up(&self, _node: &Node<SimEnv, Self::Machine>) {}

    /// The program of the previous release. With it, the subject has the scenario `upgrade`.
    fn previous(&self) -> Option<Previous> {
        None
    }

    /// The routes of a node. They must not include `cluster_router`,
    /// because the simulator adds it.
    fn routes(&self, _node: Node<SimEnv, Self::Machine>) -> Router {
        Router::new()
    }

    /// Generates an operation. `rng` must be the only source of randomness.
    fn draw(&self, rng: &mut SeededRng) -> Self::Operation;

    /// A write that succeeds at every healthy node, even if it is repeated. If the service has
    /// named objects, the operation writes the object `name`.
    ///
    /// The simulator sends this operation to check that a node serves clients. The model judges it
    /// like every other call.
    fn probe(&self, name: &str) -> Self::Operation;

    /// The HTTP request that performs `operation`, or `None` to skip the operation. By default, the
    /// request makes the node call [`play`](Self::play).
    ///
    /// `told` contains the last answered calls of this client, the newest last. Use it if an
    /// operation needs a value from an earlier answer, such as the token of a lock.
    fn request(
        &self,
        operation: &Self::Operation,
        _told: &[Call<Self::Operation>],
    ) -> Option<Request> {
        Some(play_request(operation))
    }

    /// Executes `operation` at `node`, for a service without HTTP routes.
    ///
    /// The simulator sends the result to the client over the simulated network, so the result may
    /// be lost. `?` converts the errors of [`Node::propose`] and [`Node::read`] to a [`Problem`]. A
    /// problem says whether the operation had no effect, or has an unknown outcome.
    fn play(
        &self,
        _node: Node<SimEnv, Self::Machine>,
        operation: Self::Operation,
    ) -> impl Future<Output = Result<Value, Problem>> + Send {
        async move { panic!("implement `Subject::request` or `Subject::play` for {operation:?}") }
    }

    /// Reads `answer`: the operation was decided, had no effect, or has an unknown outcome. The
    /// default, [`Effect::of`], fits a service that answers errors with a [`Problem`].
    ///
    /// A server error other than 503 and 504 always fails the run, as a bug of the service.
    fn effect<'a>(&self, answer: &'a Answer) -> Effect<'a> {
        Effect::of(answer)
    }

    /// The object that `operation` affects. Each object is judged separately, which keeps the
    /// search for a linearizable order small.
    fn object(&self, _operation: &Self::Operation) -> String {
        "the state".to_owned()
    }

    /// The state of the model after `call`, or `None` if the answer of `call` is impossible in the
    /// state `model`.
    ///
    /// If `call` has no answer, assume that the operation took effect, and return the resulting
    /// state. Do not return `None`. The simulator also tries the case that the operation had no
    /// effect. Do not use the time of such a call, because the operation may have taken effect at
    /// any later time.
    ///
    /// The default accepts every answer.
    fn step(model: &Self::Model, _call: &Call<Self::Operation>) -> Option<Self::Model> {
        Some(model.clone())
    }

    /// The model of `object` in `state`, for runs that start from a backup. Without it, such runs do
    /// not compare their answers with the model.
    fn model_of(&self, _state: &Self::Machine, _object: &str) -> Option<Self::Model> {
        None
    }

    /// A number in `model` that no operation decreases, such as a count of changes.
    ///
    /// Implement this and [`progress_before`](Self::progress_before) if the model has such a
    /// number. The search for an order of the calls then abandons a wrong order early. Otherwise,
    /// it may give up on a run with many unanswered calls, which is then reported as undecided.
    fn progress(_model: &Self::Model) -> u64 {
        0
    }

    /// An upper bound on the model's [`progress`](Self::progress) just before `call`. `None` if the
    /// call's answer implies no bound.
    fn progress_before(_call: &Call<Self::Operation>) -> Option<u64> {
        None
    }

    /// Checks the state of a node after each command. This method is called often, so it must be
    /// fast.
    ///
    /// # Errors
    ///
    /// A description of the broken rule.
    fn check_state(&self, _state: &Self::Machine) -> Result<(), String> {
        Ok(())
    }

    /// Checks a single call against rules that the model does not contain.
    ///
    /// # Errors
    ///
    /// A description of the broken rule, which becomes the failure of the run.
    fn check_call(&self, _call: &Call<Self::Operation>) -> Result<(), String> {
        Ok(())
    }

    /// Checks the last state of a run. `calls` contains all calls of the run that may have had an
    /// effect, in the order in which they were sent. This method is not called if the run is
    /// unrecoverable, for example because a majority of the nodes lost their disks.
    ///
    /// # Errors
    ///
    /// A description of the broken rule.
    fn check_end(
        &self,
        _state: &Self::Machine,
        _calls: &[Call<Self::Operation>],
    ) -> Result<(), String> {
        Ok(())
    }

    /// Longest time that a cluster may take to recover from the last fault. Within this time, all
    /// nodes must run and agree on a leader. After that, a [`probe`](Self::probe) must succeed at
    /// each node, again within this time.
    fn recovery_limit(&self) -> Duration {
        RECOVERY_LIMIT
    }

    /// The names of the `sometimes!` sites that `sweep --coverage` must reach.
    /// The simulator learns of other sites only when a run executes them.
    fn required_sites(&self) -> &[&str] {
        &[]
    }
}

/// A request that makes a node [play](Subject::play) `operation`. If an operation needs a value
/// from an earlier answer, override [`Subject::request`]. Copy the value into the operation, and
/// pass the operation to this function.
///
/// # Panics
///
/// When `operation` does not serialize to JSON.
pub fn play_request(operation: &impl Serialize) -> Request {
    let operation = serde_json::to_value(operation).expect("an operation serializes to JSON");
    Request::post(PLAY_PATH, operation)
}

/// An operation, its request, and the answer. Times are virtual times since the start of the run.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Call<O> {
    /// The operation.
    pub operation: O,
    /// The HTTP request that performed the operation.
    pub request: Request,
    /// The service's answer. `None` if the outcome is unknown.
    pub answer: Option<Answer>,
    /// When the request was sent.
    pub sent: Duration,
    /// When the answer arrived. `None` if the outcome is unknown.
    pub answered: Option<Duration>,
}

impl<O> Call<O> {
    /// The answer's body, if the call succeeded and the body is a `T`.
    pub fn body<T: DeserializeOwned>(&self) -> Option<T> {
        let answer = self.answer.as_ref().filter(|answer| answer.status.is_success())?;
        serde_json::from_value(answer.body.clone()).ok()
    }
}

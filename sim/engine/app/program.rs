//! The nodes and the client of a service, without their types.

use std::sync::Arc;

use axum::Router;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use yakt_base::access::Need;
use yakt_base::machine::{Applied, Proposal};
use yakt_cluster::app::App;
use yakt_cluster::http::access::simulated::believe;
use yakt_cluster::node::{Node, NodeOptions};
use yakt_cluster::raft::{LogEntry, Reply};
use yakt_cluster::remote::{ClientError, Following, Remote};

use super::callers::{self, ANONYMOUS, WRITERS, named_in, remote, role_of};
use super::effects::EffectView;
use super::events::EventView;
use super::mistake::{Checked, Mistake, guarded};
use super::replica::{Shared, empty};
use super::values::{describe, parse, proposal, read_as, sent, show_result};
use super::variants::Variants;
use crate::cluster::service::{Hosted, Pinned, Server};
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;

/// The path of commands. All other calls are queries.
pub(super) const PROPOSE: &str = "/propose";

/// One release of a service.
#[derive(Clone, Copy)]
pub struct Program {
    node: fn(&Self, SimEnv, NodeOptions) -> Arc<dyn Server>,
    /// See [`Machine::CALLER_SINCE`](yakt::machine::Machine::CALLER_SINCE).
    pub(super) caller_since: Option<u32>,
    /// The newest version of its machine.
    pub(super) version: u32,
    pub(super) effects: Option<&'static dyn EffectView>,
    pub(super) events: Option<&'static dyn EventView>,
    pub(super) empty: fn() -> Shared,
    pub(super) proposal: fn(&Value) -> Checked<Proposal>,
    pub(super) read_command: fn(&Value) -> Checked<Value>,
    pub(super) read_query: fn(&Value) -> Checked<Value>,
    pub(super) read_output: fn(&Value) -> Checked<Value>,
    pub(super) read_answer: fn(&Value) -> Checked<Value>,
    need: fn(&str, &Value) -> Checked<Need>,
    pub(super) note_command: fn(&Variants, &Value),
    pub(super) note_output: fn(&Variants, &Value),
    pub(super) describe: fn(&LogEntry, &Reply) -> String,
    pub(super) show_result: fn(Option<&Applied>) -> String,
}

impl Program {
    pub(super) fn of<A: App>() -> Self {
        Self {
            node: node_of::<A>,
            caller_since: A::CALLER_SINCE,
            version: A::VERSION,
            effects: None,
            events: None,
            empty: empty::<A>,
            proposal: proposal::<A>,
            read_command: read_as::<A::Command>,
            read_query: read_as::<A::Query>,
            read_output: read_as::<A::Output>,
            read_answer: read_as::<A::Answer>,
            need: need::<A>,
            note_command: Variants::note::<A::Command>,
            note_output: Variants::note::<A::Output>,
            describe: describe::<A>,
            show_result: show_result::<A>,
        }
    }

    pub(super) fn with(
        self,
        effects: Option<&'static dyn EffectView>,
        events: Option<&'static dyn EventView>,
    ) -> Self {
        Self { effects, events, ..self }
    }

    pub(super) fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        (self.node)(self, env, options)
    }

    /// The name of the client with this number.
    pub(super) fn caller(&self, number: u64) -> &'static str {
        let place = usize::try_from(number % WRITERS.len() as u64).unwrap_or(0);
        if self.caller_since.is_some() { WRITERS[place] } else { ANONYMOUS }
    }

    /// The caller that sends `body` to `path`, unless that is the client's usual one.
    pub(super) fn draw_caller(
        &self,
        rng: &mut SeededRng,
        path: &str,
        body: &Value,
    ) -> Option<String> {
        self.caller_since?;
        let need = (self.need)(path, body).unwrap_or_else(Mistake::raise);
        callers::draw(rng, need).map(str::to_owned)
    }

    /// Whether the role of `caller` may send `body` to `path`. A request that this program cannot
    /// read has another refusal.
    pub(super) fn allows(&self, caller: &str, path: &str, body: &Value) -> bool {
        (self.need)(path, body).ok().is_none_or(|need| role_of(caller).meets(need))
    }

    /// The name of the client that streams events.
    pub(super) fn subscriber(&self) -> &'static str {
        self.caller(1)
    }
}

/// Prepares a node, and returns further routes for it.
type Add<'a, A> = &'a dyn Fn(&Arc<Node<SimEnv, A>>) -> Router;

/// A node of `A`, with its routes and timers.
pub(crate) fn node<A: App>(env: SimEnv, options: NodeOptions, add: Add<'_, A>) -> Arc<dyn Server> {
    let node = Node::<SimEnv, A>::new(env, options);
    let shared = Arc::new(node.clone());
    let router = yakt_cluster::app::router(node.clone()).merge(add(&shared));
    // The stand-in of the effects can reach the node as long as its routes exist.
    let held = (believe(&node, router, named_in), shared);
    Arc::new(Hosted { node, routes: Arc::new(move |_| held.clone().0) })
}

fn node_of<A: App>(program: &Program, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
    node::<A>(env, options, &|node| {
        program.effects.inspect(|effects| effects.attach(node));
        program.events.map_or_else(Router::new, |events| events.router(node))
    })
}

/// The roles that may send `body` to `path`.
fn need<A: App>(path: &str, body: &Value) -> Checked<Need> {
    if path == PROPOSE {
        let command = parse(body)?;
        return guarded("`command_needs`", || A::command_needs(&command));
    }
    let query = parse(body)?;
    guarded("`query_needs`", || A::query_needs(&query))
}

pub(super) type Called<'a> = Pinned<'a, Result<Value, ClientError>>;
pub(super) type Connect = fn(SimEnv, Vec<String>, &str, bool) -> Box<dyn Caller>;

/// A [`Remote`].
pub trait Caller: Send + Sync {
    fn propose_json<'a>(&'a self, command: &'a Value, key: Option<&'a str>) -> Called<'a>;
    fn query_json<'a>(&'a self, query: &'a Value) -> Called<'a>;
    fn follow_json(&self, query: &Value) -> Box<dyn Answers>;
}

/// A [`Following`].
pub trait Answers: Send {
    fn next_json(&mut self) -> Called<'_>;
}

pub(super) fn connect<A: App>(
    env: SimEnv,
    addrs: Vec<String>,
    name: &str,
    is_stale: bool,
) -> Box<dyn Caller> {
    let remote = remote::<A>(env, addrs, name);
    Box::new(if is_stale { remote.with_stale_reads() } else { remote })
}

impl<A: App> Caller for Remote<A, SimEnv> {
    fn propose_json<'a>(&'a self, command: &'a Value, key: Option<&'a str>) -> Called<'a> {
        Box::pin(async move {
            let command = planned(command);
            Ok(json(&match key {
                Some(key) => self.propose_with_key(&command, key).await?,
                None => self.propose(&command).await?,
            }))
        })
    }

    fn query_json<'a>(&'a self, query: &'a Value) -> Called<'a> {
        Box::pin(async move { Ok(json(&self.query(&planned(query)).await?)) })
    }

    fn follow_json(&self, query: &Value) -> Box<dyn Answers> {
        Box::new(self.follow(&planned(query)))
    }
}

impl<A: App> Answers for Following<A> {
    fn next_json(&mut self) -> Called<'_> {
        Box::pin(async move { Ok(json(&self.next().await?)) })
    }
}

fn planned<T: DeserializeOwned>(json: &Value) -> T {
    T::deserialize(json).expect("the session has read this value before")
}

fn json(value: &impl Serialize) -> Value {
    sent(value).unwrap_or_else(Mistake::raise)
}

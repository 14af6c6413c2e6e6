//! The arguments of [`check!`](crate::check!).

use std::marker::PhantomData;
use std::sync::{Arc, OnceLock};

use proptest::arbitrary::{Arbitrary, any};
use proptest::strategy::Strategy;
use yakt::App;
use yakt::machine::Timestamp;
use yakt::raft::NodeId;

use super::examiner::{Rule, Transition};
use super::harness::Place;
use super::program::{Program, connect};
use super::system::{AppSystem, SCENARIOS};
use super::values::{command_json, draw, query_json};
use crate::check::judge::machine;
use crate::play::scenario::Sut;
use crate::record::hosts::{NODES, NODES_MAX};

/// The options for the service `A`.
#[must_use]
pub struct Check<A> {
    rules: Vec<Rule>,
    previous: Option<Program>,
    nodes: NodeId,
    app: PhantomData<A>,
}

impl<A: App> Check<A> {
    pub fn always(self, text: &'static str, rule: fn(&A, &A) -> bool) -> Self {
        self.rule(text, move |it| rule(machine::<A>(it.before), machine::<A>(it.after)))
    }

    pub fn step(
        self,
        text: &'static str,
        rule: fn(&A, Timestamp, &A::Command, &A::Output, &A) -> bool,
    ) -> Self {
        self.rule(text, move |it| match (it.proposal.decode::<A>(), it.applied.output::<A>()) {
            (Ok(Some(command)), Ok(Some(output))) => {
                let (before, after) = (machine::<A>(it.before), machine::<A>(it.after));
                rule(before, it.applied.stamp, &command, &output, after)
            }
            // An upgrade or a restore has no command.
            _ => true,
        })
    }

    fn rule(
        mut self,
        text: &'static str,
        holds: impl Fn(&Transition<'_>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.rules.push(Rule { text, holds: Arc::new(holds) });
        self
    }

    pub fn previous<P: App>(self) -> Self {
        Self { previous: Some(Program::of::<P>()), ..self }
    }

    pub fn nodes(self, nodes: NodeId) -> Self {
        let is_possible = (1..=NODES_MAX).contains(&nodes);
        assert!(is_possible, "`nodes = {nodes}`: a cluster has 1 to {NODES_MAX} nodes");
        Self { nodes, ..self }
    }

    pub fn any_command<T: Drawable>() -> impl Strategy<Value = T>
    where
        A: App<Command = T>,
    {
        T::strategy()
    }

    pub fn any_query<T: Drawable>() -> impl Strategy<Value = T>
    where
        A: App<Query = T>,
    {
        T::strategy()
    }

    /// Functions make the strategies, because threads cannot share every strategy.
    pub fn system<C, Q>(self, commands: fn() -> C, queries: fn() -> Q, place: Place) -> Sut
    where
        C: Strategy<Value = A::Command> + 'static,
        Q: Strategy<Value = A::Query> + 'static,
    {
        let (command, arguments) = (place.command(), place.arguments());
        AppSystem { command, arguments, ..self.build(commands, queries) }.leak()
    }

    /// The system, without the command that starts it.
    pub(super) fn build<C, Q>(self, commands: fn() -> C, queries: fn() -> Q) -> AppSystem
    where
        C: Strategy<Value = A::Command> + 'static,
        Q: Strategy<Value = A::Query> + 'static,
    {
        AppSystem {
            present: Program::of::<A>(),
            previous: self.previous,
            connect: connect::<A>,
            commands: Box::new(move |rng, count| draw(&commands(), rng, count, command_json::<A>)),
            queries: Box::new(move |rng, count| draw(&queries(), rng, count, query_json::<A>)),
            rules: self.rules,
            nodes: self.nodes,
            scenarios: SCENARIOS,
            command: String::new(),
            arguments: Vec::new(),
            probes: OnceLock::new(),
        }
    }
}

impl<A> Default for Check<A> {
    fn default() -> Self {
        Self { rules: Vec::new(), previous: None, nodes: NODES, app: PhantomData }
    }
}

/// [`Arbitrary`], with a compiler error that names the option.
#[diagnostic::on_unimplemented(
    message = "`check!` cannot generate values of `{Self}`",
    note = "add `commands = STRATEGY` or `queries = STRATEGY`, or implement proptest's `Arbitrary`"
)]
pub trait Drawable: Sized + std::fmt::Debug {
    fn strategy() -> impl Strategy<Value = Self>;
}

#[diagnostic::do_not_recommend]
impl<T: Arbitrary> Drawable for T {
    fn strategy() -> impl Strategy<Value = Self> {
        any::<T>()
    }
}

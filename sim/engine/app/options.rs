//! The arguments of [`check!`](crate::check_app).

use std::marker::PhantomData;
use std::sync::{Arc, OnceLock};

use proptest::arbitrary::{Arbitrary, any};
use proptest::strategy::Strategy;
use serde_json::Value;
use yakt_base::machine::{CallerId, Inspect, Machine, Timestamp};
use yakt_cluster::app::events::is_shown;
use yakt_cluster::app::{App, Effects, Events};
use yakt_cluster::node::NodeId;

use super::callers::{id_of, meeting};
use super::effects::{EffectView, EffectsOf};
use super::events::{EventView, EventsOf};
use super::harness::{Place, SEEDS, Simulation};
use super::program::{Program, connect};
use super::replica::ask;
use super::rules::{Rule, Rules, Transition};
use super::strategies::{DrawFrom, Generator, Picked, Picker, ToJson};
use super::system::{AppSystem, SCENARIOS};
use super::values::{command_json, parse, query_json, sent};
use crate::check::judge::machine;
use crate::check::linear::brief;
use crate::play::scenario::Sut;
use crate::record::hosts::NODES_MAX;

/// The default number of nodes. Three have every kind of failover, and cost 60 % of five.
const NODES: NodeId = 3;

type CallerRule<A> =
    fn(&A, &CallerId<A>, &<A as Machine>::Command, &<A as Machine>::Output, &A) -> bool;

type AnswerRule<A> = fn(&A, &CallerId<A>, &<A as App>::Query, &<A as App>::Answer) -> bool;

/// The options for the service `A`.
#[must_use]
pub struct Check<A> {
    rules: Rules,
    commands_from: Vec<DrawFrom>,
    queries_from: Vec<DrawFrom>,
    effects: Option<&'static dyn EffectView>,
    events: Option<&'static dyn EventView>,
    previous: Option<Program>,
    nodes: NodeId,
    seeds: u64,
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

    pub fn step_as(self, text: &'static str, rule: CallerRule<A>) -> Self {
        self.rule(text, move |it| {
            match (it.proposal.caller(), it.proposal.decode::<A>(), it.applied.output::<A>()) {
                (Some((name, role)), Ok(Some(command)), Ok(Some(output))) => {
                    let (before, after) = (machine::<A>(it.before), machine::<A>(it.after));
                    rule(before, &CallerId::new(&name, role), &command, &output, after)
                }
                _ => true,
            }
        })
    }

    pub fn answer_as(mut self, text: &'static str, rule: AnswerRule<A>) -> Self {
        let holds = move |state: &dyn Inspect, json: &Value| {
            let (state, query) = (machine::<A>(state), parse(json)?);
            for name in meeting::<A>(A::query_needs(&query)) {
                let answer = ask::<A>(state, name, (&query, json))?;
                if !rule(state, &id_of(name), &query, &answer) {
                    let (query, answer) = (brief(json), brief(sent(&answer)?));
                    return Ok(Some(format!("{name} asks {query}, and gets {answer}")));
                }
            }
            Ok(None)
        };
        self.rules.answers.push(Rule { text, holds: Arc::new(holds) });
        self
    }

    fn rule(
        mut self,
        text: &'static str,
        holds: impl Fn(&Transition<'_>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.rules.steps.push(Rule { text, holds: Arc::new(holds) });
        self
    }

    pub fn eventually(mut self, text: &'static str, rule: fn(&A, Timestamp) -> bool) -> Self {
        let holds = move |state: &dyn Inspect, now| rule(machine::<A>(state), now);
        self.rules.eventually.push(Rule { text, holds: Arc::new(holds) });
        self
    }

    pub fn restored(mut self, text: &'static str, rule: fn(&A, &A) -> bool) -> Self {
        let holds = move |lost: &dyn Inspect, after: &dyn Inspect| {
            rule(machine::<A>(lost), machine::<A>(after))
        };
        self.rules.restored.push(Rule { text, holds: Arc::new(holds) });
        self
    }

    pub fn commands_from(mut self, pick: fn(&A, Picker<'_, A::Command>) -> Picked) -> Self {
        self.commands_from.push(Self::draw_from(pick, command_json::<A>));
        self
    }

    pub fn queries_from(mut self, pick: fn(&A, Picker<'_, A::Query>) -> Picked) -> Self {
        self.queries_from.push(Self::draw_from(pick, query_json::<A>));
        self
    }

    fn draw_from<T: 'static>(pick: fn(&A, Picker<'_, T>) -> Picked, json: ToJson<T>) -> DrawFrom {
        Box::new(move |state, rng| pick(machine::<A>(state), Picker { rng, json }))
    }

    /// # Panics
    ///
    /// If `seeds` is 0.
    pub fn seeds(self, seeds: u64) -> Self {
        assert!(seeds > 0, "`seeds = 0`: the test needs at least one seed");
        Self { seeds, ..self }
    }

    pub fn previous<P: App>(self) -> Self {
        Self { previous: Some(Program::of::<P>()), ..self }
    }

    /// # Panics
    ///
    /// If no simulated cluster has this size.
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

    /// The system alone, without its number of seeds.
    pub fn system<C, Q>(self, commands: fn() -> C, queries: fn() -> Q, place: Place) -> Sut
    where
        C: Strategy<Value = A::Command> + 'static,
        Q: Strategy<Value = A::Query> + 'static,
    {
        self.simulation(commands, queries, place).system
    }

    pub fn simulation<C, Q>(
        self,
        commands: fn() -> C,
        queries: fn() -> Q,
        place: Place,
    ) -> Simulation
    where
        C: Strategy<Value = A::Command> + 'static,
        Q: Strategy<Value = A::Query> + 'static,
    {
        let (command, arguments, seeds) = (place.command(), place.arguments(), self.seeds);
        let lacking = [
            ("answer_as", self.rules.answers.is_empty()),
            ("event_as", self.rules.events.is_empty() && self.events.is_some()),
        ];
        let lacking =
            lacking.map(|(rule, lacks)| (lacks && A::CALLER_SINCE.is_some()).then_some(rule));
        let system = AppSystem { command, arguments, ..self.build(commands, queries) }.leak();
        Simulation { system, seeds, lacking }
    }

    /// The system, without the command that starts it.
    pub fn build<C, Q>(self, commands: fn() -> C, queries: fn() -> Q) -> AppSystem
    where
        C: Strategy<Value = A::Command> + 'static,
        Q: Strategy<Value = A::Query> + 'static,
    {
        AppSystem {
            present: Program::of::<A>().with(self.effects, self.events),
            previous: self.previous,
            connect: connect::<A>,
            commands: Arc::new(Generator::new(commands, command_json::<A>, self.commands_from)),
            queries: Arc::new(Generator::new(queries, query_json::<A>, self.queries_from)),
            rules: self.rules,
            nodes: self.nodes,
            scenarios: SCENARIOS,
            command: String::new(),
            arguments: Vec::new(),
            probes: OnceLock::new(),
        }
    }
}

impl<A: Effects> Check<A> {
    pub fn replies<S: Strategy<Value = A::Reply> + 'static>(mut self, replies: fn() -> S) -> Self {
        self.effects = Some(Box::leak(Box::new(EffectsOf(replies, PhantomData::<A>))));
        self
    }

    pub fn find_effects(self) -> Self
    where
        A::Reply: Drawable,
    {
        self.replies(A::Reply::strategy)
    }
}

impl<A: Events> Check<A> {
    pub fn event_as(
        mut self,
        text: &'static str,
        rule: fn(&A, &CallerId<A>, &A::Event) -> bool,
    ) -> Self {
        let holds = move |it: &Transition<'_>| {
            let (last, after) =
                (machine::<A>(it.before).events().position(), machine::<A>(it.after));
            for (_, event) in after.events().iter().filter(|(it, _)| it.number() > last.number()) {
                for name in meeting::<A>(A::EVENTS_NEED) {
                    let caller = id_of(name);
                    if is_shown::<A>(&caller, event) == Some(true) && !rule(after, &caller, event) {
                        return Ok(Some(format!("{name} gets the event {}", brief(sent(event)?))));
                    }
                }
            }
            Ok(None)
        };
        self.rules.events.push(Rule { text, holds: Arc::new(holds) });
        self
    }

    pub fn find_events(mut self) -> Self {
        self.events = Some(Box::leak(Box::new(EventsOf(PhantomData::<A>))));
        self
    }
}

/// The methods for a service without effects or events. An inherent method has priority if its
/// service has the trait, so the macro needs no option for them.
pub trait Plain: Sized {
    #[must_use]
    fn find_effects(self) -> Self {
        self
    }

    #[must_use]
    fn find_events(self) -> Self {
        self
    }

    /// Takes the place of `find_effects` after the option `replies`.
    #[must_use]
    fn keep_effects(self) -> Self {
        self
    }
}

impl<A> Plain for Check<A> {}

impl<A> Default for Check<A> {
    fn default() -> Self {
        Self {
            rules: Rules::default(),
            commands_from: Vec::new(),
            queries_from: Vec::new(),
            effects: None,
            events: None,
            previous: None,
            nodes: NODES,
            seeds: SEEDS,
            app: PhantomData,
        }
    }
}

/// [`Arbitrary`], with a compiler error that names the option.
#[diagnostic::on_unimplemented(
    message = "`check!` cannot generate values of `{Self}`",
    note = "add `commands`, `queries` or `replies = STRATEGY`, or implement proptest's `Arbitrary`"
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

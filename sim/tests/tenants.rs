//! `check!` and scripts, for a service with callers, roles, effects and events.

#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::State;
use axum::http::Method;
use axum::routing::post;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use yakt::App;
use yakt::access::{AccessRole, Need};
use yakt::app::{EffectId, Effects, EventLog, EventPosition, Events, Outbox};
use yakt::env::Env;
use yakt::http::Problem;
use yakt::http::access::declare;
use yakt::http::idempotency::Keyed;
use yakt::machine::{CallerId, Machine, SelfDescribing, Timestamp};
use yakt::node::{Node, REQUEST_DEADLINE};
use yakt_sim::proptest::prelude::*;
use yakt_sim::{Request, Sim, check, script};
use yakt_sim_engine::app::Simulation;
use yakt_sim_engine::play::scenario::Script;
use yakt_sim_engine::play::{Wants, find, play};
use yakt_sim_engine::record::Verdict;
use yakt_sim_engine::record::coverage::Coverage;

use crate::check::{assert_names, failure};

/// Jobs that workers lease. Commands turn the mistakes on, because each machine compiles a node again.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Jobs {
    /// It fills a message, before the fields that change.
    banner: String,
    jobs: BTreeMap<u8, Job>,
    last_token: u64,
    flaw: Option<Flaw>,
    events: EventLog<Note>,
    outbox: Outbox<u8>,
    #[serde(with = "SelfDescribing")]
    kept: (f64, Vec<Value>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Job {
    owner: String,
    token: u64,
    is_done: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct Note {
    owner: String,
    #[serde(with = "SelfDescribing")]
    content: Box<serde_json::value::RawValue>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum Flaw {
    ShowsAnswers,
    ShowsEvents,
    /// A token is accepted if 25 later ones exist.
    AcceptsStale,
    /// A restore skips no tokens after a job is done.
    Forgets,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Command {
    Lease(u8),
    Finish(u8, u64),
    Banner,
    Flawed(Flaw),
    /// Only for admins.
    Purge(u8),
    Sent(EffectId),
    /// Adds the number to a sum, and keeps and publishes the JSON in the text.
    Keep(f64, String),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Output {
    Token(u64),
    Done,
    Refused(Refusal),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Refusal {
    Foreign,
    Stale,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Query {
    Job(u8),
    /// Only for admins.
    Any(u8),
}

impl Jobs {
    fn publish(&mut self, now: Timestamp, owner: &str, content: &str) {
        // `may_see` has no state.
        let owner =
            if self.flaw == Some(Flaw::ShowsEvents) { format!("*{owner}") } else { owner.into() };
        let content = serde_json::value::RawValue::from_string(content.to_owned()).unwrap();
        self.events.push(now, Note { owner, content });
    }
}

impl Machine for Jobs {
    const CALLER_SINCE: Option<u32> = Some(1);
    type Command = Command;
    type Output = Output;

    fn apply(&mut self, _: Timestamp, command: &Command) -> Output {
        if let Command::Sent(id) = command {
            _ = self.outbox.finish(*id);
        }
        Output::Done
    }

    fn apply_as(&mut self, now: Timestamp, caller: &CallerId<Self>, command: &Command) -> Output {
        let owner = caller.name().to_owned();
        match *command {
            Command::Lease(id) if self.jobs.get(&id).is_some_and(|it| it.owner != owner) => {
                return Output::Refused(Refusal::Foreign);
            }
            Command::Lease(id) => {
                self.last_token += 1;
                self.publish(now, &owner, "1");
                self.jobs.insert(id, Job { owner, token: self.last_token, is_done: false });
                return Output::Token(self.last_token);
            }
            Command::Finish(id, token) => {
                let is_lax = self.flaw == Some(Flaw::AcceptsStale) && token + 25 <= self.last_token;
                match self.jobs.get_mut(&id) {
                    Some(job) if job.token == token || is_lax => job.is_done = true,
                    _ => return Output::Refused(Refusal::Stale),
                }
                self.outbox.push(now, id);
            }
            Command::Banner => self.banner = "-".repeat(300),
            Command::Flawed(flaw) => self.flaw = Some(flaw),
            Command::Purge(id) => {
                assert_eq!(caller.role(), AccessRole::Admin);
                self.jobs.remove(&id);
            }
            Command::Sent(_) => {}
            Command::Keep(number, ref json) => {
                self.kept.0 += number;
                self.kept.1.push(serde_json::from_str(json).unwrap());
                self.publish(now, &owner, json);
            }
        }
        Output::Done
    }

    fn resume_after_loss(&mut self, _: Timestamp) {
        if self.flaw != Some(Flaw::Forgets) || self.jobs.values().all(|job| !job.is_done) {
            self.last_token += 1_000_000;
        }
    }
}

impl App for Jobs {
    type Query = Query;
    type Answer = Option<Job>;

    fn query_as(&self, caller: &CallerId<Self>, query: &Query) -> Option<Job> {
        let (Query::Job(id) | Query::Any(id)) = query;
        assert!(caller.role().meets(Self::query_needs(query)));
        let is_open = matches!(query, Query::Any(_)) || self.flaw == Some(Flaw::ShowsAnswers);
        self.jobs.get(id).filter(|job| is_open || job.owner == caller.name()).cloned()
    }

    fn command_needs(command: &Command) -> Need {
        if matches!(command, Command::Purge(_)) { Need::Admin } else { Need::Write }
    }

    fn query_needs(query: &Query) -> Need {
        if matches!(query, Query::Any(_)) { Need::Admin } else { Need::Read }
    }

    fn routes<E: Env>(node: &Node<E, Self>) -> Router<Node<E, Self>> {
        declare(node, Method::POST, "/own", Need::Write);
        let own = async |node: State<Node<E, Self>>, body: Keyed<Command>| {
            let output = node.propose(&body.request, body.idempotency, REQUEST_DEADLINE).await?;
            Ok::<_, Problem>(Json(output))
        };
        Router::new().route("/own", post(own))
    }
}

impl Events for Jobs {
    type Event = Note;

    fn events(&self) -> &EventLog<Note> {
        &self.events
    }

    fn may_see(caller: &CallerId<Self>, note: &Note) -> bool {
        note.owner == caller.name() || note.owner.starts_with('*')
    }
}

impl Effects for Jobs {
    type Effect = u8;
    type Reply = ();

    fn outbox(&self) -> &Outbox<u8> {
        &self.outbox
    }

    fn result(id: EffectId, (): ()) -> Command {
        Command::Sent(id)
    }
}

fn commands() -> impl Strategy<Value = Command> {
    prop_oneof![6 => (0..4_u8).prop_map(Command::Lease), 1 => (0..4_u8).prop_map(Command::Purge)]
}

fn flawed(flaw: Flaw) -> impl Strategy<Value = Command> {
    prop_oneof![10 => commands(), 1 => Just(Command::Flawed(flaw))]
}

fn queries() -> impl Strategy<Value = Query> {
    prop_oneof![(0..4_u8).prop_map(Query::Job), (0..4_u8).prop_map(Query::Any)]
}

/// Only the tokens that are live in `state`.
fn finishes(state: &Jobs) -> impl Iterator<Item = Just<Command>> {
    state.jobs.iter().map(|(id, job)| Just(Command::Finish(*id, job.token)))
}

fn is_own(caller: &CallerId<Jobs>, query: &Query, answer: Option<&Job>) -> bool {
    matches!(query, Query::Any(_)) || answer.is_none_or(|job| job.owner == caller.name())
}

fn is_live(before: &Jobs, command: &Command, output: &Output) -> bool {
    let Command::Finish(id, token) = command else { return true };
    *output != Output::Done || before.jobs[id].token == *token
}

check!(
    Jobs,
    commands = commands(),
    commands_from = finishes,
    queries = queries(),
    step = |before, _, command, output, _| is_live(before, command, output),
    answer_as = |_, caller, query, answer| is_own(caller, query, answer.as_ref()),
    event_as = |_, caller, note| note.owner == caller.name(),
    restored = |lost, after| lost.last_token <= after.last_token,
    seeds = 6,
);

/// The notes after two seeds, which must pass.
fn notes(simulation: Simulation) -> Vec<String> {
    let (scenario, coverage) = (find(simulation.system, "check").unwrap(), Coverage::default());
    for seed in [1, 2] {
        let played = play(simulation.system, Script::Seed(scenario, seed), Wants::default());
        assert_eq!(played.outcome.verdict, Verdict::Clean);
        coverage.merge(&played.outcome.coverage);
    }
    simulation.notes(&coverage)
}

#[test]
fn a_service_may_be_only_for_admins() {
    let system =
        check!(@system Jobs, commands = Just(Command::Purge(0)), queries = Just(Query::Any(0)));
    assert!(!notes(system)[0].contains("Purge"));
}

#[test]
fn a_passing_test_names_the_cases_that_it_has_not_met() {
    let expected = [
        "these commands never occurred: Command::Banner, Command::Finish, Command::Flawed, \
         Command::Keep, Command::Sent",
        "these outputs never occurred: Refusal::Stale",
        "no rule `answer_as` says what a caller may see",
        "no rule `event_as` says what a caller may see",
    ];
    assert_eq!(notes(check!(@system Jobs, commands = commands(), queries = queries())), expected);
}

#[test]
fn an_answer_for_another_tenant_is_named() {
    let system = check!(@system Jobs, commands = flawed(Flaw::ShowsAnswers), queries = queries(),
        answer_as = |_, caller, query, answer| is_own(caller, query, answer.as_ref()));
    assert_names(&failure(system), "answer.as_ref())` is broken", r#" asks {"Job":"#, 2);
}

#[test]
fn an_event_for_another_tenant_is_named() {
    let system = check!(@system Jobs, commands = flawed(Flaw::ShowsEvents), queries = queries(),
        event_as = |_, caller, note| note.owner.ends_with(caller.name()));
    assert_names(&failure(system), "(caller.name())` is broken", " gets the event {", 2);
}

#[test]
fn a_stale_token_comes_up_although_the_strategy_names_only_live_ones() {
    let system = check!(@system Jobs, commands = flawed(Flaw::AcceptsStale), queries = queries(),
        commands_from = finishes, seeds = 5,
        step = |before, _, command, output, _| is_live(before, command, output));
    let text = failure(system);
    assert!(text.lines().next().unwrap().contains(r#"is broken: at {"Finish":"#), "{text}");
}

#[test]
fn a_broken_rule_names_its_command_and_shows_the_difference_of_large_states() {
    let system = check!(@system Jobs, commands = prop_oneof![commands(), Just(Command::Banner)],
        queries = queries(),
        always = |before, after| before.banner.is_empty() || before.last_token == after.last_token);
    let text = failure(system);
    assert_names(&text, r#"is broken: at {"Lease":"#, "\n    last_token: 0 → 1\n", 2);
    let headline = text.lines().next().unwrap();
    assert!(headline.contains("} from ") && headline.contains(" with the key \""), "{text}");
}

mod a_failure_that_needs_faults_shrinks_to_a_few_operations {
    use super::*;

    #[test]
    fn simulation() {
        let system = check!(@system Jobs, commands = flawed(Flaw::Forgets), queries = queries(),
            commands_from = finishes, restored = |lost, after| lost.last_token <= after.last_token);
        let text = system.test(module_path!()).unwrap_err().to_string();
        println!("{text}");
        let number = |label| {
            let (_, rest) = text.split_once(label).unwrap();
            rest.split(',').next().unwrap().parse::<usize>().unwrap()
        };
        assert!((1..=3).contains(&number("shrinks to faults: ")) && number(", operations: ") <= 12);
    }
}

fn forbidden<T: std::fmt::Debug>(result: Result<T, yakt::remote::ClientError>) {
    assert_eq!(result.unwrap_err().code(), Some("forbidden"));
}

#[test]
fn a_script_has_callers_with_roles() {
    script!(Jobs).run(3, |sim| {
        let [alice, bob] = ["alice", "CN=Bö b"].map(|name| sim.caller(name, AccessRole::Write));
        assert_eq!(alice.propose(&Command::Lease(1)).unwrap(), Output::Token(1));
        assert_eq!(bob.query(&Query::Job(1)).unwrap(), None);
        forbidden(alice.propose(&Command::Purge(1)));
        forbidden(alice.query(&Query::Any(1)));

        let own = Request::post("/own", json!(Command::Lease(2)));
        assert_eq!(sim.caller("eve", AccessRole::Read).send(2, &own).unwrap().status, 403);
        assert_eq!(bob.send(2, &own).unwrap().status, 200);
        assert_eq!(sim.query(&Query::Any(2)).unwrap().unwrap().owner, "CN=Bö b");
        assert_eq!(
            bob.send(1, &Request::post("/cluster/snapshot", json!({}))).unwrap().status,
            403
        );
    });
}

#[test]
fn an_own_route_takes_a_variant_without_fields() {
    script!(Jobs).run(1, |sim| {
        let send = |body| sim.send(1, &Request::post("/own", body).keyed("k")).unwrap();
        assert_eq!(send(json!("Banner")).body, "Done");
        assert!(send(json!("Baner")).body["detail"].to_string().contains("not one of Lease"));
    });
}

#[test]
fn a_script_decides_how_each_attempt_of_an_effect_ends() {
    script!(Jobs).run(3, |sim| {
        for command in [Command::Lease(7), Command::Finish(7, 1)] {
            sim.propose(&command).unwrap();
        }
        let first = sim.attempt().unwrap();
        let (key, node) = (first.key.clone(), first.node);
        first.fail("the receiver is down");
        let hanging = sim.attempt().unwrap();
        sim.crash(hanging.node);
        let third = sim.attempt().unwrap();
        assert!(third.key == key && third.effect == 7 && third.node != node, "{third:?}");
        third.reply(());
        assert!(sim.attempt().is_none());

        sim.propose(&Command::Finish(7, 1)).unwrap();
        sim.advance(Duration::from_secs(1));
        let pending = || sim.state(sim.leader().unwrap()).outbox.len();
        assert_eq!(pending(), 1);
        sim.answer_effects(|_, _| Ok(()));
        sim.advance(Duration::from_secs(1));
        assert_eq!(pending(), 0);
    });
}

#[test]
#[should_panic(expected = "start the test with `script!")]
fn a_script_without_effects_says_so() {
    Sim::<Jobs>::run(1, |sim| drop(sim.attempt()));
}

#[test]
fn no_input_stops_events_or_snapshots() {
    script!(Jobs).run(3, |sim| {
        let deep = format!("{}{}", "[".repeat(127), "]".repeat(127));
        let texts = ["{\r\n\"a\":\n\n1}", &deep, "2"];
        for text in texts {
            sim.propose(&Command::Keep(f64::MAX, text.to_owned())).unwrap();
        }
        sim.settle();
        for node in 1..=3 {
            let answer = sim.send(node, &Request::post("/cluster/snapshot", json!({}))).unwrap();
            assert_eq!(answer.status, 204, "{answer:?}");
            sim.restart(node);
            sim.settle();
            assert!(sim.state(node).kept.0.is_infinite() && sim.state(node).kept.1.len() == 3);
        }
        let mut events = sim.remote().events(Some(EventPosition::START));
        for text in texts {
            let (_, note) = sim.wait(events.next()).unwrap();
            assert_eq!(note.content.get(), text.replace(['\r', '\n'], " "));
        }
    });
}

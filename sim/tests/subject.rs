//! Simulates a counter, with and without bugs.

#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use yakt::http::Problem;
use yakt::machine::{Machine, Timestamp};
use yakt::node::{LeaderService, Node, NodeId, REQUEST_DEADLINE, ServiceFuture};
use yakt_sim::{Answer, Call, Effect, SeededRng, SimEnv, Subject, World, WorldConfig, simulate};
use yakt_sim_engine::check::liveness::RECOVERY_LIMIT;
use yakt_sim_engine::play::scenario::{Script, start_from};
use yakt_sim_engine::play::{Wants, find, play};
use yakt_sim_engine::record::coverage::Site;
use yakt_sim_engine::record::hosts::NODES;
use yakt_sim_engine::record::{Outcome, Verdict};
use yakt_sim_engine::subject::adapter::system;

/// The sum of all increments, and their count. All subjects share this machine, because each
/// machine compiles a node's code again.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter(u64, u64);

impl Machine for Counter {
    /// An increment, and whether it is lost if it is the tenth one.
    type Command = (u64, bool);
    type Output = u64;

    fn apply(&mut self, _now: Timestamp, (number, loses): &(u64, bool)) -> u64 {
        self.1 += 1;
        if !(*loses && self.1.is_multiple_of(10)) {
            self.0 += number;
        }
        self.0
    }
}

/// Adds a number that no client sends.
struct Meddling;

const MEDDLED: u64 = 1 << 40;

impl LeaderService<SimEnv, Counter> for Meddling {
    fn lead<'a>(&'a self, node: &'a Node<SimEnv, Counter>, term: u64) -> ServiceFuture<'a, ()> {
        Box::pin(
            async move { _ = node.propose_in(term, &(MEDDLED, false), REQUEST_DEADLINE).await },
        )
    }
}

/// The rule that every run breaks, if any.
#[derive(Clone, Copy, PartialEq)]
enum Broken {
    None,
    /// The counter loses every tenth increment.
    Sum,
    /// The leader changes the state by itself.
    Leader,
    State,
    Call,
    /// The subject claims that no call had an effect.
    Effect,
    End,
    Recovery,
}

/// A service without HTTP routes.
struct Counting(Broken);

impl Subject for Counting {
    type Machine = Counter;
    type Operation = u64;
    type Model = u64;

    fn set_up(&self, node: &Node<SimEnv, Counter>) {
        if self.0 == Broken::Leader {
            node.serve_as_leader(Arc::new(Meddling));
        }
    }

    fn draw(&self, rng: &mut SeededRng) -> u64 {
        rng.random_range(1..9)
    }

    fn probe(&self, _name: &str) -> u64 {
        1
    }

    async fn play(&self, node: Node<SimEnv, Self::Machine>, step: u64) -> Result<Value, Problem> {
        Ok(json!(node.propose(&(step, self.0 == Broken::Sum), None, REQUEST_DEADLINE).await?))
    }

    fn step(count: &u64, call: &Call<u64>) -> Option<u64> {
        let count = count + call.operation;
        call.body().is_none_or(|answer: u64| answer == count).then_some(count)
    }

    fn model_of(&self, state: &Counter, _object: &str) -> Option<u64> {
        Some(state.0)
    }

    fn progress(count: &u64) -> u64 {
        *count
    }

    fn progress_before(call: &Call<u64>) -> Option<u64> {
        call.body().map(|answer: u64| answer.saturating_sub(call.operation))
    }

    fn effect<'a>(&self, answer: &'a Answer) -> Effect<'a> {
        if self.0 == Broken::Effect { Effect::None } else { Effect::of(answer) }
    }

    fn check_state(&self, state: &Self::Machine) -> Result<(), String> {
        if state.0 >= MEDDLED {
            return Err("the leader has meddled".to_owned());
        }
        let is_broken = self.0 == Broken::State && state.1 == 3;
        if is_broken { Err("the third increment".to_owned()) } else { Ok(()) }
    }

    fn check_call(&self, call: &Call<u64>) -> Result<(), String> {
        assert!(call.answered.is_none_or(|answered| answered > call.sent));
        if self.0 == Broken::Call { Err("no call is allowed".to_owned()) } else { Ok(()) }
    }

    fn check_end(&self, state: &Self::Machine, calls: &[Call<u64>]) -> Result<(), String> {
        let answered = calls.iter().filter(|call| call.answer.is_some());
        let sum: u64 = answered.map(|call| call.operation).sum();
        let most = calls.iter().map(|call| call.operation).sum();
        if self.0 == Broken::End || !(sum..=most).contains(&state.0) {
            return Err(format!("the count is {}, but the answered calls added {sum}", state.0));
        }
        Ok(())
    }

    fn recovery_limit(&self) -> Duration {
        if self.0 == Broken::Recovery { Duration::ZERO } else { RECOVERY_LIMIT }
    }
}

/// A subject without a model, for the counter that loses increments. It has this many nodes.
struct Unjudged(NodeId);

impl Subject for Unjudged {
    type Machine = Counter;
    type Operation = u64;
    type Model = ();

    fn nodes(&self) -> NodeId {
        self.0
    }

    fn draw(&self, _rng: &mut SeededRng) -> u64 {
        1
    }

    fn probe(&self, _name: &str) -> u64 {
        1
    }

    async fn play(&self, node: Node<SimEnv, Self::Machine>, step: u64) -> Result<Value, Problem> {
        Counting(Broken::Sum).play(node, step).await
    }
}

#[test]
fn without_a_model_every_answer_is_accepted() {
    assert_eq!(verdict("leader_kills", Unjudged(NODES)), Verdict::Clean);
}

#[test]
fn a_subject_chooses_its_number_of_nodes() {
    for nodes in [1, 2, 9] {
        let swarm = find(system(Unjudged(nodes), "sim".to_owned()), "swarm").unwrap();
        assert_eq!(swarm.draw(1).unwrap().settings.nodes, nodes);
        assert_eq!(verdict("elect_write_read", Unjudged(nodes)), Verdict::Clean, "{nodes} nodes");
    }
}

#[test]
fn a_sweep_requires_only_sites_that_the_subject_can_reach() {
    let requires = |nodes, site| system(Unjudged(nodes), "sim".to_owned()).reaches(site);
    assert!(requires(1, Site::Recovery));
    assert!(!requires(2, Site::Truncation) && requires(3, Site::Truncation));
    assert!(!requires(4, Site::Swapped) && requires(5, Site::Swapped));
    assert!(!requires(9, Site::Backpressure));
}

fn verdict(scenario: &str, subject: impl Subject) -> Verdict {
    outcome(scenario, subject).verdict
}

fn outcome(scenario: &str, subject: impl Subject) -> Outcome {
    let system = system(subject, "sim".to_owned());
    let script = Script::Seed(find(system, scenario).unwrap(), 1);
    play(system, script, Wants::default()).outcome
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a process has only one file to start from")]
fn the_model_continues_from_a_backup_and_still_finds_a_bug() {
    const FILE: &str = "YAKT_TEST_BACKUP";
    if let Some(file) = std::env::var_os(FILE) {
        start_from(system(Counting(Broken::None), String::new()), file.as_ref()).unwrap();
        let verdict = |broken| {
            let system = system(Counting(broken), String::new());
            let script = Script::Seed(find(system, "incident").unwrap(), 2);
            play(system, script, Wants::default()).outcome.verdict
        };
        assert_eq!(verdict(Broken::None), Verdict::Clean);
        assert!(format!("{:?}", verdict(Broken::Sum)).contains("linearizability"));
        return;
    }
    let backup = simulate(1, || async {
        let node = crate::incident::start::<Counter>(&World::new(WorldConfig::default())).await;
        node.propose(&(1_000, false), None, REQUEST_DEADLINE).await.unwrap();
        node.backup().await.unwrap()
    });
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/counter.backup");
    std::fs::write(file, backup).unwrap();
    let mut child = std::process::Command::new(std::env::current_exe().unwrap());
    let output = child.arg("the_model_continues_from_a_backup").env(FILE, file).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
}

#[test]
fn a_service_without_http_is_simulated_and_its_bug_is_found() {
    assert_eq!(verdict("leader_kills", Counting(Broken::None)), Verdict::Clean);
    let Verdict::Violated(found) = verdict("leader_kills", Counting(Broken::Sum)) else {
        panic!("no violation was found")
    };
    let lines: Vec<_> = found.what.lines().map(str::trim).collect();
    let starts =
        ["linearizability of", "The longest", "This call", "operation:", "answer:", "time:"];
    assert_eq!(lines.len(), starts.len(), "{found}");
    assert!(lines.iter().zip(starts).all(|(line, start)| line.starts_with(start)), "{found}");
}

#[test]
fn the_rules_of_a_subject_are_checked() {
    let found = |rule| match verdict("elect_write_read", Counting(rule)) {
        Verdict::Violated(found) => found.to_string(),
        other => panic!("expected a violation, but the verdict is {other:?}"),
    };
    assert_eq!(found(Broken::Call), "safety: answers: no call is allowed");
    let state = found(Broken::State);
    assert!(state.ends_with("the third increment"), "{state}");
    let meddled = found(Broken::Leader);
    assert!(meddled.ends_with("the leader has meddled"), "{meddled}");
    let denied = found(Broken::Effect);
    assert!(denied.ends_with("the answered calls added 0"), "{denied}");
    let end = found(Broken::End);
    assert!(end.starts_with("safety: last state: the count is "), "{end}");
    let late = found(Broken::Recovery);
    assert!(late.starts_with("liveness: convergence: after 0ns"), "{late}");
}

/// A subject whose first calls have unknown outcomes, and leave another state in each order. No
/// later answer fits. With `true`, the last state also breaks a rule.
struct Guessing(bool);

impl Subject for Guessing {
    type Machine = Counter;
    type Operation = u64;
    type Model = u64;

    fn draw(&self, rng: &mut SeededRng) -> u64 {
        rng.random_range(1..9)
    }

    fn probe(&self, _name: &str) -> u64 {
        1
    }

    async fn play(&self, node: Node<SimEnv, Counter>, step: u64) -> Result<Value, Problem> {
        Counting(Broken::None).play(node, step).await
    }

    fn effect<'a>(&self, answer: &'a Answer) -> Effect<'a> {
        if answer.body.as_u64().is_some_and(|sum| sum < 200) {
            Effect::Unknown
        } else {
            Effect::of(answer)
        }
    }

    fn step(order: &u64, call: &Call<u64>) -> Option<u64> {
        call.answer.is_none().then(|| order.wrapping_mul(31).wrapping_add(call.operation))
    }

    fn check_end(&self, _state: &Counter, _calls: &[Call<u64>]) -> Result<(), String> {
        if self.0 { Err("it is wrong".to_owned()) } else { Ok(()) }
    }
}

#[test]
fn a_search_that_gives_up_leaves_the_run_undecided_and_the_other_checks_in_force() {
    let sent = serde_json::to_string(&outcome("leader_kills", Guessing(false))).unwrap();
    let received: Outcome = serde_json::from_str(&sent).unwrap();
    assert_eq!(received.verdict, Verdict::Clean);
    let what = received.undecided().expect("the search gave up");
    assert!(what.contains("calls of the state gave up"), "{what}");

    let broken = outcome("leader_kills", Guessing(true));
    assert_eq!(broken.undecided(), None);
    assert!(
        matches!(broken.verdict, Verdict::Violated(found) if found.what.ends_with("it is wrong"))
    );
}

//! Simulates a counter, with and without bugs.

use rand::RngExt;
use serde::Deserialize;
use serde_json::json;
use yakt::machine::Timestamp;
use yakt::node::REQUEST_DEADLINE;

use super::*;
use crate::play::scenario::Script;
use crate::play::{Wants, find, play};
use crate::record::Verdict;
use crate::record::coverage::Site;

/// The sum of all increments, and their count. With `LOSES`, every tenth increment is lost.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter<const LOSES: bool>(u64, u64);

impl<const LOSES: bool> Machine for Counter<LOSES> {
    type Command = u64;
    type Output = u64;

    fn apply(&mut self, _now: Timestamp, number: &u64) -> u64 {
        self.1 += 1;
        if !(LOSES && self.1.is_multiple_of(10)) {
            self.0 += number;
        }
        self.0
    }
}

/// The rule that every run breaks, if any.
#[derive(Clone, Copy, PartialEq)]
enum Broken {
    None,
    State,
    Call,
    /// The subject claims that no call had an effect.
    Effect,
    End,
    Recovery,
}

/// A service without HTTP routes.
struct Counting<const LOSES: bool>(Broken);

impl<const LOSES: bool> Subject for Counting<LOSES> {
    type Machine = Counter<LOSES>;
    type Operation = u64;
    type Model = u64;

    fn draw(&self, rng: &mut SeededRng) -> u64 {
        rng.random_range(1..9)
    }

    fn probe(&self, _name: &str) -> u64 {
        1
    }

    async fn play(&self, node: Node<SimEnv, Self::Machine>, step: u64) -> Result<Value, Problem> {
        Ok(json!(node.propose(&step, None, REQUEST_DEADLINE).await?))
    }

    fn step(count: &u64, call: &Call<u64>) -> Option<u64> {
        let count = count + call.operation;
        call.body().is_none_or(|answer: u64| answer == count).then_some(count)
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
    type Machine = Counter<true>;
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
        Counting(Broken::None).play(node, step).await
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
    let system = system(subject, "sim".to_owned());
    let script = Script::Seed(find(system, scenario).unwrap(), 1);
    play(system, script, Wants::default()).outcome.verdict
}

#[test]
fn a_service_without_http_is_simulated_and_its_bug_is_found() {
    assert_eq!(verdict("leader_kills", Counting::<false>(Broken::None)), Verdict::Clean);
    let Verdict::Violated(found) = verdict("leader_kills", Counting::<true>(Broken::None)) else {
        panic!("no violation was found")
    };
    assert!(found.what.starts_with("linearizability of"), "{found}");
}

#[test]
fn the_rules_of_a_subject_are_checked() {
    let found = |rule| match verdict("elect_write_read", Counting::<false>(rule)) {
        Verdict::Violated(found) => found.to_string(),
        other => panic!("expected a violation, but the verdict is {other:?}"),
    };
    assert_eq!(found(Broken::Call), "safety: answers: no call is allowed");
    let state = found(Broken::State);
    assert!(state.ends_with("the third increment"), "{state}");
    let denied = found(Broken::Effect);
    assert!(denied.ends_with("the answered calls added 0"), "{denied}");
    let end = found(Broken::End);
    assert!(end.starts_with("safety: last state: the count is "), "{end}");
    let late = found(Broken::Recovery);
    assert!(late.starts_with("liveness: convergence: after 0ns"), "{late}");
}

//! `check!` passes a correct service, and names each usual mistake.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "they are the mistakes")]
#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::collections::{BTreeMap, HashMap, HashSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, SystemTime};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use yakt::App;
use yakt::env::{Env, rt};
use yakt::machine::{Machine, Since, Timestamp};
use yakt::node::{Node, REQUEST_DEADLINE};
use yakt_sim::check;
use yakt_sim::proptest::prelude::*;
use yakt_sim_engine::app::Simulation;
use yakt_sim_engine::play::scenario::Script;
use yakt_sim_engine::play::{Wants, find, play};
use yakt_sim_engine::record::Verdict;

/// The name whose lease lasts a week.
const LONG: u8 = 100;

/// Leases with tokens. Commands turn the mistakes on, because each machine compiles a node again.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Leases<R> {
    held: BTreeMap<u8, Timestamp>,
    token: u64,
    release: R,
    flaw: Option<Flaw>,
    hashed: HashMap<u8, u8>,
    #[serde(skip)]
    skipped: u64,
    tagged: Option<Tagged>,
    sum: u8,
    #[serde(skip)]
    term: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Command {
    Take(u8),
    Expire,
    Flawed(Flaw, u8),
    Nested(Option<()>),
    /// Ends a lease early. Only a client that knows the state can name its end.
    Return(u8, Timestamp),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum Flaw {
    StoredHashMap,
    LocalHashSet,
    Clock,
    Skip,
    SkipInQuery,
    Panic,
    PanicInQuery,
    PanicInDue,
    NoSince,
    Tag,
    StaysDue,
    /// Nodes propose `Expire`, whether it is due or not.
    Early,
    /// The quota refuses `Expire`.
    Refused,
    NeverDue,
    /// `due` is a day late.
    LateDue,
    NoResume,
    /// `Return` makes a token available again.
    TokenReturns,
    Overflow,
    /// The output has a value that only a running node knows.
    Term,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    One,
}

trait Release: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static {
    const VERSION: u32;
    fn note(&mut self, name: u8);
    fn upgrade(&mut self) {}
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Old(Vec<u8>);

/// Its notes have a second field, without `Since`.
#[derive(Clone, Default, Serialize, Deserialize)]
struct New(Vec<(u8, bool)>, #[serde(with = "Since::<2>")] bool);

impl Release for Old {
    const VERSION: u32 = 1;

    fn note(&mut self, name: u8) {
        self.0.push(name);
    }
}

impl Release for New {
    const VERSION: u32 = 2;

    fn note(&mut self, name: u8) {
        self.0.push((name, false));
    }

    fn upgrade(&mut self) {
        self.1 = true;
    }
}

impl<R: Release> Leases<R> {
    fn err(&mut self, flaw: Flaw, name: u8) -> Option<u64> {
        self.flaw = Some(flaw);
        self.skipped += 1;
        match flaw {
            Flaw::StoredHashMap => _ = self.hashed.insert(name, 0),
            Flaw::LocalHashSet => {
                let names: HashSet<_> = self.held.keys().copied().collect();
                return names.into_iter().next().map(u64::from);
            }
            Flaw::Clock => return Some(SystemTime::UNIX_EPOCH.elapsed().ok()?.as_secs() / 86_400),
            Flaw::Skip => return Some(self.skipped),
            Flaw::Panic => assert!(!self.held.contains_key(&name), "it is held"),
            Flaw::NoSince => self.release.note(name),
            Flaw::Tag => self.tagged = Some(Tagged::One),
            Flaw::Term => return Some(self.term.min(1) * 77),
            Flaw::Overflow => self.sum += 128 + name,
            _ => {}
        }
        None
    }
}

impl<R: Release> Machine for Leases<R> {
    const VERSION: u32 = R::VERSION;
    type Command = Command;
    type Output = Option<u64>;

    fn apply(&mut self, now: Timestamp, command: &Command) -> Option<u64> {
        match *command {
            Command::Take(name) if !self.held.contains_key(&name) => {
                let week = Duration::from_hours(7 * 24);
                let short = Duration::from_millis(300) * u32::from(name);
                self.held.insert(name, now + if name == LONG { week } else { short });
                self.token += 1;
                Some(self.token)
            }
            Command::Expire if self.flaw != Some(Flaw::StaysDue) => {
                self.held.retain(|_, end| *end > now);
                None
            }
            Command::Return(name, end) if self.held.get(&name) == Some(&end) => {
                self.held.remove(&name);
                self.token -= u64::from(self.flaw == Some(Flaw::TokenReturns));
                None
            }
            Command::Flawed(flaw, name) => self.err(flaw, name),
            _ => None,
        }
    }

    fn growth_bytes(&self, command: &Command) -> u64 {
        u64::from(self.flaw == Some(Flaw::Refused) && matches!(command, Command::Expire)) << 60
    }

    fn note_command_term(&mut self, term: u64) {
        self.term = term;
    }

    fn upgrade_to(&mut self, _now: Timestamp, _version: u32) {
        self.release.upgrade();
    }

    fn resume_after_loss(&mut self, _now: Timestamp) {
        if self.flaw != Some(Flaw::NoResume) {
            self.token += 1_000_000;
        }
    }
}

impl<R: Release> App for Leases<R> {
    type Query = bool;
    type Answer = (u64, usize);

    fn query(&self, with_token: &bool) -> (u64, usize) {
        assert!(self.flaw != Some(Flaw::PanicInQuery) || *with_token, "no token");
        let token = if self.flaw == Some(Flaw::SkipInQuery) { self.skipped } else { self.token };
        (u64::from(*with_token) * token, self.held.len())
    }

    fn due(&self) -> Option<(Timestamp, Command)> {
        assert!(self.flaw != Some(Flaw::PanicInDue), "no time");
        let delay = match self.flaw {
            Some(Flaw::NeverDue) => return None,
            Some(Flaw::LateDue) => Duration::from_hours(24),
            _ => Duration::ZERO,
        };
        Some((*self.held.values().min()? + delay, Command::Expire))
    }

    fn routes<E: Env>(node: &Node<E, Self>) -> axum::Router<Node<E, Self>> {
        let node = node.clone();
        rt::detach::<E>(async move {
            loop {
                rt::sleep::<E>(Duration::from_secs(1)).await;
                if node.image().is_some_and(|state| state.flaw == Some(Flaw::Early)) {
                    _ = node.propose(&Command::Expire, None, REQUEST_DEADLINE).await;
                }
            }
        });
        axum::Router::new()
    }
}

fn takes() -> impl Strategy<Value = Command> {
    (0..8_u8).prop_map(Command::Take)
}

fn flawed(flaw: Flaw) -> impl Strategy<Value = Command> {
    prop_oneof![20 => takes(), 1 => (0..8_u8).prop_map(move |name| Command::Flawed(flaw, name))]
}

fn returns(state: &Leases<New>) -> impl Iterator<Item = Just<Command>> {
    state.held.iter().map(|(name, end)| Just(Command::Return(*name, *end)))
}

check!(
    Leases<New>,
    always = |before, after| before.token <= after.token,
    previous = Leases<Old>,
    step = |_, _, _, output, after| output.is_none_or(|token| token == after.token),
    commands = takes(),
    always = |_, after| after.held.len() <= 8,
    commands_from = returns,
    queries_from = |state: &Leases<New>| Some(Just(state.held.is_empty())),
    eventually = |state, _| state.held.is_empty(),
    eventually = |state, now| state.held.values().all(|end| *end > now),
    restored = |lost, after| lost.token <= after.token,
    seeds = 6,
);

/// The first failure within the seeds of `simulation`.
pub(crate) fn failure(simulation: Simulation) -> String {
    (1..=simulation.seeds).find_map(|seed| failure_of(simulation, seed)).expect("a seed fails")
}

fn failure_of(Simulation { system, .. }: Simulation, seed: u64) -> Option<String> {
    let scenario = find(system, "check_upgrade").or_else(|| find(system, "check")).unwrap();
    let run = || play(system, Script::Seed(scenario, seed), Wants::default()).outcome.verdict;
    match catch_unwind(AssertUnwindSafe(run)) {
        Ok(Verdict::Violated(violation)) => Some(violation.what),
        Ok(_) => None,
        Err(panic) => Some(*panic.downcast().unwrap()),
    }
}

/// Asserts that `text` names `mistake` and `detail`, with this many steps.
pub(crate) fn assert_names(text: &str, mistake: &str, detail: &str, steps: usize) {
    println!("{text}");
    assert!(text.lines().next().unwrap().contains(mistake) && text.contains(detail));
    assert_eq!(text.lines().filter(|line| line.contains(" s  ")).count(), steps);
}

macro_rules! mistakes {
    ($($test:ident: $flaw:ident, $mistake:literal, $detail:literal, $steps:literal;)*) => {$(
        #[test]
        fn $test() {
            let system = check!(@system Leases<New>, nodes = 3, commands = flawed(Flaw::$flaw));
            assert_names(&failure(system), $mistake, $detail, $steps);
        }
    )*};
}

mistakes! {
    a_hash_map_in_the_state_is_named: StoredHashMap, "`HashMap`", "`BTreeMap`", 2;
    a_hash_set_in_apply_is_named: LocalHashSet, "`HashSet`", "when it is repeated", 3;
    a_clock_is_named_even_if_all_nodes_agree: Clock, "a clock in `apply`", "`now`", 1;
    a_skipped_field_is_named: Skip, "a snapshot loses", "#[serde(skip)]", 2;
    a_skipped_field_of_a_query_is_named: SkipInQuery, "a snapshot loses", "`query` gives", 1;
    a_panic_in_apply_is_named: Panic, "a panic in `apply`", "tests/check.rs:", 2;
    a_panic_in_a_query_is_named: PanicInQuery, "a panic in `query`", "the query false", 1;
    a_panic_in_due_is_named: PanicInDue, "a panic in `due`", "PanicInDue", 1;
    an_attribute_that_postcard_cannot_read_is_named: Tag, "postcard", "`tag`", 1;
    an_early_command_is_found: Early, "timers: ", "is not due", 0;
    a_due_command_must_be_applied: Refused, "timers: ", "is not applied", 0;
    a_node_that_differs_shows_its_output: Term, "differs from the replay", "node:   77 at ", 0;
    an_overflow_is_named: Overflow, "a panic in `apply`", "overflow", 2;
    a_command_that_stays_due_is_named: StaysDue, "stays due", "due: \"Expire\"", 3;
}

#[test]
fn a_lease_that_never_ends_is_named() {
    let system = check!(@system Leases<New>, commands = flawed(Flaw::NeverDue), nodes = 1,
        eventually = |state, _| state.held.is_empty());
    assert_names(&failure(system), "is_empty()` never holds", "due:   nothing", 2);
}

#[test]
fn a_late_timer_is_named() {
    let system = check!(@system Leases<New>, commands = flawed(Flaw::LateDue), nodes = 1,
        eventually = |state, now| state.held.values().all(|end| *end > now));
    assert_names(&failure(system), "is broken as time passes", "due:   \"Expire\", 864", 2);
}

#[test]
fn a_lease_may_outlast_the_run() {
    let system = check!(@system Leases<New>, commands = Just(Command::Take(LONG)), nodes = 1,
        eventually = |state, _| state.held.is_empty(),
        eventually = |state, now| state.held.values().all(|end| *end > now));
    assert_eq!(failure_of(system, 1), None);
}

#[test]
fn a_token_that_is_granted_again_after_a_restore_is_named() {
    let system = check!(@system Leases<New>, nodes = 3,
        commands = prop_oneof![takes(), Just(Command::Flawed(Flaw::NoResume, 0))],
        restored = |lost, after| lost.token <= after.token);
    let text = failure(system);
    assert_names(&text, "is broken by a restore", "`Machine::resume_after_loss`", 3);
    assert!(text.contains("→ 1 (lost)") && text.ends_with("a restore"));
}

/// These seeds take their backups before the faults begin.
#[test]
fn the_default_seeds_have_restores_that_lose_commands() {
    let system = check!(@system Leases<New>, commands = takes(),
        restored = |lost, after| lost.token + 1_000_000 == after.token);
    for seed in [3, 9, 15] {
        assert!(seed <= system.seeds && failure_of(system, seed).unwrap().contains("(lost)"));
    }
}

#[test]
fn a_mistake_that_needs_a_real_id_is_named() {
    let system = check!(@system Leases<New>, commands = flawed(Flaw::TokenReturns), nodes = 3,
        commands_from = returns, always = |before, after| before.token <= after.token);
    assert_names(&failure(system), "<= after.token` is broken", "{\"Return\":[", 3);
}

#[test]
fn a_missing_since_is_named() {
    let system =
        check!(@system Leases<New>, commands = flawed(Flaw::NoSince), previous = Leases<Old>);
    assert_names(&failure(system), "a missing `Since`", "Since::<N>", 1);
}

#[test]
fn a_command_that_json_changes_is_named() {
    let system = check!(@system Leases<New>, commands = Just(Command::Nested(Some(()))));
    assert_names(&failure(system), "does not survive JSON", r#"{"Nested":null}"#, 0);
}

#[test]
fn a_rule_for_steps_sees_due_commands() {
    let system = check!(@system Leases<New>, commands = takes(), queries = Just(true), nodes = 1,
        step = |_, _, command, _, _| !matches!(command, Command::Expire));
    assert_names(&failure(system), "!matches!(command, Command::Expire)` is broken", "due: ", 2);
}

#[test]
fn a_rule_sees_a_restore() {
    let system = check!(@system Leases<New>, commands = takes(), nodes = 3,
        always = |before, after| after.token <= before.token + 1);
    assert_names(&failure(system), "before.token + 1` is broken", "a restore", 1);
}

mod a_failure_shrinks_and_its_commands_repeat_it {
    use super::*;

    fn is_returned(before: &Leases<New>, command: &Command, after: &Leases<New>) -> bool {
        matches!(command, Command::Return(..)) && after.held.len() < before.held.len()
    }

    #[test]
    fn simulation() {
        let system = check!(@system Leases<New>, commands = takes(), nodes = 1,
            commands_from = |state| state.held.iter().map(|(name, end)| {
                Just(*name).prop_map(|name| Command::Return(name, *end))
            }),
            step = |before, _, command, _, after| !is_returned(before, command, after));
        let text = system.test(module_path!()).unwrap_err().to_string();
        let rule = "!is_returned(before, command, after)` is broken";
        assert_names(&text, rule, "faults: 0, ", 2);
        let after = |label| text.lines().find_map(|line| line.trim().strip_prefix(label)).unwrap();
        let report = std::fs::read_to_string(after("report: ")).unwrap();
        assert!(report.contains("Take") && !report.contains("Output("));
        assert!(!report.contains("command of "), "the report hides a command");
        let kept = std::fs::read_to_string(after("report: ").replace(".html", ".json")).unwrap();
        assert!(kept.contains("Return"), "the schedule has only the seed of the command");
        for label in ["again:  ", "whole:  "] {
            let (cargo, arguments) = after(label).split_once(" -- ").unwrap();
            assert!(cargo.contains(env!("CARGO_CRATE_NAME")), "{cargo}");
            let mut shell = std::process::Command::new("sh");
            shell.arg("-c").arg(format!("\"$0\" {arguments} --no-report"));
            let output = shell.arg(std::env::current_exe().unwrap()).output().unwrap();
            assert_eq!(output.status.code(), Some(10), "{output:?}");
            assert!(String::from_utf8_lossy(&output.stdout).contains(rule), "{output:?}");
        }
    }
}

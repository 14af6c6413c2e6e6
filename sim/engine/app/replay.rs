//! The judge of a service: it applies the committed log to its own copy of the machine.
//!
//! It applies an entry when the first node learns of its commit. So it meets a panic before any node
//! does. It has its own cluster time and its own idempotency table.

use std::collections::BTreeMap;

use openraft::EntryPayload;
use rand::RngExt;
use serde_json::Value;
use yakt_base::machine::{
    Applied, CLOCK_MAX_MICROS, IDEMPOTENCY_RETENTION, IdempotencyKey, Inspect, Outcome, Proposal,
    Timestamp,
};
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::observe::Step;
use yakt_cluster::raft::{EntryId, LogEntry, Reply};

use super::answers::{self, Execution, Timeline};
use super::difference;
use super::effects::Deliveries;
use super::events::Publications;
use super::eventually::Forecast;
use super::examiner::{Examiner, ROUNDS_THOROUGH, States, Stepped};
use super::mistake::{Checked, Mistake};
use super::program::Program;
use super::replica::Shared;
use super::story::{self, Event, Finder};
use super::timers::Timers;
use super::variants::{COMMANDS, OUTPUTS, Variants};
use crate::check::facts::Facts;
use crate::check::judge::Judge;
use crate::check::linear::brief;
use crate::record::Violation;
use crate::record::exchanges::{Exchange, Exchanges};
use crate::world::rng::SeededRng;

/// A state of N times this size gets the experiments at every N-th command.
const EXAMINED_BYTES: usize = 512;

/// The number of commands that are examined thoroughly after a violation.
const SUSPECTS_MAX: usize = 32;

/// The number of queries that are tried on every state. Each of them slows every step down.
const QUERIES_MAX: usize = 24;

/// The number of past states of a run from which a forecast looks for late commands.
const FORECASTS: usize = 16;

type Judged<T = ()> = Result<T, String>;

/// An entry that has reached the machine: neither a tick nor a retry.
struct Link {
    index: u64,
    event: Event,
    stepped: Stepped,
}

impl Link {
    /// Its entry in the idempotency table. A command that the upgrade to callers has overtaken has
    /// no output, and no entry.
    fn owned_key(&self) -> Option<(Option<String>, String)> {
        let key = self.event.key.clone().filter(|_| self.stepped.output.is_some())?;
        Some((caller_of(&self.event.proposal), key))
    }
}

fn caller_of(proposal: &Proposal) -> Option<String> {
    proposal.caller().map(|(name, _)| name)
}

pub(super) struct Replay {
    examiner: Examiner,
    start: States,
    /// The entries in the logs of the nodes that are not replayed yet, by index.
    appended: BTreeMap<(u64, NodeId), LogEntry>,
    /// The result of each replayed entry, by index.
    results: Vec<Option<Applied>>,
    links: Vec<Link>,
    /// The position in `links` of the last command with each key, by its caller.
    keys: BTreeMap<(Option<String>, String), usize>,
    /// The links that a restore has undone, until the entry of that restore is replayed.
    lost: Option<Vec<Link>>,
    timers: Timers,
    /// The index after the last entry that any node has applied.
    applied: u64,
    /// Each state, and when it came into force. A restore brings an earlier state back.
    moments: Vec<(u64, States)>,
    executions: Vec<Execution>,
    commands: Variants,
    outputs: Variants,
    /// Whether a mistake was named.
    has_failed: bool,
    /// The calls of the whole run, because a call may outlast a restore. `None` if they are unknown.
    pub(super) exchanges: Option<Exchanges>,
    /// Whether the cluster began with the previous program.
    pub(super) is_mixed: bool,
    /// Whether the planned calls are over.
    pub(super) is_ending: bool,
    /// The number of due commands that nodes have applied.
    pub(super) fired: u64,
    pub(super) deliveries: Deliveries,
    pub(super) publications: Publications,
}

/// A judge that names the mistakes of `A`, and checks no answers.
pub(crate) fn judge<A: yakt_cluster::app::App>() -> Box<dyn Judge> {
    let (rules, queries) = Default::default();
    Box::new(Replay::new(Examiner { present: Program::of::<A>(), previous: None, rules, queries }))
}

impl Replay {
    pub(super) fn new(examiner: Examiner) -> Self {
        let start = examiner.start().unwrap_or_else(Mistake::raise);
        let (start, results) = super::incident::beginning(start);
        Self {
            moments: vec![(0, start.clone())],
            examiner,
            start,
            appended: BTreeMap::new(),
            results,
            links: Vec::new(),
            keys: BTreeMap::new(),
            lost: None,
            timers: Timers::default(),
            applied: 0,
            executions: Vec::new(),
            commands: Variants::default(),
            outputs: Variants::default(),
            has_failed: false,
            exchanges: None,
            is_mixed: false,
            is_ending: false,
            fired: 0,
            deliveries: Deliveries::default(),
            publications: Publications::default(),
        }
    }

    /// The states after the first `count` links.
    fn states(&self, count: usize) -> &States {
        count.checked_sub(1).map_or(&self.start, |last| &self.links[last].stepped.states)
    }

    /// The number of links up to the entry at `index`.
    fn links_until(&self, index: u64) -> usize {
        self.links.partition_point(|link| link.index <= index)
    }

    /// Cluster time at the last replayed entry.
    pub(super) fn now(&self) -> Timestamp {
        self.results.iter().flatten().next_back().map_or(Timestamp::ZERO, |result| result.stamp)
    }

    /// The next due command of the last state.
    pub(super) fn timer(&self) -> Option<(Timestamp, Value)> {
        self.states(self.links.len()).present.timer().ok().flatten()
    }

    /// The state before the last `age` commands.
    pub(super) fn recent_state(&self, age: usize) -> Shared {
        self.states(self.links.len().saturating_sub(age)).present.clone()
    }

    /// Any state of the run so far. A restore may have lost it.
    pub(super) fn past_state(&self, rng: &mut SeededRng) -> Shared {
        self.moments[rng.random_range(0..self.moments.len())].1.present.clone()
    }

    /// The coverage points for the variants of the commands and the outputs so far.
    pub(super) fn variant_points(&self) -> Vec<String> {
        [self.commands.points(COMMANDS), self.outputs.points(OUTPUTS)].concat()
    }

    /// The last state that a node has applied.
    pub(super) fn applied_state(&self) -> Shared {
        self.moments.last().map_or(&self.start, |(_, states)| states).present.clone()
    }

    /// Tries `query`, which a client is about to ask. The first [`QUERIES_MAX`] queries are tried
    /// on all past and future states, and later ones on the last state.
    pub(super) fn expect(&mut self, query: &Value) -> Judged {
        if self.has_failed || self.examiner.queries.contains(query) {
            return Ok(());
        }
        let first = if self.examiner.queries.len() < QUERIES_MAX { 0 } else { self.links.len() };
        self.examiner.queries.push(query.clone());
        for count in first..=self.links.len() {
            let checked = self.examiner.rules.check_answers(&self.states(count).present, query);
            checked.map_err(|mistake| self.fail(mistake, count, None))?;
        }
        self.examiner.queries.truncate(QUERIES_MAX);
        Ok(())
    }

    /// Whether all rules of the option `eventually` hold now.
    pub(super) fn is_settled(&self) -> bool {
        let (state, now) = (self.recent_state(0), self.now());
        self.examiner.rules.eventually.iter().all(|it| it.holds_at(&state, now).unwrap_or(false))
    }

    /// Looks for a late due command after some past states, which have more timers than the last.
    pub(super) fn forecast_past(&mut self) -> Judged {
        let (end, version) = (self.links.len(), self.recent_state(0).active_version());
        for count in (1..=end).rev().step_by(end.div_ceil(FORECASTS).max(1)) {
            // A forecast encodes its commands for the newest version.
            if self.states(count).present.active_version() == version {
                self.forecast(count, self.links[count - 1].event.proposal.clock, false)?;
            }
        }
        Ok(())
    }

    /// Checks that the rules of the option `eventually` hold now, or after further due commands.
    pub(super) fn forecast_last(&mut self) -> Judged {
        self.forecast(self.links.len(), self.now(), true)
    }

    fn forecast(&mut self, count: usize, now: Timestamp, must_hold: bool) -> Judged {
        if self.has_failed || self.examiner.rules.eventually.is_empty() {
            return Ok(());
        }
        let state = self.states(count).present.clone();
        let judged = Forecast::new(&self.examiner, state, now, must_hold).judge();
        judged.map_err(|it| self.tell((Finder::Forecast { must_hold }, it), count, Vec::new()))
    }

    /// The cluster continues from a backup that ends at `index`.
    pub(super) fn restore(&mut self, nanos: u64, index: u64) {
        self.lost = Some(self.links.split_off(self.links_until(index)));
        self.results.truncate(position(index) + 1);
        let keys = self.links.iter().enumerate();
        self.keys = keys.filter_map(|(place, link)| Some((link.owned_key()?, place))).collect();
        (self.appended, self.timers) = Default::default();
        self.applied = index + 1;
        let restored = self.states(self.links.len()).clone();
        if let Some(view) = self.examiner.present.events {
            let lost = view.position(&*self.applied_state());
            self.publications.has_lost |= lost != view.position(&*restored.present);
        }
        self.moments.push((nanos, restored));
    }

    fn note_entries(&mut self, nanos: u64, node: NodeId, entries: &[LogEntry]) {
        for entry in entries.iter().filter(|it| position(it.log_id.index) >= self.results.len()) {
            self.appended.insert((entry.log_id.index, node), entry.clone());
            if matches!(&entry.payload, EntryPayload::Normal(it) if it.0.key.is_none()) {
                self.timers.appended(nanos, node, entry.log_id);
            }
        }
    }

    /// Replays the log of `node` up to `last`.
    fn commit(&mut self, node: NodeId, last: u64) -> Judged {
        for index in self.results.len() as u64..=last {
            let Some(entry) = self.appended.remove(&(index, node)) else { break };
            self.replay(&entry)?;
        }
        Ok(())
    }

    fn replay(&mut self, entry: &LogEntry) -> Judged {
        let result = match &entry.payload {
            EntryPayload::Normal(proposal) => {
                let clock = Some(proposal.0.clock.micros()).filter(|it| *it <= CLOCK_MAX_MICROS);
                let stamp = Timestamp::from_micros(clock.unwrap_or(0).max(self.now().micros() + 1));
                Some(Applied { stamp, outcome: self.outcome(entry.log_id, stamp, &proposal.0)? })
            }
            _ => None,
        };
        self.results.push(result);
        self.appended = self.appended.split_off(&(entry.log_id.index + 1, 0));
        Ok(())
    }

    fn outcome(&mut self, id: EntryId, stamp: Timestamp, proposal: &Proposal) -> Judged<Outcome> {
        if proposal.command.is_none() {
            return Ok(Outcome::Ticked);
        }
        let key = proposal.key.as_ref().map(|key| key.key().to_owned());
        let command = self.start.present.command(proposal).ok().flatten();
        if let Some(outcome) = self.recall(proposal, stamp, command.as_ref()) {
            return Ok(outcome);
        }
        let proposal = Proposal { clock: stamp, key: None, command: proposal.command.clone() };
        let is_result = command.as_ref().is_some_and(|it| self.deliveries.is_result(it));
        let is_of_client = key.is_some() || is_result || self.exchanges.is_none();
        let count = self.links.len();
        let mut event = Event { proposal, key, is_of_client, is_upgrade: false, is_lost: false };
        let before = self.states(count);
        let is_examined = count.is_multiple_of(1 + before.present.bytes().len() / EXAMINED_BYTES);
        let stepped = self.examiner.step(before, &event.proposal, usize::from(is_examined));
        let stepped = stepped.map_err(|mistake| self.fail(mistake, count, Some(event.clone())))?;
        match &stepped.command {
            Some(command) if !is_of_client => self.check_due(id, stamp, command)?,
            Some(_) if event.key.is_some() && stepped.output.is_some() => {
                self.check_caller(id, &event)?;
            }
            _ => {}
        }
        self.note_outputs(&stepped.states.present)
            .map_err(|it| self.fail(it, count, Some(event.clone())))?;
        event.is_upgrade =
            stepped.states.present.active_version() != self.states(count).present.active_version();
        if let Some(lost) = self.lost.take() {
            self.check_restore(lost, &event, &stepped.states.present)?;
        }
        if let (Some(command), Some(output)) = (&stepped.command, &stepped.output) {
            (self.examiner.present.note_command)(&self.commands, command);
            (self.examiner.present.note_output)(&self.outputs, output);
        }
        let outcome = stepped.outcome.clone();
        let link = Link { index: id.index, event, stepped };
        self.keys.extend(link.owned_key().map(|key| (key, count)));
        self.links.push(link);
        Ok(outcome)
    }

    /// The outcome that the idempotency table has for `command`. A caller finds its own keys. It
    /// also finds the same command from the time before callers.
    fn recall(
        &self,
        proposal: &Proposal,
        stamp: Timestamp,
        command: Option<&Value>,
    ) -> Option<Outcome> {
        let key = proposal.key.as_ref()?.key();
        let first = |caller| {
            let first = &self.links[*self.keys.get(&(caller, key.to_owned()))?];
            let age = stamp.saturating_since(first.event.proposal.clock);
            Some(&first.stepped).filter(|_| age <= IDEMPOTENCY_RETENTION)
        };
        let is_same = |first: &&Stepped| first.command.as_ref() == command;
        let first = first(caller_of(proposal)).or_else(|| first(None).filter(is_same))?;
        Some(if is_same(&first) { first.outcome.clone() } else { Outcome::KeyReused })
    }

    /// Checks that a client's command does not count as the service's own.
    fn check_caller(&self, id: EntryId, event: &Event) -> Judged {
        let active = self.recent_state(0).active_version().machine;
        let is_needed = self.examiner.present.caller_since.is_some_and(|since| since <= active);
        if is_needed && event.proposal.caller().is_none() {
            let command = story::named(&self.start.present, &event.proposal, event.key.as_deref());
            let (index, command) = (id.index, command.unwrap_or_default());
            return Err(format!(
                "callers: entry {index} applies {command}, but without its caller"
            ));
        }
        Ok(())
    }

    /// Notes the effects and the events that the next state, `after`, has gained.
    fn note_outputs(&mut self, after: &Shared) -> Checked {
        let (before, program) = (self.recent_state(0), self.examiner.present);
        if let Some(view) = program.effects {
            let newest = view.pending(&*before).pop();
            for id in view.pending(&**after).into_iter().filter(|id| Some(*id) > newest) {
                self.deliveries.add(id, view.effect(&**after, id).unwrap_or_default());
            }
        }
        if let Some(view) = program.events {
            let last = view.position(&*before);
            let new = view.after(&**after, last.number(), program.subscriber())?;
            self.publications.add(last, new, view.dropped(&**after));
        }
        Ok(())
    }

    /// Checks the state `after` the first entry of a restored cluster.
    fn check_restore(&mut self, lost: Vec<Link>, restore: &Event, after: &Shared) -> Judged {
        let count = self.links.len();
        let newest = lost.last().map_or(self.states(count), |link| &link.stepped.states);
        self.examiner.rules.check_restore(&newest.present, after).map_err(|mistake| {
            let lost = lost.into_iter().map(|link| Event { is_lost: true, ..link.event });
            self.tell((Finder::Restore, mistake), count, lost.chain([restore.clone()]).collect())
        })
    }

    /// Checks a command without a key. Every command of a client has one.
    fn check_due(&self, id: EntryId, stamp: Timestamp, command: &Value) -> Judged {
        let counts = self.links_until(self.timers.oldest_state(id))..=self.links.len();
        if counts.rev().any(|it| self.states(it).is_due(command, stamp, &self.examiner.present)) {
            return Ok(());
        }
        Err(format!(
            "timers: entry {} contains {}, which no client has sent, and which is not due at {stamp}",
            id.index,
            brief(command)
        ))
    }

    /// Describes `mistake`, which shows at the step after `count` links and `last`.
    fn fail(&mut self, mistake: Mistake, count: usize, last: Option<Event>) -> String {
        self.tell((Finder::Step, mistake), count, last.into_iter().collect())
    }

    /// Describes a mistake that shows after `count` links and `last`. Ends the run if a node would
    /// otherwise panic, with a message that says less.
    fn tell(&mut self, found: (Finder, Mistake), count: usize, last: Vec<Event>) -> String {
        self.has_failed = true;
        let events = self.links[..count].iter().map(|link| link.event.clone()).chain(last);
        let (events, is_fatal) = (events.collect::<Vec<_>>(), found.1.cause.is_fatal());
        // The last checks send their own commands. With the same signature, a schedule could
        // shrink to no command at all.
        let phase = if self.is_ending { "at the end of the run, " } else { "" };
        let story = story::tell(&self.examiner, &self.start, &events, found);
        assert!(!is_fatal, "{phase}{story}");
        format!("{phase}{story}")
    }

    /// Compares the first node that applies an entry with the replay. Another checker compares the
    /// nodes with each other.
    fn compare(&mut self, entry: &LogEntry, reply: &Reply, state: &dyn Inspect) -> Judged {
        let index = entry.log_id.index;
        if position(index) == self.results.len() {
            self.replay(entry)?;
        }
        let own = &self.states(self.links_until(index)).present;
        let result = self.results.get(position(index));
        if result == Some(&reply.0) && !own.differs_from(state) {
            return Ok(());
        }
        let command = match &entry.payload {
            EntryPayload::Normal(it) => {
                story::named(own, &it.0, it.0.key.as_ref().map(IdempotencyKey::key))
            }
            _ => None,
        };
        let states = own.same_type(state).filter(|_| own.differs_from(state));
        let states = states.map(|it| difference::of_states(["node", "replay"], [it, &**own]));
        Err(format!(
            "replay: at entry {index}{}, a node differs from the replay of the log\n  \
             node:   {}\n  replay: {}{}",
            command.map(|it| format!(", {it}")).unwrap_or_default(),
            self.show_result(reply.0.as_ref()),
            self.show_result(result.and_then(Option::as_ref)),
            states.map(|it| format!("\n{it}").replace('\n', "\n  ")).unwrap_or_default()
        ))
    }

    fn show_result(&self, applied: Option<&Applied>) -> String {
        let time = applied.map(|it| format!(" at {}", it.stamp)).unwrap_or_default();
        format!("{}{time}", (self.examiner.present.show_result)(applied))
    }

    fn note_applied(&mut self, nanos: u64, node: NodeId, id: EntryId) {
        let is_first = id.index >= self.applied;
        self.applied = self.applied.max(id.index + 1);
        let Ok(place) = self.links.binary_search_by_key(&id.index, |it| it.index) else { return };
        let Link { stepped, event, .. } = &self.links[place];
        if !event.is_of_client && stepped.command.is_some() {
            self.timers.applied(nanos, node, id);
            self.fired += u64::from(is_first);
        }
        if !is_first {
            return;
        }
        self.moments.push((nanos, stepped.states.clone()));
        if let (Some(key), Some(command), Some(output)) =
            (event.key.clone(), stepped.command.clone(), stepped.output.clone())
        {
            let caller = caller_of(&event.proposal);
            self.executions.push(Execution { at: nanos, key, caller, command, output });
        }
    }

    /// Examines the last commands again, because a single experiment can miss a random order.
    fn suspect(&self) -> Option<(Mistake, usize)> {
        let end = self.links.len();
        (end.saturating_sub(SUSPECTS_MAX)..end).find_map(|count| {
            let proposal = &self.links[count].event.proposal;
            let stepped = self.examiner.step(self.states(count), proposal, ROUNDS_THOROUGH);
            Some((stepped.err()?, count + 1))
        })
    }
}

fn position(index: u64) -> usize {
    usize::try_from(index).expect("the log of a run fits into memory")
}

impl Timeline for Replay {
    fn at(&self, nanos: u64) -> usize {
        self.moments.partition_point(|(since, _)| *since <= nanos) - 1
    }

    fn answers(&self, moment: usize, caller: &str, query: &Value) -> Vec<Value> {
        let States { present, previous } = &self.moments[moment].1;
        let read = self.examiner.present.read_answer;
        let old = previous.iter().filter_map(|state| read(&state.answer(caller, query).ok()?).ok());
        present.answer(caller, query).into_iter().chain(old).collect()
    }
}

impl Judge for Replay {
    fn observe(&mut self, nanos: u64, node: NodeId, step: Step<'_>) -> Judged {
        match step {
            Step::Recovered(found) => self.note_entries(nanos, node, &found.entries),
            Step::Appended(entries) => self.note_entries(nanos, node, entries),
            Step::Committed(id) => self.commit(node, id.index)?,
            Step::Applied(entry, reply, state) => {
                if entry.log_id.index >= self.applied {
                    self.compare(entry, reply, state)?;
                }
                self.note_applied(nanos, node, entry.log_id);
            }
            _ => {}
        }
        Ok(())
    }

    fn show_reply(&self, index: u64, reply: &Reply) -> String {
        let own = self.results.get(position(index)).and_then(Option::as_ref);
        let (theirs, own) = (self.show_result(reply.0.as_ref()), self.show_result(own));
        format!("{theirs}, where the replay of the log has {own}")
    }

    fn cause(&mut self) -> Option<String> {
        if self.has_failed {
            return None;
        }
        let (mistake, count) = self.suspect()?;
        Some(self.fail(mistake, count, None))
    }

    fn finish(&self, since_restore: &[Exchange], _facts: &Facts) -> Result<usize, Violation> {
        let Some(all) = self.exchanges.as_ref().map(Exchanges::all) else { return Ok(0) };
        let previous = self.examiner.previous.as_ref().filter(|_| self.is_mixed);
        let judged = answers::calls(&all, &self.examiner.present, previous)
            .and_then(|calls| answers::check(&calls, &self.executions, self));
        judged.map_err(|mut violation| {
            let first = all.len().saturating_sub(since_restore.len());
            let numbers = violation.exchanges.iter().filter_map(|it| it.checked_sub(first));
            violation.exchanges = numbers.collect();
            violation
        })
    }
}

impl std::fmt::Debug for Replay {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Replay({} entries)", self.results.len())
    }
}

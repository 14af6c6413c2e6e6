//! Runs the [model](yakt_sim_model) beside the committed log, and compares the service with it.
//!
//! During a run, the model applies each entry when the first node does. The output, the records and
//! the state must be the same. At the end, each answer becomes a [`Claim`]: "this is true in one of
//! the states from the request to its answer". A second pass over the log tests all claims.
//!
//! | module | claims |
//! |---|---|
//! | `reads` | lists, descriptions, snapshots and diffs |
//! | `writes`, `intent` | a write became the command that it asks for, and got that answer |
//! | `retries` | every attempt with an idempotency key gets the answer of the first command |
//! | `watches` | a stream has exactly the records that its filter selects |
//! | `jobs` | the answers about jobs and cordons |
//! | `kafka` | the fields and kinds that only Kafka mode shows |
//! | `safety` | stops of brokers, the minimum ISR, guard rails, and accepted risks |
//! | `switches` | the commands and answers beside Kafka's own controllers |
//! | `history` | the entry of each command, and the pages of the history |
//! | `beliefs` | the statements of the library's client |

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use hyper::Method;
use serde_json::{Value, json};
use yakt_base::machine::{Outcome, Version};
use yakt_cluster::raft::{LogEntry, Payload, Reply};
use yakt_controller::kafka::inspect::{self, Proposed};
use yakt_controller::kafka::protocol::records::LogRecord;
use yakt_metadata::{
    Audience, Batch, Command, HistoryEntry, Phase, RecordOffset, SnapshotKind, State,
};

pub(crate) use self::beliefs::Belief;
pub(crate) use self::intent::is_meant;
pub(crate) use self::writes::{asks_for, placement_by_proposer};
use yakt_sim_engine::check::facts::Facts;
use yakt_sim_engine::check::linear::brief;
use yakt_sim_engine::check::operators::SLACK_NANOS;
use yakt_sim_engine::record::exchanges::{Effect, Exchange};
use yakt_sim_engine::record::{Blame, probes};
use yakt_sim_model::kafka::inherit::Inheritance;
use yakt_sim_model::kafka::records::same_records;
use yakt_sim_model::{Answer, Input, Members, Model, Placed, placed};

use crate::Metadata;

mod beliefs;
mod history;
mod intent;
mod jobs;
mod kafka;
mod reads;
mod retries;
mod safety;
mod switches;
#[cfg(test)]
mod tests;
mod watches;
mod writes;

/// Whole states are compared after one entry for each object, but after at least this many entries.
const COMPARISON_INTERVAL_MIN: usize = 16;

type Checked = Result<(), String>;

/// The model, and the log that it has applied.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    model: Model,
    /// The entries that have a proposal. *State n* is the state after the first n of them.
    log: Vec<Logged>,
    /// The number of entries of `log` that came from a backup. They were judged at its restore,
    /// together with their requests.
    inherited: usize,
    /// The index of the last entry that the model has seen.
    index: Option<u64>,
    /// The length of `log` at the last comparison of whole states.
    compared: usize,
    /// Whether the cluster continued from a state that no observed log explains, such as a
    /// directory from before the run.
    is_blind: bool,
    /// Whether the state is that of an import, which has not resumed yet.
    is_imported: bool,
    /// The broker, the start and the end of each heartbeat in Kafka's protocol.
    pub(crate) heartbeats: Vec<(i32, u64, Option<u64>)>,
}

/// A committed command, and its results in the model.
#[derive(Debug)]
pub(crate) struct Logged {
    pub(crate) index: u64,
    /// The virtual time at which the first node applied it.
    nanos: u64,
    pub(crate) term: u64,
    version: Version,
    stamp: u64,
    pub(crate) command: Input,
    pub(crate) placed: Placed,
    members: Members,
    pub(crate) answer: Answer,
    /// The offset of the first record.
    offset: u64,
    records: Vec<Value>,
    /// The records for Kafka's brokers. After the comparison, they have the order of the nodes.
    pub(crate) fetched: Vec<LogRecord>,
    /// Its entry in the history of the first node that applied it.
    pub(crate) entry: Option<HistoryEntry>,
    /// How the audit log names the partitions that it has left recovering, and their leaders.
    recovering: BTreeSet<String>,
    pub(crate) inheritance: Option<Inheritance>,
    /// The records of all objects, if the nodes lead after an inheritance.
    baseline: Vec<Value>,
    is_passive: bool,
}

impl Logged {
    fn repeat(&self, model: &mut Model) {
        model.version = self.version.machine;
        drop(match &self.inheritance {
            Some(it) => model.inherit(&self.command, it),
            None => model.apply(&self.command, &self.placed),
        });
        model.members.clone_from(&self.members);
    }
}

/// A statement that must be true in at least one of `states`.
struct Claim<'a> {
    states: RangeInclusive<usize>,
    test: Box<dyn Fn(&mut Model) -> Checked + 'a>,
}

impl<'a> Claim<'a> {
    fn new(states: RangeInclusive<usize>, test: impl Fn(&mut Model) -> Checked + 'a) -> Self {
        Self { states, test: Box::new(test) }
    }
}

impl Oracle {
    /// A node applied `entry`, answered `reply`, and is now in `state`.
    pub(crate) fn applied(
        &mut self,
        nanos: u64,
        entry: &LogEntry,
        reply: &Reply,
        state: &Metadata,
    ) -> Checked {
        let index = entry.log_id.index;
        if self.is_blind || self.index >= Some(index) {
            return Ok(());
        }
        self.is_blind = index != self.index.replace(index).map_or(0, |last| last + 1);
        let (Payload::Normal(proposal), Some(applied), false) =
            (&entry.payload, &reply.0, self.is_blind)
        else {
            return Ok(());
        };
        let content = Proposed::of(&proposal.0).map_err(|error| error.to_string())?;
        let command = Input { clock: proposal.0.clock, key: proposal.0.key.clone(), content };
        let output = match applied.output::<State>().map_err(|error| error.to_string())? {
            Some(Ok(reply)) => {
                let (now, version) = (applied.stamp.micros(), state.active_version().machine);
                Ok(command.record_in(&reply, now, version).map_err(|it| format!("model: {it}"))?)
            }
            Some(Err(rejection)) => Err(rejection.code.as_str()),
            None if applied.outcome == Outcome::KeyReused => Err("idempotency_key_reused"),
            None => Ok(None),
        };
        self.note(nanos, entry.log_id.leader_id.term, command, &output, state);
        self.compare(&output, state).map_err(|what| {
            let change = self.log.last().map(|last| &last.command.content);
            format!("model: {what}\nat index {index}: {}", brief(format!("{change:?}")))
        })
    }

    /// The last command, and the model after it.
    pub(crate) fn newest(&mut self) -> Option<(&Logged, &mut Model)> {
        self.log.last().zip(Some(&mut self.model))
    }

    /// A copy of the model after the last command.
    pub(crate) fn model(&mut self) -> Model {
        self.model.copy()
    }

    /// Returns to the entry at `index`, because the nodes start from a backup that ends there.
    pub(crate) fn restored(&mut self, index: u64) {
        self.log.retain(|logged| logged.index <= index);
        self.inherited = self.log.len();
        (self.model, self.index, self.compared) = (Model::default(), Some(index), 0);
        self.log.iter().for_each(|logged| logged.repeat(&mut self.model));
    }

    /// Applies `command` to the model. `state` is the nodes' state after it.
    fn note(&mut self, nanos: u64, term: u64, command: Input, output: &Answer, state: &Metadata) {
        let (version, index) = (state.active_version(), self.index.unwrap_or_default());
        let placed = placed(&command, state);
        if self.log.last().is_some_and(|last| last.version != version) {
            probes::reach_event(match state.phase() {
                Phase::Shadow => "a shadow activates a version",
                Phase::Leading if self.inherited > 0 => "a restored cluster activates a version",
                Phase::Leading if self.model.has_inherited() => "a version follows a takeover",
                Phase::Leading => "a leading cluster activates a version",
                _ => "a version is activated during a switch",
            });
        }
        self.model.version = version.machine;
        let inheritance = self.inheritance(&command, output, state);
        let answer = match &inheritance {
            Some(it) => self.model.inherit(&command, it),
            None => self.model.apply(&command, &placed),
        };
        self.model.load_members(state);
        let is_passive = self.model.is_passive();
        let objects = (inheritance.is_some() && !is_passive).then(|| self.model.image(false));
        for event in self.model.promises.iter_mut().flat_map(|it| it.events.drain(..)) {
            probes::reach_event(event);
        }
        let (stamp, records) = (self.model.now, std::mem::take(&mut self.model.batch));
        let (offset, fetched) =
            (self.model.records - records.len() as u64, std::mem::take(&mut self.model.fetched));
        let logged = Logged {
            index,
            nanos,
            term,
            version,
            stamp,
            command,
            placed,
            members: self.model.members.clone(),
            answer,
            offset,
            recovering: history::recovering_in(&records, &self.model),
            records,
            fetched,
            entry: history::entry_in(state, stamp),
            inheritance,
            baseline: flatten(&objects.unwrap_or_default()),
            is_passive,
        };
        self.log.push(logged);
    }

    /// Compares the nodes' `output` and `state` with the model after its last command.
    fn compare(&mut self, output: &Answer, state: &Metadata) -> Checked {
        let (Some((last, earlier)), model) = (self.log.split_last_mut(), &self.model) else {
            return Ok(());
        };
        if last.inheritance.is_some() {
            let is_takeover = output.is_ok() && switches::is_takeover(&last.command.content);
            return if is_takeover { model.check_inherited_isrs() } else { Ok(()) };
        }
        // An election answers with its first record, and the model does not know their order.
        if let (Some(Command::ElectLeaders(_)), Ok(Some(record))) =
            (last.command.content.command(), output)
            && last.records.contains(record)
        {
            last.answer.clone_from(output);
        }
        // Its retry repeats that record.
        if let (Some(Command::ElectLeaders(_)), Ok(Some(record))) =
            (last.command.content.command(), &last.answer)
            && last.records.is_empty()
            && let Some(first) =
                earlier.iter().rfind(|it| it.key() == last.key() && it.records.contains(record))
        {
            last.answer.clone_from(&first.answer);
        }
        let is_unread = matches!(
            (&last.command.content, &last.answer, output),
            (Proposed::Plain(_) | Proposed::Trusted(_), Ok(None), Ok(_))
        );
        if *output != last.answer && !is_unread {
            return same("the output", &json!(output), &json!(last.answer));
        }
        if let Some(rule) = &model.misplaced {
            return Err(format!("placement: {rule}"));
        }
        if let Some(promise) = &model.broken_promise {
            return Err(format!("jobs: {promise}"));
        }
        if model.kafka.is_some() && !model.is_passive() {
            let fetched = inspect::records(state, last.offset)
                .ok_or("the records for brokers are missing")?;
            same_records(&fetched, &last.fetched)?;
            last.fetched = fetched;
        }
        let offset = RecordOffset::try_from(last.offset).map_err(|error| error.to_string())?;
        let batches = state.batches_from(offset);
        let is_kept = batches.is_some();
        if let Some(batches) = batches {
            let records = batches.flat_map(Batch::into_records).map(|record| json!(record));
            same_items("the records", &records.collect::<Vec<_>>(), &last.records)?;
        }
        let ends = json!([state.last_stamp().micros(), state.next_offset()]);
        same("the stamp and the next offset", &ends, &json!([model.now, model.records]))?;
        let first = earlier.iter().rposition(|it| it.inheritance.is_some()).unwrap_or(0);
        history::check_entry(last, &earlier[first..])?;
        history::check_search(last, model, state)?;
        let interval = model.object_count().max(COMPARISON_INTERVAL_MIN);
        if !is_kept || self.log.len() >= self.compared + interval {
            self.compared = self.log.len();
            let image = json!(state.image(SnapshotKind::Complete, Audience::Broker));
            same("the state", &image, &model.image(true))?;
            if model.kafka.is_some() && !model.is_passive() {
                model.check_snapshot(&inspect::snapshot(state))?;
            }
        }
        Ok(())
    }

    /// Judges all `exchanges` of a run, and the `beliefs` of clients at their virtual times.
    pub(crate) fn check(
        &self,
        exchanges: &[Exchange],
        beliefs: &[(u64, Belief)],
        facts: &Facts,
    ) -> Result<(), Blame> {
        if self.is_blind || self.log.is_empty() {
            return Ok(());
        }
        self.check_retries(exchanges).map_err(|(number, what)| blame(exchanges, number, &what))?;
        let (mut claims, first_attempts) = (Vec::new(), self.first_attempts(exchanges));
        for (number, exchange) in exchanges.iter().enumerate() {
            let begun = retries::key_of(exchange).map_or(exchange.begun, |key| first_attempts[key]);
            let found = self
                .claims(exchange, begun, facts)
                .map_err(|what| blame(exchanges, number, &what))?;
            let roll_call = self.claim_of_roll_call(exchange, exchanges);
            claims.extend(found.into_iter().chain(roll_call).map(|claim| (number, claim)));
        }
        self.check_keys(exchanges).map_err(|(number, what)| blame(exchanges, number, &what))?;
        let beliefs = beliefs.iter().map(|(nanos, belief)| self.claim_of_belief(*nanos, belief));
        claims.extend((exchanges.len()..).zip(beliefs));
        self.test(claims).map_err(|(number, what)| blame(exchanges, number, &what))
    }

    /// The claims of one answer. `begun` is the start of the request's first attempt.
    fn claims<'a>(
        &'a self,
        exchange: &'a Exchange,
        begun: u64,
        facts: &Facts,
    ) -> Result<Vec<Claim<'a>>, String> {
        let Effect::Decided(answer) = exchange.effect() else {
            return Ok(Vec::new());
        };
        // Such a request has its own expected answer.
        if exchange.request.refusal.is_some() {
            return Ok(Vec::new());
        }
        let states = self.states(begun, exchange.ended.unwrap_or(u64::MAX));
        if self.is_left_to_switch(exchange, answer, &states) {
            Ok(Vec::new())
        } else if exchange.path().starts_with("/watch/") {
            self.claims_of_watch(exchange, answer)
        } else if exchange.path() == "/get_jobs" {
            Ok(vec![Claim::new(states, |model| jobs::check_list(model, exchange, &answer.body))])
        } else if exchange.path() == "/describe_healing" {
            Ok(vec![Claim::new(states, |model| jobs::check_healing(model, &answer.body))])
        } else if jobs::is_write(exchange) {
            Ok(self.claim_of_job(exchange, answer, states)?.into_iter().collect())
        } else if exchange.path() == "/get_history" {
            Ok(vec![self.claim_of_history(exchange, answer, states)])
        } else if exchange.request.method == Method::GET {
            Ok(self.claim_of_read(exchange, answer, states)?.into_iter().collect())
        } else if let Some(asked) = safety::precaution_in(exchange) {
            Ok(self.claim_of_precaution(exchange, asked, answer, states)?.into_iter().collect())
        } else if exchange.path() == "/broker_heartbeat" {
            Ok(vec![self.claim_of_heartbeat(exchange, answer, states, facts)])
        } else {
            Ok(self.claim_of_write(exchange, answer, states)?.into_iter().collect())
        }
    }

    /// The states that were the latest one at some time from `from` to `until`.
    fn states(&self, from: u64, until: u64) -> RangeInclusive<usize> {
        let at = |nanos: u64| self.log.partition_point(|logged| logged.nanos < nanos);
        at(from.saturating_sub(SLACK_NANOS))..=at(until.saturating_add(SLACK_NANOS))
    }

    /// The state whose cluster time is `stamp`.
    fn state_at(&self, stamp: u64) -> Option<usize> {
        let found = self.log.binary_search_by_key(&stamp, |logged| logged.stamp);
        found.map(|at| at + 1).ok().or((stamp == 0).then_some(0))
    }

    /// Applies the log to a new model, and tests each claim in its states until it holds.
    fn test(&self, mut waiting: Vec<(usize, Claim<'_>)>) -> Result<(), Blame> {
        waiting.sort_by_key(|(number, claim)| (*claim.states.start(), *number));
        let (mut waiting, mut open) = (waiting.into_iter().peekable(), Vec::new());
        let mut model = Model::default();
        for state in 0..=self.log.len() {
            while let Some(next) = waiting.next_if(|(_, claim)| *claim.states.start() <= state) {
                open.push(next);
            }
            for (number, claim) in std::mem::take(&mut open) {
                match (claim.test)(&mut model) {
                    Ok(()) => {}
                    Err(what) if *claim.states.end() <= state => return Err((number, what)),
                    Err(_) => open.push((number, claim)),
                }
            }
            if let Some(next) = self.log.get(state) {
                next.repeat(&mut model);
            }
        }
        Ok(())
    }
}

/// Adds the request to a message. A number after the last exchange stands for a belief.
fn blame(exchanges: &[Exchange], number: usize, what: &str) -> Blame {
    let Some(Exchange { request, begun, .. }) = exchanges.get(number) else {
        return (number, what.to_owned());
    };
    let body = brief(request.body.clone().unwrap_or_default());
    (number, format!("{what}\nrequest at {begun} ns: {} {} {body}", request.method, request.path))
}

/// The value of a parameter in the query of `exchange`.
fn parameter<'a>(exchange: &'a Exchange, name: &str) -> Option<&'a str> {
    let pairs = exchange.request.path.split_once('?')?.1.split('&');
    pairs.filter_map(|pair| pair.split_once('=')).find(|pair| pair.0 == name).map(|pair| pair.1)
}

/// The items of a JSON array. Other values have none.
fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// The items of all lists in a JSON object.
fn flatten(lists: &Value) -> Vec<Value> {
    lists
        .as_object()
        .into_iter()
        .flat_map(|lists| lists.values())
        .flat_map(items)
        .cloned()
        .collect()
}

/// Compares two values. The error names the innermost part that differs.
fn same(what: &str, found: &Value, expected: &Value) -> Checked {
    match (found, expected) {
        _ if found == expected => return Ok(()),
        (Value::Object(one), Value::Object(other)) if one.keys().eq(other.keys()) => {
            for (name, value) in one {
                same(&format!("{what}.{name}"), value, &other[name])?;
            }
        }
        (Value::Array(one), Value::Array(other))
            if one.len() == other.len() && one.iter().all(Value::is_object) =>
        {
            for (place, (one, other)) in one.iter().zip(other).enumerate() {
                same(&format!("{what}[{place}]"), one, other)?;
            }
        }
        _ => {}
    }
    Err(format!("{what} is {}, and must be {}", brief(found), brief(expected)))
}

/// Compares two lists whose order has no meaning.
fn same_items(what: &str, found: &[Value], expected: &[Value]) -> Checked {
    if found == expected {
        return Ok(());
    }
    let mut surplus: BTreeMap<String, i64> = BTreeMap::new();
    for (list, step) in [(found, 1), (expected, -1)] {
        for item in list {
            *surplus.entry(item.to_string()).or_default() += step;
        }
    }
    let first = |sign: i64| surplus.iter().find(|it| it.1.signum() == sign).map(|it| it.0.as_str());
    match (first(1), first(-1)) {
        (None, None) => Ok(()),
        (extra, missing) => {
            let (extra, missing) = (extra.unwrap_or("nothing"), missing.unwrap_or("nothing"));
            Err(format!("{what} differ\nsurplus: {extra}\nmissing: {missing}"))
        }
    }
}

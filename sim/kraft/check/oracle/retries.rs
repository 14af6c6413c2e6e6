//! The answers to requests with an idempotency key.
//!
//! The first command with a key begins a *use* of that key, which lasts ten minutes of cluster time.
//! Every answer belongs to a use. One request owns the use: all its attempts get the output of that
//! first command, with equal statuses and bodies. Every other request gets `idempotency_key_reused`.
//! The present state plays no part, so these rules also hold after the object is gone.
//!
//! The only exceptions are [ignored keys](key_of), [malformed requests](precedes_the_log), refused
//! callers, and answers that decide nothing, such as 503. `docs/api.md` states each of them.

use std::collections::BTreeMap;

use hyper::{Method, StatusCode};
use serde_json::Value;
use yakt_metadata::RejectionCode;
use yakt_sim_engine::check::linear::brief;
use yakt_sim_engine::check::operators::SLACK_NANOS;
use yakt_sim_engine::record::Blame;
use yakt_sim_engine::record::exchanges::{Effect, Exchange};
use yakt_sim_engine::record::request::Answer;

use super::{Checked, Logged, Oracle, intent, jobs};

/// The length of a use, in microseconds of cluster time.
const RETENTION_MICROS: u64 = 600_000_000;

const REUSED: &str = "idempotency_key_reused";

/// The time in which the cluster remembers one output for a key.
struct Use<'a> {
    /// The place of `first` in the log.
    place: usize,
    first: &'a Logged,
    /// The first answer of each request.
    answers: Vec<(&'a Exchange, &'a Answer)>,
}

/// The key of `exchange`, unless the nodes ignore it.
pub(super) fn key_of(exchange: &Exchange) -> Option<&str> {
    let is_ignored = exchange.request.method == Method::GET
        || exchange.only_validates()
        || exchange.path() == "/broker_heartbeat"
        || exchange.path().starts_with("/cluster/")
        || super::switches::is_step(exchange);
    exchange.request.key.as_deref().filter(|_| !is_ignored)
}

/// Whether a node gives this refusal by itself, for the form of the request.
fn precedes_the_log(exchange: &Exchange, answer: &Answer) -> bool {
    let code = &answer.body["code"];
    let is_decision = code == REUSED || RejectionCode::ALL.iter().any(|it| code == it.as_str());
    // An illegal name counts as an unknown topic or broker.
    let is_illegal = exchange.path() == "/alter_configs" && intent::of(exchange).is_none();
    !answer.status.is_success() && (!is_decision || is_illegal)
}

/// The parts of a request to which its key is bound. A route without a body also takes `{}`.
fn content(exchange: &Exchange) -> (&str, Option<&Value>) {
    let has_fields = |body: &&Value| body.as_object().is_some_and(|fields| !fields.is_empty());
    (exchange.path(), exchange.request.body.as_ref().filter(has_fields))
}

fn shown(answer: &Answer) -> String {
    format!("{} {}", answer.status.as_u16(), brief(&answer.body))
}

impl Logged {
    pub(super) fn key(&self) -> Option<&str> {
        self.command.key.as_ref().map(yakt_base::machine::IdempotencyKey::key)
    }
}

impl Use<'_> {
    fn lasts_until(&self, logged: &Logged) -> bool {
        logged.stamp <= self.first.stamp + RETENTION_MICROS
    }

    fn answer_to(&self, exchange: &Exchange) -> Option<&Answer> {
        self.answers.iter().find(|it| content(it.0) == content(exchange)).map(|it| it.1)
    }

    /// Checks `answer` to one of the `attempts` with this key.
    fn check(
        &self,
        exchange: &Exchange,
        answer: &Answer,
        attempts: &[(usize, &Exchange)],
    ) -> Checked {
        match self.answer_to(exchange) {
            Some(known) if known == answer => return Ok(()),
            // A retry shows the same job as it is now.
            Some(known)
                if jobs::is_write(exchange)
                    && known.body.get("id").is_some_and(|id| *id == answer.body["id"]) =>
            {
                return Ok(());
            }
            Some(known) => return Err(format!("another attempt got {}", shown(known))),
            None if precedes_the_log(exchange, answer) => return Ok(()),
            None => {}
        }
        if answer.body["code"] == REUSED {
            // After a restore, the requests before it are unknown.
            let has_rival = attempts.iter().any(|it| content(it.1) != content(exchange))
                || attempts.iter().all(|it| it.1.begun > self.first.nanos + SLACK_NANOS);
            return has_rival.then_some(()).ok_or_else(|| "no other request has this key".into());
        }
        let mut decided = self.answers.iter().filter(|it| !precedes_the_log(it.0, it.1));
        if let Some((owner, _)) = decided.find(|it| it.1.body["code"] != REUSED) {
            return Err(format!("the key belongs to another request for {}", owner.path()));
        }
        let is_right = match &self.first.answer {
            // The node's placement may be outdated. Then a second command decides, and `writes`
            // compares the answer with that one.
            Err("invalid_assignment") => true,
            // The model has no output for the commands of Kafka mode.
            Ok(None) => answer.status.is_success(),
            _ => self.first.has_answer(answer),
        };
        let Logged { index, answer: output, .. } = self.first;
        let wrong = || format!("entry {index} has the output {}", brief(serde_json::json!(output)));
        is_right.then_some(()).ok_or_else(wrong)
    }
}

impl Oracle {
    /// Judges every answer to a request with a key.
    pub(super) fn check_retries(&self, exchanges: &[Exchange]) -> Result<(), Blame> {
        let mut keys: BTreeMap<&str, (Vec<_>, Vec<Use<'_>>)> = BTreeMap::new();
        for (number, exchange) in exchanges.iter().enumerate() {
            if let Some(key) = key_of(exchange) {
                keys.entry(key).or_default().0.push((number, exchange));
            }
        }
        for (place, first) in self.log.iter().enumerate() {
            if let Some((_, uses)) = first.key().and_then(|key| keys.get_mut(key))
                && uses.last().is_none_or(|last| !last.lasts_until(first))
            {
                uses.push(Use { place, first, answers: Vec::new() });
            }
        }
        for (key, (attempts, mut uses)) in keys {
            for &(number, exchange) in &attempts {
                let Some(Ok(answer)) = &exchange.answer else { continue };
                self.check_attempt(exchange, answer, &attempts, &mut uses).map_err(|what| {
                    (number, format!("retries: the key {key} got {}, but {what}", shown(answer)))
                })?;
            }
        }
        Ok(())
    }

    fn check_attempt<'a>(
        &self,
        exchange: &'a Exchange,
        answer: &'a Answer,
        attempts: &[(usize, &Exchange)],
        uses: &mut [Use<'a>],
    ) -> Checked {
        let (from, until) =
            self.states(exchange.begun, exchange.ended.unwrap_or(u64::MAX)).into_inner();
        if exchange.effect() != Effect::Decided(answer) {
            // The quota and the active version must not refuse a change that is already made.
            let is_made = |it: &Use<'_>| {
                it.place < from
                    && self.log.get(until).is_some_and(|next| it.lasts_until(next))
                    && it.answer_to(exchange).is_some_and(|known| known.status.is_success())
            };
            let is_wrong = answer.status == StatusCode::CONFLICT && uses.iter().any(is_made);
            return if is_wrong { Err("the change is already made".to_owned()) } else { Ok(()) };
        }
        // These refusals concern the caller or the connection, which may differ between attempts.
        if [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&answer.status)
            || answer.body["code"] == "incomplete_body"
        {
            return Ok(());
        }
        // If the key expires during the request, the answer may belong to either use.
        let is_open = |it: &&mut Use<'_>| {
            it.place < until && self.log[..from].last().is_none_or(|last| it.lasts_until(last))
        };
        match &mut uses.iter_mut().filter(is_open).collect::<Vec<_>>()[..] {
            [] if precedes_the_log(exchange, answer) => Ok(()),
            [] => Err("no command of the last ten minutes has this key".to_owned()),
            [only] => {
                only.check(exchange, answer, attempts)?;
                if only.answer_to(exchange).is_none() {
                    only.answers.push((exchange, answer));
                }
                Ok(())
            }
            several => {
                let checked = several.iter().map(|it| it.check(exchange, answer, attempts));
                checked.reduce(Result::or).unwrap_or(Ok(()))
            }
        }
    }

    /// The virtual time at which each key was first sent. It is 0 for a key from before a restore.
    pub(super) fn first_attempts<'a>(&self, exchanges: &'a [Exchange]) -> BTreeMap<&'a str, u64> {
        let mut times = BTreeMap::new();
        for exchange in exchanges.iter().rev() {
            times.extend(key_of(exchange).map(|key| (key, exchange.begun)));
        }
        for logged in &self.log {
            if let Some(begun) = logged.key().and_then(|key| times.get_mut(key))
                && logged.nanos + SLACK_NANOS < *begun
            {
                *begun = 0;
            }
        }
        times
    }
}

//! Converts the values of a service to JSON. Each conversion checks that the value can be read
//! again.

use std::any::type_name;
use std::fmt::Display;

use openraft::EntryPayload;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use yakt_base::codec::{encode_versioned, encoded_len};
use yakt_base::machine::{Applied, Outcome, Proposal, Timestamp};
use yakt_cluster::app::App;
use yakt_cluster::raft::{LogEntry, Reply};

use super::mistake::{Cause, Checked, Mistake, guarded};
use crate::check::linear::brief;

/// The JSON that is sent for `value`. `to_value` would give an `f32` other digits.
pub(super) fn sent<T: Serialize>(value: &T) -> Checked<Value> {
    read_text(type_name::<T>(), serde_json::to_string(value))
}

fn read_text(name: &str, text: serde_json::Result<String>) -> Checked<Value> {
    let json = text.and_then(|text| serde_json::from_str(&text));
    json.map_err(|error| Cause::Json.shown_by(format!("a `{name}` cannot be written: {error}")))
}

pub(super) fn parse<T: DeserializeOwned>(json: &Value) -> Checked<T> {
    T::deserialize(json).map_err(|error| unreadable(Cause::Json, type_name::<T>(), json, &error))
}

fn unreadable(cause: Cause, name: &str, json: &Value, why: &dyn Display) -> Mistake {
    cause.shown_by(format!("the `{name}` {} cannot be read again: {why}", brief(json)))
}

/// `json`, after a client has read it as a `T`. Missing fields then have their defaults.
pub(super) fn read_as<T: Serialize + DeserializeOwned>(json: &Value) -> Checked<Value> {
    sent(&parse::<T>(json)?)
}

/// The JSON of the value that arrives if `value` is sent.
pub(super) fn received<T: Serialize + DeserializeOwned>(value: &T) -> Checked<Value> {
    let json = sent(value)?;
    let read: T = parse(&json)?;
    if outline(&read) != outline(value) {
        return Err(unreadable(Cause::Json, type_name::<T>(), &json, &"it becomes another value"));
    }
    sent(&read)
}

/// The numbers of bytes and of zeros in the stored form, which show a lost `Some` or field. Equal
/// bytes would ask too much: JSON rounds a timestamp in the far future, and reorders maps.
fn outline(value: &impl Serialize) -> (usize, usize) {
    // A query or an answer need not have a stored form.
    let bytes = if encoded_len(value) > 0 { encode_versioned(value) } else { Vec::new() };
    (bytes.len(), bytes.into_iter().filter(|byte| *byte == 0).count())
}

pub(super) fn query_json<A: App>(query: &A::Query) -> Checked<Value> {
    received(query)
}

/// The JSON of `command`, which must be the same after its way through a request and the log.
pub(super) fn command_json<A: App>(command: &A::Command) -> Checked<Value> {
    let (json, name) = (received(command)?, type_name::<A::Command>());
    let stored = proposal::<A>(&json)?.decode::<A>();
    let stored = stored.map_err(|error| unreadable(Cause::Postcard, name, &json, &error))?;
    match stored.as_ref().map(sent).transpose()?.unwrap_or_default() {
        other if other == json => Ok(json),
        other => Err(unreadable(Cause::Json, name, &json, &format!("it becomes {}", brief(other)))),
    }
}

/// The log entry for the JSON `command`.
pub(super) fn proposal<A: App>(command: &Value) -> Checked<Proposal> {
    let command = parse(command)?;
    guarded("`Serialize`", || Proposal::new::<A>(Timestamp::ZERO, None, &command))
}

/// An applied entry and its result, for a report.
pub(crate) fn describe<A: App>(entry: &LogEntry, reply: &Reply) -> String {
    let EntryPayload::Normal(proposal) = &entry.payload else { return entry.payload.to_string() };
    let command = match proposal.0.decode::<A>() {
        Ok(Some(command)) => with_caller(&proposal.0, &shown(&command)),
        Ok(None) if proposal.0.command.is_none() => return "tick".to_owned(),
        Ok(None) => return "an entry of the library, such as an upgrade or a restore".to_owned(),
        Err(error) => format!("an unreadable command ({error})"),
    };
    format!("{command} → {}", show_result::<A>(reply.0.as_ref()))
}

/// The text of the `command` in `proposal`, after the name of its caller.
pub(super) fn with_caller(proposal: &Proposal, command: &str) -> String {
    proposal.caller().map_or(command.to_owned(), |(name, _)| format!("{name}: {command}"))
}

/// The words that name the idempotency key of a command, if it has one.
pub(super) fn with_key(key: Option<&str>) -> String {
    key.map(|key| format!(" with the key {key:?}")).unwrap_or_default()
}

/// The result of an entry, for a message.
pub(super) fn show_result<A: App>(applied: Option<&Applied>) -> String {
    match applied.map(|it| (&it.outcome, it.output::<A>())) {
        Some((_, Ok(Some(output)))) => shown(&output),
        Some((_, Err(error))) => format!("an unreadable output ({error})"),
        Some((Outcome::KeyReused, _)) => "a refusal of the reused key".to_owned(),
        _ => "no output".to_owned(),
    }
}

fn shown<T: Serialize>(value: &T) -> String {
    sent(value).map_or_else(|mistake| mistake.evidence, brief)
}

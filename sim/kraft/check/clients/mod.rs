//! Checks that the answers to clients do not contradict each other.
//!
//! - Every broker, topic name and partition is linearizable, including operations with an unknown
//!   outcome. [`linear`](yakt_sim_engine::check::linear) searches for an order of the operations that agrees
//!   with the models in [`objects`](super::objects).
//! - A request with an idempotency key takes effect only once, and all attempts get the same
//!   answer. The search treats these requests as one operation, which lasts from the first request
//!   to the first answer.
//! - [`producers`], [`keys`] and [`placement`] check producer ids, keys that are used again, and
//!   new partitions.
//! - [`mgmt`] checks the answers to pollers.
//! - The last poll that returned a complete snapshot counts as a read of every object. It must
//!   contain exactly the objects that the other answers allow.
//! - [`sessions`] checks that the answers of one process never go back in time.
//! - [`introspection`] checks the answers of nodes about themselves.
//! - Bad requests are refused as the contract demands.

use std::collections::BTreeMap;

use serde_json::Value;
use yakt_sim_engine::check::linear::{Contradiction, Searches};
use yakt_sim_engine::record::exchanges::{Effect, Exchange, is_without_effect};
use yakt_sim_engine::record::request::{Answer, Refusal, Refuser};

use super::objects::{Broker, Histories, Partition, Topic};
use super::{introspection, keys, mgmt, placement, producers, sessions};

/// Statistics from a check that found no violation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Judged {
    /// The number of operations for which an order was found.
    pub operations: usize,
    /// The number of topics that a client saw although every attempt to create them had an unknown
    /// outcome.
    pub unknown_effects: usize,
}

/// All exchanges that share an idempotency key. Together they count as one operation.
#[derive(Debug)]
struct Keyed {
    numbers: Vec<usize>,
}

/// Judges all exchanges of a run.
///
/// # Errors
///
/// The first contradiction.
pub(crate) fn check(exchanges: &[Exchange]) -> Result<Judged, Contradiction> {
    let mut keyed: BTreeMap<&str, Keyed> = BTreeMap::new();
    let mut histories = Histories::of(exchanges);
    for (number, exchange) in exchanges.iter().enumerate() {
        if let Some(refusal) = &exchange.request.refusal {
            check_refusal(number, exchange, refusal)?;
            if refusal.by == Refuser::Memory && !keys::is_refused(exchange) {
                histories.add(number, exchange, exchange.effect(), exchange.ended);
            }
            continue;
        }
        match exchange.request.key.as_deref() {
            Some(key) => {
                keyed
                    .entry(key)
                    .or_insert_with(|| Keyed { numbers: Vec::new() })
                    .numbers
                    .push(number);
            }
            None => histories.add(number, exchange, exchange.effect(), exchange.ended),
        }
    }
    check_processes(exchanges)?;
    // Start times of keyed operations, by exchange number. The exchange that received the first
    // answer maps to the start of the first attempt. All other attempts map to `None`.
    let mut begun: BTreeMap<usize, Option<u64>> = BTreeMap::new();
    for group in keyed.values() {
        let answered = check_key(exchanges, group)?;
        let first = group.numbers[0];
        let (effect, ended) = match answered {
            Some((number, answer)) => {
                begun.extend(group.numbers.iter().map(|other| (*other, None)));
                begun.insert(number, Some(exchanges[first].begun));
                (Effect::Decided(answer), exchanges[number].ended)
            }
            None => {
                let open = group
                    .numbers
                    .iter()
                    .any(|number| exchanges[*number].effect() == Effect::Unknown);
                (if open { Effect::Unknown } else { Effect::None }, None)
            }
        };
        histories.add(first, &exchanges[first], effect, ended);
    }
    producers::check(exchanges)?;
    keys::check(exchanges).map_err(blame("idempotency keys"))?;
    let begun =
        |number: usize| begun.get(&number).copied().unwrap_or(Some(exchanges[number].begun));
    mgmt::check(exchanges, &begun).map_err(blame("management contract"))?;
    histories.add_lists(exchanges).map_err(blame("effects"))?;
    if let Some((number, image)) = last_image(exchanges) {
        let exchange = &exchanges[number];
        let during = (exchange.begun, exchange.ended);
        let added = histories.add_image(number, during, image);
        added.map_err(|what| blame("effects")((number, what)))?;
    }
    histories.forget_unseen_details();
    let mut judged = Judged { unknown_effects: histories.unknown_effects(), ..Judged::default() };
    let mut searches = Searches::default();
    for (id, history) in &histories.brokers {
        searches.explain::<Broker>(&format!("broker {id}"), history)?;
        judged.operations += history.len();
    }
    for (name, history) in &histories.topics {
        searches.explain::<Topic>(&format!("topic {name}"), history)?;
        judged.operations += history.len();
    }
    for ((topic, number), history) in &histories.partitions {
        let name = format!("partition {number} of topic {topic}");
        searches.explain::<Partition>(&name, history)?;
        judged.operations += history.len();
    }
    placement::check(exchanges, &histories).map_err(blame("placement"))?;
    searches.finish()?;
    Ok(judged)
}

fn blame(promise: &str) -> impl Fn((usize, String)) -> Contradiction {
    move |(number, what)| Contradiction {
        what: format!("{promise}: {what}"),
        exchanges: vec![number],
    }
}

/// The rules that hold whoever else changes the objects.
pub(super) fn check_processes(exchanges: &[Exchange]) -> Result<(), Contradiction> {
    introspection::check(exchanges).map_err(blame("a node about itself"))?;
    sessions::check(exchanges).map_err(blame("monotonic reads"))
}

/// The exchange number and the records of the last complete poll. Only `broker_mgmt` polls count,
/// because they show more than `client_mgmt` polls.
fn last_image(exchanges: &[Exchange]) -> Option<(usize, &Value)> {
    let image = |exchange: &'_ Exchange| match &exchange.answer {
        Some(Ok(answer))
            if exchange.path().starts_with("/broker_mgmt/") && !exchange.is_stale() =>
        {
            answer.body["snapshot"].as_str() == Some("complete")
        }
        _ => false,
    };
    let number = exchanges.iter().rposition(image)?;
    match &exchanges[number].answer {
        Some(Ok(answer)) => Some((number, &answer.body["records"])),
        _ => None,
    }
}

/// Checks that a bad request is refused as the contract demands. If the refusal needs a decision of
/// the cluster, a server error is also allowed.
fn check_refusal(
    number: usize,
    exchange: &Exchange,
    refusal: &Refusal,
) -> Result<(), Contradiction> {
    let Some(Ok(answer)) = &exchange.answer else { return Ok(()) };
    let refused = answer.status == refusal.status && answer.body["code"] == refusal.code;
    let postponed = answer.status.is_server_error() && refusal.by != Refuser::Door;
    // The module `keys` checks whether the cluster may have forgotten the request's key.
    if refusal.by == Refuser::Memory && answer.status.is_success() {
        return Ok(());
    }
    // If the body arrives too slowly, the node answers without reading it.
    let has_body = exchange.request.body.is_some() || exchange.request.raw.is_some();
    if refused || postponed || (has_body && is_without_effect(answer.status)) {
        return Ok(());
    }
    let what = format!(
        "errors: {} must refuse a bad request with {} {}, but answers {} {}: {:?}",
        exchange.addr, refusal.status, refusal.code, answer.status, answer.body, exchange.request
    );
    Err(Contradiction { what, exchanges: vec![number] })
}

/// Returns the first answer to a key, if there is one. Checks that all other answers are equal to
/// it.
fn check_key<'a>(
    exchanges: &'a [Exchange],
    group: &Keyed,
) -> Result<Option<(usize, &'a Answer)>, Contradiction> {
    let mut first: Option<(usize, &Answer)> = None;
    let mut answered: Vec<usize> = group.numbers.clone();
    answered.sort_by_key(|number| exchanges[*number].ended);
    for number in answered {
        let Effect::Decided(answer) = exchanges[number].effect() else { continue };
        match first {
            None => first = Some((number, answer)),
            Some((_, known)) if known == answer => {}
            Some((earlier, known)) => {
                let key = exchanges[number].request.key.as_deref().unwrap_or_default();
                let what = format!(
                    "exactly once: the request with key {key} was answered {} {}, and then {} {}",
                    known.status, known.body, answer.status, answer.body
                );
                return Err(Contradiction { what, exchanges: vec![earlier, number] });
            }
        }
    }
    Ok(first)
}

#[cfg(test)]
mod tests;

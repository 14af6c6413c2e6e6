//! Checks idempotency keys that are used again. The cluster remembers a key for ten minutes of
//! cluster time.
//!
//! A client sends another request with a key that it used long ago. Timestamps show whether the
//! outcome was correct:
//!
//! - If the request was accepted as a new change at time `T`, the key's first use must be more than
//!   ten minutes before `T`.
//! - If the request was refused because of its key, the key's first use must be at most ten minutes
//!   old. A refusal has no timestamp, so the checker uses a lower bound: the latest poll offset
//!   received before the request was sent.

use std::collections::BTreeMap;

use yakt_sim_engine::record::Blame;
use yakt_sim_engine::record::exchanges::{Effect, Exchange};
use yakt_sim_engine::record::request::Refuser;

use super::mgmt::micros;

/// How long a key is remembered, in microseconds of cluster time.
const REMEMBERED_MICROS: u64 = 600 * 1_000_000;

fn reuses_old_key(exchange: &Exchange) -> bool {
    exchange.request.refusal.is_some_and(|refusal| refusal.by == Refuser::Memory)
}

/// Whether `exchange` was refused because its key is still known.
#[must_use]
pub(crate) fn is_refused(exchange: &Exchange) -> bool {
    matches!(exchange.effect(), Effect::Decided(answer) if answer.body["code"] == "idempotency_key_reused")
}

/// Judges all keys that were used again after a long time.
///
/// # Errors
///
/// The first key that was forgotten too early or remembered too long.
pub(crate) fn check(exchanges: &[Exchange]) -> Result<(), Blame> {
    if !exchanges.iter().any(reuses_old_key) {
        return Ok(());
    }
    let mut first: BTreeMap<&str, u64> = BTreeMap::new();
    // For each answer: the time at which it arrived, and the cluster time that it contains.
    let mut shown: Vec<(u64, u64)> = Vec::new();
    for exchange in exchanges {
        let Effect::Decided(answer) = exchange.effect() else { continue };
        let Some(ended) = exchange.ended else { continue };
        shown.extend(micros(&answer.body["offset"]).map(|offset| (ended, offset)));
        let Some(key) = exchange.request.key.as_deref().filter(|_| !reuses_old_key(exchange))
        else {
            continue;
        };
        if let Some(stamp) = micros(&answer.body["timestamp"]) {
            first.entry(key).or_insert(stamp);
        }
    }
    for (number, exchange) in
        exchanges.iter().enumerate().filter(|(_, other)| reuses_old_key(other))
    {
        let Effect::Decided(answer) = exchange.effect() else { continue };
        let key = exchange.request.key.as_deref().unwrap_or_default();
        let Some(known) = first.get(key) else { continue };
        if is_refused(exchange) {
            let before = shown.iter().filter(|(ended, _)| *ended < exchange.begun);
            let least = before.map(|(_, offset)| *offset).max().unwrap_or(0);
            if least > known + REMEMBERED_MICROS {
                let what =
                    format!("key {key}, first used at {known}, is still remembered after {least}");
                return Err((number, what));
            }
        } else if let Some(stamp) = micros(&answer.body["timestamp"])
            && stamp <= known + REMEMBERED_MICROS
        {
            let what = format!("key {key}, first used at {known}, is already forgotten at {stamp}");
            return Err((number, what));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use yakt_sim_engine::record::request::Request;

    use super::*;
    use crate::workload::bad;

    fn at(begun: u64, request: Request, status: u16, body: Value) -> Exchange {
        let answered = Exchange::answered(1, "", status, body);
        Exchange { request, begun, ended: Some(begun + 1), ..answered }
    }

    fn keyed() -> Exchange {
        let request = Request::post("/create_topic", json!({ "name": "t" })).keyed("k");
        at(0, request, 201, json!({ "timestamp": 1.0 }))
    }

    fn again(status: u16, body: Value) -> Exchange {
        at(9, bad::revive("k".to_owned()), status, body)
    }

    fn poll(offset: f64) -> Exchange {
        at(5, Request::get("/client_mgmt/0"), 200, json!({ "offset": offset }))
    }

    #[test]
    fn a_key_that_is_forgotten_too_early_is_caught() {
        let created = |stamp: f64| again(201, json!({ "timestamp": stamp }));
        assert_eq!(check(&[keyed(), created(601.5)]), Ok(()));
        assert!(check(&[keyed(), created(601.0)]).unwrap_err().1.contains("forgotten"));
    }

    #[test]
    fn a_key_that_is_remembered_too_long_is_caught() {
        let refused = || again(409, json!({ "code": "idempotency_key_reused" }));
        assert_eq!(check(&[keyed(), poll(600.0), refused()]), Ok(()));
        assert!(check(&[keyed(), poll(601.5), refused()]).unwrap_err().1.contains("remembered"));
    }
}

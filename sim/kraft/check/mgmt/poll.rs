//! An answered poll.

use serde_json::Value;
use yakt_base::machine::Timestamp;
use yakt_sim_engine::record::exchanges::{Effect, Exchange};

use super::{Kind, micros};

/// An answered poll.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Poll<'a> {
    pub(super) previous: u64,
    pub(super) offset: u64,
    pub(super) kind: &'a str,
    pub(super) asks_diff: bool,
    pub(super) asks_history: Option<&'a str>,
    pub(super) for_brokers: bool,
    pub(super) body: &'a Value,
}

impl<'a> Poll<'a> {
    /// The poll in `exchange`. `None` if `exchange` is not a poll, or its answer contains no
    /// snapshot or diff.
    #[must_use]
    pub(crate) fn of(exchange: &'a Exchange) -> Option<Self> {
        let Effect::Decided(answer) = exchange.effect() else { return None };
        let mut parts = exchange.path().trim_start_matches('/').split('/');
        let for_brokers = match parts.next()? {
            "broker_mgmt" => true,
            "client_mgmt" => false,
            _ => return None,
        };
        let previous = Timestamp::from_seconds_f64(parts.next()?.parse().ok()?)?.micros();
        let body = &answer.body;
        Some(Self {
            previous,
            offset: micros(&body["offset"])?,
            kind: body["snapshot"].as_str()?,
            asks_diff: exchange.request.path.contains("mode=diff"),
            asks_history: exchange
                .request
                .path
                .split(['?', '&'])
                .find_map(|part| part.strip_prefix("history=")),
            for_brokers,
            body,
        })
    }

    pub(super) fn sees(&self, kind: Kind) -> bool {
        self.for_brokers || kind != Kind::Producer
    }
}

/// Whether `exchange` is a valid poll that was refused. The caller has already checked with
/// [`Poll::of`] that the answer contains no snapshot.
pub(super) fn is_refused_poll(exchange: &Exchange) -> bool {
    let path = exchange.path();
    let is_poll = path.starts_with("/broker_mgmt/") || path.starts_with("/client_mgmt/");
    is_poll && exchange.request.refusal.is_none() && matches!(exchange.effect(), Effect::Decided(_))
}

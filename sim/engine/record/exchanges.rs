//! The requests of clients and their answers. Checkers judge them at the end of a run.

use std::collections::BTreeSet;
use std::sync::Arc;

use hyper::StatusCode;
use parking_lot::{Mutex, MutexGuard};

use crate::record::request::{Answer, NoAnswer, Request};

/// The 4xx statuses with which a node rejects a request before processing it.
const WITHOUT_EFFECT: [StatusCode; 2] =
    [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT];

/// Whether `status` is 408 or 429, which means that the request was never processed.
#[must_use]
pub fn is_without_effect(status: StatusCode) -> bool {
    WITHOUT_EFFECT.contains(&status)
}

/// A request and its answer.
#[derive(Clone, Debug)]
pub struct Exchange {
    /// The client's host.
    pub client: String,
    /// `HOST:PORT` of the target node.
    pub addr: String,
    /// The request.
    pub request: Request,
    /// The time when it was sent, in nanoseconds of virtual time (see [`Exchanges`]).
    pub begun: u64,
    /// The time when the answer arrived or the client gave up. `None` while the client waits.
    pub ended: Option<u64>,
    /// The connection on which the answer arrived. All answers on one connection come from the same
    /// process.
    pub connection: Option<u64>,
    /// The answer, or the reason why there is none.
    pub answer: Option<Result<Answer, NoAnswer>>,
}

/// The known effect of a request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Effect<'a> {
    /// The request has a definite outcome: this success or rejection.
    Decided(&'a Answer),
    /// The request certainly had no effect.
    None,
    /// The outcome is unknown.
    Unknown,
}

impl<'a> Effect<'a> {
    /// Reads the effect from the status of `answer`. After 504, the outcome is unknown. Other
    /// server errors mean that the request had no effect, and so do 408 and 429.
    #[must_use]
    pub fn of(answer: &'a Answer) -> Self {
        match answer.status {
            StatusCode::GATEWAY_TIMEOUT => Self::Unknown,
            status if status.is_server_error() || is_without_effect(status) => Self::None,
            // The command was refused before it reached the log.
            StatusCode::CONFLICT
                if matches!(
                    answer.body["code"].as_str(),
                    Some("upgrade_needed" | "quota_exceeded")
                ) =>
            {
                Self::None
            }
            _ => Self::Decided(answer),
        }
    }
}

impl Exchange {
    /// The known effect of the request.
    #[must_use]
    pub fn effect(&self) -> Effect<'_> {
        // An operator's check must change nothing, whatever the answer is.
        if self.request.path.starts_with("/cluster/") && self.only_validates() {
            return Effect::None;
        }
        match &self.answer {
            Some(Ok(answer)) => Effect::of(answer),
            Some(Err(NoAnswer::NotSent)) => Effect::None,
            Some(Err(NoAnswer::Lost)) | None => Effect::Unknown,
        }
    }

    /// Node 1's answer to `GET path` over `connection`, for tests of checkers.
    ///
    /// # Panics
    ///
    /// If `status` is no status of HTTP.
    pub fn answered(connection: u64, path: &str, status: u16, body: serde_json::Value) -> Self {
        let status = StatusCode::from_u16(status).expect("a status of HTTP");
        Self {
            client: "c1".to_owned(),
            addr: "n1:5011".to_owned(),
            request: Request::get(path),
            begun: 0,
            ended: Some(1),
            connection: Some(connection),
            answer: Some(Ok(Answer { status, body })),
        }
    }

    /// The path without its query.
    #[must_use]
    pub fn path(&self) -> &str {
        self.request.path.split('?').next().unwrap_or_default()
    }

    /// Whether the request asks for a check of a write, which must change nothing.
    pub fn only_validates(&self) -> bool {
        let fields = self.request.body.as_ref().map(|body| body.get("fields").unwrap_or(body));
        fields.is_some_and(|fields| fields["validateOnly"] == true)
            || self.request.path.contains("validateOnly=true")
    }

    /// Whether the request asks for a stale read.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        self.request.path.contains("consistency=stale")
    }
}

/// All exchanges of a run. Clones share them.
///
/// No two exchanges begin or end at the same time. Virtual time alone would not ensure this,
/// because a client can receive an answer and send its next request at the same instant. With equal
/// times, the two requests would count as concurrent, and the second one would not have to see the
/// effect of the first. So the later of two events gets an additional nanosecond.
#[derive(Clone, Debug, Default)]
pub struct Exchanges(Arc<Mutex<History>>);

#[derive(Debug, Default)]
struct History {
    /// Shared with the checkers, because the answers of a run take many megabytes.
    exchanges: Arc<Vec<Exchange>>,
    connections: u64,
    latest: u64,
    encodings: BTreeSet<String>,
    sign_in: Option<SignIn>,
}

/// The way in which the clients of a secured cluster sign in.
#[derive(Clone, Debug)]
pub struct SignIn {
    pub token: &'static str,
    pub tls: yakt_cluster::transport::TlsOptions,
}

impl History {
    /// The time of the next event: `now`, or one nanosecond after the last event if that is later.
    fn moment(&mut self, now: u64) -> u64 {
        self.latest = now.max(self.latest + 1);
        self.latest
    }
}

impl Exchanges {
    /// Makes all clients that record here sign in, from their next request on.
    pub fn sign_in(&self, sign_in: SignIn) {
        self.lock().sign_in = Some(sign_in);
    }

    pub(crate) fn signed_in(&self) -> Option<SignIn> {
        self.lock().sign_in.clone()
    }

    /// Records that `request` is sent. The returned number identifies it for [`end`](Self::end).
    pub fn begin(&self, client: &str, addr: &str, request: &Request, now: u64) -> usize {
        let mut history = self.lock();
        let begun = history.moment(now);
        Arc::make_mut(&mut history.exchanges).push(Exchange {
            client: client.to_owned(),
            addr: addr.to_owned(),
            request: request.clone(),
            begun,
            ended: None,
            connection: None,
            answer: None,
        });
        history.exchanges.len() - 1
    }

    /// Returns a number for a new connection.
    #[must_use]
    pub fn connect(&self) -> u64 {
        let mut history = self.lock();
        history.connections += 1;
        history.connections
    }

    /// Records the answer and its connection.
    pub fn end(
        &self,
        number: usize,
        connection: Option<u64>,
        answer: &Result<Answer, NoAnswer>,
        now: u64,
    ) {
        let mut history = self.lock();
        let ended = history.moment(now);
        if let Some(exchange) = Arc::make_mut(&mut history.exchanges).get_mut(number) {
            exchange.ended = Some(ended);
            exchange.connection = connection;
            exchange.answer = Some(answer.clone());
        }
    }

    /// All exchanges, in the order in which they were sent.
    #[must_use]
    pub fn all(&self) -> Arc<Vec<Exchange>> {
        Arc::clone(&self.lock().exchanges)
    }

    /// Records that an answer with this encoding was decoded.
    pub fn decoded(&self, encoding: String) {
        self.lock().encodings.insert(encoding);
    }

    /// The encodings of the answers that were decoded.
    #[must_use]
    pub fn encodings(&self) -> BTreeSet<String> {
        self.lock().encodings.clone()
    }

    /// The number of requests that were sent at this virtual time or later.
    pub(crate) fn begun_since(&self, nanos: u64) -> u64 {
        let all = &self.lock().exchanges;
        (all.len() - all.partition_point(|exchange| exchange.begun < nanos)) as u64
    }

    /// The number of answered requests.
    #[must_use]
    pub fn answered(&self) -> u64 {
        self.lock()
            .exchanges
            .iter()
            .filter(|exchange| matches!(exchange.answer, Some(Ok(_))))
            .count() as u64
    }

    fn lock(&self) -> MutexGuard<'_, History> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_after_an_answer_is_later_even_at_the_same_virtual_time() {
        let exchanges = Exchanges::default();
        let request = Request::get("/metrics");
        for _ in 0..2 {
            let number = exchanges.begin("c1", "n1:1", &request, 7);
            exchanges.end(number, None, &Err(NoAnswer::Lost), 7);
        }
        let all = exchanges.all();
        assert!(all[0].ended < Some(all[1].begun), "{all:?}");
    }
}

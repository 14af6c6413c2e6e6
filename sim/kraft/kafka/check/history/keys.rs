//! The operator's requests with idempotency keys. The retry of a step that was taken must succeed,
//! whatever the phase is by then.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_base::machine::{IDEMPOTENCY_RETENTION, Timestamp};
use yakt_cluster::raft::{LogEntry, Payload, Reply};
use yakt_metadata::State;
use yakt_sim_engine::record::request::Request;

/// The age up to which a step is repeated, in cluster time.
const AGE_MAX: Duration = Duration::from_secs(30);

/// Largest number of retries after one command.
const RETRIES_MAX: usize = 3;

#[derive(Debug, Default)]
pub(crate) struct Keys {
    pub(crate) are_used: bool,
    /// The requests that have taken no step, by key.
    open: BTreeMap<String, Request>,
    taken: Vec<(Timestamp, Request)>,
    now: Timestamp,
}

impl Keys {
    /// Gives a step a new key, if keys are used.
    pub(crate) fn keyed(&mut self, request: Request) -> Request {
        if !self.are_used || request.method.is_safe() || !request.path.ends_with("_kafka") {
            return request;
        }
        let key = format!("step-{}", self.open.len() + self.taken.len());
        self.open.entry(key.clone()).or_insert(request.keyed(key)).clone()
    }

    /// A node has applied `entry`, and answered `reply`.
    pub(crate) fn applied(&mut self, entry: &LogEntry, reply: &Reply) {
        let (Payload::Normal(proposal), Some(applied)) = (&entry.payload, &reply.0) else { return };
        self.now = self.now.max(applied.stamp);
        if let Some(key) = &proposal.0.key
            && matches!(applied.output::<State>(), Ok(Some(Ok(_))))
        {
            self.taken.extend(self.open.remove(key.key()).map(|request| (applied.stamp, request)));
        }
    }

    /// Whether the key of `request` has not expired. A wrong clock can make it expire at any time.
    pub(crate) fn remembers(&self, request: &Request) -> bool {
        self.taken.iter().any(|(at, it)| {
            it == request && self.now.saturating_since(*at) <= IDEMPOTENCY_RETENTION
        })
    }

    /// The requests of the last steps, whether the operator got their answers or not.
    pub(crate) fn retries(&self) -> Vec<Request> {
        let recent = self.taken.iter().filter(|(at, _)| self.now.saturating_since(*at) < AGE_MAX);
        recent.rev().take(RETRIES_MAX).map(|(_, request)| request.clone()).collect()
    }
}

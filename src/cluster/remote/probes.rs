//! Notices a node that has fallen silent while a stream waits for it.

use std::time::Duration;

use hyper::Request;
use hyper::body::Bytes;

use super::Remote;
use super::calls::build;
use crate::env::{Env, rt};
use crate::http::cluster::HEALTHZ;

/// A node is probed after this long without an event or an answer.
const PROBE_PAUSE: Duration = Duration::from_secs(1);

/// Longest time for an answer. A running node needs no leader and no disk for it.
const PROBE_LIMIT: Duration = Duration::from_secs(2);

impl<A, E: Env> Remote<A, E> {
    /// Makes each quiet stream of this client ask its node every second whether it runs. A stream
    /// then leaves a node that hangs or has lost power after 3 s. Each takes a second connection.
    #[must_use]
    pub fn with_probes(mut self) -> Self {
        self.options.probe_pause = Some(PROBE_PAUSE);
        self
    }

    /// The output of `wait`, which waits for the current node. `None` if that node fails a probe.
    #[doc(hidden)]
    pub async fn unless_silent<T: Send>(&self, wait: impl Future<Output = T> + Send) -> Option<T> {
        let Some(pause) = self.options.probe_pause else { return Some(wait.await) };
        let mut connection = self.new_connection().1.with_limit(PROBE_LIMIT);
        let silent = async move {
            rt::sleep::<E>(pause).await;
            while let Ok(probe) = build(Request::get(HEALTHZ.path), Bytes::new())
                && connection.send(probe).await.is_ok()
            {
                rt::sleep::<E>(pause).await;
            }
        };
        match rt::race::<E, _, _>(wait, silent).await {
            rt::Select2::First(output) => Some(output),
            rt::Select2::Second(()) => None,
        }
    }
}

//! The author of the present request, and the audit log's line for each of its changes.
//!
//! A listener runs its handler under a [`Visit`]. So no handler passes its caller on, and none can
//! forget to. The tasks that a handler starts have no author.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};

use crate::quote::shortened;

/// The name of an HTTP client that has not signed in.
pub(crate) const ANONYMOUS: &str = "anonymous";

tokio::task_local! {
    /// It is set only while a handler is polled, so it needs no runtime of tokio.
    static VISIT: Arc<Visit>;
}

/// The way by which a request came.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Via {
    Http,
    /// A broker has forwarded it in an envelope.
    Broker,
    /// Directly at the Kafka listener.
    Kafka,
}

impl Via {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Broker => "broker",
            Self::Kafka => "kafka",
        }
    }
}

/// The sender of a request. Commands and the history store it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Author<T = String> {
    pub(crate) via: Via,
    pub(crate) name: T,
    pub(crate) address: T,
}

impl Author {
    pub(crate) fn borrowed(&self) -> Author<&str> {
        Author { via: self.via, name: &self.name, address: &self.address }
    }
}

/// One request that may change something.
pub(crate) struct Visit {
    pub(crate) author: Author,
    is_audited: AtomicBool,
}

impl Visit {
    pub(crate) fn new(via: Via, name: &str, address: &str) -> Arc<Self> {
        let [name, address] = [name, address].map(|text| shortened(text).into_owned());
        Arc::new(Self { author: Author { via, name, address }, is_audited: false.into() })
    }

    pub(crate) fn current() -> Option<Arc<Self>> {
        VISIT.try_with(Arc::clone).ok()
    }

    pub(crate) fn cover<F: Future>(
        self: &Arc<Self>,
        work: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        VISIT.scope(Arc::clone(self), work)
    }

    /// Whether the listener need not log the request as a whole.
    pub(crate) fn is_audited(&self) -> bool {
        self.is_audited.load(Ordering::Relaxed)
    }

    pub(crate) fn note_audited(&self) {
        self.is_audited.store(true, Ordering::Relaxed);
    }
}

/// The line for one change. It is written when it is dropped, because a handler is dropped if its
/// caller hangs up, and the change may still take effect.
pub(crate) struct Line {
    pub(crate) visit: Arc<Visit>,
    pub(crate) action: &'static str,
    pub(crate) object: String,
    pub(crate) result: &'static str,
    /// Whether it has the level DEBUG.
    pub(crate) is_routine: bool,
}

impl Drop for Line {
    fn drop(&mut self) {
        self.visit.note_audited();
        let Author { via, name: caller, address } = self.visit.author.borrowed();
        let (via, action, object, result) = (via.as_str(), self.action, &self.object, self.result);
        if self.is_routine {
            tracing::debug!(target: "yakt::audit", caller, address, via, action, object, result, "change");
        } else {
            tracing::info!(target: "yakt::audit", caller, address, via, action, object, result, "change");
        }
    }
}

//! The author of the present request, and the audit log's line for each of its changes.
//!
//! A listener runs its handler under a [`Visit`]. So no handler passes its caller on, and none can
//! forget to. The tasks that a handler starts have no author.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use yakt_base::author::{Author, Via};
use yakt_base::quote::shortened;

tokio::task_local! {
    /// It is set only while a handler is polled, so it needs no runtime of tokio.
    static VISIT: Arc<Visit>;
}

/// One request that may change something.
pub struct Visit {
    pub author: Author,
    is_audited: AtomicBool,
}

impl Visit {
    pub fn new(via: Via, name: &str, address: &str) -> Arc<Self> {
        let [name, address] = [name, address].map(|text| shortened(text).into_owned());
        Arc::new(Self { author: Author { via, name, address }, is_audited: false.into() })
    }

    pub fn current() -> Option<Arc<Self>> {
        VISIT.try_with(Arc::clone).ok()
    }

    pub fn cover<F: Future>(self: &Arc<Self>, work: F) -> impl Future<Output = F::Output> + use<F> {
        VISIT.scope(Arc::clone(self), work)
    }

    /// Whether the listener need not log the request as a whole.
    pub fn is_audited(&self) -> bool {
        self.is_audited.load(Ordering::Relaxed)
    }

    pub fn note_audited(&self) {
        self.is_audited.store(true, Ordering::Relaxed);
    }
}

/// The line for one change. It is written when it is dropped, because a handler is dropped if its
/// caller hangs up, and the change may still take effect.
pub struct Line {
    pub visit: Arc<Visit>,
    pub action: &'static str,
    pub object: String,
    pub result: &'static str,
    /// Whether it has the level DEBUG.
    pub is_routine: bool,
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

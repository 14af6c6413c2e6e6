//! Ties each change to the credentials of the request that causes it.
//!
//! Much time can pass between the check of a caller and its change: the body is slow, the request
//! waits in a queue, or there is no leader. So a listener runs its handler under a [`Warrant`], and
//! the node checks that warrant again before each attempt. This also covers an embedder's handlers,
//! but not the tasks that they start.
//!
//! The check uses the node's own state, which must be *confirmed*: the node leads, or a linearizable
//! read has begun within the last [`CONFIRMATION`]. A leader that was replaced commits nothing.
//!
//! Limit: a forwarded change carries no credentials, so the leader cannot check it again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The time for which a linearizable read confirms a node's credentials.
pub(super) const CONFIRMATION: Duration = Duration::from_millis(500);

tokio::task_local! {
    /// It is set only while a handler is polled, so it needs no runtime of tokio.
    static WARRANT: Option<Arc<Warrant>>;
}

/// The right of one request to make changes.
pub struct Warrant {
    is_valid: Box<dyn Fn() -> bool + Send + Sync>,
    /// Whether `is_valid` reads the replicated state.
    is_replicated: bool,
    is_used: AtomicBool,
    /// See [`keep_once_used`].
    is_kept: AtomicBool,
}

impl Warrant {
    pub fn new(
        is_replicated: bool,
        is_valid: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Arc<Self> {
        let (is_used, is_kept) = Default::default();
        Arc::new(Self { is_valid: Box::new(is_valid), is_replicated, is_used, is_kept })
    }

    pub fn cover<F: Future>(self: &Arc<Self>, work: F) -> impl Future<Output = F::Output> + use<F> {
        WARRANT.scope(Some(Arc::clone(self)), work)
    }

    fn holds(&self) -> bool {
        (self.is_used() && self.is_kept.load(Ordering::Relaxed)) || (self.is_valid)()
    }

    /// Whether the request may have changed something.
    pub fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }
}

fn current() -> Option<Arc<Warrant>> {
    WARRANT.try_with(Clone::clone).ok().flatten()
}

/// Runs `work` in the node's own name.
pub(crate) fn waive<F: Future>(work: F) -> impl Future<Output = F::Output> {
    WARRANT.scope(None, work)
}

/// Lets the present request finish once it has begun, because it may end its caller's own rights.
pub fn keep_once_used() {
    if let Some(warrant) = current() {
        warrant.is_kept.store(true, Ordering::Relaxed);
    }
}

/// Whether the caller of the present request has lost its rights since the request began.
pub fn has_ended() -> bool {
    current().is_some_and(|it| !it.holds())
}

/// Whether the warrant of the present request reads the replicated state.
pub(super) fn is_replicated() -> bool {
    current().is_some_and(|it| it.is_replicated)
}

/// Whether the present request, if there is one, may make a change now, by the node's own state.
pub(super) fn permits() -> bool {
    current().is_none_or(|it| {
        let is_valid = it.holds();
        it.is_used.fetch_or(is_valid, Ordering::Relaxed);
        is_valid
    })
}

//! Counts the requests in progress, so that a stopping node can wait for them.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

/// The requests in progress on one node.
#[derive(Debug, Default)]
pub(super) struct Requests {
    count: AtomicUsize,
    last_ended: Notify,
}

/// A request is in progress until this is dropped.
#[derive(Debug)]
pub(super) struct InProgress<'a>(&'a Requests);

impl Requests {
    pub(super) fn begin(&self) -> InProgress<'_> {
        self.count.fetch_add(1, Ordering::SeqCst);
        InProgress(self)
    }

    /// Waits until no request is in progress. Only one task may wait at a time.
    pub(super) async fn finished(&self) {
        while self.count.load(Ordering::SeqCst) > 0 {
            self.last_ended.notified().await;
        }
    }
}

impl Drop for InProgress<'_> {
    fn drop(&mut self) {
        if self.0.count.fetch_sub(1, Ordering::SeqCst) == 1 {
            self.0.last_ended.notify_one();
        }
    }
}

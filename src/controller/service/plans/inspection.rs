//! The facts about disks and racks that the health, the metrics and healing share.
//!
//! A census reads all partitions. So in a large cluster it runs on another thread, and its result
//! serves all callers for a while.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use yakt_base::probe::buggify;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::http::sharing::{Sharing, step_aside};
use yakt_metadata::{Census, State};

use super::sizes::Sizes;

/// A look at this many partitions takes less than a millisecond, so it needs no other thread.
pub(super) const BRIEF_PARTITIONS: usize = 10_000;

/// A census serves for this many times as long as it took.
const KEPT_FACTOR: u32 = 20;

pub(in crate::service) struct Inspection {
    /// The brokers' volumes, without the sizes of replicas.
    pub(in crate::service) volumes: Sizes,
    /// `None` until the first one of a large cluster is complete.
    pub(in crate::service) census: Option<Arc<Census>>,
}

pub(super) struct CensusTaker<E: Env> {
    last: Mutex<Option<Arc<Census>>>,
    /// The earliest time of the next census. `None` during one.
    due: Mutex<Option<rt::Instant<E>>>,
    has_begun: Mutex<bool>,
    taken: Notify,
    sharing: Arc<Sharing>,
}

impl<E: Env> CensusTaker<E> {
    pub(super) fn new() -> Arc<Self> {
        let (last, due, has_begun, taken) = Default::default();
        Arc::new(Self { last, due, has_begun, taken, sharing: Sharing::new() })
    }

    /// The latest census. Begins the next one, if that is due.
    pub(super) fn latest(self: &Arc<Self>, state: &State, is_large: bool) -> Option<Arc<Census>> {
        if !is_large {
            return Some(Arc::new(Census::of(state)));
        }
        let is_first = !std::mem::replace(&mut *self.has_begun.lock(), true);
        if is_first || self.due.lock().take_if(|due| *due <= rt::now::<E>()).is_some() {
            self.sharing.spawn::<E>(Arc::clone(self).take(state.clone()));
        }
        self.last.lock().clone()
    }

    async fn take(self: Arc<Self>, state: State) {
        let begun = rt::now::<E>();
        step_aside(true).await;
        let census = Arc::new(Census::of(&state));
        // The clock is read on the node's thread.
        rt::yield_now().await;
        let now = rt::now::<E>();
        *self.last.lock() = Some(census);
        *self.due.lock() = Some(now + (now - begun) * KEPT_FACTOR);
        self.taken.notify_waiters();
    }

    pub(super) async fn fresh(
        self: &Arc<Self>,
        state: &State,
        patience: Duration,
    ) -> Option<Arc<Census>> {
        let is_large = is_large(state) || buggify!("a small cluster has its census taken aside");
        let (taken, latest) = (self.taken.notified(), self.latest(state, is_large));
        if !is_large || self.due.lock().is_some() {
            return latest;
        }
        rt::timeout::<E, _>(patience, taken).await;
        self.last.lock().clone()
    }
}

pub(super) fn is_large(state: &State) -> bool {
    state.partition_count() > BRIEF_PARTITIONS
}

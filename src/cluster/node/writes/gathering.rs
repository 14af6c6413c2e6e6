//! Lets the proposals of a busy leader enter Raft together.
//!
//! Each batch of entries costs every node a sync and two messages. A busy leader has more requests in
//! its sockets, so it reads them before it begins a batch. It never waits while it is idle, and a few
//! proposals do not wait at all.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use yakt_base::probe::buggify;

use crate::env::{Env, rt};

/// A leader is busy with this many proposals under way, or in its last group.
const BUSY_PROPOSALS: usize = 8;

/// A group takes no further turn from this size on.
const GROUP_PROPOSALS: usize = 256;

/// A group takes no further turn at this age.
const GROUP_AGE: Duration = Duration::from_millis(4);

#[derive(Default)]
pub(super) struct Gathering {
    groups: Arc<Mutex<Groups>>,
    /// Each proposal has a clone.
    under_way: Arc<()>,
    /// Each proposal has a clone until it continues, so that no later one overtakes it.
    held: Arc<()>,
}

#[derive(Default)]
struct Groups {
    /// The next group, in the order of arrival.
    waiting: Vec<oneshot::Sender<()>>,
    last_size: usize,
}

impl Gathering {
    /// Waits for the other proposals of the next group. The result counts this one until it is dropped.
    pub(super) async fn join<E: Env>(&self) -> Arc<()> {
        let (departure, under_way) = (self.enter::<E>(), Arc::clone(&self.under_way));
        if let Some(departure) = departure {
            let _held = Arc::clone(&self.held);
            // The end of the sender is the signal. tokio's budget would change the order.
            _ = tokio::task::unconstrained(departure).await;
        }
        under_way
    }

    fn enter<E: Env>(&self) -> Option<oneshot::Receiver<()>> {
        let mut groups = self.groups.lock();
        let is_first = groups.waiting.is_empty();
        let is_busy = Arc::strong_count(&self.under_way).max(groups.last_size) >= BUSY_PROPOSALS
            || Arc::strong_count(&self.held) > 1;
        if is_first && !is_busy && !buggify!("few proposals are gathered") {
            return None;
        }
        let (sender, departure) = oneshot::channel();
        groups.waiting.push(sender);
        drop(groups);
        if is_first {
            // A caller may stop polling its future, so none of them leads the group.
            rt::detach::<E>(Door(Arc::clone(&self.groups)).hold::<E>());
        }
        Some(departure)
    }
}

/// Lets the next group go when it is dropped, even with its runtime.
struct Door(Arc<Mutex<Groups>>);

impl Door {
    /// Ends once a look at the sockets has added nothing to the group.
    async fn hold<E: Env>(self) {
        let (begun, size) = (rt::now::<E>(), || self.0.lock().waiting.len());
        let mut seen = 0;
        while (seen + 1..GROUP_PROPOSALS).contains(&size()) && rt::now::<E>() - begun < GROUP_AGE {
            seen = size();
            // The runtime reads the sockets in the first turn, and their tasks run in the second.
            rt::yield_now().await;
            rt::yield_now().await;
        }
    }
}

impl Drop for Door {
    fn drop(&mut self) {
        let mut groups = self.0.lock();
        groups.last_size = groups.waiting.len();
        groups.waiting.clear();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::env::TokioEnv;

    #[tokio::test]
    async fn only_a_busy_leader_gathers_and_no_caller_holds_up_its_group() {
        let gathering = Gathering::default();
        let join = || Box::pin(gathering.join::<TokioEnv>());
        let few: Vec<_> = (1..BUSY_PROPOSALS).map(|_| join().now_or_never().unwrap()).collect();
        let mut forgotten = join();
        assert!((&mut forgotten).now_or_never().is_none());
        drop((join().await, few, forgotten));
        assert_eq!(gathering.groups.lock().last_size, 2);
        assert!(join().now_or_never().is_some());
    }
}

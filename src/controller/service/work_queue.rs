//! A queue for work that blocks the node's thread.

use std::sync::Arc;

use tokio::sync::Semaphore;
use yakt_base::probe::buggify;
use yakt_cluster::env::rt::yield_now;
use yakt_cluster::http::sharing::step_aside;

/// Allows one request at a time to do a part of a long work, such as rendering an answer. Clones share the queue.
///
/// All tasks of a node share one thread. If many requests rendered 250 kB each at the same time,
/// every step of handling a heartbeat would wait behind all of them. Without this queue, 500
/// connections that read 1,000 brokers in a loop cause elections.
#[derive(Clone, Debug)]
pub(crate) struct WorkQueue(Arc<Semaphore>);

impl Default for WorkQueue {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(1)))
    }
}

impl WorkQueue {
    /// Runs `work`, which should take about a millisecond. Then yields, so that other tasks can run
    /// before the next request gets its turn.
    pub(crate) async fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        // The semaphore is never closed, so `acquire` cannot fail.
        let _permit = self.0.acquire().await;
        let done = work();
        yield_now().await;
        done
    }

    /// Like [`run`](Self::run). Work that `is_large` runs on another thread instead, and so does the
    /// caller until its next wait.
    pub(crate) async fn run_or_step_aside<T>(&self, is_large: bool, work: impl FnOnce() -> T) -> T {
        if !is_large && !buggify!("a short list is made on another thread") {
            return self.run(work).await;
        }
        yield_now().await;
        step_aside(true).await;
        work()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::poll;

    use super::WorkQueue;

    #[tokio::test]
    async fn other_tasks_run_between_two_works() {
        let (queue, done) = (WorkQueue::default(), Cell::new(0));
        let work = || done.set(done.get() + 1);
        let mut first = Box::pin(queue.run(work));
        let mut second = Box::pin(queue.run(work));
        assert!(poll!(&mut first).is_pending() && poll!(&mut second).is_pending());
        assert_eq!(done.get(), 1);
        assert!(poll!(&mut first).is_ready() && poll!(&mut second).is_pending());
        assert_eq!(done.get(), 2);
        assert!(poll!(&mut second).is_ready());
    }

    #[tokio::test]
    async fn a_request_that_is_dropped_leaves_the_queue() {
        let queue = WorkQueue::default();
        let mut first = Box::pin(queue.run(|| ()));
        assert!(poll!(&mut first).is_pending());
        drop(first);
        queue.run(|| ()).await;
    }
}

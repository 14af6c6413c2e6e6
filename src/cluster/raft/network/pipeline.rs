//! Starts work in order, and continues it concurrently.

use std::future::poll_fn;
use std::task::Poll;

use futures_util::{Stream, StreamExt, future};
use tokio::task::unconstrained;

/// Runs `work` on the `queued` items, up to `depth` of them at the same time, and returns the
/// results in order. The futures also start in order: each one is polled once before the next one
/// is created.
///
/// [`buffered`](StreamExt::buffered) alone orders only the results. openraft needs more:
///
/// 1. A leader sends two appends, one after the other. The receiving task has used up tokio's
///    cooperative scheduling budget for its turn, so neither append enters Raft's queue.
/// 2. In the next turn, the second append is tried first, because tokio wakes the last waiter
///    first.
/// 3. Raft refuses the second append, because the entry before it is missing, and accepts the
///    first.
/// 4. The leader receives the answers in order. The first one reports an entry as durable, and the
///    second one reports the same entry as missing. With debug assertions, openraft panics
///    ("follower log reversion is not allowed"). Without them, it resends all appends in flight.
///
/// So each piece of work starts outside of tokio's budget, before the next item is read. An append
/// could still be delayed if Raft's queue were full. But that queue holds 65,536 messages, and
/// fewer calls are in flight.
pub(super) fn in_order<T, F: Future>(
    queued: impl Stream<Item = T>,
    depth: usize,
    mut work: impl FnMut(T) -> F,
) -> impl Stream<Item = F::Output> {
    queued.then(move |item| begin(work(item))).buffered(depth)
}

/// Polls `work` once, and returns a future that completes it.
async fn begin<F: Future>(work: F) -> impl Future<Output = F::Output> {
    let mut work = Box::pin(future::maybe_done(unconstrained(work)));
    poll_fn(|context| Poll::Ready(work.as_mut().poll(context).is_ready())).await;
    async move {
        work.as_mut().await;
        work.as_mut().take_output().expect("the work has ended")
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{StreamExt, stream};
    use tokio::sync::mpsc;

    use super::in_order;

    /// Far more than the 128 operations that tokio allows a task in one turn.
    const ITEMS: usize = 1_000;

    /// This was a bug: appends reached a follower's Raft out of order, and the leader panicked.
    /// Tests in which a node catches up during writes failed once in a dozen runs.
    #[tokio::test]
    async fn work_starts_in_order_although_tokio_makes_the_task_yield() {
        let (sender, mut receiver) = mpsc::channel(ITEMS);
        let work = |item| {
            let sender = sender.clone();
            async move {
                sender.send(item).await.expect("room");
                item
            }
        };
        let results: Vec<_> = in_order(stream::iter(0..ITEMS), 64, work).collect().await;
        assert!(results.into_iter().eq(0..ITEMS));
        let mut begun = Vec::new();
        assert_eq!(receiver.recv_many(&mut begun, ITEMS).await, ITEMS);
        assert!(begun.iter().copied().eq(0..ITEMS), "the work started in another order: {begun:?}");
    }
}

//! Wakes the requests that wait for a change of the metadata, a few at a time.
//!
//! All tasks of a node share one thread, and run in the order in which they were woken. If a change
//! woke 10,000 watchers at once, Raft's messages and heartbeats would wait behind all of them.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;

use futures_util::future::{Either, select};
use tokio::sync::Semaphore;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::RecordOffset;

use super::{Node, View};

/// Number of requests that are woken together.
const SEATS: usize = 32;

/// The queues of all watchers and long polls of a node. Clones share the queues.
#[derive(Clone, Debug)]
pub(super) struct WaitingRoom(Arc<Queues>);

/// The semaphores are fair, and never closed.
#[derive(Debug)]
struct Queues {
    /// A request needs a seat to listen for a change. The other requests queue for a seat, so a
    /// change wakes at most [`SEATS`] requests. Each of them then passes its seat on.
    seats: Semaphore,
    /// Limits how many requests continue before other tasks run.
    turns: Semaphore,
    /// The number of [`Waiter`]s.
    waiters: AtomicUsize,
}

impl Default for WaitingRoom {
    fn default() -> Self {
        let (seats, turns) = (Semaphore::new(SEATS), Semaphore::new(SEATS));
        Self(Arc::new(Queues { seats, turns, waiters: AtomicUsize::new(0) }))
    }
}

impl WaitingRoom {
    pub(super) fn enter(&self) -> Waiter {
        self.0.waiters.fetch_add(1, Ordering::Relaxed);
        Waiter(Arc::clone(&self.0))
    }
}

/// A request in the [`WaitingRoom`].
#[derive(Debug)]
pub(super) struct Waiter(Arc<Queues>);

impl Waiter {
    /// Waits until the next offset of `node` differs from `offset`, and returns the node's state.
    /// `None` if the node stops. Call [`take_turn`](Self::take_turn) afterwards.
    pub(super) async fn next_change<E: Env>(
        &self,
        node: &Node<E>,
        offset: RecordOffset,
    ) -> Option<View<E>> {
        let is_behind = || node.image().is_none_or(|image| image.state.next_offset() != offset);
        self.wait(is_behind, node.wait_for(|image| image.state.next_offset() != offset)).await
    }

    /// Waits for a seat, and then for `change`. Any new change must complete `change` for every
    /// waiter. Otherwise, a waiter would keep its seat and block the queue.
    ///
    /// `is_behind` tells whether `change` is ready. A waiter that is behind needs no seat. It must
    /// not wait for one, because the seated waiters may be up to date, and keep their seats.
    async fn wait<T>(&self, is_behind: impl Fn() -> bool, change: impl Future<Output = T>) -> T {
        // `select` joins the queue before the check. A change after the check wakes all waiters
        // further ahead, so this waiter gets a seat.
        let check = poll_fn(|_| if is_behind() { Poll::Ready(()) } else { Poll::Pending });
        let _seat = match select(pin!(self.0.seats.acquire()), check).await {
            Either::Left((seat, _)) => Some(seat),
            Either::Right(_) => None,
        };
        change.await
    }

    /// Waits until this waiter may work. Other tasks run after every [`SEATS`] waiters.
    ///
    /// Under constant writes, every waiter is behind and needs no seat. Turns limit those waiters.
    pub(super) async fn take_turn(&self) {
        if self.0.waiters.load(Ordering::Relaxed) > SEATS {
            let _turn = self.0.turns.acquire().await;
            rt::yield_now().await;
        }
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.0.waiters.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::poll;
    use tokio::sync::watch;
    use yakt_cluster::env::TokioEnv;

    use super::*;

    const CROWD: usize = 40 * SEATS;

    /// Waits until `version` differs from `seen`.
    async fn wait(waiter: &Waiter, version: &watch::Receiver<u32>, seen: u32) {
        let mut changing = version.clone();
        let change = async { changing.wait_for(|version| *version != seen).await.map(drop) };
        waiter.wait(|| *version.borrow() != seen, change).await.unwrap();
    }

    /// Starts [`CROWD`] tasks that run `request`. Returns the number of tasks that have finished.
    fn crowd<F>(room: &WaitingRoom, request: impl Fn(Waiter) -> F) -> Arc<AtomicUsize>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let finished = Arc::new(AtomicUsize::new(0));
        for _ in 0..CROWD {
            let (request, finished) = (request(room.enter()), Arc::clone(&finished));
            rt::detach::<TokioEnv>(async move {
                request.await;
                finished.fetch_add(1, Ordering::Relaxed);
            });
        }
        finished
    }

    /// The number of tasks that have `finished` when a task that is started now gets to run.
    async fn ahead_of_a_new_task(finished: &Arc<AtomicUsize>) -> usize {
        let finished = Arc::clone(finished);
        rt::spawn::<TokioEnv, _>(async move { finished.load(Ordering::Relaxed) }).await.unwrap()
    }

    async fn all_finish(finished: &Arc<AtomicUsize>) -> bool {
        for _ in 0..CROWD {
            if ahead_of_a_new_task(finished).await == CROWD {
                return true;
            }
        }
        false
    }

    #[tokio::test]
    async fn a_change_wakes_all_waiters_but_few_at_a_time() {
        let (change, version) = watch::channel(0);
        let finished = crowd(&WaitingRoom::default(), |waiter| {
            let version = version.clone();
            async move { wait(&waiter, &version, 0).await }
        });
        assert_eq!(ahead_of_a_new_task(&finished).await, 0);
        change.send_replace(1);
        assert_eq!(ahead_of_a_new_task(&finished).await, SEATS);
        assert!(all_finish(&finished).await);
    }

    #[tokio::test]
    async fn a_waiter_that_is_behind_needs_no_seat() {
        let (_change, version) = watch::channel(1);
        let room = WaitingRoom::default();
        let finished = crowd(&room, |waiter| {
            let version = version.clone();
            async move { wait(&waiter, &version, 1).await }
        });
        assert_eq!(ahead_of_a_new_task(&finished).await, 0);
        assert!(poll!(pin!(wait(&room.enter(), &version, 0))).is_ready());
    }

    #[tokio::test]
    async fn other_tasks_run_between_the_turns_of_a_crowd() {
        let room = WaitingRoom::default();
        let finished = crowd(&room, |waiter| async move { waiter.take_turn().await });
        for _ in 0..3 {
            assert!(ahead_of_a_new_task(&finished).await <= 3 * SEATS);
        }
        assert!(all_finish(&finished).await);
        assert!(poll!(pin!(room.enter().take_turn())).is_ready(), "the crowd has left");
    }
}

//! Shares the node's thread between the connections of a listener and Raft.
//!
//! A *step* is one poll of a connection: its work from one wait to the next. A leader whose thread
//! is busy for an election timeout is deposed. Two rules prevent that:
//!
//! | load | rule |
//! |---|---|
//! | one long step | its code calls [`aside`] or [`step_aside`], and the step runs on another thread |
//! | many short steps | after [`SLICE`], connections wait until all other tasks have had a turn |
//!
//! The whole connection moves to the other thread. So the work may borrow from its caller, and the
//! step also covers the encoding, the encryption and the drops that follow it.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use yakt_base::probe::buggify;

use crate::env::{Env, rt};

/// No further step begins after the connections have used the thread for this long in a row.
const SLICE: Duration = Duration::from_millis(10);

/// The connections begin a new slice after this time, if they do not keep the thread busy.
const RENEWAL: Duration = Duration::from_millis(2);

const _: () = assert!(RENEWAL.as_millis() < SLICE.as_millis(), "a used slice must be renewed");

/// Largest number of connections that a new slice wakes. They run in a row, so their commands share
/// a batch of the log.
const WOKEN_MAX: usize = 256;

/// Largest number of steps of one listener on other threads. With two, one request cannot hold up
/// all others.
const THREADS_MAX: usize = 2;

type Connection = Pin<Box<dyn Future<Output = ()> + Send>>;

thread_local! {
    /// During a step on the node's thread: whether the connection asks for another thread.
    static ASKS_TO_MOVE: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Runs `work`. If it `is_large`, each of its steps runs on another thread. In a task that
/// [`Sharing::spawn`] has not started, the work stays where it is.
pub async fn aside<F: Future>(is_large: bool, work: F) -> F::Output {
    let moves = is_large || buggify!("a small request runs on another thread");
    let mut work = pin!(work);
    poll_fn(|context| {
        if !moves || ASKS_TO_MOVE.get().is_none() {
            return work.as_mut().poll(context);
        }
        ASKS_TO_MOVE.set(Some(true));
        // A set of futures polls only those that were woken.
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}

/// Like [`aside`], for the caller's work from here to its next wait.
pub async fn step_aside(is_large: bool) {
    aside(is_large, std::future::ready(())).await;
}

/// The threads and the time that the connections of one listener share.
pub struct Sharing {
    /// The used part of the present slice.
    used: Mutex<Duration>,
    renewed: Notify,
    /// Keeps the connections that wait for a new slice in order.
    line: Semaphore,
    threads: Semaphore,
}

impl Sharing {
    pub fn new() -> Arc<Self> {
        let (line, threads) = (Semaphore::new(WOKEN_MAX), Semaphore::new(THREADS_MAX));
        Arc::new(Self { used: Mutex::default(), renewed: Notify::new(), line, threads })
    }

    /// Starts the task of a connection.
    pub fn spawn<E: Env>(self: &Arc<Self>, connection: impl Future<Output = ()> + Send + 'static) {
        rt::detach::<E>(Arc::clone(self).run::<E>(Box::pin(connection)));
    }

    async fn run<E: Env>(self: Arc<Self>, mut connection: Connection) {
        let task = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
        let alarm = Arc::new(Alarm { task, has_rung: AtomicBool::new(false) });
        let waker = Waker::from(Arc::clone(&alarm));
        loop {
            let turn = self.turn().await;
            // This step also serves the wake-ups that came during the wait.
            alarm.take();
            let begun = rt::now::<E>();
            let step = Step::begin();
            let polled = connection.as_mut().poll(&mut Context::from_waker(&waker));
            let moves = step.end();
            self.charge::<E>(rt::now::<E>() - begun);
            drop(turn);
            if polled.is_ready() {
                return;
            }
            if moves {
                let (_thread, waker) = (self.threads.acquire().await, waker.clone());
                alarm.take();
                let stepped = E::compute(move || {
                    let polled = connection.as_mut().poll(&mut Context::from_waker(&waker));
                    polled.is_pending().then_some(connection)
                });
                let Some(unfinished) = stepped.await.flatten() else { return };
                connection = unfinished;
            }
            // A connection that has woken itself on this thread must let other tasks run first.
            let mut has_paused = moves;
            poll_fn(|_| {
                let is_due = std::mem::replace(&mut has_paused, true) && alarm.take();
                if is_due { Poll::Ready(()) } else { Poll::Pending }
            })
            .await;
        }
    }

    /// Waits until the slice has time left.
    async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        let is_used_up = || *self.used.lock() >= SLICE;
        // The connections that have waited go first.
        if !is_used_up() && self.line.available_permits() < WOKEN_MAX {
            rt::yield_now().await;
        }
        if !is_used_up() {
            return None;
        }
        // The semaphore is never closed.
        let place = self.line.acquire().await.ok();
        loop {
            let renewed = self.renewed.notified();
            if !is_used_up() {
                return place;
            }
            renewed.await;
        }
    }

    fn charge<E: Env>(self: &Arc<Self>, time: Duration) {
        // A simulated step takes no time.
        let time = if buggify!("a connection uses up the time slice") { SLICE } else { time };
        let mut used = self.used.lock();
        let is_due = *used < RENEWAL && *used + time >= RENEWAL;
        *used += time;
        drop(used);
        if is_due {
            let this = Arc::clone(self);
            rt::detach::<E>(async move {
                rt::yield_now().await;
                *this.used.lock() = Duration::ZERO;
                this.renewed.notify_waiters();
            });
        }
    }
}

/// A step on the node's thread. It also ends if the connection panics.
struct Step;

impl Step {
    fn begin() -> Self {
        ASKS_TO_MOVE.set(Some(false));
        Self
    }

    /// Whether the connection has asked for another thread.
    fn end(self) -> bool {
        let moves = ASKS_TO_MOVE.get() == Some(true);
        drop(self);
        moves
    }
}

impl Drop for Step {
    fn drop(&mut self) {
        ASKS_TO_MOVE.set(None);
    }
}

/// The waker of a connection. It remembers a wake-up that comes while the task waits for a thread.
struct Alarm {
    task: Waker,
    has_rung: AtomicBool,
}

impl Alarm {
    fn take(&self) -> bool {
        self.has_rung.swap(false, Ordering::AcqRel)
    }
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.has_rung.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use tokio::sync::{mpsc, oneshot};

    use super::*;
    use crate::env::TokioEnv;

    #[tokio::test]
    async fn only_large_work_leaves_the_thread_and_it_misses_no_wake_up() {
        let home = thread::current().id();
        let is_home = move || thread::current().id() == home;
        let (done, seen) = oneshot::channel();
        Sharing::new().spawn::<TokioEnv>(async move {
            let mut places = vec![aside(false, async { is_home() }).await];
            let large = async {
                places.push(is_home());
                rt::yield_now().await;
                places.push(is_home());
                rt::sleep::<TokioEnv>(Duration::from_millis(1)).await;
            };
            aside(true, large).await;
            places.push(is_home());
            rt::yield_now().await;
            places.push(is_home());
            done.send(places).unwrap();
        });
        assert_eq!(seen.await.unwrap(), [true, false, false, false, true]);
        assert!(aside(true, async { is_home() }).await, "this task is no connection");
    }

    #[tokio::test]
    async fn another_task_overtakes_the_connections_that_have_used_their_slice() {
        let (sharing, (events, mut seen)) = (Sharing::new(), mpsc::unbounded_channel());
        for name in ["first", "second", "third"] {
            let events = events.clone();
            sharing.spawn::<TokioEnv>(async move {
                let end = rt::now::<TokioEnv>() + SLICE;
                while rt::now::<TokioEnv>() < end {}
                events.send(name).unwrap();
            });
        }
        rt::detach::<TokioEnv>(async move { events.send("heartbeat").unwrap() });
        for name in ["first", "heartbeat", "second", "third"] {
            assert_eq!(seen.recv().await, Some(name));
        }
    }
}

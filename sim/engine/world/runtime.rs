//! [`SimRuntime`]: openraft's runtime on madsim.
//!
//! Tasks, timers and randomness come from madsim. Channels, mutexes and watches come from tokio and
//! need no tokio runtime. [`SimRuntime`] promises two things that [`AsyncRuntime`] does not
//! require:
//!
//! - It is cheap to poll a timer repeatedly. madsim adds a timer at every poll of a pending sleep
//!   and never removes one. A loop that selects over a long timeout would collect thousands of
//!   them. [`SimSleep`] registers one timer per waker.
//! - The memory for finished tasks is bounded. A madsim node forgets finished tasks only when its
//!   tasks are counted, so [`SimRuntime`] counts them regularly.
//!
//! A panic in a task ends the whole simulation instead of becoming a `JoinError`, because in a test
//! a panic is always a bug. `spawn_blocking` runs its closure inline, because a real thread would
//! be nondeterministic. [`crate::world::env::SimEnv`] models the time that the disk takes.

use std::cell::Cell;
use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use madsim::time::{Sleep, TimeHandle};
use openraft::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot, TokioWatch};

use crate::world::rng::SimRng;

/// Number of spawned tasks after which madsim's task lists are pruned. Pruning costs little at this
/// rate, and the lists take only a few kilobytes.
const PRUNE_EVERY: u32 = 4096;

thread_local! {
    static SPAWNS: Cell<u32> = const { Cell::new(0) };
}

/// A madsim simulation as an [`AsyncRuntime`].
///
/// Nodes use its associated functions, which act on the current simulation. A value of this type is
/// one simulation with seed 0, for openraft's own test suite. Scenarios create a
/// [`madsim::runtime::Runtime`] with their seed instead.
pub struct SimRuntime(madsim::runtime::Runtime);

impl fmt::Debug for SimRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimRuntime")
    }
}

/// Starts a task. The box lets all tasks with one type of output share the executor's code.
pub fn spawn<T: Send + 'static>(
    future: impl Future<Output = T> + Send + 'static,
) -> madsim::task::JoinHandle<T> {
    madsim::task::spawn(futures_util::FutureExt::boxed(future))
}

/// Runs one simulation of `seed` until `main` ends. The simulation has its own thread, because
/// madsim seeds the thread's hash maps.
///
/// # Panics
///
/// If anything in the simulation panics, or if it deadlocks.
#[allow(
    clippy::disallowed_methods,
    reason = "the thread holds a whole simulation and is joined immediately: nothing runs in parallel"
)]
pub fn simulate<F>(seed: u64, main: impl FnOnce() -> F + Send + 'static) -> F::Output
where
    F: Future,
    F::Output: Send + 'static,
{
    let simulation = std::thread::spawn(move || {
        let runtime =
            madsim::runtime::Runtime::with_seed_and_config(seed, madsim::Config::default());
        runtime.block_on(async { main().await })
    });
    simulation.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// A sleep future that registers one madsim timer per waker: see the [module documentation](self).
#[derive(Debug)]
#[must_use = "futures do nothing unless awaited"]
pub struct SimSleep {
    sleep: Sleep,
    /// The waker of the pending madsim timer.
    registered: Option<Waker>,
}

impl SimSleep {
    /// Sleeps for `duration`, but at least 1 ms, like tokio.
    fn after(duration: Duration) -> Self {
        Self::from(madsim::time::sleep(duration))
    }

    /// Sleeps until exactly `deadline`, without the 1 ms floor, by the clock of `time`.
    pub(crate) fn until_exactly(time: &TimeHandle, deadline: Instant) -> Self {
        let mut sleep = time.sleep_until(deadline);
        Pin::new(&mut sleep).reset(deadline);
        Self::from(sleep)
    }

    /// The time at which this timer fires.
    pub(crate) fn deadline(&self) -> Instant {
        self.sleep.deadline()
    }
}

impl From<Sleep> for SimSleep {
    fn from(sleep: Sleep) -> Self {
        Self { sleep, registered: None }
    }
}

impl Future for SimSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.sleep.is_elapsed() {
            return Poll::Ready(());
        }
        let known = self.registered.as_ref().is_some_and(|waker| waker.will_wake(cx.waker()));
        if !known {
            self.registered = Some(cx.waker().clone());
            return Pin::new(&mut self.sleep).poll(cx);
        }
        Poll::Pending
    }
}

/// A future with a deadline. If both are ready at the same time, the future's output wins.
#[must_use = "futures do nothing unless awaited"]
pub struct SimTimeout<F> {
    // Boxed, because pinning a field in place needs unsafe code or another dependency.
    future: Pin<Box<F>>,
    sleep: SimSleep,
}

impl<F> fmt::Debug for SimTimeout<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimTimeout").field("sleep", &self.sleep).finish_non_exhaustive()
    }
}

impl<F: Future> Future for SimTimeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(output) = self.future.as_mut().poll(cx) {
            return Poll::Ready(Ok(output));
        }
        Pin::new(&mut self.sleep).poll(cx).map(|()| Err(Elapsed))
    }
}

/// The error of a future that did not finish before its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elapsed;

impl fmt::Display for Elapsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("deadline has elapsed")
    }
}

impl std::error::Error for Elapsed {}

impl AsyncRuntime for SimRuntime {
    type JoinError = madsim::task::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = madsim::task::JoinHandle<T>;
    type Sleep = SimSleep;
    /// madsim answers `Instant::now` with virtual time.
    type Instant = Instant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = SimTimeout<T>;
    type ThreadLocalRng = SimRng;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let spawns = SPAWNS.get() + 1;
        SPAWNS.set(spawns % PRUNE_EVERY);
        if spawns == PRUNE_EVERY {
            // madsim forgets finished tasks when it counts them.
            madsim::runtime::Handle::current().metrics().num_tasks();
        }
        spawn(future)
    }

    fn sleep(duration: Duration) -> SimSleep {
        SimSleep::after(duration)
    }

    fn sleep_until(deadline: Instant) -> SimSleep {
        SimSleep::from(madsim::time::sleep_until(deadline))
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> SimTimeout<F> {
        SimTimeout { future: Box::pin(future), sleep: SimSleep::after(duration) }
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Instant,
        future: F,
    ) -> SimTimeout<F> {
        SimTimeout { future: Box::pin(future), sleep: Self::sleep_until(deadline) }
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        join_error.is_panic()
    }

    fn thread_rng() -> SimRng {
        SimRng
    }

    type Mpsc = TokioMpsc;
    type Watch = TokioWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn new(_threads: usize) -> Self {
        Self(madsim::runtime::Runtime::new())
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }

    fn spawn_blocking<F, T>(work: F) -> impl Future<Output = io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        std::future::ready(Ok(work()))
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use openraft::rt::testing::Suite;

    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "the suite creates its own simulations")]
    fn openrafts_runtime_suite_passes() {
        thread::spawn(Suite::<SimRuntime>::test_all).join().expect("the suite passes");
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the code of other services may call them")]
    fn plain_clocks_show_simulated_time() {
        let hour = Duration::from_hours(1);
        let shown = simulate(1, move || async move {
            let (plain, tokios) = (Instant::now(), tokio::time::Instant::now());
            SimRuntime::sleep(hour).await;
            (plain.elapsed(), tokios.elapsed())
        });
        assert!(shown.0 >= hour && shown.1 >= hour, "{shown:?}");
    }

    #[test]
    fn an_output_that_is_ready_at_the_deadline_wins() {
        let outcome = simulate(1, || async {
            let limit = Duration::from_millis(5);
            SimRuntime::timeout(limit, SimRuntime::sleep(limit)).await
        });
        assert_eq!(outcome, Ok(()));
    }
}

//! Shares one round of work among all callers that ask for it at the same time.

use std::future::Future;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::env::{Env, rt};

/// Runs at most one round of work at a time.
///
/// Every caller gets the result of a round that *began after* its call. A caller that asks during a
/// round waits for the next one. So linearizable reads can share a round: the round proves
/// leadership after all of these reads have arrived.
#[derive(Debug, Default)]
pub(super) struct Coalesce<T> {
    waiting: Arc<Mutex<Waiting<T>>>,
}

#[derive(Debug, Default)]
struct Waiting<T> {
    callers: Vec<oneshot::Sender<T>>,
    running: bool,
}

impl<T: Clone + Default + Send + 'static> Coalesce<T> {
    /// The result of the next round of `work`, or the default if the round panicked.
    pub(super) async fn join<E: Env, F>(&self, work: impl Fn() -> F + Send + 'static) -> T
    where
        F: Future<Output = T> + Send,
    {
        let (sender, receiver) = oneshot::channel();
        let start = {
            let mut waiting = self.waiting.lock();
            waiting.callers.push(sender);
            !std::mem::replace(&mut waiting.running, true)
        };
        if start {
            let waiting = Arc::clone(&self.waiting);
            // The rounds run in a separate task. If the caller that started it gives up, the other
            // callers still get their results.
            rt::detach::<E>(async move {
                let mut runner = Runner { waiting: &waiting, done: false };
                while let Some(callers) = runner.next() {
                    let result = work().await;
                    for caller in callers {
                        drop(caller.send(result.clone()));
                    }
                }
            });
        }
        receiver.await.unwrap_or_default()
    }
}

/// Runs rounds for as long as callers wait.
struct Runner<'a, T> {
    waiting: &'a Mutex<Waiting<T>>,
    done: bool,
}

impl<T> Runner<'_, T> {
    /// The callers of the next round. `None` ends the run, because no caller waits.
    fn next(&mut self) -> Option<Vec<oneshot::Sender<T>>> {
        let mut waiting = self.waiting.lock();
        waiting.running = !waiting.callers.is_empty();
        self.done = !waiting.running;
        waiting.running.then(|| std::mem::take(&mut waiting.callers))
    }
}

impl<T> Drop for Runner<'_, T> {
    fn drop(&mut self) {
        if !self.done {
            // A round panicked. All waiting callers get the default, and the next caller starts a
            // new run.
            *self.waiting.lock() = Waiting { callers: Vec::new(), running: false };
        }
    }
}

//! The effects of a scripted service. The script takes the place of their receiver.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use yakt_cluster::app::{Effects, run_effects};
use yakt_cluster::node::{Node, NodeId};

use crate::world::env::SimEnv;

type Outcome<A> = Result<<A as Effects>::Reply, String>;

type Handler<A> = Box<dyn FnMut(&str, &<A as Effects>::Effect) -> Outcome<A> + Send>;

/// One call of the handler of effects: see [`Sim::attempt`](super::Sim::attempt).
///
/// The call hangs until the script answers it, or until the service's `TIMEOUT`. It fails if the
/// script drops this value.
#[non_exhaustive]
pub struct Attempt<A: Effects> {
    /// The node that runs the effect.
    pub node: NodeId,
    /// The key that is the same in every attempt of one effect.
    pub key: String,
    /// The effect.
    pub effect: A::Effect,
    answer: oneshot::Sender<Outcome<A>>,
}

impl<A: Effects> Attempt<A> {
    /// Makes the handler return `reply`. Nothing happens if the node has given the attempt up.
    pub fn reply(self, reply: A::Reply) {
        drop(self.answer.send(Ok(reply)));
    }

    /// Makes the handler fail with `reason`.
    pub fn fail(self, reason: &str) {
        drop(self.answer.send(Err(reason.to_owned())));
    }
}

impl<A: Effects> std::fmt::Debug for Attempt<A> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { node, key, .. } = self;
        f.debug_struct("Attempt").field("node", node).field("key", key).finish_non_exhaustive()
    }
}

/// Gets the attempts of all nodes.
pub(super) struct Receiver<A: Effects> {
    /// The attempts that the script has not taken yet. Each node has at most `CONCURRENCY`.
    waiting: Mutex<VecDeque<Attempt<A>>>,
    arrived: Notify,
    handler: Mutex<Option<Handler<A>>>,
}

impl<A: Effects> Receiver<A> {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            waiting: Mutex::default(),
            arrived: Notify::new(),
            handler: Mutex::default(),
        })
    }

    /// Makes `node` send its attempts here.
    pub(super) fn attach(self: &Arc<Self>, node: &Node<SimEnv, A>) {
        let (receiver, id) = (Arc::clone(self), node.id());
        run_effects(node, move |key, effect| {
            let (answer, answered) = oneshot::channel();
            receiver.receive(Attempt { node: id, key, effect, answer });
            async { answered.await.unwrap_or_else(|_| Err("the script has dropped it".to_owned())) }
        });
    }

    fn receive(&self, attempt: Attempt<A>) {
        if let Some(handler) = &mut *self.handler.lock() {
            return drop(attempt.answer.send(handler(&attempt.key, &attempt.effect)));
        }
        let mut waiting = self.waiting.lock();
        waiting.retain(|it| !it.answer.is_closed());
        waiting.push_back(attempt);
        self.arrived.notify_one();
    }

    /// The oldest attempt that still runs.
    pub(super) async fn next(&self) -> Attempt<A> {
        loop {
            let next = self.waiting.lock().pop_front();
            match next {
                Some(attempt) if attempt.answer.is_closed() => {}
                Some(attempt) => return attempt,
                None => self.arrived.notified().await,
            }
        }
    }

    /// Lets `handler` answer the waiting attempts, and all later ones.
    pub(super) fn answer_with(&self, handler: Handler<A>) {
        *self.handler.lock() = Some(handler);
        let waiting = std::mem::take(&mut *self.waiting.lock());
        waiting.into_iter().filter(|it| !it.answer.is_closed()).for_each(|it| self.receive(it));
    }
}

//! Work that a service does only on the leader, with state in the leader's memory.
//!
//! Some state changes all the time, and its loss does no harm. An example is the time of each
//! client's last heartbeat. Replicating it would be too expensive. A [`LeaderService`] keeps such
//! state on the leader:
//!
//! - Every node sends requests to it with [`Node::ask_leader`].
//! - While a node leads, it runs [`LeaderService::lead`]. There, the service can change the
//!   replicated state with [`Node::propose_in`].
//!
//! After a change of leaders, the new leader begins without this state.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use yakt_base::machine::Machine;

use super::{AnyMachine, AnyNode, Node};
use crate::env::Env;
use crate::raft::Term;

/// A future that borrows its service.
pub type ServiceFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The part of a service that runs on the leader. See [`Node::serve_as_leader`].
pub trait LeaderService<E: Env, M: Machine>: Send + Sync {
    /// Answers a request sent with [`Node::ask_leader`]. `node` leads in `term`, and has applied
    /// every entry that was committed before this term. By default, the answer is empty.
    #[expect(unused_variables, reason = "the names are documentation")]
    fn answer<'a>(
        &'a self,
        node: &'a Node<E, M>,
        term: Term,
        request: Bytes,
    ) -> ServiceFuture<'a, Bytes> {
        Box::pin(std::future::ready(Bytes::new()))
    }

    /// Runs while `node` leads in `term`. The future is dropped when the node no longer leads.
    /// After a panic, the node reports a problem, waits, and calls this method again.
    fn lead<'a>(&'a self, node: &'a Node<E, M>, term: Term) -> ServiceFuture<'a, ()>;

    /// Whether a panic must end the node, because the service could act on half-changed memory.
    #[doc(hidden)]
    fn is_panic_fatal(&self) -> bool {
        false
    }
}

pub(super) type ServiceSlot<E> = Arc<Services<E>>;

/// The services of a node, once they are set.
pub(super) struct Services<E: Env> {
    /// The one of the embedding program, which also answers requests.
    pub(super) own: OnceLock<Box<dyn LeaderService<E, AnyMachine>>>,
    pub(super) timers: OnceLock<Box<dyn LeaderService<E, AnyMachine>>>,
    pub(super) effects: OnceLock<Box<dyn LeaderService<E, AnyMachine>>>,
}

impl<E: Env> Default for Services<E> {
    fn default() -> Self {
        Self { own: OnceLock::new(), timers: OnceLock::new(), effects: OnceLock::new() }
    }
}

/// Calls a service of `M` for code that does not know the machine.
pub(super) struct TypedService<E: Env, M: Machine>(pub(super) Arc<dyn LeaderService<E, M>>);

impl<E: Env, M: Machine> LeaderService<E, AnyMachine> for TypedService<E, M> {
    fn answer<'a>(
        &'a self,
        node: &'a AnyNode<E>,
        term: Term,
        request: Bytes,
    ) -> ServiceFuture<'a, Bytes> {
        Box::pin(async move { self.0.answer(&node.with_machine(), term, request).await })
    }

    fn lead<'a>(&'a self, node: &'a AnyNode<E>, term: Term) -> ServiceFuture<'a, ()> {
        Box::pin(async move { self.0.lead(&node.with_machine(), term).await })
    }

    fn is_panic_fatal(&self) -> bool {
        self.0.is_panic_fatal()
    }
}

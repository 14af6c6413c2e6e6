//! The node that answers on the Raft port.

use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::watch;
use uuid::Uuid;

use super::election::Election;
use crate::env::{Env, rt};
use crate::raft::any_machine::Raft;
use crate::raft::candidacy::Candidacy;
use crate::raft::counter::Counter;
use crate::raft::guard::Guard;
use crate::raft::observe::Observer;
use crate::raft::types::{NodeId, Term};

/// The node that answers the requests of a connection.
#[derive(Clone)]
pub struct Local<E: Env> {
    pub node: NodeId,
    pub directory: Uuid,
    pub cluster: Uuid,
    pub heard: LeaderHeard<E>,
    pub raft: Raft<E>,
    pub guard: Guard<E>,
    pub candidacy: Candidacy<E>,
    pub(crate) election: Arc<Election<E>>,
    /// Receives the node's votes. `None` in production.
    pub observer: Option<Observer>,
    /// Set to the id of another cluster when a caller from that cluster expects this node's id at
    /// this address.
    pub expected_by: watch::Sender<Option<Uuid>>,
    /// Counts the answer frames that the node sends.
    pub sent: Counter,
    /// Becomes true when the node stops. All connections then end.
    pub stop: watch::Receiver<bool>,
}

impl<E: Env> Local<E> {
    /// Whether the member `node` has reported another history.
    pub(super) fn refuses(&self, node: NodeId) -> bool {
        let members = Arc::clone(&self.raft.server_metrics().borrow_watched().membership_config);
        let peer = members.membership().get_node(&node);
        peer.is_some_and(|peer| self.guard.log().breaches().refuses(peer.directory))
    }
}

/// When a node last received an append, and the term of the leader that sent it. openraft's own time
/// of the last contact stands still while its core waits for the disk.
#[derive(Clone)]
pub struct LeaderHeard<E: Env>(Arc<Mutex<Option<(Term, rt::Instant<E>)>>>);

impl<E: Env> Default for LeaderHeard<E> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<E: Env> LeaderHeard<E> {
    pub(super) fn note(&self, term: Term) {
        let mut heard = self.0.lock();
        // A deposed leader may still send appends.
        if heard.is_none_or(|(known, _)| known <= term) {
            *heard = Some((term, rt::now::<E>()));
        }
    }

    /// When the last append from the leader of `term` arrived. `None` if no such append arrived, or
    /// if the leader of a later term has sent one.
    pub fn of(&self, term: Term) -> Option<rt::Instant<E>> {
        let heard = *self.0.lock();
        heard.filter(|(of, _)| *of == term).map(|(_, at)| at)
    }
}

//! The progress of this leader's followers.

use openraft::async_runtime::watch::WatchReceiver;

use crate::env::{Env, rt};
use crate::node::member::Member;
use crate::raft::NodeId;

impl<E: Env, M: yakt_base::machine::Machine> crate::node::Node<E, M> {
    /// See [`Member::answered`].
    #[doc(hidden)]
    pub fn answered(&self, node: NodeId) -> Option<rt::Instant<E>> {
        self.member()?.answered(node)
    }
}

impl<E: Env> Member<E> {
    /// The send time of this leader's latest request that `node` has answered.
    pub(super) fn answered(&self, node: NodeId) -> Option<rt::Instant<E>> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let answered = metrics.heartbeat.as_ref()?.get(&node).copied().flatten();
        answered.map(|at| *at)
    }

    /// Waits until `node` has answered a request that this leader sent after `began`.
    pub(super) async fn answered_since(&self, node: NodeId, began: rt::Instant<E>) {
        let mut metrics = self.raft.metrics();
        while self.answered(node) <= Some(began) {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Waits until `node` holds everything that was committed at the time of the call. If a node
    /// became a voter before that, it could delay every commit until it had caught up (Raft's
    /// dissertation §4.2.1).
    pub(super) async fn caught_up(&self, node: NodeId) {
        let mut metrics = self.raft.metrics();
        let goal = metrics.borrow_watched().local_committed;
        loop {
            let matched = {
                let metrics = metrics.borrow_watched();
                metrics
                    .replication
                    .as_ref()
                    .and_then(|replication| replication.get(&node).copied().flatten())
            };
            if matched >= goal || metrics.changed().await.is_err() {
                return;
            }
        }
    }
}

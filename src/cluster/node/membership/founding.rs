//! Keeps a node from creating a second cluster while members of an existing cluster still call it.
//!
//! Suppose that an operator empties the directory of node 1, and starts the node with its original
//! command line, which creates a cluster. The other members still call node 1 at its address: the
//! leader in every heartbeat interval, candidates in every election. Each call names the caller's
//! cluster and the former directory of node 1. So a *founder*, a node that creates a cluster,
//! listens for such calls:
//!
//! 1. It listens for [`LISTEN_HEARTBEATS`] heartbeat intervals before it creates a cluster, and
//!    stops if a member calls.
//! 2. After it has created its cluster, it still stops on such a call, as long as it is the only
//!    voter. The members may have been down or cut off at first.
//!
//! Limits: if no member reaches the founder, it creates its cluster. Once it has admitted a second
//! voter, calls no longer stop it. Then there are two clusters, and only an operator can choose
//! between them.

use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::mpsc;
use uuid::Uuid;

use super::callers::hear_callers;
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::node::error::RunError;
use crate::node::member::Member;
use crate::node::setup::Setup;
use crate::node::timing::LISTEN_HEARTBEATS;
use crate::raft::NodeId;
use crate::raft::network::message::Hello;
use crate::raft::network::{Entrance, HELLO_BYTES_MAX, frame};
use crate::transport::Wire;

impl<E: Env> Setup<E> {
    /// Listens for members of another cluster that expect this node.
    ///
    /// # Errors
    ///
    /// [`RunError::Expected`] when such a member calls.
    pub(crate) async fn listen_before_founding(
        &self,
        listener: &E::Listener,
    ) -> Result<(), RunError> {
        let limit = self.options.raft.heartbeat_interval * LISTEN_HEARTBEATS;
        match rt::timeout::<E, _>(limit, expected_by::<E>(listener, &self.entrance, self.id()))
            .await
        {
            None => Ok(()),
            Some(cluster) => Err(self.expected(cluster)),
        }
    }

    fn expected(&self, cluster: Uuid) -> RunError {
        RunError::Expected { node: self.id(), addr: self.options.raft_addr.clone(), cluster }
    }
}

impl<E: Env> Member<E> {
    /// Returns when a member of another cluster calls this node while this node is the only voter
    /// of the cluster that it created. A restored or recovered node is no founder: the members of
    /// its former cluster may still call it.
    pub(crate) async fn expected_elsewhere(&self) -> RunError {
        let mut callers = self.shared.expected_by.subscribe();
        loop {
            let caller = *callers.borrow_and_update();
            if let Some(cluster) = caller
                && self.identity.founder
                && self.is_alone()
            {
                return self.setup.expected(cluster);
            }
            if callers.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Whether this node is the only voter of its cluster. False while a member starts and has not
    /// loaded its membership yet.
    pub(super) fn is_alone(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().voter_ids().eq([self.id()])
    }
}

/// Waits until a caller at `listener` expects to reach `node` as a member of the caller's cluster.
/// Returns that cluster. Closes every connection after the hello; the callers connect again later.
async fn expected_by<E: Env>(listener: &E::Listener, entrance: &Entrance<E>, node: NodeId) -> Uuid {
    let (sender, mut receiver) = mpsc::channel(1);
    let hear = move |mut stream: Wire<E::Stream>| {
        let sender = sender.clone();
        async move {
            let Ok(Some(hello)) = frame::read::<Hello>(&mut stream, HELLO_BYTES_MAX).await else {
                return;
            };
            // A founder has no cluster yet, so the caller's cluster is always another one.
            if let Some(cluster) = hello.expects_elsewhere(node, Uuid::nil()) {
                // The receiver may be gone: the founder stops anyway.
                let _ = sender.send(cluster).await;
            }
        }
    };
    let (heard, hearing) = (receiver.recv(), hear_callers::<E, _>(listener, entrance, hear));
    match rt::race::<E, _, _>(heard, hearing).await {
        Select2::First(Some(cluster)) => cluster,
        // This never happens, because `hear` holds a sender.
        Select2::First(None) => std::future::pending().await,
        Select2::Second(never) => match never {},
    }
}

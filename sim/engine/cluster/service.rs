//! The service under test: its nodes, its checkers, and a few requests that every service has.
//!
//! The simulated cluster deals only with Raft, disks, clocks and HTTP. The [`Service`] supplies the
//! state machine that the nodes replicate.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use openraft::RaftMetrics;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use serde_json::Value;
use yakt_base::machine::{Inspect, Machine};
use yakt_cluster::node::{ClusterStatus, Node, NodeId, NodeOptions, RunError};
use yakt_cluster::raft::{EntryId, LogEntry, Membership, Reply, TypeConfig};

use crate::check::judge::Judge;
use crate::check::liveness::RECOVERY_LIMIT;
use crate::record::hosts::NODES;
use crate::record::request::Request;
use crate::world::env::SimEnv;
use crate::world::net::SimListener;

/// A boxed future, for the async methods of trait objects.
pub type Pinned<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A replicated service.
pub trait Service: Sync {
    /// The number of nodes in a complete cluster.
    fn nodes(&self) -> NodeId {
        NODES
    }

    /// Longest time from the last fault until the cluster has recovered.
    fn recovery_limit(&self) -> Duration {
        RECOVERY_LIMIT
    }

    /// A node that has not started.
    fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server>;

    /// Whether the service has an earlier program, from which the scenario `upgrade` starts.
    fn has_previous(&self) -> bool {
        false
    }

    /// Like [`node`](Self::node), for the earlier program.
    fn previous_node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        self.node(env, options)
    }

    /// The oldest version that the present program serves, if that activates versions by itself.
    fn floor(&self) -> Option<yakt_base::machine::Version> {
        None
    }

    /// The `sometimes!` sites that a sweep must reach.
    fn required_sites(&self) -> &[&str] {
        &[]
    }

    /// A checker for one run.
    fn judge(&self) -> Box<dyn Judge>;

    /// Describes an applied entry and its output, for the HTML report of a run.
    fn describe(&self, entry: &LogEntry, reply: &Reply) -> String {
        format!("{} → {reply}", entry.payload)
    }

    /// The records that the last command wrote to `state`, as JSON, for the HTML report of a run.
    fn written(&self, _state: &dyn Inspect) -> Vec<Value> {
        Vec::new()
    }

    /// A write of the object `name`. A longer name makes a larger log entry.
    fn write(&self, name: &str) -> Request;

    /// A linearizable read of the object that [`write`](Self::write) creates for the same name.
    fn read(&self, name: &str) -> Request;

    /// A linearizable read that succeeds on every ready node. The last checks of a run send this
    /// read to every node.
    fn probe(&self) -> Request;

    /// Like [`probe`](Self::probe), but for another endpoint. The last checks of a run send both.
    fn second_probe(&self) -> Option<Request> {
        None
    }

    /// The read requests to send at the end of a run. Checkers compare the answers with all earlier
    /// requests and answers.
    fn last_reads(&self) -> Vec<Request> {
        Vec::new()
    }

    /// A request for a stream that lasts for as long as its node has a majority.
    fn stream(&self) -> Option<Request> {
        None
    }

    /// A read that a node answers from its own state, without a leader.
    fn stale_read(&self) -> Option<Request> {
        None
    }

    /// A request whose answer contains the cluster time in seconds, in its field `offset`.
    fn cluster_time(&self) -> Option<Request> {
        None
    }
}

/// openraft's metrics of a node.
pub type Metrics = WatchReceiverOf<TypeConfig<SimEnv>, RaftMetrics<TypeConfig<SimEnv>>>;

/// openraft's metrics of a node, without those about its log.
pub type ServerMetrics = WatchReceiverOf<TypeConfig<SimEnv>, RaftServerMetrics<TypeConfig<SimEnv>>>;

/// The state of a node at one log index.
pub struct Applied {
    /// The last applied entry.
    pub last: Option<EntryId>,
    /// The last membership up to that entry.
    pub membership: Membership,
    /// The replicated machine.
    pub state: Box<dyn Inspect>,
}

/// A node, with the type of its state machine erased.
pub trait Server: Send + Sync {
    /// See [`Node::id`].
    fn id(&self) -> NodeId;

    /// See [`Node::stop`].
    fn stop(&self);

    /// See [`Node::is_ready`].
    fn is_ready(&self) -> bool;

    /// See [`Node::status`].
    fn status(&self) -> ClusterStatus;

    /// See [`Node::image`].
    fn applied(&self) -> Option<Applied>;

    /// `None` before the node has opened its directory.
    fn metrics(&self) -> Option<Metrics>;

    /// `None` before the node has opened its directory.
    fn server_metrics(&self) -> Option<ServerMetrics>;

    /// See [`Node::propose_recorded`]. `None` for a node that no recorded cluster has.
    fn propose_recorded(
        &self,
        _command: bytes::Bytes,
        _key: yakt_base::machine::IdempotencyKey,
    ) -> Option<Pinned<'static, Result<(), yakt_cluster::node::ProposeError>>> {
        None
    }

    /// Runs the node without HTTP until it stops.
    fn run(&self) -> Pinned<'_, Result<(), RunError>>;

    /// Runs the node until it stops, and serves its routes on `listener`.
    fn serve(&self, listener: SimListener) -> Pinned<'_, Result<(), RunError>>;
}

/// A function that makes the routes of a node.
pub type Routes<M> = Arc<dyn Fn(Node<SimEnv, M>) -> axum::Router + Send + Sync>;

/// A node of machine `M` with its routes.
pub struct Hosted<M: Machine> {
    /// The node.
    pub node: Node<SimEnv, M>,
    /// Its routes.
    pub routes: Routes<M>,
}

/// Makes this crate compile the simulated node, so that a service's tests only call it.
#[cfg(not(test))]
static _COMPILED: fn(Node<SimEnv, EmptyMachine>) -> Box<dyn Server> =
    |node| Box::new(Hosted { node, routes: Arc::new(yakt_cluster::http::cluster_router) });

#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
#[cfg_attr(not(test), expect(dead_code, reason = "only its type is needed"))]
pub(crate) struct EmptyMachine;

impl Machine for EmptyMachine {
    type Command = ();
    type Output = ();

    fn apply(&mut self, _: yakt_base::machine::Timestamp, (): &()) {}
}

impl<M: Machine> Server for Hosted<M> {
    fn id(&self) -> NodeId {
        self.node.id()
    }

    fn stop(&self) {
        self.node.stop();
    }

    fn is_ready(&self) -> bool {
        self.node.is_ready()
    }

    fn status(&self) -> ClusterStatus {
        self.node.status()
    }

    fn applied(&self) -> Option<Applied> {
        let image = self.node.image()?;
        let (last, membership) = image.raft_state();
        Some(Applied { last, membership: membership.clone(), state: Box::new(image.state.clone()) })
    }

    fn metrics(&self) -> Option<Metrics> {
        self.node.raft().map(openraft::Raft::metrics)
    }

    fn server_metrics(&self) -> Option<ServerMetrics> {
        self.node.raft().map(openraft::Raft::server_metrics)
    }

    fn propose_recorded(
        &self,
        command: bytes::Bytes,
        key: yakt_base::machine::IdempotencyKey,
    ) -> Option<Pinned<'static, Result<(), yakt_cluster::node::ProposeError>>> {
        let node = self.node.clone();
        Some(Box::pin(async move { node.propose_recorded(command, key).await }))
    }

    fn run(&self) -> Pinned<'_, Result<(), RunError>> {
        Box::pin(self.node.run())
    }

    fn serve(&self, listener: SimListener) -> Pinned<'_, Result<(), RunError>> {
        let router = (self.routes)(self.node.clone());
        Box::pin(yakt_cluster::server::run_router(self.node.clone(), listener, router))
    }
}

//! The runtime and the cluster of a script, without the type of its service.

use std::future::pending;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures_util::future::{Either, select};
use madsim::runtime::Runtime;
use tokio::sync::oneshot;
use yakt_base::machine::Inspect;
use yakt_cluster::app::App;
use yakt_cluster::env::rt;
use yakt_cluster::node::{Node, NodeId, NodeOptions};
use yakt_cluster::raft::{LogEntry, Reply};

use crate::check::judge::Judge;
use crate::check::liveness::RECOVERY_LIMIT;
use crate::cluster::service::{Server, Service};
use crate::cluster::{Cluster, lines};
use crate::play::count_connections;
use crate::record::Violation;
use crate::record::hosts::host;
use crate::record::recorder::Recorder;
use crate::record::request::Request;
use crate::world::env::SimEnv;
use crate::world::runtime::spawn;
use crate::world::{World, WorldConfig};

/// A long call ends this soon after a violation.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Longest wait for a leader. It allows many elections.
const LEADER_LIMIT: Duration = Duration::from_secs(30);

pub(super) struct Stage {
    runtime: &'static Runtime,
    pub(super) cluster: Cluster,
    /// The host from which the script sends its requests.
    pub(super) client: SimEnv,
}

impl Stage {
    /// A cluster that has formed. It needs a new thread, because madsim seeds the thread's hash maps.
    pub(super) fn new(program: Program, nodes: NodeId, seed: u64) -> Self {
        // The `Drop` code of tasks would run outside of the simulation. The process ends anyway.
        let runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
        let (runtime, program) = (&*Box::leak(Box::new(runtime)), Box::leak(Box::new(program)));
        let (cluster, client) = runtime.block_on(async {
            let (world, (send, client)) = (World::new(WorldConfig::default()), oneshot::channel());
            drop(world.start("client", |env| {
                send.send(env).expect("the receiver waits");
                pending::<()>()
            }));
            let cluster = Cluster::new(program, world, Recorder::new(false)).with_size(nodes);
            drop(spawn(count_connections(cluster.clone())));
            (cluster, client.await.expect("the client's host starts"))
        });
        let stage = Self { runtime, cluster, client };
        stage.checked(stage.cluster.form(nodes));
        stage
    }

    /// Runs the simulation until `future` is complete. Returns `None` after `limit`.
    #[track_caller]
    pub(super) fn run<T>(
        &self,
        limit: Duration,
        future: Pin<&mut dyn Future<Output = T>>,
    ) -> Option<T> {
        self.checked(async {
            Ok(match select(future, pin!(self.watch_for(limit))).await {
                Either::Left((output, _)) => Some(output),
                Either::Right(_) => None,
            })
        })
    }

    /// Calls `act` within the simulation.
    #[track_caller]
    pub(super) fn act<T>(&self, act: impl FnOnce(&Cluster) -> T) -> T {
        self.checked(async { Ok(act(&self.cluster)) })
    }

    #[track_caller]
    pub(super) fn known(&self, node: NodeId) -> NodeId {
        let size = self.cluster.size();
        assert!((1..=size).contains(&node), "there is no node {node}: the nodes are 1 to {size}");
        node
    }

    #[track_caller]
    pub(super) fn settle(&self) {
        self.checked(self.cluster.settle(self.cluster.size()));
    }

    #[track_caller]
    pub(super) fn leader(&self) -> Option<NodeId> {
        let look =
            || self.cluster.leader().filter(|id| self.has_majority(*id)).ok_or_else(String::new);
        self.checked(async { Ok(self.cluster.wait_for(LEADER_LIMIT, look).await.ok()) })
    }

    #[track_caller]
    pub(super) fn state(&self, node: NodeId) -> Box<dyn Inspect> {
        let node = self.known(node);
        let Some(applied) = self.act(|cluster| cluster.node(node)?.applied()) else {
            panic!("node {node} is down, so it has no state");
        };
        applied.state
    }

    #[track_caller]
    pub(super) fn restart(&self, node: NodeId) {
        let (node, cluster) = (self.known(node), &self.cluster);
        let opened = || {
            let applied = cluster.node(node).and_then(|node| node.applied());
            applied.map(drop).ok_or_else(|| format!("node {node} has not read its disk"))
        };
        self.checked(async {
            cluster.stop_and_wait(node).await?;
            cluster.start(node);
            cluster.wait_for(RECOVERY_LIMIT, opened).await
        });
    }

    /// The last check. A script may leave its faults in place.
    pub(super) fn finish(&self) {
        self.checked(async { self.cluster.check_equal_states() });
    }

    /// Runs `future`, and panics at the script's line if it or a checker finds a violation.
    #[track_caller]
    fn checked<T>(&self, future: impl Future<Output = Result<T, Violation>>) -> T {
        let mut result = None;
        self.block_on(pin!(async { result = Some(future.await) }));
        match self.cluster.watch().violation().map(Err).or(result).expect("the future is complete")
        {
            Ok(output) => output,
            Err(violation) => panic!("{}: {}", violation.broken, violation.what),
        }
    }

    /// All calls share this copy of the executor's code.
    #[track_caller]
    fn block_on(&self, future: Pin<&mut dyn Future<Output = ()>>) {
        let is_outside = madsim::time::TimeHandle::try_current().is_none();
        assert!(is_outside, "`Sim` cannot be called within its own `wait` or `world`");
        self.runtime.block_on(async {
            let _lines = lines::count(self.cluster.world().clone(), self.cluster.watch().clone());
            future.await;
        });
    }

    /// Sleeps for `duration`, or until a checker has found a violation.
    async fn watch_for(&self, duration: Duration) {
        let begun = rt::now::<SimEnv>();
        while let Some(left) = duration.checked_sub(rt::now::<SimEnv>() - begun)
            && self.cluster.watch().violation().is_none()
        {
            rt::sleep::<SimEnv>(left.min(CHECK_INTERVAL)).await;
        }
    }

    /// An isolated node believes for some time that it still leads, and so do its followers.
    fn has_majority(&self, leader: NodeId) -> bool {
        let (cluster, voters) = (&self.cluster, self.cluster.voters(leader).unwrap_or_default());
        let follows = |id: &&NodeId| {
            cluster.node(**id).is_some_and(|node| node.status().leader == Some(leader))
                && cluster.world().net().carries_between(&host(leader), &host(**id))
        };
        2 * voters.iter().filter(follows).count() > voters.len()
    }
}

/// Prepares a node, and returns further routes for it.
pub(super) type Addition<A> = Arc<dyn Fn(&Node<SimEnv, A>) -> Router + Send + Sync>;

/// The nodes and the judge of an [`App`].
pub(super) struct Program {
    node: Box<dyn Fn(SimEnv, NodeOptions) -> Arc<dyn Server> + Send + Sync>,
    judge: fn() -> Box<dyn Judge>,
    describe: fn(&LogEntry, &Reply) -> String,
}

impl Program {
    pub(super) fn of<A: App>(additions: Vec<Addition<A>>) -> Self {
        let node = move |env, options| {
            crate::app::node::<A>(env, options, &|node| {
                additions.iter().fold(Router::new(), |all, add| all.merge(add(node)))
            })
        };
        Self {
            node: Box::new(node),
            judge: crate::app::judge::<A>,
            describe: crate::app::describe::<A>,
        }
    }
}

impl Service for Program {
    fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        (self.node)(env, options)
    }

    fn judge(&self) -> Box<dyn Judge> {
        (self.judge)()
    }

    fn describe(&self, entry: &LogEntry, reply: &Reply) -> String {
        (self.describe)(entry, reply)
    }

    fn write(&self, _name: &str) -> Request {
        self.probe()
    }

    fn read(&self, _name: &str) -> Request {
        self.probe()
    }

    fn probe(&self) -> Request {
        unreachable!("only scenarios probe a node; a script sends its own requests")
    }
}

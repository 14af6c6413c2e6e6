//! Scripted tests: a test causes each fault itself, and asserts what follows.
//!
//! The script is synchronous. Each of its calls runs the simulation until that call is complete, and
//! then panics if a checker has found a violation.

use std::marker::PhantomData;
use std::pin::pin;
use std::time::Duration;

use yakt::node::NodeId;
use yakt::remote::ClientError;
use yakt::{App, Remote};

use self::stage::{Program, Stage};
use crate::check::judge::machine;
use crate::load::client::Client;
use crate::record::hosts::{NODES_MAX, host, http};
use crate::record::request::{Answer, Request};
use crate::runner::Seeds;
use crate::world::World;
use crate::world::disk::CrashMode;
use crate::world::env::SimEnv;

mod process;
mod stage;

/// Longest virtual time of [`Sim::wait`]. Heartbeats would keep a hopeless wait running forever.
const WAIT_LIMIT: Duration = Duration::from_hours(1);

/// A simulated cluster of the service `A`, which a test drives step by step.
///
/// ```no_run
/// # use std::time::Duration;
/// # fn test<Counter: yakt::App<Command = u64, Query = (), Answer = u64>>() {
/// yakt_sim::Sim::<Counter>::run(5, |sim| {
///     sim.propose(&7).unwrap();
///     sim.isolate(sim.leader().unwrap());
///     sim.advance(Duration::from_mins(10));
///     assert_eq!(sim.query(&()).unwrap(), 7);
/// });
/// # }
/// ```
///
/// Nodes are numbered from 1. Virtual time passes only within a call.
///
/// # Panics
///
/// Every method panics if a checker finds a violation meanwhile, if a node panics or stops by itself,
/// or if it is given a node that does not exist.
pub struct Sim<A> {
    stage: Stage,
    remote: Remote<A, SimEnv>,
    /// A simulation belongs to its thread.
    thread: PhantomData<*const ()>,
}

impl<A: App> Sim<A> {
    /// Starts `nodes` nodes, waits until they have formed a cluster, and runs `script` with seed 1.
    /// The variable `YAKT_SEED` selects another seed, and `YAKT_SEEDS` a number of seeds.
    ///
    /// Call this on the thread of a `#[test]`. Each seed needs its own process, which repeats the test
    /// up to this call. So `script` cannot pass values to the rest of the test.
    ///
    /// # Panics
    ///
    /// With the first panic of `script`, or if `nodes` is not between 1 and 9.
    #[track_caller]
    pub fn run(nodes: NodeId, script: impl Fn(&Self) + Sync) {
        let seeds = Seeds::from_env(1);
        let seeds = (0..seeds.count).map(|place| seeds.at(place));
        Self::run_seeds(nodes, seeds, script);
    }

    /// Like [`run`](Self::run), with each of `seeds`. The variables have no effect.
    ///
    /// # Panics
    ///
    /// As [`run`](Self::run).
    #[track_caller]
    pub fn run_seeds(
        nodes: NodeId,
        seeds: impl IntoIterator<Item = u64>,
        script: impl Fn(&Self) + Sync,
    ) {
        assert!(
            (1..=NODES_MAX).contains(&nodes),
            "a cluster has 1 to {NODES_MAX} nodes, not {nodes}"
        );
        process::for_each_seed(&mut seeds.into_iter(), &|seed| {
            let stage = Stage::new(Program::of::<A>(), nodes, seed);
            let remote = stage.act(|_| Remote::in_env(stage.client.clone(), (1..=nodes).map(http)));
            let sim = Self { stage, remote, thread: PhantomData };
            script(&sim);
            sim.stage.finish();
        });
    }

    /// Calls [`Remote::propose`], and waits for its result.
    #[track_caller]
    pub fn propose(&self, command: &A::Command) -> Result<A::Output, ClientError> {
        self.wait(self.remote.propose(command))
    }

    /// Calls [`Remote::query`], and waits for its result.
    #[track_caller]
    pub fn query(&self, query: &A::Query) -> Result<A::Answer, ClientError> {
        self.wait(self.remote.query(query))
    }

    /// Sends `request` once, to this node only. Returns `None` if no answer arrives within 6 s.
    #[track_caller]
    pub fn send(&self, node: NodeId, request: &Request) -> Option<Answer> {
        let (addr, exchanges) = (http(self.stage.known(node)), self.stage.cluster.exchanges());
        let mut client = Client::new(self.stage.client.clone()).noting(exchanges.clone());
        self.wait(async move { client.send(&addr, request).await.ok() })
    }

    /// The test's client, on the host `client`. Pass its futures to [`wait`](Self::wait).
    pub fn remote(&self) -> Remote<A, SimEnv> {
        self.remote.clone()
    }

    /// Lets time pass until `future` is complete.
    ///
    /// # Panics
    ///
    /// If that takes more than an hour.
    #[track_caller]
    pub fn wait<T>(&self, future: impl Future<Output = T>) -> T {
        let output = self.stage.run(WAIT_LIMIT, pin!(future));
        output.expect("the future is still pending after an hour of virtual time")
    }

    /// Lets `duration` pass.
    #[track_caller]
    pub fn advance(&self, duration: Duration) {
        self.stage.run(duration, pin!(std::future::pending::<()>()));
    }

    /// Waits until all nodes run, follow one leader, and have applied the same commands.
    ///
    /// # Panics
    ///
    /// If the cluster does not recover, for example because a node is still isolated.
    #[track_caller]
    pub fn settle(&self) {
        self.stage.settle();
    }

    /// Waits for a leader that a majority follows and reaches. Returns `None` after 30 s without one.
    #[track_caller]
    pub fn leader(&self) -> Option<NodeId> {
        self.stage.leader()
    }

    /// A copy of the state that `node` has now. A follower may be behind.
    ///
    /// # Panics
    ///
    /// If the node has crashed.
    #[track_caller]
    pub fn state(&self, node: NodeId) -> A {
        A::clone(machine::<A>(self.stage.state(node).as_ref()))
    }

    /// Drops all packets between two nodes, until [`heal`](Self::heal).
    #[track_caller]
    pub fn cut(&self, a: NodeId, b: NodeId) {
        let (a, b) = (host(self.stage.known(a)), host(self.stage.known(b)));
        self.world(|world| world.net().partition(&[&[&a], &[&b]]));
    }

    /// [Cuts](Self::cut) `node` off from all other nodes. The client still reaches it.
    #[track_caller]
    pub fn isolate(&self, node: NodeId) {
        let node = self.stage.known(node);
        for other in (1..=self.stage.cluster.size()).filter(|other| *other != node) {
            self.cut(node, other);
        }
    }

    /// Repairs all links.
    #[track_caller]
    pub fn heal(&self) {
        self.world(|world| world.net().heal());
    }

    /// Cuts the power of `node`. The seed decides which unsynced writes remain.
    #[track_caller]
    pub fn crash(&self, node: NodeId) {
        let node = self.stage.known(node);
        self.stage.act(|cluster| cluster.crash(node, CrashMode::Any));
    }

    /// Starts `node` again, and waits until it has read its disk. A running node first stops cleanly.
    #[track_caller]
    pub fn restart(&self, node: NodeId) {
        self.stage.restart(node);
    }

    /// Calls `act` with the clocks, disks and links, for further faults. Node 1 is the host `n1`.
    ///
    /// End a node with [`crash`](Self::crash) instead of [`World::crash`], so that the checkers know.
    #[track_caller]
    pub fn world<T>(&self, act: impl FnOnce(&World) -> T) -> T {
        self.stage.act(|cluster| act(cluster.world()))
    }
}

impl<A> std::fmt::Debug for Sim<A> {
    /// Shows the role, the term and the log of each running node.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Sim:{}", self.stage.cluster.beliefs())
    }
}

//! Scripted tests: a test causes each fault itself, and asserts what follows.
//!
//! The script is synchronous. Each of its calls runs the simulation until that call is complete, and
//! then panics if a checker has found a violation.

use std::any::Any;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use yakt_base::access::AccessRole;
use yakt_cluster::app::{App, Effects};
use yakt_cluster::node::NodeId;
use yakt_cluster::remote::{ClientError, Remote};

use self::effects::Receiver;
use self::stage::Stage;
use crate::app::callers;
use crate::check::judge::machine;
use crate::load::client::Client;
use crate::record::hosts::{host, http};
use crate::record::request::{Answer, Request};
use crate::world::World;
use crate::world::disk::CrashMode;
use crate::world::env::SimEnv;

mod effects;
mod process;
mod setup;
mod stage;

pub use self::effects::Attempt;
pub use self::setup::SimSetup;

/// Longest wait for an attempt of an effect, beyond the service's timeout and its longest pause.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(30);

/// Longest virtual time of [`Sim::wait`]. Heartbeats would keep a hopeless wait running forever.
const WAIT_LIMIT: Duration = Duration::from_hours(1);

/// A simulated cluster of the service `A`, which a test drives step by step.
/// [`script!`](crate::script_app) starts one.
///
/// ```no_run
/// # use yakt_cluster::yakt;
/// # use yakt_sim_engine::yakt_sim;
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
    stage: Rc<Stage>,
    remote: Remote<A, SimEnv>,
    /// The token of the caller, unless that is `anonymous`.
    token: Option<String>,
    /// The [`Receiver`], if effects run.
    receiver: Option<Arc<dyn Any + Send + Sync>>,
}

impl<A: App> Sim<A> {
    /// Like [`SimSetup::run`], for a service without effects and events. Unlike the macro, this works
    /// in generic code.
    ///
    /// # Panics
    ///
    /// As [`SimSetup::run`].
    #[track_caller]
    pub fn run(nodes: NodeId, script: impl Fn(&Self) + Sync) {
        SimSetup::plain().run(nodes, script);
    }

    /// Like [`SimSetup::run_seeds`], for a service without effects and events.
    ///
    /// # Panics
    ///
    /// As [`SimSetup::run`].
    #[track_caller]
    pub fn run_seeds(
        nodes: NodeId,
        seeds: impl IntoIterator<Item = u64>,
        script: impl Fn(&Self) + Sync,
    ) {
        SimSetup::plain().run_seeds(nodes, seeds, script);
    }

    /// The same cluster, as the caller `name` sees it. The nodes check its `role`, as nodes with
    /// authentication do. Without this call, the script is `anonymous`, with the role `admin`.
    ///
    /// # Panics
    ///
    /// If `name` is empty, has control characters, or begins or ends with a space.
    #[must_use]
    #[track_caller]
    pub fn caller(&self, name: &str, role: AccessRole) -> Self {
        assert!(!name.is_empty() && name == name.trim(), "{name:?} is no name of a caller");
        let token = Some(callers::token(name, role));
        let credentials = || callers::credentials(&self.stage.client, token.clone());
        let remote = self.stage.act(|_| self.remote.clone().with_credentials(credentials()));
        Self { stage: Rc::clone(&self.stage), remote, token, receiver: self.receiver.clone() }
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
        let client = Client::new(self.stage.client.clone()).noting(exchanges.clone());
        let mut client = client.with_token(self.token.clone());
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

impl<A: Effects> Sim<A> {
    /// Waits until a node runs an effect. The script then decides how that attempt ends. Returns
    /// `None` if no attempt comes within `TIMEOUT`, `PAUSE_MAX` and 30 s.
    #[track_caller]
    pub fn attempt(&self) -> Option<Attempt<A>> {
        let limit = A::TIMEOUT.saturating_add(A::PAUSE_MAX).saturating_add(ATTEMPT_LIMIT);
        self.stage.run(limit.min(WAIT_LIMIT), pin!(self.receiver().next()))
    }

    /// Lets `handler` answer all attempts from now on, in place of [`attempt`](Self::attempt). It
    /// gets the key and the effect.
    #[track_caller]
    pub fn answer_effects(
        &self,
        handler: impl FnMut(&str, &A::Effect) -> Result<A::Reply, String> + Send + 'static,
    ) {
        let receiver = self.receiver();
        self.stage.act(|_| receiver.answer_with(Box::new(handler)));
    }

    #[track_caller]
    fn receiver(&self) -> &Receiver<A> {
        let receiver = self.receiver.as_ref().and_then(|it| it.downcast_ref());
        receiver.expect("`Sim::run` runs no effects; start the test with `script!(…).run`")
    }
}

impl<A> std::fmt::Debug for Sim<A> {
    /// Shows the role, the term and the log of each running node.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Sim:{}", self.stage.cluster.beliefs())
    }
}

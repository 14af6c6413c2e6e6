//! Server processes in the simulated world, and the faults that affect them.
//!
//! Node `K` runs on host `nK`, with Raft on port 5010 and HTTP on port 5011. Node 1 creates the
//! cluster, and the others join it.
//!
//! It is a violation if a process ends without being killed or told to stop. There are a few
//! exceptions, such as a failing disk, damaged data, or the removal of the node. In these cases, a
//! supervisor starts the node again ([`Cluster::take_ended`]), or the operator replaces it
//! ([`Cluster::refused`]).
//!
//! Several faults may keep one node down at the same time. Each of them calls
//! [`hold`](Cluster::hold) and later [`release`](Cluster::release). The last release starts the
//! node.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use yakt_cluster::node::{NodeId, NodeOptions};
use yakt_cluster::raft::config::RaftOptions;

use crate::check::Watch;
use crate::cluster::service::{Server, Service};
use crate::record::exchanges::Exchanges;
use crate::record::recorder::Recorder;
use crate::world::World;

mod calm;
mod damage;
mod identity;
pub(crate) mod lines;
mod look;
mod process;
mod programs;
mod rescue;
pub mod restore;
pub mod service;
mod witnesses;

pub(crate) use identity::{Copy, copy_host};

/// Polling interval of the functions that wait for a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A cluster. Clones share it.
#[derive(Clone)]
pub struct Cluster {
    world: World,
    watch: Watch,
    exchanges: Exchanges,
    raft: RaftOptions,
    /// Whether a joining node is given only the address of the founder (node 1), instead of all
    /// addresses.
    founder_only: bool,
    /// See [`Cluster::configured_by`].
    configure: Option<Configure>,
    size: NodeId,
    service: &'static dyn Service,
    inner: Arc<Mutex<Inner>>,
    /// See [`Cluster::attach`].
    attached: Arc<OnceLock<Attachment>>,
}

type Configure = Arc<dyn Fn(&mut NodeOptions) + Send + Sync>;

/// A value that a service attaches to a run.
type Attachment = Arc<dyn Any + Send + Sync>;

#[derive(Default)]
struct Inner {
    /// The processes that run.
    processes: BTreeMap<NodeId, Process>,
    /// The number of processes that each node has had.
    lives: BTreeMap<NodeId, u64>,
    /// The number of faults that keep each node down.
    holds: Counts,
    /// The number of faults that make the disk of each node fail.
    failing: Counts,
    /// The number of faults that leave each node without free file descriptors.
    exhausted: Counts,
    /// The number of faults that slow each node down or pause it.
    slow: Counts,
    /// Nodes with damaged data. They may exit at any time, and may refuse to restart.
    rotten: BTreeSet<NodeId>,
    /// Nodes whose disks contain only a part of a write after a power loss.
    torn: BTreeSet<NodeId>,
    /// Nodes that refused to start and must be replaced. Either their data is damaged, or a delayed
    /// join request has put their lost data directory back into the membership.
    refused: BTreeSet<NodeId>,
    /// Nodes that lost their disk, and whose removal from the cluster is not certain yet.
    destroyed: BTreeSet<NodeId>,
    /// Nodes that an operator has asked to remove. They stay in this set, because the network or a
    /// paused node may delay the request. A delayed request may remove a node that has joined
    /// again. (Found by simulation: swarm, seed 5000116.)
    leaving: BTreeSet<NodeId>,
    /// Nodes that have lost a disk at least once.
    replaced: BTreeSet<NodeId>,
    /// Nodes that were restored from an older copy of their directory, or that lost their last log
    /// record.
    relapsed: BTreeSet<NodeId>,
    /// The nodes that have stopped because their present directories have another history.
    contradicted: BTreeSet<NodeId>,
    /// The number of disks that each node has lost.
    generations: BTreeMap<NodeId, u64>,
    /// Nodes that stopped without a command, and may be started again.
    ended: BTreeSet<NodeId>,
    /// The Raft addresses of nodes that moved.
    addrs: BTreeMap<NodeId, String>,
    /// The addresses of other nodes that each node got at its last start.
    ensembles: BTreeMap<NodeId, Vec<String>>,
    /// For each misconfigured node, the wrong address that it uses as its own.
    misplaced: BTreeMap<NodeId, String>,
    /// Nodes with a running copy of their directory.
    copies: BTreeSet<NodeId>,
    installed: programs::Installed,
    /// Nodes that start with the option `non_voter`.
    non_voters: BTreeSet<NodeId>,
    /// The last leader.
    leader: Option<NodeId>,
    dependents: Option<Arc<dyn restore::Dependents>>,
}

/// The number of active faults of one kind for each node.
#[derive(Default)]
struct Counts(BTreeMap<NodeId, u64>);

impl Counts {
    fn begin(&mut self, id: NodeId) {
        *self.0.entry(id).or_default() += 1;
    }

    fn end(&mut self, id: NodeId) {
        if let Some(count) = self.0.get_mut(&id) {
            *count = count.saturating_sub(1);
        }
    }

    fn any(&self, id: NodeId) -> bool {
        self.0.get(&id).is_some_and(|count| *count > 0)
    }
}

/// A server process.
struct Process {
    node: Arc<dyn Server>,
    /// The processes of a node are numbered from 1.
    life: u64,
    program: crate::check::upgrades::Program,
    /// Whether the process was told to stop.
    told_to_stop: bool,
    /// Whether the process may end with an error.
    may_fail: bool,
    /// Whether the process may exceed the time limit when it stops.
    may_stop_late: bool,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Cluster({:?} running)", self.running())
    }
}

impl Cluster {
    /// A cluster that runs `service`, and has no nodes yet. `recorder` records the run.
    #[must_use]
    pub fn new(service: &'static dyn Service, world: World, recorder: Recorder) -> Self {
        let watch = Watch::new(world.trace().clone(), recorder, service.judge());
        let exchanges = Exchanges::default();
        watch.follow(&exchanges);
        watch.recorder().follow(
            &exchanges,
            Arc::new(|entry, reply| service.describe(entry, reply)),
            Arc::new(|state| service.written(state)),
        );
        Self {
            world,
            watch,
            exchanges,
            raft: RaftOptions::default(),
            founder_only: false,
            configure: None,
            size: service.nodes(),
            service,
            inner: Arc::default(),
            attached: Arc::default(),
        }
    }

    /// Attaches a value that the clients of this run share, such as simulated brokers. A run has
    /// one such value.
    ///
    /// # Panics
    ///
    /// When called twice for one run.
    pub fn attach<T: Send + Sync + 'static>(&self, value: Arc<T>) {
        let attached = self.attached.set(value);
        assert!(attached.is_ok(), "a value is already attached to this run");
    }

    /// The attached value.
    ///
    /// # Panics
    ///
    /// If no value of this type is attached.
    #[must_use]
    pub fn attached<T: Send + Sync + 'static>(&self) -> Arc<T> {
        let value = self.attached.get().cloned().and_then(|value| value.downcast().ok());
        value.expect("the service has attached such a value")
    }

    /// The service under test.
    #[must_use]
    pub fn service(&self) -> &'static dyn Service {
        self.service
    }

    /// The Raft options of its nodes.
    #[must_use]
    pub fn raft_options(&self) -> &RaftOptions {
        &self.raft
    }

    /// The same cluster with other options. Call this before any node is started.
    #[must_use]
    pub fn with_options(self, raft: RaftOptions) -> Self {
        Self { raft, ..self }
    }

    /// Sets whether joining nodes are given only the address of the founder (node 1). Call this
    /// before any node is started.
    #[must_use]
    pub fn knowing_founder_only(self, founder_only: bool) -> Self {
        Self { founder_only, ..self }
    }

    /// The same cluster, in which `configure` changes the options of each process before its start.
    #[must_use]
    pub fn configured_by(self, configure: Configure) -> Self {
        Self { configure: Some(configure), ..self }
    }

    /// The same cluster with another number of nodes. Call this before any node is started.
    #[must_use]
    pub fn with_size(self, size: NodeId) -> Self {
        Self { size, ..self }
    }

    /// The world in which it runs.
    #[must_use]
    pub fn world(&self) -> &World {
        &self.world
    }

    /// The checkers of its nodes.
    #[must_use]
    pub fn watch(&self) -> &Watch {
        &self.watch
    }

    /// The requests of its clients, and the answers.
    #[must_use]
    pub fn exchanges(&self) -> &Exchanges {
        &self.exchanges
    }

    /// The number of nodes in the complete cluster.
    #[must_use]
    pub fn size(&self) -> NodeId {
        self.size
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }
}

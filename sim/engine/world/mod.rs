//! The simulated world: hosts with disks, clocks and a network, and the processes on them.
//!
//! It can run any program that is generic over `yakt::env::Env`, and contains nothing about
//! clusters.
//!
//! | module | subject | faults |
//! |---|---|---|
//! | [`World`] | hosts and the processes on them | kill, power loss, pause |
//! | [`mod@env`] | the environment of one process on one host | fencing when the process dies |
//! | [`net`] | TCP between hosts | partitions, one-way blocks, resets, half-open connections |
//! | [`disk`] | files under a storage engine | lost and torn writes, I/O errors, full disks, rot |
//! | [`clock`] | the wall clock of one host | offset, drift, jumps |
//! | [`runtime`] | openraft's runtime on madsim | scheduling order, generated from the seed |
//! | [`rng`] | randomness, generated from the seed | |
//! | [`trace`] | the events of a run, line by line, and their hash | |
//!
//! The world uses only madsim's executor, nodes, time and randomness. [`net`] and [`disk`] replace
//! madsim's network and file system, whose failures are milder than real ones. With madsim, a
//! cut-off peer refuses connections immediately, and no unsynced write is ever lost.
//!
//! # Example
//!
//! ```
//! # use yakt_cluster::yakt;
//! # use yakt_sim_engine::yakt_sim;
//! use std::time::Duration;
//!
//! use yakt::env::rt;
//! use yakt_sim::{SimEnv, World, WorldConfig, simulate};
//!
//! // An hour of virtual time passes immediately.
//! let slept = simulate(7, || async {
//!     let world = World::new(WorldConfig::default());
//!     let process = world.start("host", |_env| async {
//!         let begun = rt::now::<SimEnv>();
//!         rt::sleep::<SimEnv>(Duration::from_hours(1)).await;
//!         rt::now::<SimEnv>() - begun
//!     });
//!     process.await.expect("the process was not killed")
//! });
//! assert_eq!(slept.as_secs(), 3_600);
//! ```
//!
//! # Processes
//!
//! A host has a disk, a clock and a place on the network, which all outlive its processes. At most
//! one process runs on a host at a time. Each start is a new incarnation: a new madsim node with
//! new handles to disk and network. madsim's own restart would leave old handles usable.
//!
//! A process can end in three ways:
//!
//! | end | page cache | when peers notice |
//! |---|---|---|
//! | its main function returns | stays | immediately, from its kernel |
//! | [`World::kill`], as by `kill -9` | stays | immediately, from its kernel |
//! | [`World::crash`], as by a power cut | loses or tears unsynced writes | when the host is back |
//!
//! In each case, the world fences the handles of the process **before** it drops the tasks: fenced
//! handles fail or hang, and change nothing. The order matters:
//!
//! 1. madsim kills a node by dropping its futures, one by one, some time after the call.
//! 2. The `Drop` code of the futures runs. Without a fence, it would close the database cleanly and
//!    end the connections to peers.
//! 3. The crash under test would then be a clean shutdown.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::sync::Arc;

use madsim::runtime::Handle;
use madsim::task::{JoinHandle, NodeId};
use parking_lot::{Mutex, MutexGuard};
use rand::Rng;

use crate::world::clock::HostClock;
use crate::world::disk::{CrashMode, CrashReport, SimDisk};
use crate::world::env::SimEnv;
use crate::world::net::{HostName, NetConfig, Network};
use crate::world::rng::{SeededRng, SimRng};
use crate::world::trace::Trace;

pub mod clock;
pub mod disk;
pub mod env;
pub mod net;
pub mod rng;
pub mod runtime;
#[cfg(test)]
mod tests;
pub mod trace;

/// The settings of a world.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct WorldConfig {
    /// The network without faults.
    pub net: NetConfig,
    /// Whether the trace keeps its lines. Otherwise it keeps only their hash.
    pub trace_lines: bool,
}

/// A cheap-to-clone handle to the hosts, the network and the trace of one simulation.
#[derive(Clone)]
pub struct World {
    handle: Handle,
    net: Network,
    trace: Trace,
    state: Arc<Mutex<WorldState>>,
}

struct WorldState {
    rng: SeededRng,
    hosts: BTreeMap<HostName, Host>,
    /// See [`World::begin_at`].
    epoch: Option<std::time::Duration>,
}

struct Host {
    disk: SimDisk,
    clock: HostClock,
    process: Option<Process>,
    starts: u64,
}

#[derive(Clone, Copy)]
struct Process {
    node: NodeId,
    paused: bool,
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("World").field("trace", &self.trace).finish_non_exhaustive()
    }
}

impl World {
    /// Creates a world without hosts. Must be called inside a simulation. The world's random
    /// numbers derive from the simulation's seed.
    #[must_use]
    pub fn new(config: WorldConfig) -> Self {
        let trace = Trace::new();
        if config.trace_lines {
            trace.keep_lines();
        }
        Self::with_trace(config.net, trace)
    }

    /// Another world without hosts. It shares only the time and the trace with this one.
    #[doc(hidden)]
    #[must_use]
    pub fn beside(&self) -> Self {
        let other = Self::with_trace(NetConfig::default(), self.trace.clone());
        other.begin_at(self.lock().epoch);
        other
    }

    /// Sets true time at the start of the simulation. Call this before any host exists.
    pub(crate) fn begin_at(&self, epoch: Option<std::time::Duration>) {
        self.lock().epoch = epoch;
    }

    /// Starts `task` in the process that runs on `host`. `None` if none runs there.
    pub(crate) fn spawn_on<T: Send + 'static>(
        &self,
        host: &str,
        task: futures_util::future::BoxFuture<'static, T>,
    ) -> Option<JoinHandle<T>> {
        let process = self.lock().hosts.get(host)?.process?;
        Some(self.handle.get_node(process.node)?.spawn(task))
    }

    fn with_trace(net: NetConfig, trace: Trace) -> Self {
        Self {
            handle: Handle::current(),
            net: Network::new(net, trace.clone()),
            trace,
            state: Arc::new(Mutex::new(WorldState {
                rng: SeededRng::fork(&mut SimRng),
                hosts: BTreeMap::new(),
                epoch: None,
            })),
        }
    }

    /// The network, on which a scenario can cause and heal faults.
    #[must_use]
    pub fn net(&self) -> &Network {
        &self.net
    }

    /// The trace of all events.
    #[must_use]
    pub fn trace(&self) -> &Trace {
        &self.trace
    }

    /// The disk of `host`, which outlives its processes. Adds `host`, switched off, if it is
    /// unknown.
    #[must_use]
    pub fn disk(&self, host: &str) -> SimDisk {
        self.with_host(host, |host, _| host.disk.clone())
    }

    /// The wall clock of `host`. Adds `host`, switched off, if it is unknown.
    #[must_use]
    pub fn clock(&self, host: &str) -> HostClock {
        self.with_host(host, |host, _| host.clock.clone())
    }

    /// Whether a process runs on `host`.
    #[must_use]
    pub fn is_running(&self, host: &str) -> bool {
        self.lock().hosts.get(host).is_some_and(|host| host.process.is_some())
    }

    /// The host that the current task runs on. `None` if the task belongs to no simulated process.
    pub(crate) fn current_host(&self) -> Option<HostName> {
        let node = madsim::plugin::node();
        // Logging calls this function, possibly while the lock is already held.
        let state = self.state.try_lock()?;
        let of = |host: &Host| host.process.is_some_and(|process| process.node == node);
        state.hosts.iter().find(|(_, host)| of(host)).map(|(name, _)| name.clone())
    }

    /// Starts a process on `host`, and switches the host on if necessary. `main` receives the
    /// environment of the process. The returned handle yields the output of `main`, or an error if
    /// the process was killed first. When `main` returns, the process ends, and so do all tasks
    /// that it spawned.
    ///
    /// # Panics
    ///
    /// If a process already runs on `host`.
    pub fn start<F>(
        &self,
        host: &str,
        main: impl FnOnce(SimEnv) -> F + Send + 'static,
    ) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let name: HostName = host.into();
        let (env, node, start) = self.boot(&name);
        let world = self.clone();
        node.spawn(futures_util::FutureExt::boxed(async move {
            let output = main(env).await;
            world.trace.record(format_args!("exit {name}#{start}"));
            world.end_process(&name);
            output
        }))
    }

    /// Prepares a process on the host `name`. Also returns the number of starts of that host.
    fn boot(&self, name: &HostName) -> (SimEnv, madsim::runtime::NodeHandle, u64) {
        let (env, node, start) = self.with_host(name, |host, rng| {
            assert!(host.process.is_none(), "a process already runs on {name}");
            host.starts += 1;
            let interface = self.net.boot(name);
            let env =
                SimEnv::new(interface, host.disk.clone(), host.clock.clone(), SeededRng::fork(rng));
            let node = self.handle.create_node().name(format!("{name}#{}", host.starts)).build();
            host.process = Some(Process { node: node.id(), paused: false });
            (env, node, host.starts)
        });
        self.trace.record(format_args!("start {name}#{start}"));
        (env, node, start)
    }

    /// Kills the process on `host` as `kill -9` does. The host's kernel keeps running and closes
    /// the connections of the process. Does nothing if no process runs.
    pub fn kill(&self, host: &str) {
        self.trace.record(format_args!("kill {host}"));
        self.end_process(&host.into());
    }

    /// Cuts the power of `host`. `mode` decides which unsynced writes are lost. The host stays off
    /// until [`Self::start`].
    #[expect(clippy::must_use_candidate, reason = "it is called for its effect")]
    pub fn crash(&self, host: &str, mode: CrashMode) -> CrashReport {
        self.trace.record(format_args!("crash {host}"));
        let (disk, process, mut rng) = self.with_host(host, |host, rng| {
            (host.disk.clone(), host.process.take(), SeededRng::fork(rng))
        });
        disk.interrupt(&mut rng);
        let report = disk.crash(&mut rng, mode);
        self.net.crash_host(host);
        self.drop_tasks(process);
        report
    }

    /// Pauses the process on `host`, as `SIGSTOP` or a long garbage collection would. The host's
    /// kernel still accepts connections and buffers the data that it receives.
    pub fn pause(&self, host: &str) {
        self.trace.record(format_args!("pause {host}"));
        self.set_paused(host, true);
    }

    /// Ends [`Self::pause`].
    pub fn resume(&self, host: &str) {
        self.trace.record(format_args!("resume {host}"));
        self.set_paused(host, false);
    }

    /// A random number for a scenario's own choices. It depends on the seed.
    #[must_use]
    pub fn draw(&self) -> u64 {
        self.lock().rng.next_u64()
    }

    /// A random number generator for a scenario's own choices. It depends on the seed.
    #[must_use]
    pub fn fork_rng(&self) -> SeededRng {
        SeededRng::fork(&mut self.lock().rng)
    }

    fn set_paused(&self, host: &str, paused: bool) {
        let process = self.with_host(host, |host, _| {
            let process = host.process.as_mut()?;
            process.paused = paused;
            Some(process.node)
        });
        match (process, paused) {
            (Some(node), true) => self.handle.pause(node),
            (Some(node), false) => self.handle.resume(node),
            (None, _) => {}
        }
    }

    fn end_process(&self, name: &HostName) {
        let process = self.with_host(name, |host, _| {
            if host.process.is_some() {
                host.disk.fence();
            }
            host.process.take()
        });
        if process.is_some() {
            self.net.kill_process(name);
        }
        self.drop_tasks(process);
    }

    fn drop_tasks(&self, process: Option<Process>) {
        let Some(process) = process else { return };
        if process.paused {
            // Killing a paused node would drop its tasks inside madsim's own lock and in the
            // supervisor's context, where `Drop` code may deadlock or spawn on the wrong node.
            self.handle.resume(process.node);
        }
        self.handle.kill(process.node);
    }

    fn with_host<R>(&self, name: &str, act: impl FnOnce(&mut Host, &mut SeededRng) -> R) -> R {
        let WorldState { rng, hosts, epoch } = &mut *self.lock();
        if !hosts.contains_key(name) {
            let host = Host {
                disk: SimDisk::new(name, rng.next_u64(), self.trace.clone()),
                clock: HostClock::since(*epoch),
                process: None,
                starts: 0,
            };
            hosts.insert(name.into(), host);
        }
        let host = hosts.get_mut(name).expect("inserted above");
        act(host, rng)
    }

    fn lock(&self) -> MutexGuard<'_, WorldState> {
        self.state.lock()
    }
}

//! [`SimEnv`]: the environment of one process on one simulated host.

use std::fmt;
use std::future::Future;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use madsim::time::TimeHandle;
use openraft::AsyncRuntime;
use parking_lot::Mutex;
use yakt_cluster::env::{DiskSpace, Env, TaskWorker};

use crate::world::clock::HostClock;
use crate::world::disk::{DiskIncarnation, SimDisk, SimFile};
use crate::world::net::{Interface, SimListener, SimStream};
use crate::world::rng::{SeededRng, draw_duration};
use crate::world::runtime::{SimRuntime, SimSleep};

/// The [`Env`] of one process, created by [`World::start`](crate::world::World::start). When the process
/// dies, its files and sockets are fenced: operations on them fail or hang.
#[derive(Clone)]
pub struct SimEnv {
    interface: Interface,
    disk: SimDisk,
    incarnation: DiskIncarnation,
    clock: HostClock,
    rng: Arc<Mutex<SeededRng>>,
}

impl fmt::Debug for SimEnv {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimEnv({:?})", self.interface)
    }
}

impl SimEnv {
    pub(crate) fn new(
        interface: Interface,
        disk: SimDisk,
        clock: HostClock,
        rng: SeededRng,
    ) -> Self {
        Self { incarnation: disk.boot(), interface, disk, clock, rng: Arc::new(Mutex::new(rng)) }
    }

    /// The name of the host, which is also its address.
    #[must_use]
    pub fn host(&self) -> &str {
        self.interface.host()
    }

    /// The part of [`Env::blocking`] that is compiled only once.
    fn work_on_disk(&self, work: Box<dyn FnOnce() + Send>) -> madsim::task::JoinHandle<()> {
        let latency = self.disk.draw_latency();
        let before = draw_duration(&mut *self.rng.lock(), &(Duration::ZERO..latency));
        let job = self.disk.begin(self.incarnation, work);
        SimRuntime::spawn(async move {
            let time = TimeHandle::current();
            let start = time.now_instant();
            SimSleep::until_exactly(&time, start + before).await;
            job.run();
            SimSleep::until_exactly(&time, start + latency).await;
        })
    }
}

impl Env for SimEnv {
    type Runtime = SimRuntime;
    type Listener = SimListener;
    type Stream = SimStream;
    type Address = String;
    type Disk = SimFile;
    type Worker = TaskWorker<Self>;

    async fn listen(&self, addr: &str) -> io::Result<SimListener> {
        self.interface.listen(addr)
    }

    /// Returns the name itself, which the simulated network accepts as an address. Fails or hangs
    /// while [`Network::fail_names`](crate::world::net::Network::fail_names) is on for this host.
    async fn lookup(&self, addr: &str) -> io::Result<Vec<String>> {
        self.interface.lookup(addr).await
    }

    async fn connect(&self, addr: &String) -> io::Result<SimStream> {
        self.interface.connect(addr).await
    }

    fn wall_clock(&self) -> Duration {
        self.clock.now()
    }

    fn open_disk(&self, dir: &Path, name: &str) -> io::Result<SimFile> {
        self.disk.open(self.incarnation, &dir.join(name).to_string_lossy())
    }

    /// Draws a disk latency, and runs `work` in a separate task at a random moment within that
    /// period. `work` itself takes no virtual time. Its result is returned when the period ends.
    ///
    /// Therefore, a process may die before `work` runs, or between `work` and its result. If the
    /// power fails before `work` runs, a part of it may still take effect. A panic in `work` ends
    /// the simulation.
    fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send {
        let output = Arc::new(Mutex::new(None));
        let slot = Arc::clone(&output);
        let task = self.work_on_disk(Box::new(move || {
            let done = work();
            *slot.lock() = Some(done);
        }));
        async move {
            task.await.map_err(io::Error::other)?;
            output.lock().take().ok_or_else(|| io::Error::other("the power failed during the work"))
        }
    }

    fn is_loopback(&self, _: &str) -> bool {
        !self.interface.has_strangers()
    }

    fn disk_space(&self, _: &Path) -> Option<DiskSpace> {
        Some(self.disk.space())
    }

    fn worker(&self, _: &str) -> io::Result<TaskWorker<Self>> {
        Ok(TaskWorker(self.clone()))
    }
}

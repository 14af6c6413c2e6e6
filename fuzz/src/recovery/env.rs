//! An environment with a disk and no network.

use std::future::Future;
use std::io;
use std::path::Path;
use std::time::Duration;

use openraft_rt_tokio::TokioRuntime;
use tokio::io::DuplexStream;
use tokio::sync::{Mutex, mpsc};
use yakt::env::{Env, Listener};
use yakt_cluster::env::TaskWorker;

use super::disk::{Disk, Handle};

/// The wall clock, which always shows the same plausible time.
pub const WALL_CLOCK: Duration = Duration::from_secs(1_700_000_000);

/// An [`Env`] with a disk only.
#[derive(Clone, Debug)]
pub struct DiskEnv {
    /// The disk.
    pub disk: Disk,
    /// The boot number that [`Disk::boot`] returned.
    pub life: u32,
}

/// A listener for connections in memory. The default one never receives any.
#[derive(Debug, Default)]
pub struct Door(pub Option<Mutex<mpsc::Receiver<DuplexStream>>>);

impl Listener for Door {
    type Stream = DuplexStream;

    async fn accept(&self) -> io::Result<(DuplexStream, String)> {
        if let Some(arrivals) = &self.0
            && let Some(stream) = arrivals.lock().await.recv().await
        {
            return Ok((stream, "127.0.0.1".to_owned()));
        }
        std::future::pending().await
    }

    fn local_addr(&self) -> io::Result<String> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl Env for DiskEnv {
    type Runtime = TokioRuntime;
    type Listener = Door;
    type Stream = DuplexStream;
    type Address = String;
    type Disk = Handle;
    type Worker = TaskWorker<Self>;

    async fn listen(&self, _: &str) -> io::Result<Door> {
        Ok(Door::default())
    }

    async fn lookup(&self, addr: &str) -> io::Result<Vec<String>> {
        Ok(vec![addr.to_owned()])
    }

    async fn connect(&self, _: &String) -> io::Result<DuplexStream> {
        Err(io::ErrorKind::ConnectionRefused.into())
    }

    fn wall_clock(&self) -> Duration {
        WALL_CLOCK
    }

    fn open_disk(&self, _: &Path, name: &str) -> io::Result<Handle> {
        Ok(self.disk.open(self.life, name))
    }

    /// Runs `work` immediately, so that any panic reaches the fuzzer.
    fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send {
        let output = work();
        async move { Ok(output) }
    }

    fn worker(&self, _: &str) -> io::Result<TaskWorker<Self>> {
        Ok(TaskWorker(self.clone()))
    }
}

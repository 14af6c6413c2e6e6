//! The boundary to the outside world: network, clock, disk, randomness and tasks.
//!
//! A node is generic over [`Env`], and reaches the outside world only through this trait. The same
//! code therefore runs on tokio in production ([`TokioEnv`]) and on a deterministic simulator in
//! tests (`yakt_sim::SimEnv`). In the simulator, one seed determines every outcome.
//!
//! openraft has a trait for tasks, timers, channels and randomness, [`AsyncRuntime`]. An `Env`
//! chooses an `AsyncRuntime`, and adds access to everything else:
//!
//! | subject | access |
//! |---|---|
//! | tasks, timers, channels, randomness | [`Env::Runtime`], and the short forms in [`rt`] |
//! | byte streams between processes | [`Env::listen`], [`Env::connect`] |
//! | name service | [`Env::lookup`] |
//! | wall clock | [`Env::wall_clock`] |
//! | disk | [`Env::open_disk`] returns one file: the database, or a part of the log |
//! | blocking work | [`Env::blocking`] for rare work, [`Env::worker`] for frequent work, [`Env::urgent`] before a node is ready |
//! | long computations of a request | [`Env::compute`] |
//!
//! No other module of the library reads a clock, starts a task or a thread, opens a file or a
//! socket, or generates a random number directly. `clippy.toml` enforces this. The command line is
//! an exception: `yakt up`, `yakt status` and `yakt bench` talk to nodes, but are not nodes.
//!
//! # Example
//!
//! This function runs unchanged on real sockets and in a simulation:
//!
//! ```
//! # use yakt_cluster::yakt;
//! use std::time::Duration;
//!
//! use yakt::env::{Env, Listener, TokioEnv, rt};
//!
//! /// Whether `addr` accepts a connection within a second.
//! async fn is_listening<E: Env>(env: &E, addr: &str) -> bool {
//!     let dialed = rt::timeout::<E, _>(Duration::from_secs(1), rt::dial(env, addr)).await;
//!     matches!(dialed, Some(Ok(_)))
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> std::io::Result<()> {
//! let listener = TokioEnv.listen("127.0.0.1:0").await?;
//! assert!(is_listening(&TokioEnv, &Listener::local_addr(&listener)?).await);
//! # Ok(())
//! # }
//! ```

use std::fmt::{Debug, Display};
use std::io;
use std::path::Path;
use std::time::Duration;

use openraft::AsyncRuntime;
use tokio::io::{AsyncRead, AsyncWrite};

mod disk_space;
mod named_file;
mod pauses;
#[cfg(any(feature = "http", feature = "tls"))]
pub mod text_file;
mod tokio_env;
mod usage;

pub use disk_space::DiskSpace;
pub use named_file::NamedFile;
pub use pauses::Pauses;
#[cfg(any(feature = "http", feature = "tls"))]
pub use text_file::read_text;
pub use tokio_env::TokioEnv;
pub use usage::Usage;
pub use yakt_base::caught::catch_panic;

/// A connected, ordered, reliable byte stream: a TCP connection or its simulation.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + Sync + 'static {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync + 'static> Stream for T {}

/// A bound address that yields connections.
pub trait Listener: Send + Sync + 'static {
    /// The type that [`accept`](Self::accept) returns.
    type Stream: Stream;

    /// Waits for the next connection. Returns the connection, and the address of its client without
    /// the port. An IPv4 address has the form `10.0.0.1`, never `::ffff:10.0.0.1`. In the
    /// simulator, the address is the name of the client's host.
    ///
    /// # Errors
    ///
    /// An error concerns one connection (for example, the peer gave up, or there are too many open
    /// files), not the listener. The caller continues to accept.
    fn accept(&self) -> impl Future<Output = io::Result<(Self::Stream, String)>> + Send;

    /// The bound address. If the caller asked for port 0, the address contains the port that the
    /// system chose.
    ///
    /// # Errors
    ///
    /// The error of the operating system, if the socket is closed.
    fn local_addr(&self) -> io::Result<String>;
}

/// The environment of one node. See the [module documentation](self).
///
/// Every implementation keeps the following contract, which `sim/tests/env_contract.rs` checks:
///
/// - Bytes of a stream arrive unaltered and in order, until the stream ends or fails.
/// - `connect` fails or hangs if no process listens at the address.
/// - Bytes that were written before a successful `sync_data` survive a crash.
/// - A timer never fires early. The monotonic clock never goes back; the wall clock may.
/// - `blocking` runs its closure exactly once, even if the caller stops waiting.
/// - A worker passes the result of its work to the caller. If the work panics in production, the
///   caller receives an error. In the simulator, the panic ends the run.
pub trait Env: Clone + Debug + Send + Sync + 'static {
    /// Tasks, timers, channels and randomness.
    type Runtime: AsyncRuntime;
    /// The type that [`listen`](Self::listen) returns.
    type Listener: Listener<Stream = Self::Stream>;
    /// The type that [`connect`](Self::connect) returns.
    type Stream: Stream;
    /// An address that [`lookup`](Self::lookup) returns. Connecting to it needs no name service.
    type Address: Clone + Debug + Display + PartialEq + Send + Sync + 'static;
    /// A file of the database or of the log.
    type Disk: redb::StorageBackend;
    /// The type that [`worker`](Self::worker) returns.
    type Worker: Worker;

    /// Whether [`blocking`](Self::blocking) work runs on other threads, and so may wait for a task.
    const HAS_THREADS: bool = false;

    /// Binds `addr`, a `HOST:PORT`.
    fn listen(&self, addr: &str) -> impl Future<Output = io::Result<Self::Listener>> + Send;

    /// Resolves `addr`, a `HOST:PORT`, to one or several addresses. May hang for as long as the
    /// name service does. Meanwhile, other tasks and [`blocking`](Self::blocking) work continue. If
    /// no name service is needed, as for `127.0.0.1:5010`, the future is ready at its first poll.
    fn lookup(&self, addr: &str) -> impl Future<Output = io::Result<Vec<Self::Address>>> + Send;

    /// Opens a connection to `addr`. May hang for as long as the network does, so callers need
    /// their own deadline.
    fn connect(
        &self,
        addr: &Self::Address,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Time since the Unix epoch by this machine's clock, which may be wrong and may jump.
    fn wall_clock(&self) -> Duration;

    /// Opens the file `name` in the directory `dir` for exclusive use. Creates the directory and
    /// the file if they are missing.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::WouldBlock`] when another process has the file open. Otherwise, the error
    /// of the file system.
    fn open_disk(&self, dir: &Path, name: &str) -> io::Result<Self::Disk>;

    /// Like [`open_disk`](Self::open_disk), for a caller that only reads. `None` if the file is
    /// missing. An environment with real files should not create it, and should not need the right to
    /// write.
    fn open_existing_disk(&self, dir: &Path, name: &str) -> io::Result<Option<Self::Disk>> {
        self.open_disk(dir, name).map(Some)
    }

    /// Runs `work`, which may block on the disk, without delaying other tasks.
    ///
    /// # Errors
    ///
    /// When `work` panicked, or the process is shutting down. In both cases, `work` may have taken
    /// effect.
    fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send;

    /// Like [`blocking`](Self::blocking), for work that a node's readiness waits for. An environment
    /// that gives blocking work a low priority should run this at the normal one.
    ///
    /// # Errors
    ///
    /// As [`blocking`](Self::blocking), or when the system cannot start another thread.
    fn urgent<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send {
        self.blocking(work)
    }

    /// Runs `work`, which may compute for a long time, but uses no disk. It may start tasks, set
    /// timers and use streams, as a task may. Returns `None` if the process is shutting down.
    ///
    /// An environment with threads should use another thread. By default, `work` runs in the
    /// caller's task, after other tasks have had a turn.
    fn compute<T: Send + 'static>(
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Option<T>> + Send {
        async move {
            rt::yield_now().await;
            Some(work())
        }
    }

    /// Starts a [`Worker`]. Tools that list threads show its `name`.
    ///
    /// # Errors
    ///
    /// When the system cannot start another thread.
    fn worker(&self, name: &str) -> io::Result<Self::Worker>;

    /// The resources that this process uses, for metrics. `None` if they are not known.
    fn usage(&self) -> Option<Usage> {
        None
    }

    /// The space of the disk that holds `dir`, for warnings and metrics. `None` if it is not known.
    /// A node calls this from its tasks, so it must be quick.
    fn disk_space(&self, dir: &Path) -> Option<DiskSpace> {
        let _ = dir;
        None
    }

    /// Whether only this machine reaches `addr`, a `HOST:PORT`. Other addresses need security. No
    /// name server is asked, so the only such name is `localhost`.
    #[doc(hidden)]
    fn is_loopback(&self, addr: &str) -> bool {
        match addr.parse::<std::net::SocketAddr>() {
            Ok(addr) => addr.ip().to_canonical().is_loopback(),
            Err(_) => addr.split(':').next().is_some_and(|it| it.eq_ignore_ascii_case("localhost")),
        }
    }
}

/// Runs blocking work of one kind. If the environment has threads, the work has its own thread.
///
/// Waking this thread takes one system call; waking a thread of a pool takes several. This matters
/// to a caller that writes a few hundred bytes to the disk and waits for the result.
///
/// Pieces of work may run in any order. If the order matters, wait for each piece to finish before
/// submitting the next.
pub trait Worker: Send + Sync + 'static {
    /// Runs `work`, which may block on the disk, and passes its result to `then`, which must not
    /// block. A worker with its own thread runs both closures on that thread, and wakes no other
    /// thread. While the process shuts down, the worker may drop both closures.
    fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
        then: impl FnOnce(io::Result<T>) + Send + 'static,
    );
}

/// A worker for environments without threads. Each piece of work is a task, and does not wait for
/// others.
#[derive(Clone, Debug)]
pub struct TaskWorker<E>(pub E);

impl<E: Env> Worker for TaskWorker<E> {
    fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
        then: impl FnOnce(io::Result<T>) + Send + 'static,
    ) {
        let env = self.0.clone();
        rt::detach::<E>(async move { then(env.blocking(work).await) });
    }
}

/// Short forms for the runtime of an [`Env`].
pub mod rt {
    use std::io;
    use std::pin::Pin;
    use std::time::Duration;

    use futures_util::future::{FutureExt, lazy};
    use openraft::AsyncRuntime;
    /// The output of [`race`]: the output of the first or of the second future.
    pub use openraft_rt::Select2;
    use rand::Rng;
    use uuid::Uuid;

    use super::Env;

    /// A reading of the environment's monotonic clock.
    pub type Instant<E> = <<E as Env>::Runtime as AsyncRuntime>::Instant;
    /// The handle of a task spawned with [`spawn`].
    pub type JoinHandle<E, T> = <<E as Env>::Runtime as AsyncRuntime>::JoinHandle<T>;

    /// Starts a task. Dropping the handle does not stop the task.
    pub fn spawn<E: Env, F>(future: F) -> JoinHandle<E, F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        // With a trait object, the runtime's task code is compiled once per output type, not once
        // per future.
        let future: Pin<Box<dyn Future<Output = F::Output> + Send>> = Box::pin(future);
        E::Runtime::spawn(future)
    }

    /// Starts a task and drops its handle. The task continues.
    pub fn detach<E: Env>(future: impl Future<Output = ()> + Send + 'static) {
        drop(spawn::<E, _>(future));
    }

    /// Polls two futures until one of them is ready, and drops the other one. `first` wins if both
    /// are ready.
    pub fn race<E: Env, A, B>(
        first: A,
        second: B,
    ) -> impl Future<Output = Select2<A::Output, B::Output>> + Send
    where
        A: Future + Send,
        B: Future + Send,
    {
        E::Runtime::select2(Box::pin(first), Box::pin(second))
    }

    /// Resolves `addr`, a `HOST:PORT`, and opens a connection to the first address that accepts
    /// one.
    ///
    /// This function is for callers that connect once. Callers that connect repeatedly share a
    /// [`Names`](crate::raft::network::Names), which remembers addresses while the name service is
    /// down.
    ///
    /// # Errors
    ///
    /// The error of the lookup, or of the last address tried.
    pub async fn dial<E: Env>(env: &E, addr: &str) -> io::Result<E::Stream> {
        let mut failed =
            io::Error::new(io::ErrorKind::NotFound, format!("the name in {addr} has no address"));
        for address in env.lookup(addr).await? {
            match env.connect(&address).await {
                Ok(stream) => return Ok(stream),
                Err(error) => failed = error,
            }
        }
        Err(failed)
    }

    /// Waits for at least `duration`.
    pub async fn sleep<E: Env>(duration: Duration) {
        E::Runtime::sleep(duration).await;
    }

    /// Lets other tasks run before this one continues, including those whose socket or timer has
    /// become ready.
    pub async fn yield_now() {
        // If a task only wakes itself, tokio runs it 61 times before it checks sockets and timers.
        // In a simulation, which has no tokio runtime, this call only wakes the task.
        tokio::task::yield_now().await;
    }

    /// The environment's monotonic clock.
    #[must_use]
    pub fn now<E: Env>() -> Instant<E> {
        <Instant<E> as openraft::Instant>::now()
    }

    /// The output of `future`, or `None` if it takes longer than `limit`.
    pub fn timeout<E: Env, F: Future + Send>(
        limit: Duration,
        future: F,
    ) -> impl Future<Output = Option<F::Output>> + Send {
        // An `async fn` would reserve room for `future` twice, and large futures are slow to move.
        // `lazy` starts the timer at the first poll, because tokio's timers need a running runtime.
        lazy(move |_| E::Runtime::timeout(limit, future)).flatten().map(Result::ok)
    }

    /// A random (version 4) UUID.
    #[must_use]
    pub fn random_uuid<E: Env>() -> Uuid {
        let bits = u128::from(random::<E>()) << 64 | u128::from(random::<E>());
        uuid::Builder::from_random_bytes(bits.to_be_bytes()).into_uuid()
    }

    /// A UUID that begins with the wall clock's time in milliseconds, followed by random bits
    /// (version 7). New keys of this kind go to the end of an ordered map, so inserting them causes
    /// few cache misses.
    #[must_use]
    pub fn time_ordered_uuid<E: Env>(env: &E) -> Uuid {
        let millis = u64::try_from(env.wall_clock().as_millis()).unwrap_or(u64::MAX);
        let mut bytes = [0; 10];
        bytes[..8].copy_from_slice(&random::<E>().to_be_bytes());
        bytes[8..].copy_from_slice(&random::<E>().to_be_bytes()[..2]);
        uuid::Builder::from_unix_timestamp_millis(millis, &bytes).into_uuid()
    }

    /// 64 random bits.
    #[must_use]
    pub fn random<E: Env>() -> u64 {
        E::Runtime::thread_rng().next_u64()
    }
}

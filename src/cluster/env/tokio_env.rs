//! The real environment: tokio's sockets, the system clock and files.

#![expect(clippy::disallowed_methods, reason = "this is the only module that may call the system")]

use std::fs::{self, OpenOptions};
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use openraft_rt_tokio::TokioRuntime;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};

use super::named_file::name;
use super::{Env, Listener, NamedFile, Worker, catch_panic};

/// The system probes a connection after 30 s of silence, then every 10 s. A peer that lost power
/// does not close its connections. Without probes, a node that sends nothing on such a connection
/// would keep it forever.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(30)).with_interval(Duration::from_secs(10));

/// Longest time that sent data may stay unacknowledged. The limit is necessary because Linux does
/// not probe a connection while sent data is unacknowledged. The value matches the time that
/// keepalive probes take to close a dead idle connection.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED_LIMIT: Duration = Duration::from_mins(2);

/// Largest number of name lookups that one process runs at the same time. Each lookup occupies a
/// thread until the name service answers or the system gives up, by default after 10 to 30 s.
/// [`Names`] runs at most one lookup for each peer, and a cluster has far fewer than 32 members.
///
/// [`Names`]: crate::raft::network::Names
const LOOKUPS_MAX: usize = 32;

/// The permission to run one lookup, until it is dropped.
fn lookup_permit() -> io::Result<SemaphorePermit<'static>> {
    static PERMITS: Semaphore = Semaphore::const_new(LOOKUPS_MAX);
    PERMITS.try_acquire().map_err(|_| {
        let message = format!("{LOOKUPS_MAX} name lookups are under way, and no more are allowed");
        io::Error::new(io::ErrorKind::ResourceBusy, message)
    })
}

fn prepare(stream: &TcpStream) -> io::Result<()> {
    // Messages are small, and their senders wait for answers. Nagle's algorithm would delay the
    // messages.
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(UNACKNOWLEDGED_LIMIT))?;
    socket.set_tcp_keepalive(&KEEPALIVE)
}

/// [`Env`] on real tokio. All methods must run inside a tokio runtime.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokioEnv;

impl Listener for TcpListener {
    type Stream = TcpStream;

    async fn accept(&self) -> io::Result<(TcpStream, String)> {
        let (stream, addr) = TcpListener::accept(self).await?;
        prepare(&stream)?;
        Ok((stream, addr.ip().to_canonical().to_string()))
    }

    fn local_addr(&self) -> io::Result<String> {
        TcpListener::local_addr(self).map(|addr| addr.to_string())
    }
}

/// Creates `dir` and its missing parent directories, and syncs them, so that they survive a power
/// loss. An error names the directory.
fn create_dir(dir: &Path) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty());
    if let Some(parent) = parent {
        create_dir(parent)?;
    }
    match fs::create_dir(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(name(dir, error)),
        _ => {}
    }
    sync_dir(parent.unwrap_or(Path::new(".")))
}

/// Syncs `dir`, so that the names of its files survive a power loss. An error names the directory.
fn sync_dir(dir: &Path) -> io::Result<()> {
    fs::File::open(dir).and_then(|dir| dir.sync_all()).map_err(|error| name(dir, error))
}

/// Locks `file` until it is closed.
fn lock(file: &fs::File, path: &Path) -> io::Result<()> {
    file.try_lock().map_err(|error| match error {
        fs::TryLockError::WouldBlock => name(path, io::ErrorKind::WouldBlock.into()),
        fs::TryLockError::Error(error) => name(path, error),
    })
}

impl Env for TokioEnv {
    type Runtime = TokioRuntime;
    type Listener = TcpListener;
    type Stream = TcpStream;
    type Address = SocketAddr;
    type Disk = NamedFile;
    type Worker = ThreadWorker;

    const HAS_THREADS: bool = true;

    async fn listen(&self, addr: &str) -> io::Result<TcpListener> {
        TcpListener::bind(&self.lookup(addr).await?[..]).await
    }

    /// Each lookup runs on its own thread, because the system's resolver blocks for 10 s or more
    /// when the name service does not answer. In tokio's blocking pool, such lookups would occupy
    /// the threads that the disk needs.
    async fn lookup(&self, addr: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(literal) = addr.parse() {
            return Ok(vec![literal]);
        }
        let permit = lookup_permit()?;
        let (answer, answered) = oneshot::channel();
        let addr = addr.to_owned();
        let work = move || {
            let resolved = addr.to_socket_addrs().map(Vec::from_iter);
            // The caller may have given up.
            drop(answer.send(resolved));
            drop(permit);
        };
        thread::Builder::new().name("yakt-lookup".to_owned()).spawn(work)?;
        answered.await.map_err(io::Error::other)?
    }

    async fn connect(&self, addr: &SocketAddr) -> io::Result<TcpStream> {
        let stream = TcpStream::connect(addr).await?;
        prepare(&stream)?;
        Ok(stream)
    }

    fn wall_clock(&self) -> Duration {
        std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default()
    }

    fn open_disk(&self, dir: &Path, file_name: &str) -> io::Result<NamedFile> {
        create_dir(dir)?;
        let path = dir.join(file_name);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        // The data may contain passwords.
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let file = options.open(&path).map_err(|error| name(&path, error))?;
        lock(&file, &path)?;
        // The new file's name must also survive a crash.
        sync_dir(dir)?;
        NamedFile::new(path, file)
    }

    fn open_existing_disk(&self, dir: &Path, file_name: &str) -> io::Result<Option<NamedFile>> {
        let path = dir.join(file_name);
        let file = match fs::File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(|error| name(&path, error))?,
        };
        lock(&file, &path)?;
        NamedFile::new(path, file).map(Some)
    }

    fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send {
        let task = tokio::task::spawn_blocking(work);
        async move { task.await.map_err(io::Error::other) }
    }

    /// The work gets a new thread. The threads of tokio's pool may have lowered their priority, and
    /// cannot raise it again without privileges.
    fn urgent<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send {
        let (answer, answered) = oneshot::channel();
        let started = self.worker("yakt-urgent").map(|worker| {
            // The caller may have given up.
            worker.run(work, |outcome| drop(answer.send(outcome)));
        });
        async move {
            started?;
            answered.await.map_err(io::Error::other)?
        }
    }

    async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        // A timer panics if the runtime has ended during the work. So a panic counts only if the
        // caller still waits.
        let done = tokio::task::spawn_blocking(|| catch_panic(work)).await.ok()?;
        Some(done.unwrap_or_else(|panic| panic!("a computation panicked: {panic}")))
    }

    fn usage(&self) -> Option<super::Usage> {
        super::usage::read()
    }

    fn disk_space(&self, dir: &Path) -> Option<super::DiskSpace> {
        super::disk_space::read(dir)
    }

    fn worker(&self, name: &str) -> io::Result<ThreadWorker> {
        let (jobs, queue) = mpsc::channel::<Job>();
        let work = move || queue.into_iter().for_each(|job| job());
        thread::Builder::new().name(name.to_owned()).spawn(work)?;
        Ok(ThreadWorker(jobs))
    }
}

type Job = Box<dyn FnOnce() + Send>;

/// A [`Worker`] with its own thread. The thread ends when the worker is dropped and all submitted
/// work is done.
#[derive(Debug)]
pub struct ThreadWorker(mpsc::Sender<Job>);

impl Worker for ThreadWorker {
    fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
        then: impl FnOnce(io::Result<T>) + Send + 'static,
    ) {
        let job = move || {
            // A panic becomes an error, as in tokio's tasks. No code uses data that may be
            // inconsistent after the panic.
            let outcome = catch_panic(work);
            then(outcome.map_err(|panic| io::Error::other(format!("the work panicked: {panic}"))));
        };
        // The thread runs as long as `self` exists.
        drop(self.0.send(Box::new(job)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn both_ends_probe_a_silent_connection() {
        let listener = TokioEnv.listen("127.0.0.1:0").await.expect("a port");
        let addr = Listener::local_addr(&listener).expect("an address");
        let accepting = Listener::accept(&listener);
        let connecting = super::super::rt::dial(&TokioEnv, &addr);
        let (accepted, connected) = tokio::join!(accepting, connecting);
        for stream in [accepted.expect("a client").0, connected.expect("a server")] {
            let socket = SockRef::from(&stream);
            assert!(socket.tcp_nodelay().expect("a socket"));
            assert!(socket.keepalive().expect("a socket"));
            #[cfg(target_os = "linux")]
            {
                let time = socket.tcp_keepalive_time().expect("a socket");
                let interval = socket.tcp_keepalive_interval().expect("a socket");
                let retries = socket.tcp_keepalive_retries().expect("a socket");
                assert_eq!(time + retries * interval, UNACKNOWLEDGED_LIMIT);
                let limit = socket.tcp_user_timeout().expect("a socket");
                assert_eq!(limit, Some(UNACKNOWLEDGED_LIMIT));
            }
        }
    }

    /// The permits belong to the process, so the tests that use them must not overlap.
    static PERMITS_IN_USE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

    #[tokio::test]
    async fn an_ip_address_needs_no_lookup_and_a_name_gets_one() {
        use futures_util::FutureExt;
        let _alone = PERMITS_IN_USE.lock().await;
        for literal in ["127.0.0.1:5010", "[::1]:5010"] {
            let resolved =
                TokioEnv.lookup(literal).now_or_never().expect("ready when polled first");
            assert_eq!(resolved.expect("an address")[0].to_string(), literal);
        }
        let resolved =
            TokioEnv.lookup("localhost:5010").await.expect("every machine resolves localhost");
        assert!(resolved.iter().all(|addr| addr.ip().is_loopback() && addr.port() == 5010));
        for bad in ["localhost", "localhost:x", "localhost:65536", ":", ""] {
            assert!(TokioEnv.lookup(bad).await.is_err(), "{bad:?}");
        }
    }

    #[test]
    fn the_lookups_under_way_are_bounded() {
        let _alone = PERMITS_IN_USE.blocking_lock();
        // Other tests of this process may hold some permits.
        let held: Vec<_> = (0..=LOOKUPS_MAX).map_while(|_| lookup_permit().ok()).collect();
        assert!(held.len() <= LOOKUPS_MAX);
        let error = lookup_permit().expect_err("no more");
        assert_eq!(error.kind(), io::ErrorKind::ResourceBusy);
        drop(held);
        drop(lookup_permit().expect("room again"));
    }
}

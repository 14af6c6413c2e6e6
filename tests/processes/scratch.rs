//! Resources that a test reserves on the machine: a directory, and a range of ports.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

/// The first port that tests use.
const PORTS_FIRST: u16 = 10_000;

/// Tests use only ports below this number. That avoids the ephemeral ports, which the system
/// assigns to outgoing connections. Otherwise such a connection could take the port of a node that
/// is being restarted.
const PORTS_END: u16 = 32_000;

/// Number of ports in one range.
const RANGE: u16 = 64;

/// A directory that is removed on drop.
pub(crate) struct Directory(PathBuf);

impl Directory {
    /// Creates a new directory in `parent`.
    pub(crate) fn new(parent: &Path) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let name = format!("yakt-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let path = parent.join(name);
        // An earlier process with the same id may have left this directory.
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).expect("a scratch directory");
        Self(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// A range of ports on the loopback interface. Until this value is dropped, no other `Ports` in any
/// process can claim the range.
pub(crate) struct Ports {
    first: u16,
    /// The last port of the range, which is bound as a lock. The system releases it even after a
    /// crash.
    _lock: TcpListener,
}

impl Ports {
    pub(crate) fn new() -> Self {
        let ranges = (PORTS_END - PORTS_FIRST) / RANGE;
        // Processes begin at different ranges, so that they seldom try the same one.
        let begin = u16::try_from(std::process::id() % u32::from(ranges)).unwrap_or(0);
        let tried = (0..ranges).map(|step| PORTS_FIRST + (begin + step) % ranges * RANGE);
        tried.into_iter().find_map(Self::claim).expect("a free range of ports")
    }

    fn claim(first: u16) -> Option<Self> {
        let lock = TcpListener::bind(loopback(first + RANGE - 1)).ok()?;
        let free = |port: u16| TcpListener::bind(loopback(port)).is_ok();
        (first..first + RANGE - 1).all(free).then_some(Self { first, _lock: lock })
    }

    pub(crate) fn first(&self) -> u16 {
        self.first
    }

    /// The Raft address of node `id`, as `yakt up --port FIRST` assigns it. There is room for six
    /// nodes.
    pub(crate) fn raft(&self, id: u64) -> SocketAddr {
        assert!((1..=6).contains(&id), "no ports for node {id}");
        loopback(self.first + 10 * (u16::try_from(id).unwrap_or(1) - 1))
    }

    /// The HTTP address of node `id`. Its port is the Raft port plus one.
    pub(crate) fn http(&self, id: u64) -> SocketAddr {
        loopback(self.raft(id).port() + 1)
    }
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

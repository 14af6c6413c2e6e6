//! The space of a file system.

use std::path::Path;

/// The space of the disk that holds a directory: see [`Env::disk_space`](super::Env::disk_space).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskSpace {
    /// The bytes that an unprivileged process may still write.
    pub free_bytes: u64,
    /// The size of the file system.
    pub total_bytes: u64,
}

impl DiskSpace {
    /// A disk of `total_bytes`, of which `free_bytes` are free.
    #[must_use]
    pub const fn new(free_bytes: u64, total_bytes: u64) -> Self {
        Self { free_bytes, total_bytes }
    }
}

/// `None` if `dir` does not exist yet, or its file system reports no size.
#[cfg(unix)]
pub(super) fn read(dir: &Path) -> Option<DiskSpace> {
    let found = rustix::fs::statvfs(dir)
        .inspect_err(|error| tracing::debug!(%error, "cannot read the space of the disk"))
        .ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
    (found.f_blocks > 0).then(|| DiskSpace::new(bytes(found.f_bavail), bytes(found.f_blocks)))
}

#[cfg(not(unix))]
pub(super) fn read(_: &Path) -> Option<DiskSpace> {
    None
}

//! The limits on the memory of this process.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The variable that limits the arenas of glibc's allocator.
const ARENAS: &str = "MALLOC_ARENA_MAX";

/// The runtime may start one thread for blocking work for each this many bytes of address space.
const THREAD_SHARE_BYTES: u64 = 256 << 20;

/// Enough threads for standard input, a snapshot, a backup and a name lookup at the same time.
const THREADS_MIN: usize = 4;

/// tokio's default.
const THREADS_MAX: usize = 512;

/// The number of threads for blocking work that fit under `ulimit -v`.
///
/// mimalloc reserves 32 MiB of address space for each thread. The runtime starts another thread
/// whenever none is idle, and a busy machine needs a dozen just to read the rows of a snapshot.
pub(super) fn blocking_threads() -> usize {
    let threads = address_space().and_then(|bytes| (bytes / THREAD_SHARE_BYTES).try_into().ok());
    threads.unwrap_or(THREADS_MAX).clamp(THREADS_MIN, THREADS_MAX)
}

/// Under `ulimit -v`, replaces this process with the same command line and one arena.
///
/// glibc reserves 64 MiB of address space for each thread, although the node allocates through
/// mimalloc. An idle node would use up a limit of 500 MB. glibc reads its setting only at the start
/// of a program.
pub(super) fn spare_address_space() -> io::Result<()> {
    if address_space().is_none() || std::env::var_os(ARENAS).is_some() {
        return Ok(());
    }
    let mut args = std::env::args_os();
    let mut command = Command::new(std::env::current_exe()?);
    Err(command.arg0(args.next().unwrap_or_default()).args(args).env(ARENAS, "1").exec())
}

/// The limit of `ulimit -v`, in bytes.
fn address_space() -> Option<u64> {
    number_after(&read(Path::new("/proc/self/limits")), "Max address space")
}

/// The lowest limit of the process, its control groups and the machine, in bytes. Only Linux has
/// these files, and a missing file means that there is no such limit.
pub(super) fn limit() -> Option<u64> {
    let limits = read(Path::new("/proc/self/limits"));
    let process = ["Max address space", "Max data size"].map(|name| number_after(&limits, name));
    let machine = number_after(&read(Path::new("/proc/meminfo")), "MemTotal:");
    let groups = group_files(&read(Path::new("/proc/self/cgroup")));
    let groups = groups.iter().map(|file| number_after(&read(file), ""));
    groups.chain(process).chain([machine.map(|kib| kib.saturating_mul(1_024))]).flatten().min()
}

fn read(file: &Path) -> String {
    std::fs::read_to_string(file).unwrap_or_else(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            tracing::warn!(%error, file = %file.display(), "cannot read a memory limit");
        }
        String::new()
    })
}

/// The first word after `label`, which begins a line. `None` for words such as `unlimited`.
fn number_after(text: &str, label: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(label))?.split_whitespace().next()?.parse().ok()
}

/// The files with the memory limits of the groups in `/proc/self/cgroup`, and of their ancestors.
fn group_files(groups: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for line in groups.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(group)) = (fields.next(), fields.next()) else { continue };
        let (root, name) = if controllers.is_empty() {
            ("/sys/fs/cgroup", "memory.max")
        } else if controllers.split(',').any(|controller| controller == "memory") {
            ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
        } else {
            continue;
        };
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        files.extend(groups.map(|group| Path::new(root).join(group).join(name)));
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_of_the_process_and_of_all_its_groups_are_found() {
        let limits = "Max data size   unlimited  unlimited  bytes\n\
                      Max address space   512000000  unlimited  bytes\n";
        assert_eq!(number_after(limits, "Max address space"), Some(512_000_000));
        assert_eq!(number_after(limits, "Max data size"), None);
        assert_eq!([number_after("max\n", ""), number_after("42\n", "")], [None, Some(42)]);
        let expected = [
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
            "/sys/fs/cgroup/a/b/memory.max",
            "/sys/fs/cgroup/a/memory.max",
            "/sys/fs/cgroup/memory.max",
        ];
        assert_eq!(group_files("5:cpu:/c\n4:memory:/\n0::/a/b\n"), expected.map(PathBuf::from));
    }
}

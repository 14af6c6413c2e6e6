//! The memory, files and processor time of this process.

#![expect(clippy::disallowed_methods, reason = "only `TokioEnv` calls this module")]

use std::fs;
use std::time::Duration;

/// Linux reports processor time in hundredths of a second on every architecture.
const TICK_MILLIS: u64 = 10;

/// The resources that a process uses: see [`Env::usage`](super::Env::usage).
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Usage {
    /// Memory in RAM.
    pub resident_bytes: u64,
    /// Address space.
    pub virtual_bytes: u64,
    /// Open file descriptors.
    pub files: u64,
    /// The limit on `files`.
    pub files_max: u64,
    /// Processor time of all threads.
    pub busy: Duration,
}

/// `None` without Linux's `/proc`, or without a free descriptor.
pub(super) fn read() -> Option<Usage> {
    let text = |name: &str| fs::read_to_string(format!("/proc/self/{name}")).ok();
    let number_after = |text: &str, start: &str| -> Option<u64> {
        let rest = text.lines().find_map(|line| line.strip_prefix(start))?;
        rest.split_whitespace().next()?.parse().ok()
    };
    let (status, stat) = (text("status")?, text("stat")?);
    // The name of the program may contain spaces. `utime` and `stime` follow 11 fields after it.
    let ticks = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    let ticks: u64 = ticks.map(|ticks| ticks.parse::<u64>().ok()).sum::<Option<_>>()?;
    Some(Usage {
        resident_bytes: number_after(&status, "VmRSS:")? << 10,
        virtual_bytes: number_after(&status, "VmSize:")? << 10,
        files: fs::read_dir("/proc/self/fd").ok()?.count() as u64,
        files_max: number_after(&text("limits")?, "Max open files").unwrap_or(u64::MAX),
        busy: Duration::from_millis(ticks * TICK_MILLIS),
    })
}

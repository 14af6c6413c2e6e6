//! The disk of one host. Its files outlive processes, and lose unsynced data when the power fails.
//!
//! Promises:
//!
//! - Reads see a write immediately. The write is durable after the next successful `sync_data`.
//! - Killing a process loses no data, because the kernel's page cache survives. After a power loss
//!   ([`SimDisk::crash`]), [`CrashMode`] and random numbers determine which unsynced changes
//!   remain. These can be single sectors, in any order.
//! - A file has one live handle at a time. A second opener gets `WouldBlock`.
//! - A handle belongs to an incarnation, which is one start of the host's process
//!   ([`SimDisk::boot`]). Handles of earlier incarnations are fenced: they fail every operation and
//!   change nothing. This is necessary because madsim still runs the `Drop` code of a killed node.
//!   Without the fence, a storage engine could finish its commit there, and the crash would become
//!   a clean shutdown.
//! - [`SimDisk::inject`] and [`SimDisk::fail_after`] make operations fail, now or in the middle of
//!   a commit. [`SimDisk::rot`] damages stored data, and [`SimDisk::wipe`] replaces the disk.
//!
//! Directories and renames are not simulated: a created file exists until the disk is replaced. In
//! this module, a disk operation takes no time. [`crate::world::env::SimEnv`] adds latency to each blocking job
//! as a whole. A power loss can interrupt such a job (see `job`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::poll_fn;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::task::{Poll, Waker};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rand::Rng;
use yakt_cluster::env::DiskSpace;

use crate::world::rng::{SeededRng, draw_below, draw_duration};
use crate::world::trace::Trace;

mod file;
mod image;
mod job;
#[cfg(test)]
mod tests;

pub use self::file::SimFile;

use self::image::{Image, SECTOR_BYTES};
use self::job::Job;

/// The time that synchronous work on a disk takes by default, as on an SSD. All times in this range
/// are equally likely.
const LATENCY_DEFAULT: Range<Duration> = Duration::from_micros(100)..Duration::from_millis(2);

/// The size that a disk reports. No run fills it: only [`FaultKind::NoSpace`] refuses a write.
const CAPACITY_BYTES: u64 = 64 << 30;

/// Which unsynced changes survive a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashMode {
    /// Nothing.
    LoseUnsynced,
    /// Everything, as if the cache had just been written back.
    KeepUnsynced,
    /// All changes up to some point, and a part of the next one.
    Prefix,
    /// Each change, independently of the others, either as a whole or not at all.
    Reordered,
    /// For each sector, any of its versions since the last sync. The same applies to the length.
    Torn,
    /// One of the above, chosen by the random number generator.
    Any,
}

impl CrashMode {
    const CONCRETE: [Self; 5] =
        [Self::LoseUnsynced, Self::KeepUnsynced, Self::Prefix, Self::Reordered, Self::Torn];
}

/// A way in which a disk fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    /// Reads fail with an I/O error.
    ReadError,
    /// Writes and changes of length fail with an I/O error and change nothing.
    WriteError,
    /// Syncs fail, and the unsynced data may be lost, as on Linux.
    SyncError,
    /// The disk is full: writes and growth fail with `StorageFull`.
    NoSpace,
    /// Opening a file fails with "too many open files". Files that are open still work.
    NoDescriptors,
    /// The power fails. The operation in progress takes partial effect, as in a crash, and every
    /// live handle is fenced. This wakes the task that waits in [`SimDisk::power_failed`]. That
    /// task must crash the host.
    PowerLoss,
}

/// Counters of a disk's operations since it was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskStats {
    /// Reads, including failed ones.
    pub reads: u64,
    /// Writes and changes of length, including failed ones.
    pub writes: u64,
    /// Syncs, including failed ones.
    pub syncs: u64,
    /// Bytes read.
    pub bytes_read: u64,
    /// Bytes written.
    pub bytes_written: u64,
    /// Calls to `open` that failed because the process had no free file descriptor.
    pub opens_refused: u64,
}

/// The effect of a power loss on the unsynced changes, judged by the bytes that remain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CrashReport {
    /// The number of unsynced changes.
    pub unsynced: usize,
    /// Whether the disk kept a part of them.
    pub kept_some: bool,
    /// Whether the disk lost a part of them.
    pub lost_some: bool,
}

impl CrashReport {
    /// Whether the disk kept a part of the unsynced changes and lost the rest. If so, writes were
    /// torn, reordered or truncated.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        self.kept_some && self.lost_some
    }

    fn and(self, other: Self) -> Self {
        Self {
            unsynced: self.unsynced + other.unsynced,
            kept_some: self.kept_some || other.kept_some,
            lost_some: self.lost_some || other.lost_some,
        }
    }
}

/// The value of `EMFILE` on Linux.
const EMFILE: i32 = 24;

/// The error of a process that has used up its file descriptors.
pub(crate) fn too_many_open_files() -> io::Error {
    io::Error::from_raw_os_error(EMFILE)
}

/// A cheap-to-clone handle to the disk of one host.
#[derive(Clone)]
pub struct SimDisk {
    host: Arc<str>,
    trace: Trace,
    state: Arc<Mutex<DiskState>>,
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimDisk({})", self.host)
    }
}

struct DiskState {
    rng: SeededRng,
    files: BTreeMap<String, Entry>,
    /// The incarnation whose handles work.
    incarnation: u64,
    /// Whether the process of that incarnation runs: it booted and has not been fenced since.
    live: bool,
    handle_last: u64,
    faults: BTreeSet<FaultKind>,
    /// The number of operations left before the fault scheduled by [`SimDisk::fail_after`], and
    /// that fault.
    ordered_fault: Option<(u64, FaultKind)>,
    powerless: bool,
    power_watchers: Vec<Waker>,
    /// Jobs in progress, oldest first.
    jobs: Vec<Weak<Job>>,
    job_watchers: Vec<Waker>,
    latency: Range<Duration>,
    stats: DiskStats,
}

#[derive(Default)]
struct Entry {
    image: Image,
    /// The (incarnation, handle) that has the file open.
    owner: Option<(u64, u64)>,
}

/// An incarnation of a host, which may use the disk until it is fenced: see [`SimDisk::boot`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskIncarnation(u64);

impl SimDisk {
    /// An empty disk of `host`. The disk's random numbers come from `seed`.
    #[must_use]
    pub fn new(host: &str, seed: u64, trace: Trace) -> Self {
        Self {
            host: host.into(),
            trace,
            state: Arc::new(Mutex::new(DiskState {
                rng: SeededRng::new(seed),
                files: BTreeMap::new(),
                incarnation: 0,
                live: false,
                handle_last: 0,
                faults: BTreeSet::new(),
                ordered_fault: None,
                powerless: false,
                power_watchers: Vec::new(),
                jobs: Vec::new(),
                job_watchers: Vec::new(),
                latency: LATENCY_DEFAULT,
                stats: DiskStats::default(),
            })),
        }
    }

    /// Switches the disk on for a new incarnation of its host, and fences every earlier one.
    #[must_use]
    pub fn boot(&self) -> DiskIncarnation {
        let mut state = self.lock();
        state.incarnation += 1;
        state.live = true;
        state.powerless = false;
        DiskIncarnation(state.incarnation)
    }

    /// Fences all handles. Written data stays in the cache. [`Self::boot`] allows new handles.
    pub fn fence(&self) {
        let mut state = self.lock();
        state.incarnation += 1;
        state.live = false;
        self.trace.record(format_args!("disk fence {}", self.host));
    }

    /// Simulates a power loss, and returns its effect. Fences all handles. `mode` and random
    /// numbers determine which unsynced changes remain.
    pub fn crash(&self, rng: &mut impl Rng, mode: CrashMode) -> CrashReport {
        self.fence();
        let mut state = self.lock();
        let crashes = state.files.values_mut().map(|entry| entry.image.crash(rng, mode));
        let report = crashes.fold(CrashReport::default(), CrashReport::and);
        // A fault scheduled for this incarnation must not affect the next one.
        state.ordered_fault = None;
        state.powerless = false;
        self.trace.record(format_args!("disk crash {} {mode:?} {report:?}", self.host));
        report
    }

    /// Flips up to `bits` different bits at random places, in the cache and on the disk. Returns
    /// the number of flipped bits. All sectors are equally likely, except for these, which do not
    /// rot:
    ///
    /// - Sectors with unsynced changes, because a sync would repair them.
    /// - Sectors that the last two syncs wrote, because rot takes time. After a crash, a storage
    ///   engine cannot distinguish rot in its last transaction from a torn write.
    /// - Sectors of zeros. Most of them are holes of a file that grew without writes, and a disk
    ///   does not store holes. This exception also protects marker files, where only the length
    ///   matters.
    pub fn rot(&self, rng: &mut impl Rng, bits: u64) -> u64 {
        let mut state = self.lock();
        let mut places = Vec::new();
        for (file, entry) in state.files.values().enumerate() {
            places.extend(entry.image.settled_sectors().map(|sector| (file, sector)));
        }
        let mut flipped = BTreeSet::new();
        for _ in 0..if places.is_empty() { 0 } else { bits } {
            let place = usize::try_from(draw_below(rng, places.len() as u64)).unwrap_or(0);
            let bit = usize::try_from(draw_below(rng, SECTOR_BYTES as u64 * 8)).unwrap_or(0);
            flipped.insert((places[place], bit));
        }
        for ((file, sector), bit) in &flipped {
            if let Some((path, entry)) = state.files.iter_mut().nth(*file) {
                entry.image.flip(*sector, *bit);
                self.trace.record(format_args!("disk rot {}:{path} {sector}/{bit}", self.host));
            }
        }
        flipped.len() as u64
    }

    /// Flips one bit in the most recently synced data of a file whose path contains `name`. On a
    /// real disk, a cell may lose its charge soon after a write. Returns `false` if there was no
    /// data to damage.
    pub fn rot_tail(&self, name: &str, rng: &mut impl Rng) -> bool {
        let mut state = self.lock();
        let files = state.files.iter_mut().filter(|(path, _)| path.contains(name));
        let mut places = Vec::new();
        for (path, entry) in files {
            places.extend(entry.image.newest_sectors().map(|sector| (path.clone(), sector)));
        }
        if places.is_empty() {
            return false;
        }
        let place = usize::try_from(draw_below(rng, places.len() as u64)).unwrap_or(0);
        let bit = usize::try_from(draw_below(rng, SECTOR_BYTES as u64 * 8)).unwrap_or(0);
        let (path, sector) = &places[place];
        if let Some(entry) = state.files.get_mut(path) {
            entry.image.flip(*sector, bit);
        }
        self.trace.record(format_args!("disk rot {}:{path} {sector}/{bit}", self.host));
        true
    }

    /// Replaces the disk with an empty one, without faults and with the default latency. The
    /// counters are not reset.
    ///
    /// # Panics
    ///
    /// If an incarnation uses the disk. Call [`Self::fence`] or [`Self::crash`] first.
    pub fn wipe(&self) {
        let mut state = self.lock();
        assert!(!state.live, "{}'s disk is in use and cannot be replaced", self.host);
        state.files.clear();
        state.faults.clear();
        state.ordered_fault = None;
        state.powerless = false;
        state.latency = LATENCY_DEFAULT;
        self.trace.record(format_args!("disk wipe {}", self.host));
    }

    /// Replaces all files with copies of the files on `other`, including unsynced writes.
    ///
    /// # Panics
    ///
    /// If an incarnation uses this disk.
    pub fn copy_from(&self, other: &Self) {
        let files: BTreeMap<_, _> = {
            let state = other.lock();
            let copied = |(path, entry): (&String, &Entry)| {
                (path.clone(), Entry { image: entry.image.copied(), owner: None })
            };
            state.files.iter().map(copied).collect()
        };
        let mut state = self.lock();
        assert!(!state.live, "{}'s disk is in use, so its files cannot be replaced", self.host);
        state.files = files;
        self.trace.record(format_args!("disk copy {} from {}", self.host, other.host));
    }

    /// Opens the file at `path` for exclusive use by `incarnation`. Creates it if it does not
    /// exist.
    ///
    /// # Errors
    ///
    /// `WouldBlock` if a live handle holds the file, `EMFILE` under [`FaultKind::NoDescriptors`],
    /// and another error if the incarnation is fenced.
    pub fn open(&self, incarnation: DiskIncarnation, path: &str) -> io::Result<SimFile> {
        let mut state = self.lock();
        state.check_live(incarnation)?;
        if state.faults.contains(&FaultKind::NoDescriptors) {
            state.stats.opens_refused += 1;
            self.trace.record(format_args!("disk no descriptor {}:{path}", self.host));
            return Err(too_many_open_files());
        }
        state.handle_last += 1;
        let handle = state.handle_last;
        let entry = state.files.entry(path.to_owned()).or_default();
        if entry.owner.is_some_and(|(owner, _)| owner == incarnation.0) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        entry.owner = Some((incarnation.0, handle));
        Ok(SimFile::new(self.clone(), path.to_owned(), incarnation, handle))
    }

    /// Turns a fault on until [`Self::clear`].
    pub fn inject(&self, fault: FaultKind) {
        self.trace.record(format_args!("disk fault {} {fault:?}", self.host));
        self.lock().inject(fault);
    }

    /// Turns a fault off.
    pub fn clear(&self, fault: FaultKind) {
        self.trace.record(format_args!("disk clear {} {fault:?}", self.host));
        self.lock().faults.remove(&fault);
    }

    /// Injects `fault` at the `n`-th write, resize or sync from now, where 1 is the next one. The
    /// fault already affects that operation. A later call replaces an earlier one. A crash cancels
    /// a fault that has not happened yet.
    pub fn fail_after(&self, n: u64, fault: FaultKind) {
        self.lock().ordered_fault = Some((n.max(1), fault));
    }

    /// Waits until [`FaultKind::PowerLoss`] happens.
    pub async fn power_failed(&self) {
        poll_fn(|cx| {
            let mut state = self.lock();
            if state.powerless {
                return Poll::Ready(());
            }
            if !state.power_watchers.iter().any(|waker| waker.will_wake(cx.waker())) {
                state.power_watchers.push(cx.waker().clone());
            }
            Poll::Pending
        })
        .await;
    }

    /// Whether [`FaultKind::PowerLoss`] happened, and the host has not crashed or booted since.
    #[must_use]
    pub fn is_powerless(&self) -> bool {
        self.lock().powerless
    }

    /// Sets the time that synchronous work on this disk takes.
    pub fn set_latency(&self, latency: Range<Duration>) {
        self.lock().latency = latency;
    }

    /// Chooses the time that the next piece of synchronous work takes.
    #[must_use]
    pub fn draw_latency(&self) -> Duration {
        let DiskState { rng, latency, .. } = &mut *self.lock();
        draw_duration(rng, latency)
    }

    /// Counters since the disk was created.
    #[must_use]
    pub fn stats(&self) -> DiskStats {
        self.lock().stats
    }

    /// The space that the disk reports to its host.
    pub(crate) fn space(&self) -> DiskSpace {
        let state = self.lock();
        let used = if state.faults.contains(&FaultKind::NoSpace) {
            CAPACITY_BYTES
        } else {
            state.files.values().map(|entry| entry.image.len() as u64).sum()
        };
        DiskSpace::new(CAPACITY_BYTES.saturating_sub(used), CAPACITY_BYTES)
    }

    /// The names of all files.
    #[must_use]
    pub fn files(&self) -> Vec<String> {
        self.lock().files.keys().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, DiskState> {
        self.state.lock()
    }
}

impl DiskState {
    fn check_live(&self, incarnation: DiskIncarnation) -> io::Result<()> {
        if self.powerless {
            return Err(io::Error::other("the power failed"));
        }
        if self.incarnation != incarnation.0 {
            return Err(io::Error::other("this process is dead: its disk handles are fenced"));
        }
        Ok(())
    }

    fn inject(&mut self, fault: FaultKind) {
        if fault == FaultKind::PowerLoss {
            self.powerless = true;
            // Waking schedules a task and runs nothing, so it is safe under the lock.
            self.power_watchers.drain(..).for_each(Waker::wake);
        } else {
            self.faults.insert(fault);
        }
    }

    /// Counts one operation towards [`SimDisk::fail_after`], and returns the fault if it is now
    /// due.
    fn count_operation(&mut self) -> Option<FaultKind> {
        let (left, fault) = self.ordered_fault.as_mut()?;
        *left -= 1;
        if *left > 0 {
            return None;
        }
        let fault = *fault;
        self.ordered_fault = None;
        self.inject(fault);
        Some(fault)
    }
}

//! Executes each run in a separate process, and summarizes the failures of many runs.
//!
//! tokio's primitives use random numbers, which depend on process-wide counters. So a run is
//! reproducible only in a new process, and a [`Runner`] starts a child process from its own
//! executable for every run. This also limits the effects of panics, endless loops and memory
//! leaks.
//!
//! | module | subject |
//! |---|---|
//! | [`job`] | the job of a child process, and its messages to the runner |
//! | [`build`] | the revision and the compiler of the program that runs the seeds |
//! | [`child`](mod@child) | the child process; `main` calls [`child()`] first |
//! | `process` | starts such a process, reads its messages, and kills it if it hangs |
//! | [`end`] | the ends of runs, and the signatures of their failures |
//! | `foreign` | calls that do not work in a simulation, and their replacements |
//! | [`groups`] | many failures, grouped by signature |
//! | [`sweep`] | many seeds in parallel, some of them twice |
//! | `diverge` | the first difference between two runs of one seed |
//! | [`seeds`] | the seeds that the environment selects |
//! | [`selftest`] | runs that fail on purpose, to test this module |
//!
//! # Promises
//!
//! - A runner always learns how a run ended: by an outcome, by the message and place of a panic, by
//!   a signal, or by a timeout. It kills a run after [`Runner::hang_limit`] of real time. In a
//!   test, the time for which the run waits for a processor does not count.
//! - When a runner ends, its processes also end, even those in an endless loop.
//! - At most [`Runner::jobs`] processes of one runner exist at a time, however many threads request
//!   runs.
//! - A sweep uses bounded memory, regardless of the number of failures and the size of their
//!   output.
//!
//! # Not supported
//!
//! - Memory limits. The operating system kills a run that takes all memory, and this counts as a
//!   crash.
//! - Runs on more than one machine. Give each machine its own seeds.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::play::scenario::Sut;

pub(crate) mod build;
pub mod child;
mod diverge;
pub(crate) mod end;
pub(crate) mod foreign;
pub(crate) mod groups;
pub(crate) mod job;
mod process;
pub(crate) mod seeds;
pub mod selftest;
pub mod sweep;

pub(crate) use self::build::Build;
pub use self::child::child;
pub use self::end::{End, Kind};
pub(crate) use self::end::{Failure, Signature};
pub use self::job::{Piece, Work};
pub use self::seeds::Seeds;
pub use self::sweep::{Plan, Sweep};

/// Longest real time of a run before it counts as hanging. Runs take seconds.
pub(crate) const HANG_LIMIT: Duration = Duration::from_mins(3);

/// Starts a process for each run.
#[derive(Debug)]
pub struct Runner {
    program: PathBuf,
    arguments: Vec<String>,
    hang_limit: Duration,
    counts_cpu_time: bool,
    jobs: usize,
    running: Mutex<usize>,
    ended: Condvar,
}

/// The files that a run writes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wants<'a> {
    /// The file for its trace, with one line for each event.
    pub trace: Option<&'a Path>,
    /// The file for its report: see `report`. After a panic or a hang, the report
    /// covers the time until then. No report is written if the process dies without a panic, for
    /// example by a signal.
    pub report: Option<&'a Path>,
    /// The command that the report shows. By default, it contains the scenario and the seed.
    pub command: Option<&'a str>,
    /// Whether the output of the run is printed to standard error.
    pub echo: bool,
}

/// A run that ended.
#[derive(Clone, Debug)]
pub struct FinishedRun {
    /// How the run ended.
    pub end: End,
    /// The real time that it took.
    pub took: Duration,
    /// Whether its report was written.
    pub report: bool,
}

impl Runner {
    /// A runner of the current executable, whose `main` calls [`child()`] first.
    ///
    /// # Errors
    ///
    /// If the executable cannot be found.
    pub fn new() -> io::Result<Self> {
        Ok(Self::of(std::env::current_exe()?))
    }

    /// Like [`new`](Self::new), with the arguments that `system` needs.
    pub(crate) fn for_system(system: Sut) -> io::Result<Self> {
        Ok(Self::new()?.with_arguments(system.arguments()))
    }

    /// A runner of `program`, whose `main` calls [`child()`] first.
    #[must_use]
    pub fn of(program: impl Into<PathBuf>) -> Self {
        Self {
            program: program.into(),
            arguments: Vec::new(),
            hang_limit: HANG_LIMIT,
            counts_cpu_time: false,
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            running: Mutex::new(0),
            ended: Condvar::new(),
        }
    }

    /// Starts the program with `arguments`.
    #[must_use]
    pub fn with_arguments(self, arguments: Vec<String>) -> Self {
        Self { arguments, ..self }
    }

    /// Kills a run after `limit` of real time, instead of [`HANG_LIMIT`].
    #[must_use]
    pub fn with_hang_limit(self, limit: Duration) -> Self {
        Self { hang_limit: limit, ..self }
    }

    /// Counts only the processor time of a run against the limit, while the run uses any. A busy
    /// machine then fails no test.
    pub(crate) fn counting_cpu_time(self) -> Self {
        Self { counts_cpu_time: true, ..self }
    }

    /// Allows at most `jobs` processes at a time, and at least one. The default is one for each
    /// core.
    #[must_use]
    pub fn with_jobs(self, jobs: usize) -> Self {
        Self { jobs: jobs.max(1), ..self }
    }

    /// The longest real time of a run.
    pub fn hang_limit(&self) -> Duration {
        self.hang_limit
    }

    /// The maximum number of processes at a time.
    pub fn jobs(&self) -> usize {
        self.jobs
    }

    /// Runs `work` in a separate process. Waits while [`Self::jobs`] processes are running.
    ///
    /// # Errors
    ///
    /// If the process cannot be started, or does not call [`child()`]. A failed run is not an
    /// error.
    pub fn run(&self, work: &Work<'_>, wants: Wants<'_>) -> io::Result<FinishedRun> {
        let _slot = self.slot();
        process::run(
            (&self.program, &self.arguments),
            (self.hang_limit, self.counts_cpu_time),
            *work,
            wants,
        )
    }

    /// Waits until one more process may run.
    fn slot(&self) -> Slot<'_> {
        let mut running = self.running.lock();
        self.ended.wait_while(&mut running, |running| *running >= self.jobs);
        *running += 1;
        Slot(self)
    }
}

/// The right to run one process.
struct Slot<'a>(&'a Runner);

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        *self.0.running.lock() -= 1;
        self.0.ended.notify_one();
    }
}

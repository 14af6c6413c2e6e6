//! Log lines about long work that a node's readiness waits for.

/// Work on fewer bytes takes moments, and is not logged.
const LOGGED_BYTES_MIN: u64 = 16 << 20;

/// A line follows each of this many parts of the work.
const STEPS: u64 = 10;

/// The state of one piece of work, such as sending a snapshot.
pub(crate) struct Progress {
    work: String,
    bytes: u64,
    /// The number of times that the work passes over the bytes.
    passes: u64,
    done: u64,
}

impl Progress {
    /// Logs the beginning of `work` on `bytes`.
    pub(crate) fn begin(work: impl Into<String>, bytes: u64) -> Self {
        let progress = Self { work: work.into(), bytes, passes: 1, done: 0 };
        progress.log();
        progress
    }

    /// For work that reads all bytes twice.
    pub(crate) fn twice(self) -> Self {
        Self { passes: 2, ..self }
    }

    pub(crate) fn advance(&mut self, bytes: usize) {
        let before = self.steps();
        self.done += bytes as u64;
        if self.steps() > before {
            self.log();
        }
    }

    fn steps(&self) -> u64 {
        (self.done * STEPS / (self.bytes * self.passes).max(1)).min(STEPS)
    }

    fn log(&self) {
        if self.bytes >= LOGGED_BYTES_MIN {
            let percent = self.steps() * 100 / STEPS;
            tracing::info!("{} ({} MiB): {percent}%", self.work, self.bytes >> 20);
        }
    }
}

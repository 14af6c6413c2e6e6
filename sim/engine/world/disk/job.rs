//! [`Job`]: unfinished work on a disk. A power loss can interrupt it.

use std::fmt;
use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::task::{Poll, Waker};

use parking_lot::Mutex;
use rand::Rng;

use super::{DiskIncarnation, FaultKind, SimDisk};
use crate::world::rng::draw_below;

/// One in this many power losses happens before the interrupted work has changed anything.
const UNTOUCHED_EVERY: u64 = 8;

/// An interrupted job loses power during one of its first `2^n` writes, resizes or syncs, where `n`
/// is drawn from `0..DOUBLINGS`. This favours early operations, so that the power loss also hits
/// short jobs. For example, a log append is only one write and one sync.
const DOUBLINGS: u64 = 4;

/// Synchronous work that runs once.
pub(crate) struct Job {
    incarnation: DiskIncarnation,
    work: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Job").field("incarnation", &self.incarnation).finish_non_exhaustive()
    }
}

impl Job {
    fn is_pending(&self) -> bool {
        self.work.lock().is_some()
    }

    /// Runs the work, unless it has already run.
    pub(crate) fn run(&self) {
        let work = self.work.lock().take();
        if let Some(work) = work {
            work();
        }
    }
}

impl SimDisk {
    /// Registers `work` as in progress. The caller must run the returned job later. Until then, a
    /// power loss may interrupt the work.
    pub(crate) fn begin(
        &self,
        incarnation: DiskIncarnation,
        work: impl FnOnce() + Send + 'static,
    ) -> Arc<Job> {
        let job = Arc::new(Job { incarnation, work: Mutex::new(Some(Box::new(work))) });
        let mut state = self.lock();
        state.jobs.retain(|job| job.strong_count() > 0);
        state.jobs.push(Arc::downgrade(&job));
        // Waking schedules a task and runs nothing, so it is safe under the lock.
        state.job_watchers.drain(..).for_each(Waker::wake);
        job
    }

    /// Waits until a job is in progress.
    pub(crate) async fn busy(&self) {
        poll_fn(|cx| {
            if !self.jobs_in_progress().is_empty() {
                return Poll::Ready(());
            }
            self.lock().job_watchers.push(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }

    fn jobs_in_progress(&self) -> Vec<Arc<Job>> {
        let state = self.lock();
        if !state.live || state.powerless {
            return Vec::new();
        }
        let jobs = state.jobs.iter().filter_map(Weak::upgrade);
        jobs.filter(|job| job.incarnation.0 == state.incarnation && job.is_pending()).collect()
    }

    /// Runs the pending jobs and cuts the power partway through. Called just before a host crashes.
    ///
    /// A job takes no virtual time, so a timed fault cannot fall between its write and its sync.
    /// Without this function, hardly any power loss would hit an unsynced write.
    pub(crate) fn interrupt(&self, rng: &mut impl Rng) {
        let jobs = self.jobs_in_progress();
        let most = 1 << draw_below(rng, DOUBLINGS);
        let operations = 1 + draw_below(rng, most);
        if jobs.is_empty() || draw_below(rng, UNTOUCHED_EVERY) == 0 {
            return;
        }
        self.trace.record(format_args!("disk interrupt {} {operations}", self.host));
        self.fail_after(operations, FaultKind::PowerLoss);
        for job in jobs {
            job.run();
        }
    }
}

//! Examines the state on another thread: at checkpoints, soon after a change, and at a clean stop.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join;
use yakt_base::machine::examination::StateFingerprint;

use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::node::member::Member;
use crate::raft::checkpoints::PERIOD_BYTES;
use crate::raft::machine_health::Examination;
use crate::raft::results::Note;

/// The results of a command reach the disk after about this time, also in an idle cluster.
const NOTE_DELAY: Duration = Duration::from_secs(1);

/// A state of up to this many bytes is examined after each [`NOTE_DELAY`] with a command.
const TINY_BYTES_MAX: u64 = PERIOD_BYTES / 64;

/// Longest delay of a clean stop.
const LAST_LIMIT: Duration = Duration::from_secs(2);

/// Pause between two looks at the memory of the process.
const MEMORY_PAUSE: Duration = Duration::from_secs(5);

/// The state is measured when that memory has changed by this many bytes, and by an eighth.
const MEMORY_STEP_MIN: u64 = 256 << 20;

impl<E: Env> Member<E> {
    /// Measures a state that grows quickly. The next examination of a large one may be an hour away.
    pub(in crate::node) async fn measure_growth(&self) -> Infallible {
        let (health, mut measured, mut before) = (self.log.health(), 0, 0);
        loop {
            rt::sleep::<E>(MEMORY_PAUSE).await;
            let changed = health.changed.load(Relaxed);
            let Some(usage) = (changed > measured).then(|| self.setup.env.usage()).flatten() else {
                continue;
            };
            if usage.resident_bytes.abs_diff(before) < MEMORY_STEP_MIN.max(before / 8) {
                continue;
            }
            (measured, before) = (changed, usage.resident_bytes);
            let image = self.image();
            let measure = move || {
                Some((
                    image.applied().filter(|_| !image.is_halted())?.index,
                    image.state().encoded_bytes()?,
                ))
            };
            if let Ok(Some((index, bytes))) = self.setup.env.blocking(measure).await {
                health.note_size(index, bytes);
            }
        }
    }

    pub(in crate::node) async fn examine_states(&self) -> Infallible {
        match rt::race::<E, _, _>(self.examine_checkpoints(), self.examine_changes()).await {
            Select2::First(never) | Select2::Second(never) => never,
        }
    }

    async fn examine_checkpoints(&self) -> Infallible {
        let health = self.log.health();
        loop {
            health.examination_waits.notified().await;
            let Some(examination) = health.waiting.lock().take() else { continue };
            let index = examination.index;
            if let Some(state) = self.examine(examination).await {
                health.checkpoints.lock().add_state(index, state);
            }
            health.is_examining.store(health.waiting.lock().is_some(), Relaxed);
            // The examination may have left a note.
            health.work.notify_one();
        }
    }

    async fn examine_changes(&self) -> Infallible {
        let (health, writer) = (self.log.health(), self.log.writer());
        loop {
            health.work.notified().await;
            let written = writer.written_records().events();
            rt::sleep::<E>(NOTE_DELAY).await;
            self.examine_change(TINY_BYTES_MAX).await;
            // While entries arrive, their records carry the notes.
            if writer.has_notes() && writer.written_records().events() != written {
                health.work.notify_one();
            } else if writer.has_notes() {
                self.store_notes().await;
            }
        }
    }

    pub(super) async fn store_notes(&self) {
        if let Err(error) = self.log.writer().flush().await {
            self.core_log.fail(&error);
        }
    }

    /// Notes the last state of a stopping node, so that the next program must reach it again.
    pub(in crate::node) async fn examine_last_state(&self) {
        let work = join(self.save_last_state(), self.examine_change(4 * PERIOD_BYTES));
        rt::timeout::<E, _>(LAST_LIMIT, work).await;
    }

    /// Examines the present state, if it is new and has had at most `bytes_max` bytes.
    async fn examine_change(&self, bytes_max: u64) {
        let health = self.log.health();
        if !self.has_unnoted_change()
            || health.state_bytes() > bytes_max
            || health.faults().flaw.is_some()
        {
            return;
        }
        let examination = self.images.borrow().examination();
        if let Some(examination) = examination {
            self.examine(examination).await;
        }
    }

    fn has_unnoted_change(&self) -> bool {
        self.log.health().changed.load(Relaxed) > self.shared.findings.lock().examined
    }

    /// Returns the fingerprint, if the state can be stored and the format has fingerprints.
    async fn examine(
        &self,
        Examination { index, is_guarded, run }: Examination,
    ) -> Option<StateFingerprint> {
        let health = self.log.health();
        // The work catches panics and uses no disk, so it fails only when the process ends.
        let shared = Arc::clone(health);
        let result = self.setup.env.blocking(move || shared.alone(run)).await.ok()?;
        let had_flaw = health.faults().flaw.is_some();
        health.note_flaw(result.as_ref().err().cloned());
        let examined = result.ok().filter(|_| health.faults().flaw.is_none())?;
        health.note_size(index, examined.bytes);
        if is_guarded && self.has_unnoted_change() {
            self.log.writer().note(Note::State(index, examined.fingerprint));
        }
        self.shared.findings.lock().note_examined(index, examined.warnings);
        if had_flaw {
            // An error means that Raft has ended, and then the node stops.
            drop(self.raft.trigger().snapshot().await);
        }
        is_guarded.then_some(examined.fingerprint)
    }
}

//! Examines the state on another thread: at checkpoints, soon after a change, and at a clean stop.
//! Saves it if members differ.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join;
use openraft::AsyncRuntime;
use openraft_rt::Select3;
use redb::StorageBackend;
use yakt_base::machine::examination::StateFingerprint;

use super::Guards;
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::node::any_state::AnyState;
use crate::node::setup::Setup;
use crate::raft::backup::{Header, Prepared};
use crate::raft::checkpoints::PERIOD_BYTES;
use crate::raft::machine_health::Examination;
use crate::raft::offline::SAVED_NAMES;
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

/// Pause after a save, for each [`PERIOD_BYTES`] of the state.
const SAVE_PAUSE: Duration = Duration::from_secs(5);

/// A save leaves room for this many further copies of the state, because a full disk stops the node.
const SPARE_COPIES: u64 = 2;

impl<E: Env> Guards<E> {
    /// Measures a state that grows quickly. The next examination of a large one may be an hour away.
    pub(in crate::node) async fn measure_growth(&self) -> Infallible {
        let (health, mut measured, mut before) = (self.member.log.health(), 0, 0);
        loop {
            rt::sleep::<E>(MEMORY_PAUSE).await;
            let changed = health.changed.load(Relaxed);
            let Some(usage) = (changed > measured).then(|| self.member.setup.env.usage()).flatten()
            else {
                continue;
            };
            if usage.resident_bytes.abs_diff(before) < MEMORY_STEP_MIN.max(before / 8) {
                continue;
            }
            (measured, before) = (changed, usage.resident_bytes);
            let image = self.member.image();
            let measure = move || {
                Some((
                    image.applied().filter(|_| !image.is_halted())?.index,
                    image.state().encoded_bytes()?,
                ))
            };
            if let Ok(Some((index, bytes))) = self.member.setup.env.blocking(measure).await {
                health.note_size(index, bytes);
            }
        }
    }

    /// Compares the state at the start, and examines and saves it from then on.
    pub(in crate::node) async fn watch_states(&self) -> Infallible {
        let start = Box::pin(self.compare_at_start());
        let saves = Box::pin(self.save_differing_states());
        match E::Runtime::select3(start, saves, Box::pin(self.examine_states())).await {
            Select3::First(never) | Select3::Second(never) | Select3::Third(never) => never,
        }
    }

    async fn examine_states(&self) -> Infallible {
        match rt::race::<E, _, _>(self.examine_checkpoints(), self.examine_changes()).await {
            Select2::First(never) | Select2::Second(never) => never,
        }
    }

    async fn examine_checkpoints(&self) -> Infallible {
        let health = self.member.log.health();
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
        let (health, writer) = (self.member.log.health(), self.member.log.writer());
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
        if let Err(error) = self.member.log.writer().flush().await {
            self.member.core_log.fail(&error);
        }
    }

    /// Notes the last state of a stopping node, so that the next program must reach it again.
    pub(in crate::node) async fn examine_last_state(&self) {
        let work = join(self.save_last_state(), self.examine_change(4 * PERIOD_BYTES));
        rt::timeout::<E, _>(LAST_LIMIT, work).await;
    }

    /// Examines the present state, if it is new and has had at most `bytes_max` bytes.
    async fn examine_change(&self, bytes_max: u64) {
        let health = self.member.log.health();
        if !self.has_unnoted_change()
            || health.state_bytes() > bytes_max
            || health.faults().flaw.is_some()
        {
            return;
        }
        let examination = self.member.images.borrow().examination();
        if let Some(examination) = examination {
            self.examine(examination).await;
        }
    }

    fn has_unnoted_change(&self) -> bool {
        self.member.log.health().changed.load(Relaxed) > self.member.findings.examined()
    }

    /// Returns the fingerprint, if the state can be stored and the format has fingerprints.
    async fn examine(
        &self,
        Examination { index, is_guarded, run }: Examination,
    ) -> Option<StateFingerprint> {
        let health = self.member.log.health();
        // The work catches panics and uses no disk, so it fails only when the process ends.
        let shared = Arc::clone(health);
        let result = self.member.setup.env.blocking(move || shared.alone(run)).await.ok()?;
        let had_flaw = health.faults().flaw.is_some();
        health.note_flaw(result.as_ref().err().cloned());
        let examined = result.ok().filter(|_| health.faults().flaw.is_none())?;
        health.note_size(index, examined.bytes);
        if is_guarded && self.has_unnoted_change() {
            self.member.log.writer().note(Note::State(index, examined.fingerprint));
        }
        self.member.findings.note_examined(index, examined.warnings);
        if had_flaw {
            // An error means that Raft has ended, and then the node stops.
            drop(self.member.raft.trigger().snapshot().await);
        }
        is_guarded.then_some(examined.fingerprint)
    }
}

/// Members that differ save their states, on both sides.
///
/// If `apply` is not deterministic, no replay repeats a node's state, so its only copy is in
/// memory. A snapshot would keep it too. But it would also end the log, from which a corrected
/// program can rebuild the right state. So the state goes into a file of its own, which `inspect`
/// and `recover` read.
impl<E: Env> Guards<E> {
    async fn save_differing_states(&self) -> Infallible {
        loop {
            self.difference.notified().await;
            self.save_state().await;
            let periods = self.member.log.health().state_bytes() / PERIOD_BYTES;
            rt::sleep::<E>(SAVE_PAUSE.saturating_mul(periods.try_into().unwrap_or(u32::MAX))).await;
        }
    }

    /// Saves the state of a stopping node, if it has ever seen a difference. The node on the other
    /// side may have stopped first.
    async fn save_last_state(&self) {
        let is_needed = {
            let compared = self.compared.lock();
            compared.has_difference || compared.saved.is_some()
        };
        if is_needed {
            self.save_state().await;
        }
    }

    /// Tells the operator that this node may be stopped.
    pub(in crate::node) fn saved_warning(&self) -> Option<String> {
        let has_difference = self.compared.lock().has_difference;
        (has_difference && self.is_saved()).then(|| {
            "members differ, and the present state is saved for `inspect` and `recover`".to_owned()
        })
    }

    fn is_saved(&self) -> bool {
        self.compared.lock().saved >= Some(self.member.log.health().changed.load(Relaxed))
    }

    async fn save_state(&self) {
        let image = self.member.image();
        let header =
            self.member.backup_header(&*image).filter(|_| !image.is_halted() && !self.is_saved());
        let Some(header) = header else { return };
        let index = header.last.index;
        let name = SAVED_NAMES[self.compared.lock().saves % SAVED_NAMES.len()];
        let (setup, health) =
            (Arc::clone(&self.member.setup), Arc::clone(self.member.log.health()));
        let save = move || health.alone(|| setup.save(name, header, image.state()));
        match self.member.setup.env.blocking(save).await.flatten() {
            Ok(fingerprint) => {
                // `recover` trusts the file only if the journal confirms it.
                self.member.log.writer().note(Note::State(index, fingerprint));
                self.store_notes().await;
                let mut compared = self.compared.lock();
                (compared.saved, compared.saves) = (Some(index), compared.saves + 1);
            }
            Err(error) => self.member.findings.note_incident(
                "members differ, but this node cannot save its state",
                &error.to_string(),
            ),
        }
    }
}

impl<E: Env> Setup<E> {
    /// Writes a backup of `state` into the file `name`. Blocks on the disk.
    fn save(
        &self,
        name: &str,
        header: Header,
        state: &dyn AnyState,
    ) -> io::Result<StateFingerprint> {
        let fingerprint = state.fingerprint().map_err(io::Error::other)?;
        let Prepared::Whole(bytes) = state.backup(header, false)().map_err(io::Error::other)?
        else {
            unreachable!("no stream was allowed")
        };
        let len = bytes.len() as u64;
        if self.disk_space().is_some_and(|it| it.free_bytes < (1 + SPARE_COPIES) * len) {
            return Err(io::Error::other(format!("the disk has too little room for {len} bytes")));
        }
        let (env, dir) = (self.env.clone(), self.options.data.clone());
        let file = self.files.adding(move |name| env.open_disk(&dir, name))(name)?;
        file.set_len(len)?;
        file.write(0, &bytes)?;
        file.sync_data()?;
        Ok(fingerprint)
    }
}

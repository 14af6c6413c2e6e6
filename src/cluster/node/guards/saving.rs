//! Members that differ save their states, on both sides.
//!
//! If `apply` is not deterministic, no replay repeats a node's state, so its only copy is in memory.
//! A snapshot would keep it too. But it would also end the log, from which a corrected program can
//! rebuild the right state. So the state goes into a file of its own, which `inspect` and `recover`
//! read.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use redb::StorageBackend;
use yakt_base::machine::examination::StateFingerprint;

use crate::env::{Env, rt};
use crate::node::any_state::AnyState;
use crate::node::member::Member;
use crate::node::setup::Setup;
use crate::raft::backup::{Header, Prepared};
use crate::raft::checkpoints::PERIOD_BYTES;
use crate::raft::offline::SAVED_NAMES;
use crate::raft::results::Note;

/// Pause after a save, for each [`PERIOD_BYTES`] of the state.
const SAVE_PAUSE: Duration = Duration::from_secs(5);

/// A save leaves room for this many further copies of the state, because a full disk stops the node.
const SPARE_COPIES: u64 = 2;

impl<E: Env> Member<E> {
    pub(in crate::node) async fn save_differing_states(&self) -> Infallible {
        loop {
            self.shared.difference.notified().await;
            self.save_state().await;
            let periods = self.log.health().state_bytes() / PERIOD_BYTES;
            rt::sleep::<E>(SAVE_PAUSE.saturating_mul(periods.try_into().unwrap_or(u32::MAX))).await;
        }
    }

    /// Saves the state of a stopping node, if it has ever seen a difference. The node on the other
    /// side may have stopped first.
    pub(super) async fn save_last_state(&self) {
        let is_needed = {
            let findings = self.shared.findings.lock();
            findings.has_difference || findings.saved.is_some()
        };
        if is_needed {
            self.save_state().await;
        }
    }

    /// Tells the operator that this node may be stopped.
    pub(in crate::node) fn saved_warning(&self) -> Option<String> {
        let has_difference = self.shared.findings.lock().has_difference;
        (has_difference && self.is_saved()).then(|| {
            "members differ, and the present state is saved for `inspect` and `recover`".to_owned()
        })
    }

    fn is_saved(&self) -> bool {
        self.shared.findings.lock().saved >= Some(self.log.health().changed.load(Relaxed))
    }

    async fn save_state(&self) {
        let image = self.image();
        let header = self.backup_header(&*image).filter(|_| !image.is_halted() && !self.is_saved());
        let Some(header) = header else { return };
        let index = header.last.index;
        let name = SAVED_NAMES[self.shared.findings.lock().saves % SAVED_NAMES.len()];
        let (setup, health) = (Arc::clone(&self.setup), Arc::clone(self.log.health()));
        let save = move || health.alone(|| setup.save(name, header, image.state()));
        match self.setup.env.blocking(save).await.flatten() {
            Ok(fingerprint) => {
                // `recover` trusts the file only if the journal confirms it.
                self.log.writer().note(Note::State(index, fingerprint));
                self.store_notes().await;
                let mut findings = self.shared.findings.lock();
                (findings.saved, findings.saves) = (Some(index), findings.saves + 1);
            }
            Err(error) => self.note_incident(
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

//! Records the result of each entry, for later starts and for the other nodes.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use yakt_base::codec::fingerprint::mix;
use yakt_base::machine::{EntryResult, Machine, Proposal, Replicated, Timestamp, Version};

use crate::env::{Env, rt};
use crate::raft::checkpoints::{REQUESTED_BYTES_MAX, is_checkpoint};
use crate::raft::incompatible::Incompatible;
use crate::raft::machine_health::Examination;
use crate::raft::results::{Note, StoredResults};
use crate::raft::storage::LogStore;
use crate::raft::types::{LogEntry, proposal_of};

/// A start that replays its log for long says so this often.
const REPORT_PAUSE: Duration = Duration::from_secs(5);

pub(super) struct Witness<E: Env> {
    log: LogStore<E>,
    pub(super) stored: StoredResults,
    /// The last index that the start of this node replays.
    replayed: u64,
    /// When the progress of that replay was last logged.
    reported: rt::Instant<E>,
    /// The hash of the outputs since the last checkpoint. `None` if one of them is unknown.
    outputs: Option<u64>,
}

impl<E: Env> Witness<E> {
    pub(super) fn new(log: LogStore<E>) -> Self {
        let (stored, replayed) = (log.take_results(), log.committed().map_or(0, |it| it.index));
        Self { log, stored, replayed, reported: rt::now::<E>(), outputs: Some(0) }
    }

    /// The state was replaced, so the outputs that have led to it are unknown.
    pub(super) const fn interrupt(&mut self) {
        self.outputs = None;
    }

    /// `state` has applied `entry`. Its stamp before that entry was `before`.
    pub(super) fn applied<M: Machine>(
        &mut self,
        entry: &LogEntry,
        before: Timestamp,
        state: &Replicated<M>,
    ) -> Result<(), Incompatible> {
        let index = entry.log_id.index;
        if index < self.replayed && rt::now::<E>() - self.reported >= REPORT_PAUSE {
            self.reported = rt::now::<E>();
            tracing::info!(index, last = self.replayed, "applying the log again");
        }
        // A program that is refused later must leave no notes, or the old one would be refused too.
        let is_new = index > self.stored.last();
        self.stored.compare(index, state)?;
        let is_guarded = state.active_version().format >= Version::FORMAT_GUARDED;
        if state.effect != EntryResult::None {
            self.log.health().changed.store(index, Relaxed);
            if is_guarded && is_new {
                self.log.writer().note(Note::EntryResult(index, state.effect));
            }
        }
        self.outputs = match state.effect {
            EntryResult::None => self.outputs,
            EntryResult::Output(hash) => self.outputs.map(|all| mix(all, hash.into())),
            EntryResult::Incomparable => None,
        };
        let health = self.log.health();
        if is_checkpoint(before, state.last_stamp(), 0)
            && let Some(outputs) = self.outputs.replace(0).filter(|_| is_guarded)
        {
            health.checkpoints.lock().add_outputs(index, outputs);
        }
        let is_regular = is_checkpoint(before, state.last_stamp(), health.state_bytes())
            && !health.is_examining.load(Relaxed);
        // A request replaces a waiting examination, so all nodes examine the last one of a series.
        let is_requested = proposal_of(entry).is_some_and(Proposal::asks_for_comparison)
            && health.state_bytes() <= REQUESTED_BYTES_MAX;
        if index > self.replayed && (is_regular || is_requested) {
            health.is_examining.store(true, Relaxed);
            *health.waiting.lock() = Some(Examination::of(index, state));
            health.examination_waits.notify_one();
        }
        Ok(())
    }
}

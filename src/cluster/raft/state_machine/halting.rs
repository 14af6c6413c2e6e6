//! The state machine after a panic, and the skip of an entry.
//!
//! A panic may leave the state half changed, so the node drops it. For Raft, the node goes on
//! applying entries, but only to the library's part of the state. Its log keeps them all.
//!
//! A skip is a later entry. Suppose that entry 20 panics, and that entry 25 skips it. At entry 25,
//! each node replays its snapshot and its log without entry 20. A node that starts with both entries
//! in its log halts at 20 without calling the machine, so a corrected program skips it too. All nodes
//! then take a snapshot and purge their logs, so new nodes never see entry 20.

use std::io;
use std::sync::Arc;

use openraft::{EntryPayload, RaftLogReader};
use yakt_base::machine::command::Label;
use yakt_base::machine::{Applied, Machine, Outcome, Timestamp};

use super::{AppliedState, Replay, StateMachine};
use crate::env::Env;
use crate::raft::checkpoints::Checkpoints;
use crate::raft::incompatible::Incompatible;
use crate::raft::machine_health::{Halt, HaltCause};
use crate::raft::results::StoredResults;
use crate::raft::types::{LogEntry, Reply};

impl<E: Env, M: Machine> StateMachine<E, M> {
    pub(super) fn is_halted(&self) -> bool {
        self.current.read(|current| current.is_halted)
    }

    /// Applies nothing from the entry `index` on.
    pub(super) fn halt(&mut self, index: u64, cause: HaltCause) {
        self.drop_machine();
        self.log.health().update(|faults| faults.halt = Some(Halt { index, cause }));
    }

    /// Makes a draft without a call of the machine's `Clone`, which may be the code that panics.
    fn drop_machine(&mut self) {
        let rest = self.current.read(|current| AppliedState {
            membership: Arc::clone(&current.membership),
            state: current.state.without_machine(),
            is_halted: true,
            ..*current
        });
        self.current.replace(rest);
        self.former = super::Former::default();
    }

    /// Takes `entry` while the machine is halted. `before` is the stamp of the entry before it.
    pub(super) fn pass(&mut self, entry: &LogEntry, before: Timestamp) -> Reply {
        self.drop_machine();
        let current = self.current.draft();
        current.note(entry);
        let EntryPayload::Normal(proposal) = &entry.payload else { return Reply(None) };
        current.state.pass(&proposal.0, before);
        let is_done = proposal.0.command.as_deref().is_none_or(|command| {
            matches!(
                Label::of(command),
                Some(Label::Activate { .. } | Label::Skip { .. } | Label::Evidence(_))
            )
        });
        Reply(
            is_done
                .then(|| Applied { stamp: current.state.last_stamp(), outcome: Outcome::Ticked }),
        )
    }

    /// Applies `entry`, which skips the entry `skipped`.
    pub(super) async fn skip(
        &mut self,
        entry: &LogEntry,
        skipped: u64,
        before: Timestamp,
    ) -> io::Result<Reply> {
        // This node may have received a corrected program just after it had agreed to the skip.
        let halt = self.log.health().faults().halt.clone();
        let has_applied = !self.is_halted()
            || halt.is_none_or(|it| it.index > skipped || it.cause == HaltCause::MissedSkip);
        let reply = self.pass(entry, before);
        if self.snapshotted > skipped || (has_applied && self.companion.is_some()) {
            self.halt(skipped, HaltCause::MissedSkip);
            return Ok(reply);
        }
        // The entries are read first. A snapshot in progress may end, and cause a purge.
        let mut entries = self.log.try_get_log_entries(..=entry.log_id.index).await?;
        let mut snapshot = None;
        if let Some((meta, data)) = self.snapshots.load().await? {
            entries.retain(|entry| Some(entry.log_id) > meta.last_log_id);
            snapshot = Some(data.whole().await?);
        }
        // An earlier process has found that the replay fails again, at this entry.
        let mut awaited = self.witness.stored.skips.range(entry.log_id.index + 1..);
        if let Some((_, &next)) =
            awaited.find(|(_, next)| (skipped + 1..entry.log_id.index).contains(next))
        {
            self.halt(next, HaltCause::AwaitsSkip);
            return Ok(reply);
        }
        let replay = move || {
            Replay::run(snapshot.as_deref(), &entries, u64::MAX, &mut StoredResults::default())
        };
        match self.snapshots.env().urgent(replay).await? {
            Ok(state) => {
                let current = self.current.draft();
                (current.state, current.is_halted) = (state, false);
                self.witness.interrupt();
                *self.log.health().checkpoints.lock() = Checkpoints::default();
                self.inform_companion().await?;
                tracing::warn!(index = skipped, "an operator has skipped this entry");
            }
            Err(Incompatible::Panic { index, text }) => self.halt(index, HaltCause::Panic(text)),
            Err(other) => return Err(self.stop_for(other)),
        }
        Ok(reply)
    }
}

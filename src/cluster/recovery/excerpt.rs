//! Cuts a node's stored data into a state and the recent commands, both without secrets.

use std::collections::BTreeMap;

use bytes::Bytes;
use yakt_base::machine::command::Label;
use yakt_base::machine::{Machine, Proposal, Replicated};
use yakt_base::redact::{Redaction, Redactor};

use super::Backup;
use super::report::{Excerpt, RecordedCommand};
use crate::node::{StoredData, StoredId};
use crate::raft::results::StoredResults;
use crate::raft::state_machine::Replay;
use crate::raft::{Incompatible, LogEntry, backup, proposal_of};

/// Largest number of recent commands. The simulator plays them in a few seconds.
pub(crate) const COMMANDS_MAX: usize = 2_000;

/// Largest size of those commands together.
const COMMANDS_BYTES_MAX: usize = 8 << 20;

impl StoredData {
    /// The data of a backup, which has no commands.
    pub fn of(backup: &Backup) -> Self {
        let (last, state) = backup.contents();
        let snapshot = Some((StoredId(last), state));
        Self { cluster: backup.summary().cluster_id, snapshot, entries: Vec::new() }
    }

    /// Returns the excerpt, and the last state that this program reaches, with all its secrets.
    pub fn cut<M: Machine, R: Redaction<M>>(
        self,
        redactor: &mut Redactor,
    ) -> Result<(Excerpt, Replicated<M>), String> {
        let entries: Vec<_> = self.entries.into_iter().map(|entry| entry.0).collect();
        let (end, snapshot) = self.snapshot.map(|(end, bytes)| (end.0, bytes)).unzip();
        let replay = |snapshot: Option<&[u8]>, entries: &[LogEntry], until| {
            Replay::<M>::run(snapshot, entries, until, &mut StoredResults::default())
        };
        // The command at which the machine panics must be one of the recent ones.
        let (whole, played) = match replay(snapshot.as_deref(), &entries, u64::MAX) {
            Err(Incompatible::Panic { index, .. }) => {
                let played = entries.partition_point(|entry| entry.log_id.index <= index);
                (replay(snapshot.as_deref(), &entries, index.saturating_sub(1)), played)
            }
            whole => (whole, entries.len()),
        };
        let whole = whole.map_err(|error| error.to_string())?;

        let (early, recent) = entries[..played].split_at(first_recent(&entries[..played]));
        let last = early.last().map(|entry| entry.log_id).or(end);
        let last = last.ok_or("the node has committed no command")?;
        let state = replay(snapshot.as_deref(), early, u64::MAX).map_err(|it| it.to_string())?;
        let state = state.without_credentials(|machine| R::state(machine, redactor));
        let state = backup::bare(self.cluster, last, &state)?.into();

        let (mut keys, mut requests, mut commands) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for (index, proposal, command) in recent.iter().filter_map(own_command) {
            let key = proposal.key.as_ref().map(|key| {
                let request = *requests.entry((key.key(), key.fingerprint())).or_insert(index);
                (*keys.entry(key.key()).or_insert(index), request)
            });
            let (bytes, text) = R::command(command, redactor)
                .map_err(|error| format!("the command at index {index}: {error}"))?;
            commands.push(RecordedCommand { index, time: proposal.clock, key, text, bytes });
        }
        Ok((Excerpt { commands, state }, whole))
    }
}

/// The index, the proposal and the bytes of the machine's command in `entry`.
fn own_command(entry: &LogEntry) -> Option<(u64, &Proposal, &Bytes)> {
    let proposal = proposal_of(entry)?;
    let command = proposal.command.as_ref()?;
    let is_own = matches!(
        Label::of(command),
        None | Some(Label::Machine(_) | Label::Extension(_) | Label::Caller)
    );
    is_own.then_some((entry.log_id.index, proposal, command))
}

/// The place of the first recent entry. No client can propose an upgrade, a skip or the end of a
/// restore. So the state includes those, and everything before them.
fn first_recent(entries: &[LogEntry]) -> usize {
    let (mut first, mut count, mut bytes) = (entries.len(), 0, 0);
    for (place, entry) in entries.iter().enumerate().rev() {
        let label = proposal_of(entry).and_then(|it| Label::of(it.command.as_ref()?));
        if matches!(label, Some(Label::Activate { .. } | Label::Resume { .. } | Label::Skip { .. }))
        {
            break;
        }
        if let Some((.., command)) = own_command(entry) {
            (count, bytes) = (count + 1, bytes + command.len());
            if count > COMMANDS_MAX || bytes > COMMANDS_BYTES_MAX {
                break;
            }
            first = place;
        }
    }
    first
}

//! Rebuilds the log from the records of the journal.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use yakt_base::codec::{DecodeError, Parts};
use yakt_base::machine::{Proposal, predecessor};

use super::entries::Entries;
use crate::raft::open_error::{OpenError, decode};
use crate::raft::results::{Note, StoredResults};
use crate::raft::types::{Ballot, EntryId, LogEntry, Payload, SharedProposal, proposal_of};
use crate::raft::wire::{self, Wired};

/// One change in the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Op {
    /// The state of the log at the beginning of a file. Because of this copy, earlier files are
    /// needed only for their entries.
    Head(Head),
    /// An encoded entry.
    Append(Bytes),
    /// Removes all entries from this index on.
    TruncateFrom(u64),
    /// Removes all entries up to this one.
    Purge(#[serde(with = "wire")] EntryId),
    Vote(#[serde(with = "wire")] Ballot),
    Committed(#[serde(with = "wire")] EntryId),
    /// Format 6.
    Notes(Vec<Note>),
}

/// The state of the log without its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    #[serde(with = "wire")]
    pub(super) vote: Option<Ballot>,
    #[serde(with = "wire")]
    pub(super) committed: Option<EntryId>,
    #[serde(with = "wire")]
    pub(super) purged: Option<EntryId>,
    /// The index of the next entry.
    pub(super) next: u64,
}

impl Head {
    /// The first index that is not purged.
    pub(super) fn first(&self) -> u64 {
        self.purged.map_or(0, |purged| purged.index() + 1)
    }

    /// Updates the state for `op`.
    pub(super) fn note(&mut self, op: &Op) {
        match op {
            Op::Head(head) => *self = *head,
            Op::Append(_) => self.next += 1,
            Op::TruncateFrom(index) => self.next = self.next.min(*index),
            Op::Purge(upto) => {
                self.purged = self.purged.max(Some(*upto));
                self.next = self.next.max(self.first());
            }
            Op::Vote(vote) => self.vote = Some(*vote),
            Op::Committed(committed) => self.committed = Some(*committed),
            Op::Notes(_) => {}
        }
    }
}

/// A log that is being rebuilt. Changes are applied in the order in which they were written.
#[derive(Debug)]
pub(super) struct Replay {
    pub(super) head: Head,
    /// During a replay, the oldest entries may be missing because their file was reused. A later
    /// record then purges them.
    pub(super) entries: Entries,
    pub(super) results: StoredResults,
}

impl Replay {
    /// An empty log.
    pub(super) fn new(decoded_bytes_max: usize) -> Self {
        Self {
            head: Head::default(),
            entries: Entries::new(decoded_bytes_max),
            results: StoredResults::default(),
        }
    }

    pub(super) fn apply(&mut self, op: &Op) -> Result<(), OpenError> {
        match op {
            // Each file begins with a head. In all files except the first, the head must equal the
            // state after the earlier records.
            Op::Head(head) => {
                let (found, none) = (&self.head, self.entries.len() == 0);
                if head != found && !(none && *found == Head::default()) {
                    return Err(OpenError::Corrupt(format!(
                        "a file of the log begins with {head:?}, but the earlier records end with {found:?}"
                    )));
                }
            }
            Op::Append(bytes) => {
                let (entry, bytes) = decode_entry(bytes)?;
                let (index, next) = (entry.log_id.index(), self.head.next);
                if index != next {
                    return Err(OpenError::Corrupt(format!(
                        "the log contains entry {index} where entry {next} must be"
                    )));
                }
                self.results
                    .skips
                    .extend(proposal_of(&entry).and_then(Proposal::skips).map(|it| (index, it)));
                self.entries.push(entry, bytes);
            }
            Op::TruncateFrom(index) => {
                self.entries.truncate_from(*index)?;
                self.results.truncate_from(*index);
            }
            Op::Notes(notes) => {
                for note in notes {
                    self.results.add(*note, self.head.next);
                }
            }
            Op::Purge(_) | Op::Vote(_) | Op::Committed(_) => {}
        }
        self.head.note(op);
        self.entries.forget_below(self.head.first());
        Ok(())
    }

    /// Checks that no entry is missing.
    pub(super) fn finish(self) -> Result<Self, OpenError> {
        let (first, next) = (self.head.first(), self.head.next);
        let (expected, found) = (next.checked_sub(first), self.entries.len());
        let begins = self.entries.first_index().is_none_or(|index| index == first);
        if expected == Some(found as u64) && begins {
            return Ok(self);
        }
        Err(OpenError::Corrupt(format!(
            "the log must contain all entries from {first} up to the one before {next}, but some are missing: it contains {found} entries"
        )))
    }
}

/// Decodes an entry, and returns it with its bytes in format 4.
fn decode_entry(bytes: &[u8]) -> Result<(LogEntry, Box<[u8]>), OpenError> {
    let former = Parts::of_format(predecessor::FORMAT, bytes).map(former_proposal);
    match former.transpose().map_err(|error| OpenError::of("log entry", &error))?.flatten() {
        Some(entry) => Ok((entry.clone(), wire::encode(&entry).into())),
        None if predecessor::owns(bytes) => {
            let Wired::<LogEntry>(entry) = decode(bytes, "log entry")?;
            Ok((entry.clone(), wire::encode(&entry).into()))
        }
        None => Ok((decode::<Wired<LogEntry>>(bytes, "log entry")?.0, bytes.into())),
    }
}

/// Decodes an entry of format 1, if it contains a command. The command follows its clock and its
/// key without a length. It stays in format 1, for the machine's [`predecessor`].
fn former_proposal(mut parts: Parts<'_>) -> Result<Option<LogEntry>, DecodeError> {
    const NORMAL: u32 = 1;
    let (Wired(log_id), NORMAL) = parts.take()? else { return Ok(None) };
    let (clock, key) = parts.take()?;
    let command = Some([&[predecessor::FORMAT], parts.rest()].concat().into());
    let payload = Payload::Normal(SharedProposal(Proposal { clock, key, command }.into()));
    Ok(Some(LogEntry { log_id, payload }))
}

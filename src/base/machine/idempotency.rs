//! The idempotency table: the outputs of commands that carried an idempotency key.
//!
//! The table is a part of the replicated state and of snapshots. So every node recognises a retry,
//! even after a change of leaders. Both limits, [`IDEMPOTENCY_RETENTION`] and
//! [`IDEMPOTENCY_ENTRIES_MAX`], are enforced using the commands' timestamps, so that every node
//! forgets the same outputs.
//!
//! The stored text of a key also says who owns it. No client can send a line feed.
//!
//! | stored text | owner |
//! |---|---|
//! | `KEY` | none |
//! | `NAME\n\nKEY`, `\nKEY` | a caller of a service, or the service itself: see `attribution` |
//! | `KEY\nof\nOWNER` | an [`Applicant`]; `OWNER` is a hash of its name |
//! | `KEY\nof\nOWNER deletes` | the same or `anyone`, for a deletion |

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use xxhash_rust::xxh3::xxh3_128;

use super::Timestamp;
use crate::probe::buggify;

/// The longest idempotency key, in bytes.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

/// How long a command's output is remembered for its idempotency key, in cluster time. A later
/// retry counts as a new command.
pub const IDEMPOTENCY_RETENTION: Duration = Duration::from_mins(10);

/// The largest number of remembered outputs. A full table forgets the oldest output, even within
/// the retention. Otherwise a flood of keys would fill the memory of every node.
pub const IDEMPOTENCY_ENTRIES_MAX: usize = 100_000;

/// Separates a key from the [`Applicant`] that owns it.
const OF: &str = "\nof\n";

/// The owner of a key that matches every caller.
const ANYONE: &str = "anyone";

/// Ends the key of a deletion.
const DELETES: &str = " deletes";

/// The largest number of outdated outputs that one command removes. A command adds at most one
/// output, so removing 16 shrinks the table. Without a limit, the first command after an hour
/// without a leader would have to remove all outputs.
const PRUNE_MAX: usize = 16;

/// A key that the client chose to identify one command, and a hash of the request that carried the
/// key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "(String, u64)", into = "(String, u64)")]
pub struct IdempotencyKey {
    key: String,
    fingerprint: u64,
    /// In a retry, the time since the first attempt that may have had an effect. It is not stored.
    #[doc(hidden)]
    pub retry_age: Option<Duration>,
}

/// The sender of a command, as far as its key is concerned.
#[derive(Clone, Copy, Debug)]
pub struct Applicant<'a> {
    /// `None` if the node has not checked the caller. All keys then match.
    pub name: Option<&'a str>,
    /// Whether the command deletes an object whose name can be used again. If it succeeds, only
    /// other deletions can displace its key.
    pub deletes: bool,
}

impl Applicant<'_> {
    fn owner(self) -> Option<String> {
        self.name.map(|name| format!("{:032x}", xxh3_128(name.as_bytes())))
    }

    /// `key` as the table stores it after a refusal, and after a success.
    pub(super) fn own(self, key: &IdempotencyKey) -> [IdempotencyKey; 2] {
        let owner = self.owner();
        [false, self.deletes].map(|is_deletion| match (owner.as_deref(), is_deletion) {
            (None, false) => key.clone(),
            (Some(owner), false) => key.renamed(format!("{}{OF}{owner}", key.key)),
            (owner, true) => {
                key.renamed(format!("{}{OF}{}{DELETES}", key.key, owner.unwrap_or(ANYONE)))
            }
        })
    }
}

/// A text that cannot be an [`IdempotencyKey`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidIdempotencyKey {
    /// The key is empty or too long.
    #[error("an idempotency key must have 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes")]
    Length,
    /// The key contains control characters.
    #[error("an idempotency key must not contain control characters")]
    ControlCharacter,
}

impl IdempotencyKey {
    /// Creates an idempotency key. `key` must have 1 to 255 bytes and no control characters.
    /// `fingerprint` is a hash of the request that contained the key. It detects a client that uses
    /// one key for two different requests.
    ///
    /// # Errors
    ///
    /// When the key is empty, too long or contains control characters.
    pub fn new(key: impl Into<String>, fingerprint: u64) -> Result<Self, InvalidIdempotencyKey> {
        let key = key.into();
        if key.is_empty() || key.len() > IDEMPOTENCY_KEY_BYTES_MAX {
            return Err(InvalidIdempotencyKey::Length);
        }
        if key.chars().any(char::is_control) {
            return Err(InvalidIdempotencyKey::ControlCharacter);
        }
        Ok(Self { key, fingerprint, retry_age: None })
    }

    /// The key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The hash of the request.
    pub const fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// This key as the table stores it for one owner. No client can send such a key, because it
    /// contains a line feed.
    pub(super) fn within(&self, owner: &str) -> Self {
        self.renamed(format!("{owner}\n{}", self.key))
    }

    /// The key of the same request with another text, which the caller has checked.
    #[doc(hidden)]
    #[must_use]
    pub const fn renamed(&self, key: String) -> Self {
        Self { key, fingerprint: self.fingerprint, retry_age: self.retry_age }
    }
}

/// Reads a key of the table, which may have an [owner](IdempotencyKey::within).
fn stored_key<'de, D: serde::Deserializer<'de>>(from: D) -> Result<IdempotencyKey, D::Error> {
    let (key, fingerprint) = <(String, u64)>::deserialize(from)?;
    let own = key.rsplit('\n').next().unwrap_or_default();
    IdempotencyKey::new(own, fingerprint).map_err(serde::de::Error::custom)?;
    Ok(IdempotencyKey { key, fingerprint, retry_age: None })
}

impl TryFrom<(String, u64)> for IdempotencyKey {
    type Error = InvalidIdempotencyKey;

    fn try_from((key, fingerprint): (String, u64)) -> Result<Self, InvalidIdempotencyKey> {
        Self::new(key, fingerprint)
    }
}

impl From<IdempotencyKey> for (String, u64) {
    fn from(key: IdempotencyKey) -> Self {
        (key.key, key.fingerprint)
    }
}

/// One remembered output.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Remembered {
    pub(super) stamp: Timestamp,
    #[serde(deserialize_with = "stored_key")]
    pub(super) key: IdempotencyKey,
    pub(super) output: Bytes,
}

/// The result of looking up a key.
pub(super) enum Recall {
    /// The key is unknown or too old.
    Unknown,
    /// The key was used with the same request, which had this output.
    Known(Bytes),
    /// The key was used with another request.
    Reused,
}

/// Outputs by their stamps, so that the oldest is forgotten first.
type Queue = OrdMap<Timestamp, Arc<Remembered>>;

/// The remembered outputs, with an index from key to stamp.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct IdempotencyTable {
    /// The outputs of ordinary commands, and those of deletions. Each queue has its own limit.
    queues: [Queue; 2],
    stamps: OrdMap<String, Timestamp>,
}

/// The place in [`IdempotencyTable::queues`] of the stored `key`.
fn queue_of(key: &str) -> usize {
    usize::from(key.ends_with(DELETES) && key.contains(OF))
}

impl IdempotencyTable {
    /// Looks up the stored text `key`.
    pub(super) fn recall(&self, now: Timestamp, key: &IdempotencyKey) -> Recall {
        self.recall_among(now, self.stamps.get_key_value(key.key()).into_iter(), key)
    }

    /// Looks up `key` among those that `applicant` owns, and those without an owner. An unchecked
    /// caller may have signed in at another node, so the keys of all owners match it.
    pub(super) fn recall_for(
        &self,
        now: Timestamp,
        applicant: Applicant<'_>,
        key: &IdempotencyKey,
    ) -> Recall {
        let (start, own) = (format!("{}{OF}", key.key), applicant.owner());
        let owned = self.stamps.range(start.clone()..).map_while(|(stored, stamp)| {
            Some((stored.strip_prefix(&start)?.trim_end_matches(DELETES), (stored, stamp)))
        });
        let matching = owned
            .filter(|(owner, _)| *owner == ANYONE || own.as_ref().is_none_or(|own| own == owner));
        let shared = self.stamps.get_key_value(key.key());
        self.recall_among(now, matching.map(|(_, entry)| entry).chain(shared), key)
    }

    fn recall_among<'a>(
        &self,
        now: Timestamp,
        entries: impl Iterator<Item = (&'a String, &'a Timestamp)>,
        key: &IdempotencyKey,
    ) -> Recall {
        let mut found = Recall::Unknown;
        // A command prunes only a few entries, so an entry in the table may be outdated.
        for (stored, stamp) in entries.filter(|(_, stamp)| !is_outdated(now, **stamp)) {
            match self.queues[queue_of(stored)].get(stamp) {
                Some(entry) if entry.key.fingerprint == key.fingerprint => {
                    return Recall::Known(entry.output.clone());
                }
                _ => found = Recall::Reused,
            }
        }
        found
    }

    /// Remembers an output, which replaces an outdated output of the same key. If its queue then
    /// has more than `entries_max` outputs, the table forgets the oldest one.
    pub(super) fn remember(
        &mut self,
        stamp: Timestamp,
        key: &IdempotencyKey,
        output: &Bytes,
        entries_max: usize,
    ) {
        let remembered = Remembered { stamp, key: key.clone(), output: output.clone() };
        let queue = queue_of(key.key());
        if let Some(outdated) = self.stamps.insert(key.key().to_owned(), stamp) {
            self.queues[queue].remove(&outdated);
        }
        self.queues[queue].insert(stamp, Arc::new(remembered));
        if self.queues[queue].len() > entries_max {
            self.forget_oldest(queue);
        }
    }

    /// Forgets up to [`PRUNE_MAX`] outputs of each queue that are older than the retention.
    pub(super) fn prune(&mut self, now: Timestamp) {
        let count = if buggify!("always: a command prunes one output") { 1 } else { PRUNE_MAX };
        for queue in 0..self.queues.len() {
            for _ in 0..count {
                match self.queues[queue].get_min() {
                    Some((stamp, _)) if is_outdated(now, *stamp) => self.forget_oldest(queue),
                    _ => break,
                }
            }
        }
    }

    /// The stamp before which a full table may have forgotten outputs early.
    pub(super) fn horizon(&self) -> Option<Timestamp> {
        let full = self.queues.iter().filter(|queue| queue.len() >= IDEMPOTENCY_ENTRIES_MAX);
        full.filter_map(|queue| Some(queue.get_min()?.0)).max()
    }

    fn forget_oldest(&mut self, queue: usize) {
        let (oldest, rest) = self.queues[queue].without_min();
        self.queues[queue] = rest;
        if let Some(oldest) = oldest {
            self.stamps.remove(oldest.key.key());
        }
    }

    /// The entries of each queue, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Remembered> {
        self.queues.iter().flat_map(Queue::values).map(AsRef::as_ref)
    }

    /// A table that contains `entries`.
    pub(super) fn from_entries(entries: Vec<Remembered>) -> Self {
        let mut table = Self::default();
        for entry in entries {
            table.stamps.insert(entry.key.key().to_owned(), entry.stamp);
            table.queues[queue_of(entry.key.key())].insert(entry.stamp, Arc::new(entry));
        }
        table
    }

    /// Checks the table of a state whose last stamp is `last`.
    pub(super) fn check(&self, last: Timestamp) -> Result<(), String> {
        let lengths = self.queues.iter().map(Queue::len);
        let (stamped, keyed) = (lengths.clone().sum::<usize>(), self.stamps.len());
        if stamped != keyed {
            return Err(format!("the idempotency table has {stamped} outputs and {keyed} keys"));
        }
        if let Some(stamped) = lengths.max().filter(|it| *it > IDEMPOTENCY_ENTRIES_MAX) {
            return Err(format!(
                "the idempotency table has {stamped} outputs, more than {IDEMPOTENCY_ENTRIES_MAX}"
            ));
        }
        match self.queues.iter().filter_map(|queue| Some(queue.get_max()?.0)).max() {
            Some(stamp) if stamp > last => Err(format!(
                "the idempotency table has an output of {stamp}, later than the last stamp {last}"
            )),
            _ => Ok(()),
        }
    }
}

fn is_outdated(now: Timestamp, stamp: Timestamp) -> bool {
    now.saturating_since(stamp) > IDEMPOTENCY_RETENTION
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_micros(seconds * 1_000_000)
    }

    fn key(text: &str) -> IdempotencyKey {
        IdempotencyKey::new(text, 0).unwrap()
    }

    #[test]
    fn an_idempotency_key_is_bounded() {
        assert!(IdempotencyKey::new("k".repeat(255), 0).is_ok());
        for bad in [String::new(), "k".repeat(256), "a\nb".to_owned()] {
            assert!(IdempotencyKey::new(bad, 0).is_err());
        }
    }

    #[test]
    fn the_retention_is_exact() {
        let mut table = IdempotencyTable::default();
        table.remember(at(0), &key("a"), &Bytes::new(), 10);
        assert!(matches!(table.recall(at(600), &key("a")), Recall::Known(_)));
        assert!(matches!(table.recall(at(600).next(), &key("a")), Recall::Unknown));
        table.prune(at(600));
        assert_eq!(table.queues[0].len(), 1);
        table.prune(at(600).next());
        assert_eq!(table.queues[0].len(), 0);
    }

    #[test]
    fn a_full_table_forgets_the_oldest_output() {
        let mut table = IdempotencyTable::default();
        for (second, text) in ["a", "b", "c"].into_iter().enumerate() {
            table.remember(at(second as u64), &key(text), &Bytes::new(), 2);
        }
        assert_eq!(table.queues[0].len(), 2);
        assert!(matches!(table.recall(at(3), &key("a")), Recall::Unknown));
        assert!(matches!(table.recall(at(3), &key("b")), Recall::Known(_)));
    }

    #[test]
    fn a_reused_key_replaces_its_outdated_output() {
        let mut table = IdempotencyTable::default();
        table.remember(at(0), &key("a"), &Bytes::new(), 10);
        table.remember(at(700), &key("a"), &Bytes::new(), 10);
        assert_eq!(table.queues[0].len(), 1);
        assert!(matches!(table.recall(at(1_300), &key("a")), Recall::Known(_)));
    }

    #[test]
    fn no_other_key_displaces_that_of_a_deletion() {
        let mut table = IdempotencyTable::default();
        let [_, deletion] = Applicant { name: None, deletes: true }.own(&key("a"));
        table.remember(at(0), &deletion, &Bytes::new(), 2);
        for second in 1..9 {
            table.remember(at(second), &key(&second.to_string()), &Bytes::new(), 2);
        }
        let retrier = Applicant { name: Some("alice"), deletes: true };
        assert!(matches!(table.recall_for(at(9), retrier, &key("a")), Recall::Known(_)));
    }
}

//! The idempotency table: the outputs of commands that carried an idempotency key.
//!
//! The table is a part of the replicated state and of snapshots. So every node recognises a retry,
//! even after a change of leaders. Both limits, [`IDEMPOTENCY_RETENTION`] and
//! [`IDEMPOTENCY_ENTRIES_MAX`], are enforced using the commands' timestamps, so that every node
//! forgets the same outputs.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};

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
        Ok(Self { key, fingerprint })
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
        Self { key: format!("{owner}\n{}", self.key), fingerprint: self.fingerprint }
    }
}

/// Reads a key of the table, which may have an [owner](IdempotencyKey::within).
fn stored_key<'de, D: serde::Deserializer<'de>>(from: D) -> Result<IdempotencyKey, D::Error> {
    let (key, fingerprint) = <(String, u64)>::deserialize(from)?;
    let own = key.rsplit('\n').next().unwrap_or_default();
    IdempotencyKey::new(own, fingerprint).map_err(serde::de::Error::custom)?;
    Ok(IdempotencyKey { key, fingerprint })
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

/// The remembered outputs, with an index from key to stamp. Outputs are ordered by stamp, so that
/// the oldest is forgotten first.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct IdempotencyTable {
    by_stamp: OrdMap<Timestamp, Arc<Remembered>>,
    stamps: OrdMap<String, Timestamp>,
}

impl IdempotencyTable {
    pub(super) fn recall(&self, now: Timestamp, key: &IdempotencyKey) -> Recall {
        let stamp = self.stamps.get(key.key());
        // A command prunes only a few entries, so an entry in the table may be outdated.
        match stamp.and_then(|stamp| self.by_stamp.get(stamp)) {
            Some(entry) if is_outdated(now, entry.stamp) => Recall::Unknown,
            Some(entry) if entry.key == *key => Recall::Known(entry.output.clone()),
            Some(_) => Recall::Reused,
            None => Recall::Unknown,
        }
    }

    /// Remembers an output, which replaces an outdated output of the same key. If the table then
    /// has more than `entries_max` outputs, it forgets the oldest one.
    pub(super) fn remember(
        &mut self,
        stamp: Timestamp,
        key: &IdempotencyKey,
        output: &Bytes,
        entries_max: usize,
    ) {
        let remembered = Remembered { stamp, key: key.clone(), output: output.clone() };
        if let Some(outdated) = self.stamps.insert(key.key().to_owned(), stamp) {
            self.by_stamp.remove(&outdated);
        }
        self.by_stamp.insert(stamp, Arc::new(remembered));
        if self.by_stamp.len() > entries_max {
            self.forget_oldest();
        }
    }

    /// Forgets up to [`PRUNE_MAX`] outputs that are older than the retention.
    pub(super) fn prune(&mut self, now: Timestamp) {
        let count = if buggify!("always: a command prunes one output") { 1 } else { PRUNE_MAX };
        for _ in 0..count {
            match self.by_stamp.get_min() {
                Some((stamp, _)) if is_outdated(now, *stamp) => self.forget_oldest(),
                _ => break,
            }
        }
    }

    /// The stamp before which a full table may have forgotten outputs early.
    #[cfg(feature = "http")]
    pub(super) fn horizon(&self) -> Option<Timestamp> {
        let oldest = self.by_stamp.get_min().map(|(stamp, _)| *stamp);
        oldest.filter(|_| self.by_stamp.len() >= IDEMPOTENCY_ENTRIES_MAX)
    }

    fn forget_oldest(&mut self) {
        let (oldest, by_stamp) = self.by_stamp.without_min();
        self.by_stamp = by_stamp;
        if let Some(oldest) = oldest {
            self.stamps.remove(oldest.key.key());
        }
    }

    /// The entries, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Remembered> {
        self.by_stamp.values().map(AsRef::as_ref)
    }

    /// A table that contains `entries`.
    pub(super) fn from_entries(entries: Vec<Remembered>) -> Self {
        let mut table = Self::default();
        for entry in entries {
            table.stamps.insert(entry.key.key().to_owned(), entry.stamp);
            table.by_stamp.insert(entry.stamp, Arc::new(entry));
        }
        table
    }

    /// Checks the table of a state whose last stamp is `last`.
    pub(super) fn check(&self, last: Timestamp) -> Result<(), String> {
        let (stamped, keyed) = (self.by_stamp.len(), self.stamps.len());
        if stamped != keyed {
            return Err(format!("the idempotency table has {stamped} outputs and {keyed} keys"));
        }
        if stamped > IDEMPOTENCY_ENTRIES_MAX {
            return Err(format!(
                "the idempotency table has {stamped} outputs, more than {IDEMPOTENCY_ENTRIES_MAX}"
            ));
        }
        match self.by_stamp.get_max() {
            Some((stamp, _)) if *stamp > last => Err(format!(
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
        assert_eq!(table.by_stamp.len(), 1);
        table.prune(at(600).next());
        assert_eq!(table.by_stamp.len(), 0);
    }

    #[test]
    fn a_full_table_forgets_the_oldest_output() {
        let mut table = IdempotencyTable::default();
        for (second, text) in ["a", "b", "c"].into_iter().enumerate() {
            table.remember(at(second as u64), &key(text), &Bytes::new(), 2);
        }
        assert_eq!(table.by_stamp.len(), 2);
        assert!(matches!(table.recall(at(3), &key("a")), Recall::Unknown));
        assert!(matches!(table.recall(at(3), &key("b")), Recall::Known(_)));
    }

    #[test]
    fn a_reused_key_replaces_its_outdated_output() {
        let mut table = IdempotencyTable::default();
        table.remember(at(0), &key("a"), &Bytes::new(), 10);
        table.remember(at(700), &key("a"), &Bytes::new(), 10);
        assert_eq!(table.by_stamp.len(), 1);
        assert!(matches!(table.recall(at(1_300), &key("a")), Recall::Known(_)));
    }
}

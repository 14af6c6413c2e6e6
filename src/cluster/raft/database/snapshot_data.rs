//! The bytes of a snapshot, from a peer or from the database.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3Default;

use super::errors::catch_panic;
use super::rows::Saved;
use crate::env::Env;

/// The bytes of a snapshot. A snapshot from a peer is in memory. This node's own snapshot is in the
/// database, and is read row by row.
pub struct SnapshotData<E: Env> {
    len: u64,
    /// Bytes that were read, but not yet taken.
    buffered: Bytes,
    /// The unread rows. `None` after the last row was read. Dropping the value frees the rows'
    /// space on the disk if a newer snapshot has replaced them.
    ///
    /// Boxed, because every internal openraft command is large enough to hold this struct. Without
    /// the box, openraft copied 9 KB for each command.
    rest: Option<Box<Rest<E>>>,
}

pub(super) enum Place {
    Memory(Bytes),
    Disk(Arc<Saved>),
}

struct Rest<E: Env> {
    env: E,
    saved: Arc<Saved>,
    /// The next row to read.
    next: u32,
    /// The checksum of the rows before `next`.
    found: Xxh3Default,
    /// Set to false when the rows are found damaged.
    is_sound: Arc<AtomicBool>,
}

impl<E: Env> Rest<E> {
    /// Reads the next row. The last one is returned only if the checksum of all rows is correct,
    /// because the rows may have been corrupted since the last check.
    async fn read(&mut self) -> io::Result<Bytes> {
        let (saved, row) = (Arc::clone(&self.saved), self.next);
        let read = self.env.urgent(move || catch_panic(|| saved.read(row)).flatten());
        let bytes = read.await?.map_err(io::Error::other)?;
        self.found.update(&bytes);
        self.next += 1;
        if self.is_empty() {
            self.saved.compare(self.found.digest()).map_err(io::Error::other)?;
        }
        Ok(bytes)
    }

    fn is_empty(&self) -> bool {
        self.next == self.saved.rows().end
    }
}

impl<E: Env> From<Vec<u8>> for SnapshotData<E> {
    fn from(bytes: Vec<u8>) -> Self {
        Self { len: bytes.len() as u64, buffered: bytes.into(), rest: None }
    }
}

impl<E: Env> SnapshotData<E> {
    pub(super) fn saved(env: E, saved: Saved, is_sound: Arc<AtomicBool>) -> Self {
        let (len, next, found) = (saved.len(), saved.rows().start, Xxh3Default::new());
        let any = !saved.rows().is_empty();
        let rest = Box::new(Rest { env, saved: Arc::new(saved), next, found, is_sound });
        Self { len, buffered: Bytes::new(), rest: any.then_some(rest) }
    }

    /// The length of the whole snapshot, including bytes that were taken.
    #[allow(clippy::len_without_is_empty, reason = "no snapshot is empty")]
    pub const fn len(&self) -> u64 {
        self.len
    }

    /// Takes the next bytes, at most `bytes_max`. Returns an empty buffer at the end. The last row
    /// is returned only if the checksum of all rows is correct.
    pub async fn take(&mut self, bytes_max: usize) -> io::Result<Bytes> {
        if self.buffered.is_empty()
            && let Some(rest) = &mut self.rest
        {
            self.buffered =
                rest.read().await.inspect_err(|_| rest.is_sound.store(false, Ordering::Relaxed))?;
            if rest.is_empty() {
                self.rest = None;
            }
        }
        Ok(self.buffered.split_to(bytes_max.min(self.buffered.len())))
    }

    /// The place of the bytes, none of which may have been taken.
    pub(super) fn into_place(self) -> Place {
        self.rest.map_or(Place::Memory(self.buffered), |rest| Place::Disk(rest.saved))
    }

    /// Takes all remaining bytes.
    pub async fn whole(mut self) -> io::Result<Bytes> {
        if self.rest.is_none() {
            return Ok(self.buffered);
        }
        let mut whole = Vec::with_capacity(usize::try_from(self.len).unwrap_or_default());
        loop {
            let bytes = self.take(usize::MAX).await?;
            if bytes.is_empty() {
                return Ok(whole.into());
            }
            whole.extend_from_slice(&bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::rows::find_snapshot;
    use super::super::tests::database_with;
    use super::*;
    use crate::env::TokioEnv;

    /// A snapshot of `bytes` bytes, in rows of ten.
    fn saved(bytes: usize) -> Saved {
        find_snapshot(&database_with(bytes, 10)).unwrap().unwrap().1
    }

    #[tokio::test]
    async fn all_bytes_are_taken_row_by_row() {
        let mut data = SnapshotData::saved(TokioEnv, saved(25), Arc::default());
        let mut lengths = Vec::new();
        for bytes_max in [4, 100, 100, 100, 100] {
            lengths.push(data.take(bytes_max).await.unwrap().len());
        }
        assert_eq!((data.len(), lengths), (25, vec![4, 6, 10, 5, 0]));
        assert!(data.rest.is_none(), "the rows are kept on the disk");
        for bytes in [0, 1, 10, 11, 25] {
            let saved = saved(bytes);
            saved.check().unwrap();
            let data = SnapshotData::saved(TokioEnv, saved, Arc::default());
            assert_eq!(data.whole().await.unwrap(), vec![7; bytes]);
        }
    }

    #[tokio::test]
    async fn a_snapshot_that_rotted_since_its_check_is_not_returned_whole() {
        let is_sound = Arc::new(AtomicBool::new(true));
        let rotten = || {
            let mut saved = saved(25);
            saved.checksum ^= 1;
            SnapshotData::saved(TokioEnv, saved, Arc::clone(&is_sound))
        };
        let mut data = rotten();
        assert_eq!(data.take(100).await.unwrap().len(), 10);
        assert_eq!(data.take(100).await.unwrap().len(), 10);
        assert!(data.take(100).await.is_err());
        assert!(!is_sound.load(Ordering::Relaxed), "the next reader does not check the snapshot");
        assert!(rotten().whole().await.is_err());
    }
}

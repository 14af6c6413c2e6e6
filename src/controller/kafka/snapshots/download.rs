//! Serves the pieces of a snapshot. The next ones are encoded while a reader receives the last.
//!
//! The first pieces stay encoded for as long as their snapshot is offered. So a further broker gets
//! a snapshot of up to a million partitions without any encoding.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore};
use yakt_base::probe::buggify;
use yakt_cluster::env::{Env, rt};

use super::outline::Outline;

/// The number of first pieces that are never dropped. Each takes a mebibyte.
const LASTING_PIECES: usize = 128;

/// The same on a simulated node, in some runs.
const FEW_LASTING_PIECES: usize = 2;

/// The number of further pieces in memory. Brokers that start together share them.
const KEPT_PIECES: usize = 8;

/// The number of pieces that are encoded before a reader asks for them.
const AHEAD_PIECES: usize = 2;

/// Largest number of threads that encode pieces of one snapshot.
const THREADS: usize = 2;

pub(super) struct Download {
    outline: Outline,
    lasting: Vec<Arc<OnceCell<Bytes>>>,
    /// The latest of the other pieces, with their numbers.
    kept: Mutex<VecDeque<(usize, Arc<OnceCell<Bytes>>)>>,
    threads: Semaphore,
}

impl Download {
    pub(super) fn new(outline: Outline) -> Self {
        let is_few = buggify!("always: few pieces of a snapshot for Kafka stay encoded");
        Self::keeping(outline, if is_few { FEW_LASTING_PIECES } else { LASTING_PIECES })
    }

    fn keeping(outline: Outline, lasting: usize) -> Self {
        let lasting = outline.pieces_from(0).take(lasting).map(|_| Arc::default()).collect();
        Self { outline, lasting, kept: Mutex::default(), threads: Semaphore::new(THREADS) }
    }

    pub(super) fn size(&self) -> usize {
        self.outline.size()
    }

    /// Up to `length` bytes from `start` on. They end with a piece if they can.
    pub(super) async fn read<E: Env>(
        self: &Arc<Self>,
        env: &E,
        start: usize,
        length: usize,
    ) -> io::Result<Bytes> {
        let (mut parts, end) = (Vec::new(), start.saturating_add(length));
        let mut pieces = self.outline.pieces_from(start).peekable();
        while let Some((number, at)) = pieces.next_if(|it| parts.is_empty() || it.1.end <= end) {
            let piece = Arc::clone(self).piece(env.clone(), number).await?;
            parts.push(piece.slice(start.saturating_sub(at.start)..end.min(at.end) - at.start));
        }
        // With many readers, an early piece would be dropped before its use.
        let next = pieces.map(|(number, _)| number).take(AHEAD_PIECES);
        let next = next.filter(|it| self.lasting.get(*it).is_none_or(|cell| !cell.initialized()));
        for number in next.filter(|_| self.threads.available_permits() > 0) {
            let encoding = Arc::clone(self).piece(env.clone(), number);
            // After an error, the reader of this piece tries again.
            rt::detach::<E>(async { drop(encoding.await) });
        }
        Ok(if let [only] = &parts[..] { only.clone() } else { parts.concat().into() })
    }

    async fn piece<E: Env>(self: Arc<Self>, env: E, number: usize) -> io::Result<Bytes> {
        let (cell, spare) = self.cell(number);
        let encoding = || async {
            let (_permit, own) = (self.threads.acquire().await, Arc::clone(&self));
            env.blocking(move || own.outline.encode(number, spare.unwrap_or_default())).await
        };
        cell.get_or_try_init(encoding).await.cloned()
    }

    /// The place of a piece, and the memory of the piece that it displaces.
    fn cell(&self, number: usize) -> (Arc<OnceCell<Bytes>>, Option<Vec<u8>>) {
        if let Some(cell) = self.lasting.get(number) {
            return (Arc::clone(cell), None);
        }
        let mut kept = self.kept.lock();
        if let Some((_, cell)) = kept.iter().find(|(other, _)| *other == number) {
            return (Arc::clone(cell), None);
        }
        let cell = Arc::default();
        kept.push_front((number, Arc::clone(&cell)));
        let oldest = kept.remove(KEPT_PIECES).and_then(|it| Arc::into_inner(it.1)?.into_inner());
        (cell, oldest.filter(Bytes::is_unique).map(Vec::from))
    }
}

#[cfg(test)]
mod tests {
    use yakt_cluster::env::TokioEnv;

    use super::*;
    use crate::kafka::protocol::batch::Batch;
    use crate::kafka::{fixture, render};

    #[tokio::test]
    async fn a_later_download_gets_the_first_pieces_without_their_encoding() {
        let mut state = fixture::empty();
        fixture::write(&mut state, 1, 120_000);
        let download = Arc::new(Download::keeping(Outline::new(&state, 3, &[], |_| true), 3));
        // The chunks stay in memory, so equal addresses mean the same encoding.
        let mut copies = [Vec::new(), Vec::new()];
        for chunks in &mut copies {
            for (_, at) in download.outline.pieces_from(0) {
                chunks.push(download.read(&TokioEnv, at.start, at.len()).await.unwrap());
            }
        }
        let [first, second] = copies;
        assert!(first == second && first.len() > 4 + KEPT_PIECES);
        let is_shared = |number: usize| first[number].as_ptr() == second[number].as_ptr();
        assert_eq!([1, 2, 3].map(is_shared), [true, true, false]);
        assert_eq!(download.kept.lock().len(), KEPT_PIECES);
    }

    #[tokio::test]
    async fn chunks_of_any_size_contain_every_topic_and_partition_once() {
        let mut state = fixture::empty();
        let first = state.next_offset();
        for (topic, partitions) in [(1, 3), (2, 0), (3, 70_000), (4, 1)] {
            fixture::write(&mut state, topic, partitions);
        }
        let download = Arc::new(Download::keeping(Outline::new(&state, 3, &[], |_| true), 1));
        assert!(download.outline.pieces_from(0).count() > KEPT_PIECES);
        let mut copies = [(Vec::new(), 70_001), (Vec::new(), 4 << 20)];
        for (all, length) in &mut copies {
            while all.len() < download.size() {
                let chunk = download.read(&TokioEnv, all.len(), *length).await.unwrap();
                assert!((1..=*length).contains(&chunk.len()));
                all.extend_from_slice(&chunk);
            }
        }
        assert!(copies[0].0 == copies[1].0);
        let mut records = Vec::new();
        for batch in Batch::read_all(&copies[0].0).unwrap() {
            assert_eq!(usize::try_from(batch.offset), Ok(records.len()));
            records.extend(batch.records);
        }
        let logged = state.kafka_records_from(first).unwrap().map(|it| it.1.clone());
        let entries = state.kafka_snapshot_head().chain(logged).chain(state.kafka_snapshot_tail());
        records.retain(|record| record.control_type().is_none());
        assert!(entries.map(|entry| render::record(&state, entry)).eq(records));
    }
}

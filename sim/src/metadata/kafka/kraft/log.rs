//! A replica's snapshot, and the batches after it.
//!
//! Kafka's `KRaftControlRecordStateMachine` does not go back after a truncation. So a process
//! misses the voters in batches and snapshots that end within its former log.

use std::sync::Arc;

use bytes::Bytes;
use yakt::kraft::kafka::protocol::batch::{Batch, BatchWriter};
use yakt::kraft::kafka::protocol::records::{LogRecord, Voter};

use super::content::Content;

/// A batch's length counts its bytes from this position on.
const LENGTH_END: usize = 12;

/// The last epoch of a log, and its end. The greater position wins an election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) epoch: i32,
    pub(crate) end: i64,
}

/// A batch or a snapshot, and the metadata after it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stored {
    /// `None` for a snapshot.
    pub(crate) batch: Option<Arc<Batch>>,
    pub(crate) position: Position,
    pub(crate) content: Content,
    /// The last voters that the replica has noticed up to here.
    pub(super) noticed: Option<Arc<[Voter]>>,
    pub(super) bytes: Bytes,
}

#[derive(Debug, Default)]
pub(crate) struct Log {
    pub(crate) snapshot: Stored,
    batches: Vec<Stored>,
    /// The highest end that the log has had in this process.
    scanned: i64,
    /// The voters in the snapshot's file. A replica's own snapshot has those that it has noticed.
    saved: Option<Arc<[Voter]>>,
}

impl Log {
    /// Replaces everything by a leader's snapshot.
    pub(super) fn install(&mut self, position: Position, bytes: Bytes) -> Result<(), String> {
        let content = Content::of_snapshot(&bytes)?;
        let noticed =
            if position.end > self.scanned { &content.voters } else { &self.last().noticed }
                .clone();
        self.saved.clone_from(&content.voters);
        self.snapshot = Stored { batch: None, position, content, noticed, bytes };
        (self.batches, self.scanned) = (Vec::new(), self.scanned.max(position.end));
        Ok(())
    }

    fn push(&mut self, stored: Stored) {
        let names_voters = stored
            .batch
            .iter()
            .flat_map(|it| &it.records)
            .any(|it| matches!(it, LogRecord::Voters(_)));
        let is_noticed = names_voters && stored.position.end > self.scanned;
        let noticed =
            if is_noticed { &stored.content.voters } else { &self.last().noticed }.clone();
        self.scanned = self.scanned.max(stored.position.end);
        self.batches.push(Stored { noticed, ..stored });
    }

    /// Scans the log, as a new process does.
    pub(super) fn reopen(&mut self) {
        (self.scanned, self.snapshot.noticed) = (self.snapshot.position.end, self.saved.clone());
        for stored in std::mem::take(&mut self.batches) {
            self.push(stored);
        }
    }

    pub(crate) fn last(&self) -> &Stored {
        self.batches.last().unwrap_or(&self.snapshot)
    }

    pub(crate) fn position(&self) -> Position {
        self.last().position
    }

    fn count_until(&self, offset: i64) -> usize {
        self.batches.partition_point(|it| it.position.end <= offset)
    }

    /// The batch that contains `offset`, and all later ones.
    pub(crate) fn batches_from(&self, offset: i64) -> &[Stored] {
        &self.batches[self.count_until(offset)..]
    }

    /// The metadata after the batches that end by `offset`.
    pub(super) fn content_at(&self, offset: i64) -> &Content {
        &self.batches[..self.count_until(offset)].last().unwrap_or(&self.snapshot).content
    }

    /// The last epoch up to `epoch`, and its end.
    pub(super) fn end_of(&self, epoch: i32) -> Position {
        self.batches
            .iter()
            .rfind(|it| it.position.epoch <= epoch)
            .unwrap_or(&self.snapshot)
            .position
    }

    /// Appends the whole batches in `bytes`.
    pub(super) fn append(&mut self, mut bytes: Bytes) -> Result<(), String> {
        while let Some(&[.., a, b, c, d]) = bytes.get(..LENGTH_END)
            && let length = LENGTH_END + u32::from_be_bytes([a, b, c, d]) as usize
            && length <= bytes.len()
        {
            let bytes = bytes.split_to(length);
            let batch = Batch::read_all(&bytes).map_err(|it| it.to_string())?.remove(0);
            let (mut position, mut content) = (self.position(), self.last().content.clone());
            if batch.offset != position.end || batch.epoch < position.epoch {
                return Err(format!("a batch does not continue its log: {position:?}, {batch:?}"));
            }
            for record in &batch.records {
                content.replay(record.clone())?;
                position = Position { epoch: batch.epoch, end: position.end + 1 };
            }
            self.push(Stored {
                batch: Some(batch.into()),
                position,
                content,
                noticed: None,
                bytes,
            });
        }
        Ok(())
    }

    pub(crate) fn write(&mut self, epoch: i32, records: &[LogRecord]) {
        let mut writer = BatchWriter::new(self.position().end, epoch);
        for record in records {
            writer.push(record, 0);
        }
        self.append(writer.finish().into()).expect("a leader's records fit its own log");
    }

    pub(crate) fn truncate(&mut self, end: i64) {
        self.batches.truncate(self.count_until(end));
    }

    /// Replaces the batches and transactions that end by `offset` with a snapshot.
    pub(crate) fn compact(&mut self, offset: i64) {
        let last = self.batches[..self.count_until(offset)]
            .iter()
            .rposition(|it| !it.content.is_in_transaction());
        if let Some(last) = last.and_then(|last| self.batches.drain(..=last).next_back()) {
            let bytes = last.content.snapshot(last.position.epoch).into();
            self.saved.clone_from(&last.noticed);
            self.snapshot = Stored { batch: None, bytes, ..last };
        }
    }
}

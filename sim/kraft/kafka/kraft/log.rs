//! A replica's snapshot, and the batches after it.
//!
//! Kafka's `KRaftControlRecordStateMachine` does not go back after a truncation. So a process
//! misses the voters in batches and snapshots that end within its former log.

use std::sync::Arc;

use bytes::Bytes;
use yakt_controller::kafka::protocol::batch::{Batch, BatchWriter};
use yakt_controller::kafka::protocol::records as wire;
use yakt_controller::kafka::protocol::records::{LogRecord, Voter};

use super::super::image::Image;

/// A batch's length counts its bytes from this position on.
const LENGTH_END: usize = 12;

/// The last epoch of a log, and its end. The greater position wins an election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) epoch: i32,
    pub(crate) end: i64,
}

/// A batch or a snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stored {
    /// `None` for a snapshot.
    pub(crate) batch: Option<Arc<Batch>>,
    pub(crate) position: Position,
    /// The last voters up to here.
    pub(crate) voters: Option<Arc<[Voter]>>,
    pub(super) is_in_transaction: bool,
    /// The last voters that the replica has noticed up to here.
    pub(super) noticed: Option<Arc<[Voter]>>,
    pub(crate) bytes: Bytes,
}

#[derive(Debug, Default)]
pub(crate) struct Log {
    pub(crate) snapshot: Stored,
    batches: Vec<Stored>,
    /// The metadata of the snapshot, and after the last batch.
    pub(crate) base: Image,
    pub(crate) latest: Image,
    /// The highest end that the log has had in this process.
    scanned: i64,
    /// The voters in the snapshot's file. A replica's own snapshot has those that it has noticed.
    saved: Option<Arc<[Voter]>>,
}

/// The control records that name `voters`.
pub(super) fn quorum_records(voters: &[Voter]) -> [LogRecord; 2] {
    [
        LogRecord::KRaftVersion(wire::KRaftVersionRecord { version: 0, level: 1 }),
        LogRecord::Voters(wire::VotersRecord { version: 0, voters: voters.to_vec() }),
    ]
}

fn voters_in(records: &[LogRecord]) -> Option<Arc<[Voter]>> {
    records.iter().rev().find_map(|record| match record {
        LogRecord::Voters(it) => Some(it.voters.as_slice().into()),
        _ => None,
    })
}

fn replay_again(image: &mut Image, batches: &[Stored]) {
    let mut records = batches.iter().flat_map(|it| &it.batch).flat_map(|it| it.records.clone());
    records.try_for_each(|it| image.replay(it)).expect("the records have fitted before");
}

impl Log {
    /// Replaces everything by a leader's snapshot.
    pub(super) fn install(&mut self, position: Position, bytes: Bytes) -> Result<(), String> {
        let batches = Batch::read_all(&bytes).map_err(|it| it.to_string())?;
        let records: Vec<_> = batches.into_iter().flat_map(|it| it.records).collect();
        let voters = voters_in(&records);
        let is_framed =
            matches!(records[..], [LogRecord::SnapshotHeader(_), .., LogRecord::SnapshotFooter(_)]);
        if !is_framed || voters.is_some() != matches!(records[1], LogRecord::KRaftVersion(_)) {
            return Err(format!("the snapshot at {position:?} lacks its header or its footer"));
        }
        self.base = Image::default();
        records.into_iter().try_for_each(|it| self.base.replay(it))?;
        let noticed =
            if position.end > self.scanned { &voters } else { &self.last().noticed }.clone();
        (self.saved, self.latest) = (voters.clone(), self.base.clone());
        self.snapshot = Stored { position, voters, noticed, bytes, ..Stored::default() };
        (self.batches, self.scanned) = (Vec::new(), self.scanned.max(position.end));
        Ok(())
    }

    fn push(&mut self, stored: Stored) {
        let names_voters = stored.batch.as_ref().is_some_and(|it| voters_in(&it.records).is_some());
        let is_noticed = names_voters && stored.position.end > self.scanned;
        let noticed = if is_noticed { &stored.voters } else { &self.last().noticed }.clone();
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
            let mut position = self.position();
            if batch.offset != position.end || batch.epoch < position.epoch {
                return Err(format!("a batch does not continue its log: {position:?}, {batch:?}"));
            }
            for record in &batch.records {
                self.latest.replay(record.clone())?;
                position = Position { epoch: batch.epoch, end: position.end + 1 };
            }
            self.push(Stored {
                voters: voters_in(&batch.records).or_else(|| self.last().voters.clone()),
                is_in_transaction: self.latest.transaction.is_some(),
                batch: Some(batch.into()),
                position,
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
        self.latest = self.base.clone();
        replay_again(&mut self.latest, &self.batches);
    }

    /// Replaces the batches and transactions that end by `offset` with a snapshot.
    pub(crate) fn compact(&mut self, offset: i64) {
        let whole = &self.batches[..self.count_until(offset)];
        let Some(at) = whole.iter().rposition(|it| !it.is_in_transaction) else { return };
        let (last, mut writer) = (whole[at].clone(), BatchWriter::new(0, whole[at].position.epoch));
        replay_again(&mut self.base, self.batches.drain(..=at).as_slice());
        writer.push(&LogRecord::SnapshotHeader(wire::SnapshotHeaderRecord::default()), 0);
        let voters = last.voters.iter().flat_map(|it| quorum_records(it));
        voters.chain(self.base.records()).for_each(|it| writer.push(&it, 0));
        writer.push(&LogRecord::SnapshotFooter(wire::SnapshotFooterRecord::default()), 0);
        self.saved.clone_from(&last.noticed);
        self.snapshot = Stored { batch: None, bytes: writer.finish().into(), ..last };
    }
}

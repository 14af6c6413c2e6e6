//! Reads Kafka's batches, and holds their records back until they may be applied.

use bytes::Bytes;
use yakt_base::access::Secret;
use yakt_metadata::{Fact, Inherited, Original, Position};

use super::parse::Parser;
use crate::kafka::number::long;
use crate::kafka::protocol::batch::{EncodedRecord, RawBatch};
use crate::kafka::protocol::records::{LogRecord, TransactionRecord};
use crate::kafka::protocol::wire::{Form, Reader};

/// Decodes a record. The error names its type, and none of its content.
fn decoded(record: &EncodedRecord) -> Result<LogRecord, String> {
    record.decode().map_err(|error| {
        let from = &mut Reader::new(&record.value, Form { version: 0, is_flexible: true });
        let kind = match (record.control, [(); 3].map(|()| from.varint())) {
            (Some(kind), _) => format!("control type {kind}"),
            (None, [_, Ok(kind), Ok(version)]) => format!("type {kind}, version {version}"),
            (None, _) => "no type".to_owned(),
        };
        format!("{error} ({kind}); this Kafka may be too new for this YAKt")
    })
}

pub(super) fn inherited(fact: Fact, epoch: i32, record: EncodedRecord) -> Inherited {
    let EncodedRecord { control, value, ends_batch } = record;
    Inherited {
        fact,
        original: Some(Original { epoch, control, value: Secret::new(value), ends_batch }),
    }
}

/// The records after a position that are uncommitted, or in an open transaction (KIP-868).
pub(super) struct Pending {
    parser: Parser,
    start: Position,
    records: Vec<Inherited>,
    /// The ends of the batches that leave no transaction open.
    cuts: Vec<Position>,
    /// The offset at which the open transaction begins.
    open: Option<u64>,
}

impl Pending {
    pub(super) const fn new(parser: Parser, start: Position) -> Self {
        Self { parser, start, records: Vec::new(), cuts: Vec::new(), open: None }
    }

    pub(super) const fn start(&self) -> Position {
        self.start
    }

    pub(super) fn end(&self) -> Position {
        let last = self.records.last().and_then(|it| it.original.as_ref());
        Position {
            epoch: last.map_or(self.start.epoch, |it| it.epoch),
            end: self.start.end + self.records.len() as u64,
        }
    }

    pub(super) fn changes_voters(&self) -> bool {
        self.records.iter().any(|it| matches!(it.fact, Fact::Voters(_)))
    }

    /// Adds the whole batches in `bytes`.
    pub(super) fn extend(&mut self, mut bytes: Bytes) -> Result<(), String> {
        while let Some(batch) = RawBatch::split(&mut bytes).map_err(|error| error.to_string())? {
            self.push(batch)?;
        }
        Ok(())
    }

    /// Adds the next batch. After an error, only [`take`](Self::take) may be called.
    pub(super) fn push(&mut self, batch: RawBatch) -> Result<(), String> {
        let Position { epoch, end } = self.end();
        if batch.offset != long(end) || batch.epoch < epoch {
            return Err(format!(
                "offset {} of epoch {} cannot follow a log that ends at {end} in epoch {epoch}",
                batch.offset, batch.epoch
            ));
        }
        for (record, offset) in batch.records.into_iter().zip(end..) {
            let fact =
                self.read(&record, offset).map_err(|why| format!("at offset {offset}, {why}"))?;
            self.records.push(inherited(fact, batch.epoch, record));
        }
        if self.open.is_none() {
            self.cuts.push(self.end());
        }
        Ok(())
    }

    fn read(&mut self, record: &EncodedRecord, offset: u64) -> Result<Fact, String> {
        let record = decoded(record)?;
        let is_in_order = match record {
            LogRecord::BeginTransaction(_) => self.open.replace(offset).is_none(),
            LogRecord::EndTransaction(_) => self.open.take().is_some(),
            LogRecord::AbortTransaction(_) => self.abort(),
            _ => true,
        };
        if is_in_order {
            self.parser.fact(record)
        } else {
            Err("a transaction begins or ends twice".to_owned())
        }
    }

    /// Takes the effect from the records of the open transaction. Returns whether there was one.
    fn abort(&mut self) -> bool {
        let Some(first) = self.open.take() else { return false };
        for (record, offset) in self.records.iter_mut().zip(self.start.end..) {
            if offset >= first && !matches!(record.fact, Fact::Voters(_)) {
                record.fact = Fact::Nothing;
            }
        }
        true
    }

    /// Takes the whole batches and transactions below `high_watermark`.
    pub(super) fn take(&mut self, high_watermark: u64) -> Vec<Inherited> {
        let count = self.cuts.partition_point(|cut| cut.end <= high_watermark);
        let Some(cut) = self.cuts.drain(..count).next_back() else { return Vec::new() };
        let rest = self.records.split_off((self.start.end..cut.end).count());
        self.start = cut;
        std::mem::replace(&mut self.records, rest)
    }

    /// All records. An open transaction has no effect.
    pub(super) fn into_records(mut self) -> Vec<Inherited> {
        self.abort();
        self.records
    }

    /// All records, and then `batches` in `epoch`. Like every new leader, it first aborts an open
    /// transaction.
    pub(super) fn sealed(
        mut self,
        epoch: i32,
        batches: impl IntoIterator<Item = Vec<EncodedRecord>>,
    ) -> Vec<Inherited> {
        let abort = LogRecord::AbortTransaction(TransactionRecord::default());
        let abort = self.abort().then(|| vec![EncodedRecord::of(&abort)]);
        for mut batch in abort.into_iter().chain(batches) {
            if let Some(last) = batch.last_mut() {
                last.ends_batch = true;
            }
            self.records.extend(batch.into_iter().map(|it| inherited(Fact::Nothing, epoch, it)));
        }
        self.records
    }
}

/// Reads a snapshot (KIP-630), whose bytes may come in any chunks.
pub(super) struct SnapshotReader {
    parser: Parser,
    rest: Bytes,
    /// The offset of the next batch. A snapshot counts from 0.
    offset: i64,
    has_footer: bool,
}

impl SnapshotReader {
    pub(super) const fn new(parser: Parser) -> Self {
        Self { parser, rest: Bytes::new(), offset: 0, has_footer: false }
    }

    /// Passes the records of the batches that `chunk` completes to `take`.
    pub(super) fn feed(
        &mut self,
        chunk: Bytes,
        mut take: impl FnMut(Inherited) -> Result<(), String>,
    ) -> Result<(), String> {
        self.rest =
            if self.rest.is_empty() { chunk } else { [&self.rest[..], &chunk].concat().into() };
        while let Some(batch) =
            RawBatch::split(&mut self.rest).map_err(|error| error.to_string())?
        {
            if batch.offset != std::mem::replace(&mut self.offset, batch.end()) {
                return Err(format!("the snapshot lacks the records before {}", batch.offset));
            }
            for (record, offset) in batch.records.iter().zip(batch.offset..) {
                let record = decoded(record)?;
                if self.has_footer
                    || (offset == 0) != matches!(record, LogRecord::SnapshotHeader(_))
                {
                    return Err("the header or the footer of the snapshot is misplaced".to_owned());
                }
                self.has_footer = matches!(record, LogRecord::SnapshotFooter(_));
                take(Inherited { fact: self.parser.fact(record)?, original: None })?;
            }
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Result<(), String> {
        let is_whole = self.has_footer && self.rest.is_empty();
        is_whole
            .then_some(())
            .ok_or_else(|| "the snapshot is truncated: it does not end with a footer".to_owned())
    }
}

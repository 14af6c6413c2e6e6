//! Builds a state from Kafka's snapshot and batches, without a node.

use bytes::Bytes;

use super::parse::Parser;
use super::pending::{Pending, SnapshotReader};
use crate::kraft::kafka::KafkaOptions;
use crate::kraft::kafka::protocol::batch::RawBatch;
use crate::kraft::metadata::{Position, RecordOffset, State, Timestamp};

/// A shadow for which every batch counts as committed. It must be dropped after an error.
pub(super) struct Fold {
    state: State,
    now: Timestamp,
    parser: Parser,
    pending: Pending,
}

impl Fold {
    /// All objects get the stamp `now`, which must not be zero.
    pub(super) fn new(cluster_id: &str, options: &KafkaOptions, now: Timestamp) -> Self {
        let parser = Parser::new(options);
        let pending = Pending::new(parser.clone(), Position::default());
        Self { state: State::shadow_of(cluster_id, now), now, parser, pending }
    }

    /// Replaces everything by the snapshot that ends at `end`.
    pub(super) fn snapshot(&mut self, end: Position, bytes: Bytes) -> Result<(), String> {
        if end.epoch < 0 || end.end > RecordOffset::MAX.get() / 2 {
            return Err(format!("no snapshot ends at offset {} of epoch {}", end.end, end.epoch));
        }
        self.state.clear_for_snapshot(self.now, end);
        self.pending = Pending::new(self.parser.clone(), end);
        let mut reader = SnapshotReader::new(self.parser.clone());
        reader.feed(bytes, |it| self.state.inherit(self.now, it))?;
        reader.finish()
    }

    pub(super) fn batch(&mut self, batch: RawBatch) -> Result<(), String> {
        self.pending.push(batch)?;
        self.state.forget_log();
        self.pending.take(u64::MAX).into_iter().try_for_each(|it| self.state.inherit(self.now, it))
    }

    /// The state, without the effect of an open transaction.
    pub(super) fn finish(mut self) -> Result<State, String> {
        self.pending
            .into_records()
            .into_iter()
            .try_for_each(|it| self.state.inherit(self.now, it))?;
        Ok(self.state)
    }
}

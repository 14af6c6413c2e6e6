//! Builds a state from Kafka's snapshot and batches, without a node.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use yakt_base::machine::Timestamp;
use yakt_metadata::{Fact, Inherited, Position, RecordOffset, State, Uuid};

use super::parse::Parser;
use super::pending::{Pending, SnapshotReader};
use super::salvage::Salvage;
use super::wide::WidePartitions;
use crate::kafka::options::KafkaOptions;
use crate::kafka::protocol::batch::RawBatch;

/// A shadow for which every batch counts as committed. It must be dropped after an error.
pub(super) struct Fold {
    state: State,
    now: Timestamp,
    parser: Parser,
    pending: Pending,
    salvage: Arc<Mutex<Salvage>>,
    wide: WidePartitions,
}

impl Fold {
    /// All objects get the stamp `now`, which must not be zero.
    pub(super) fn new(cluster_id: &str, options: &KafkaOptions, now: Timestamp) -> Self {
        let (salvage, wide) = (Arc::<Mutex<Salvage>>::default(), WidePartitions::default());
        let shared = Arc::clone(&salvage);
        let parser = Parser::new(options)
            .salvaging(Arc::new(move |parser, record| shared.lock().fit(parser, record)));
        let pending = Pending::new(parser.clone(), Position::default());
        Self { state: State::shadow_of(cluster_id, now), now, parser, pending, salvage, wide }
    }

    /// Replaces everything by the snapshot that ends at `end`.
    pub(super) fn snapshot(&mut self, end: Position, bytes: Bytes) -> Result<(), String> {
        if end.epoch < 0 || end.end > RecordOffset::MAX.get() / 2 {
            return Err(format!("no snapshot ends at offset {} of epoch {}", end.end, end.epoch));
        }
        self.state.inheritor().clear_for_snapshot(self.now, end);
        self.pending = Pending::new(self.parser.clone(), end);
        let mut reader = SnapshotReader::new(self.parser.clone());
        reader.feed(bytes, |it| self.apply(it))?;
        reader.finish()
    }

    pub(super) fn batch(&mut self, batch: RawBatch) -> Result<(), String> {
        self.pending.push(batch)?;
        self.state.forget_log();
        self.pending.take(u64::MAX).into_iter().try_for_each(|it| self.apply(it))
    }

    /// The state without the effect of an open transaction, and a sentence for each omission.
    pub(super) fn finish(mut self) -> Result<(State, Vec<String>), String> {
        let empty = Pending::new(self.parser.clone(), self.pending.end());
        let rest = std::mem::replace(&mut self.pending, empty).into_records();
        rest.into_iter().try_for_each(|it| self.apply(it))?;
        let notes = self.salvage.lock().notes().chain(self.wide.notes(&self.state)).collect();
        Ok((self.state, notes))
    }

    fn apply(&mut self, mut record: Inherited) -> Result<(), String> {
        match &mut record.fact {
            Fact::Partition(change) => self.wide.fit(&self.state, change),
            // Two processes with one id can register in turns. Heartbeats name only the epoch.
            Fact::Broker(new, _) => {
                let latest = self.state.broker(&new.broker_id.into()).map(|it| it.fields.uuid);
                if latest != Some(new.uuid) && self.state.broker(&new.uuid.into()).is_some() {
                    let id = u64::from(new.broker_id.get());
                    new.uuid = Uuid::from_u64_pair(u64::MAX - 1 - id, new.broker_epoch.get());
                }
            }
            _ => {}
        }
        self.state.inheritor().inherit(self.now, record)
    }
}

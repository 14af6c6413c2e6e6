//! The latest records for readers that follow the metadata: in batches for watchers, and as records
//! and snapshots for Kafka's brokers.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use yakt_base::machine::Timestamp;

use super::{Audience, Image};
use crate::state::{Entries, Entry, KafkaMode, Row, State, TopicEntry};
use crate::{
    ClientConfig, METADATA_VERSION, PartitionId, Record, RecordOffset, SnapshotKind, TopicName,
    Uuid,
};

/// The records of one command. There is at least one.
///
/// A batch shares its content with the state, because thousands of watchers may hold it.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The offset of the first record. The offsets of the other records follow without gaps.
    pub offset: RecordOffset,
    /// The stamp of the command. `Replicated::term_at` finds
    /// its Raft term.
    pub stamp: Timestamp,
    /// All entries that the state keeps.
    kept: Entries,
    /// The indexes of this batch's records in `kept`.
    places: Range<usize>,
    /// Made at the first call of [`records`](Self::records).
    records: OnceLock<Vec<Record>>,
}

impl Batch {
    /// The records, in order.
    pub fn records(&self) -> impl ExactSizeIterator<Item = &Record> {
        let made = || self.entries().map(|entry| entry.to_record(self.stamp)).collect();
        self.records.get_or_init(made).iter()
    }

    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.places.clone().map(|place| self.kept[place].1.content())
    }

    pub fn record_count(&self) -> usize {
        self.places.len()
    }

    /// Copies of the records, which are made one at a time.
    pub fn into_records(self) -> impl Iterator<Item = Record> {
        self.places.map(move |place| self.kept[place].1.to_record(self.stamp))
    }

    /// The offset after the last record, from which a reader continues.
    pub fn next_offset(&self) -> RecordOffset {
        let next = self.offset.get() + self.places.len() as u64;
        RecordOffset::try_from(next).unwrap_or(RecordOffset::MAX)
    }
}

impl State {
    /// A snapshot of one of the two kinds.
    pub const fn image(&self, kind: SnapshotKind, audience: Audience) -> Image<'_> {
        Image { state: self, kind, audience }
    }

    /// The batches from `offset` on. `offset` must be 0 or a [`Batch::next_offset`]. `None` if the
    /// records were forgotten, or if `offset` is ahead of this state. The reader then needs a diff
    /// or a snapshot, and continues from [`next_offset`](Self::next_offset).
    pub fn batches_from(
        &self,
        offset: RecordOffset,
    ) -> Option<impl Iterator<Item = Batch> + use<>> {
        let start = self.place_of(offset.get(), self.log().watched())?;
        let kept = self.log().entries().clone();
        let (mut offset, mut start) = (offset, start);
        Some(std::iter::from_fn(move || {
            let stamp = kept.get(start)?.0;
            let end = count_until(&kept, stamp);
            let (places, records) = (start..end, OnceLock::new());
            let batch = Batch { offset, stamp, kept: kept.clone(), places, records };
            start = end;
            offset = batch.next_offset();
            Some(batch)
        }))
    }

    /// The stamp of the last record before `offset`, if it is known.
    pub fn stamp_before(&self, offset: RecordOffset) -> Option<Timestamp> {
        if offset == self.next_offset() && offset != RecordOffset::ZERO {
            return Some(self.last_change());
        }
        let place = self.place_of(offset.get().checked_sub(1)?, self.log().watched())?;
        self.log().entries().get(place).map(|(stamp, _)| *stamp)
    }

    /// The offset of the first kept record whose stamp is after `stamp`. Returns the next record's
    /// offset if there is no such record. The result is always a batch boundary.
    pub fn offset_after(&self, stamp: Timestamp) -> RecordOffset {
        let later = self.log().entries().len() - count_until(self.log().entries(), stamp);
        let offset = self.next_offset().get() - later.min(self.log().watched()) as u64;
        RecordOffset::try_from(offset).unwrap_or(RecordOffset::MAX)
    }

    /// The index of `offset` in the log, if it is the next offset or one of the `last` ones.
    pub(super) fn place_of(&self, offset: u64, last: usize) -> Option<usize> {
        let count = usize::try_from(self.next_offset().get().checked_sub(offset)?).ok()?;
        (count <= last).then(|| self.log().entries().len() - count)
    }

    /// Whether `name` meant the topic `uuid` at the `stamp` of a kept or current record. Earlier
    /// and later topics may have the same name.
    pub fn had_name(&self, uuid: &Uuid, name: &TopicName, stamp: Timestamp) -> bool {
        let topic = self.log().removed(*uuid, stamp).or_else(|| self.topic(uuid));
        topic.is_some_and(|topic| topic.fields.name == *name && topic.timestamp <= stamp)
    }

    /// Whether more records may follow `offset` than this node keeps. A diff may then have to pass
    /// millions of changes.
    pub fn is_far_past(&self, offset: Timestamp) -> bool {
        let (entries, watched) = (self.log().entries(), self.log().watched());
        let first = entries.get(entries.len() - watched).map_or(self.last_change(), |it| it.0);
        self.next_offset().get() > watched as u64 && first > offset
    }

    /// The records from `offset` to the next offset, each with the stamp of its command. `None` if
    /// the first ones are forgotten, or if `offset` is ahead of this state.
    pub fn kafka_records_from(
        &self,
        offset: RecordOffset,
    ) -> Option<impl Iterator<Item = &(Timestamp, Entry)>> {
        let (entries, start) =
            (self.log().entries(), self.place_of(offset.get(), self.log().fetched())?);
        self.kafka().map(|_| entries.iter_from(start))
    }

    /// The records of a snapshot before its topics, without the controllers. `metadata.version` is
    /// first.
    pub fn kafka_snapshot_head(&self) -> impl Iterator<Item = Entry> {
        let mut features: Vec<_> =
            self.features().filter(|it| it.fields.feature_level > 0).collect();
        features.sort_by_key(|feature| feature.fields.name.as_str() != METADATA_VERSION);
        (features.into_iter().map(|feature| Entry::from(feature.clone())))
            .chain(self.brokers().map(|broker| self.broker_entry(broker.clone())))
            .chain(self.producer_id_block().map(|block| block.clone().into()))
    }

    /// Each topic, and then its partitions, beginning with the topic or partition `from`.
    pub fn kafka_topics_from(
        &self,
        from: (Uuid, Option<PartitionId>),
    ) -> impl Iterator<Item = (&TopicEntry, Option<&Row>)> {
        self.topic_table().by_uuid().range(from.0..).flat_map(move |(uuid, number)| {
            let (topic, first) = (&self.topic_table()[*number], from.1.filter(|_| *uuid == from.0));
            let slots = self.partition_table().of_topic(*number, first.unwrap_or(PartitionId::MIN));
            let partitions =
                slots.map(move |(_, slot)| (topic, Some(self.partition_table().row(slot))));
            first.is_none().then_some((topic, None)).into_iter().chain(partitions)
        })
    }

    /// The records of a snapshot after its topics.
    pub fn kafka_snapshot_tail(&self) -> impl Iterator<Item = Entry> {
        let configs = self.configs().map(|config| config.clone().into());
        configs.chain(self.kafka().into_iter().flat_map(KafkaMode::entries))
    }
}

/// The number of entries whose stamp is at most `stamp`.
fn count_until(entries: &Entries, stamp: Timestamp) -> usize {
    entries.partition_point(|entry| entry.0 <= stamp)
}

impl KafkaMode {
    /// The entries of the objects that only Kafka mode has, without the controllers.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        let clients = self.client_configs().map(|(resource, name, value)| {
            let (resource, name, value) = (resource.clone(), name.clone(), Some(value.clone()));
            Entry::ClientConfig(Arc::new(ClientConfig { resource, name, value }))
        });
        clients
            .chain(self.security_records().map(|record| Entry::Security(record.into())))
            .chain(self.security.tokens.values().map(|it| Entry::Token(Arc::clone(it), true)))
            .chain(self.registered.values().map(|it| Entry::Registration(Arc::clone(it), true)))
    }
}

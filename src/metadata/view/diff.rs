//! Diffs: the changes to the live image after an offset.
//!
//! The *live image* is all existing objects, except closed brokers. An *offset* here is a timestamp
//! in cluster time.

use imbl::Vector;
use serde::Serialize;
use utoipa::ToSchema;
use yakt_base::machine::Timestamp;

use super::image::{Audience, Records};
use crate::limits::HISTORY_WINDOW;
use crate::state::{BrokerEntry, RecentChange, RemovedTopicEntry, Slot, State};
use crate::{
    BrokerId, ConfigRecord, FeatureLevelRecord, Fields, PartitionId, PartitionRange,
    PartitionRecord, ProducerIdBlockRecord, ProducerIdsRecord, Record, RegisterBrokerRecord,
    RemoveTopicRecord, TopicName, TopicRecord, Uuid,
};

/// The changes of the live image after an offset. Apply the deletions first, because a new object
/// may have the id or name of a deleted one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// The latest records of new and changed objects, in the order of their last changes.
    pub upserted: Vec<Record>,
    /// The deleted objects. Some of them may have been created after the offset.
    pub deleted: Vec<Deleted>,
}

/// Like [`Changes`], but with iterators instead of lists, because a diff may contain every object.
/// It owns its contents, so commands can be applied while it is read.
pub struct Diff {
    /// For each kind of record with changes: its name, and the records in the order of their last
    /// changes.
    pub upserted: Vec<(&'static str, Records)>,
    /// For each kind of record with deletions: its name, and the deleted objects.
    pub deleted: Vec<(&'static str, Deletions)>,
}

/// An iterator over the deleted objects of one kind.
pub type Deletions = Box<dyn Iterator<Item = Deleted> + Send + Sync>;

/// An object that left the live image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Deleted {
    Broker(DeletedBroker),
    /// A topic. Its configs are also deleted.
    Topic(DeletedTopic),
    Partition(DeletedPartition),
}

/// A broker that was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[schema(examples(json!({
    "brokerId": 1,
    "internalUUID": "3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10"
})))]
#[serde(rename_all = "camelCase")]
pub struct DeletedBroker {
    /// The broker's id. A new incarnation may have the same id.
    pub broker_id: BrokerId,
    /// The internal UUID of the closed incarnation.
    #[serde(rename = "internalUUID")]
    pub uuid: Uuid,
}

/// A topic that was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[schema(examples(json!({
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77",
    "name": "orders"
})))]
pub struct DeletedTopic {
    /// Its id.
    #[serde(rename = "topicUUID")]
    pub uuid: Uuid,
    /// The topic's name. A new topic may have the same name.
    pub name: TopicName,
}

/// A partition of a deleted topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[schema(examples(json!({
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77",
    "partitionId": 0
})))]
#[serde(rename_all = "camelCase")]
pub struct DeletedPartition {
    /// The topic's id.
    #[serde(rename = "topicUUID")]
    pub topic: Uuid,
    /// The partition's number in the topic.
    pub partition_id: PartitionId,
}

impl Changes {
    /// The changes after `offset`. `None` if `offset` is more than [`HISTORY_WINDOW`] before the
    /// cluster time `now`, or if too many topics were deleted since `offset`. Costs O(changes).
    pub fn since(
        state: &State,
        now: Timestamp,
        offset: Timestamp,
        audience: Audience,
    ) -> Option<Changes> {
        let Diff { upserted, deleted } = Diff::since(state, now, offset, audience)?;
        let mut upserted: Vec<_> = upserted.into_iter().flat_map(|(_, records)| records).collect();
        // The sort is stable: records of one command stay in the order of their kinds.
        upserted.sort_by_key(Record::timestamp);
        let deleted = deleted.into_iter().flat_map(|(_, deleted)| deleted).collect();
        Some(Changes { upserted, deleted })
    }
}

/// The partition record for each entry of `changes`, in order. Skips an entry if its partition
/// has since changed again or been deleted.
fn latest_records(
    state: State,
    changes: Vector<RecentChange<Slot>>,
) -> impl Iterator<Item = Record> + Send + Sync + 'static {
    changes.into_iter().filter_map(move |change| {
        let is_latest = state.partition_table().is_latest(&change);
        is_latest.then(|| state.polled_partition_in(change.1).into())
    })
}

impl Diff {
    /// Whether nothing changed.
    pub fn is_empty(&self) -> bool {
        self.upserted.is_empty() && self.deleted.is_empty()
    }

    /// Adds the records of one kind, if there are any.
    fn upsert<R: Fields>(&mut self, records: impl Iterator<Item = Record> + Send + Sync + 'static) {
        let mut records = records.peekable();
        if records.peek().is_some() {
            self.upserted.push((R::NAME, Box::new(records)));
        }
    }

    /// Adds the deleted objects of one kind, if there are any.
    fn delete<R: Fields>(
        &mut self,
        deleted: impl Iterator<Item = Deleted> + Send + Sync + 'static,
    ) {
        let mut deleted = deleted.peekable();
        if deleted.peek().is_some() {
            self.deleted.push((R::NAME, Box::new(deleted)));
        }
    }

    /// Like [`Changes::since`], but returns iterators.
    pub fn since(
        state: &State,
        now: Timestamp,
        offset: Timestamp,
        audience: Audience,
    ) -> Option<Diff> {
        if now.saturating_since(offset) > HISTORY_WINDOW
            || offset < state.topic_table().removed_since()
        {
            return None;
        }
        let brokers = state.broker_table().changed_since(offset).cloned();
        let (closed, live): (Vec<_>, Vec<_>) = brokers.partition(|b| b.fields.is_closed());
        let topics: Vec<_> = state.topic_table().created_since(offset).cloned().collect();
        let partitions =
            latest_records(state.clone(), state.partition_table().changes_since(offset));
        let mut diff = Diff { upserted: Vec::new(), deleted: Vec::new() };
        diff.upsert::<RegisterBrokerRecord>(live.into_iter().map(Record::from));
        diff.upsert::<TopicRecord>(topics.into_iter().map(Record::from));
        diff.upsert::<PartitionRecord>(partitions);
        if audience == Audience::Broker {
            diff.add_settings(state, offset);
        }
        let removed = state.topic_table().removed().iter().rev();
        let removed = removed.take_while(|topic| topic.timestamp > offset).cloned();
        let removed: Vec<_> = removed.collect();
        diff.delete::<RegisterBrokerRecord>(
            closed.into_iter().map(|broker| deleted_broker(&broker)),
        );
        diff.delete::<TopicRecord>(
            removed.clone().into_iter().rev().map(|topic| deleted_topic(&topic)),
        );
        diff.delete::<PartitionRecord>(
            removed.into_iter().rev().flat_map(|topic| deleted_partitions(&topic)),
        );
        Some(diff)
    }

    /// Adds the changes that only brokers see.
    fn add_settings(&mut self, state: &State, offset: Timestamp) {
        let producers: Vec<_> = state.producer_table().registered_since(offset).cloned().collect();
        let block = state.producer_id_block().filter(|block| block.timestamp > offset).cloned();
        let configs: Vec<_> = state.config_table().changed_since(offset).cloned().collect();
        let features = state.features().filter(|feature| feature.timestamp > offset);
        let features: Vec<_> = features.cloned().collect();
        self.upsert::<ProducerIdsRecord>(producers.into_iter().map(Record::from));
        self.upsert::<ProducerIdBlockRecord>(block.into_iter().map(Record::from));
        self.upsert::<ConfigRecord>(configs.into_iter().map(Record::from));
        self.upsert::<FeatureLevelRecord>(features.into_iter().map(Record::from));
    }
}

fn deleted_broker(broker: &BrokerEntry) -> Deleted {
    let RegisterBrokerRecord { broker_id, uuid, .. } = broker.fields;
    Deleted::Broker(DeletedBroker { broker_id, uuid })
}

fn deleted_topic(topic: &RemovedTopicEntry) -> Deleted {
    let RemoveTopicRecord { uuid, name, .. } = &topic.fields;
    Deleted::Topic(DeletedTopic { uuid: *uuid, name: name.clone() })
}

fn deleted_partitions(
    topic: &RemovedTopicEntry,
) -> impl Iterator<Item = Deleted> + Send + Sync + use<> {
    let RemoveTopicRecord { uuid, partitions, .. } = &topic.fields;
    let topic = *uuid;
    let ids = partitions.clone().into_iter().flat_map(PartitionRange::ids);
    ids.map(move |partition_id| Deleted::Partition(DeletedPartition { topic, partition_id }))
}

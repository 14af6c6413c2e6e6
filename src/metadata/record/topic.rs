//! Records about topics and partitions.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::uuid_or_empty;
use crate::{BrokerId, LeaderEpoch, PartitionEpoch, PartitionId, TopicName, Uuid};

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = TopicRecordFields, examples(json!({
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77",
    "name": "orders"
})))]
pub struct TopicRecord {
    /// The topic's id.
    #[serde(rename = "topicUUID")]
    pub uuid: Uuid,
    /// Its name.
    pub name: TopicName,
}

/// A partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = PartitionRecordFields, examples(json!({
    "partitionId": 0,
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77",
    "replicas": [1, 2, 3],
    "ISR": [1, 2],
    "removingReplicas": [],
    "addingReplicas": [],
    "leader": "3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10",
    "partitionEpoch": 4,
    "leaderEpoch": 1,
    "recovering": false
})))]
#[serde(remote = "Self", rename_all = "camelCase")]
pub struct PartitionRecord {
    /// The partition's number in the topic.
    pub partition_id: PartitionId,
    /// The topic's id.
    #[serde(rename = "topicUUID")]
    pub topic: Uuid,
    /// The brokers that store it, the preferred leader first.
    #[schema(max_items = 64)]
    pub replicas: Vec<BrokerId>,
    /// The replicas that are in sync. The last member stays in the ISR even if it is fenced.
    #[schema(max_items = 64)]
    #[serde(rename = "ISR")]
    pub isr: Vec<BrokerId>,
    /// The replicas that a reassignment removes.
    #[schema(max_items = 64)]
    #[serde(rename = "removingReplicas")]
    pub removing: Vec<BrokerId>,
    /// The replicas that a reassignment adds.
    #[schema(max_items = 64)]
    #[serde(rename = "addingReplicas")]
    pub adding: Vec<BrokerId>,
    /// The internal UUID of the leader. `""` in JSON when there is none.
    #[schema(schema_with = uuid_or_empty::schema)]
    #[serde(with = "uuid_or_empty")]
    pub leader: Option<Uuid>,
    /// The number of changes of the partition.
    pub partition_epoch: PartitionEpoch,
    /// A counter that is incremented when the leader changes or a replica is removed.
    pub leader_epoch: LeaderEpoch,
    /// Whether the leader was elected uncleanly, and has not reported yet that its log is
    /// consistent.
    pub recovering: bool,
    /// In lists of Kafka mode: the replicas outside the ISR that have every committed message.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub eligible_leader_replicas: Vec<BrokerId>,
    /// In lists of Kafka mode: the last leader of a partition that has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_known_leader: Option<BrokerId>,
    /// In lists: its leader refuses writes with `acks=all`, because too few replicas are in sync.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub below_min_isr: bool,
}

/// A deleted topic. Its partitions and configs are also deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RemoveTopicRecordFields, examples(json!({
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77",
    "name": "orders",
    "partitions": [{ "first": 0, "last": 11 }]
})))]
pub struct RemoveTopicRecord {
    /// The topic's id.
    #[serde(rename = "topicUUID")]
    pub uuid: Uuid,
    /// Its name, which is free again.
    pub name: TopicName,
    /// The numbers of its partitions, in order.
    pub partitions: Vec<PartitionRange>,
}

/// Partitions with consecutive numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "first": 0, "last": 11 })))]
pub struct PartitionRange {
    /// The first one.
    pub first: PartitionId,
    /// The last one.
    pub last: PartitionId,
}

impl RemoveTopicRecord {
    /// The ranges of `partitions`, which must be sorted.
    pub(crate) fn ranges(partitions: impl Iterator<Item = PartitionId>) -> Vec<PartitionRange> {
        let mut ranges: Vec<PartitionRange> = Vec::new();
        for id in partitions {
            match ranges.last_mut() {
                Some(range) if range.last.get() + 1 == id.get() => range.last = id,
                _ => ranges.push(PartitionRange { first: id, last: id }),
            }
        }
        ranges
    }

    /// The numbers of the topic's partitions.
    pub fn partition_ids(&self) -> impl Iterator<Item = PartitionId> {
        self.partitions.iter().flat_map(|range| range.ids())
    }
}

impl PartitionRange {
    /// The numbers of the partitions.
    pub fn ids(self) -> impl Iterator<Item = PartitionId> + Send + Sync + use<> {
        let numbers = self.first.get()..=self.last.get();
        numbers.filter_map(|number| PartitionId::try_from(number).ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_partitions_are_one_range() {
        let ids = [0, 1, 2, 5, 7, 8].map(|id| PartitionId::try_from(id).unwrap());
        let partitions = RemoveTopicRecord::ranges(ids.into_iter());
        assert_eq!(partitions.len(), 3);
        let name = "t".parse().unwrap();
        let record = RemoveTopicRecord { uuid: Uuid::nil(), name, partitions };
        assert!(record.partition_ids().eq(ids));
    }
}

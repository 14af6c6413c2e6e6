//! Diffs in the model.

use serde_json::{Value, json};

use super::{Model, micros, topics};

impl Model {
    /// The latest records of the live objects that changed after `since`, in no order.
    pub fn upserted(&self, since: u64) -> Vec<Value> {
        let brokers = self.brokers.iter().filter(|it| it.stamp > since && it.status != "CLOSED");
        let mut records: Vec<_> = brokers.map(super::Broker::record).collect();
        records.extend(self.topics.iter().filter(|it| it.2 > since).map(topics::record));
        let partitions = self.partitions.iter().filter(|it| it.stamp > since);
        records.extend(partitions.map(|it| self.partition_record(it)));
        let producers = self.producers.iter().chain(&self.block).map(|(_, record)| record);
        records.extend(producers.filter(|it| micros(&it["timestamp"]) > Some(since)).cloned());
        records
            .extend(self.configs.iter().filter(|it| it.stamp > since).map(super::Config::record));
        let features = self.features.iter().filter(|it| it.stamp > since);
        records.extend(features.map(super::Feature::record));
        records
    }

    /// The objects that were closed or deleted after `since`, in no order. Each comes with the name
    /// of its record.
    pub fn deleted(&self, since: u64) -> Vec<Value> {
        let closed = self.brokers.iter().filter(|it| it.stamp > since && it.status == "CLOSED");
        let mut deleted: Vec<_> = closed
            .map(|it| json!(["RegisterBrokerRecord", {"brokerId": it.id, "internalUUID": it.uuid}]))
            .collect();
        for (_, record) in self.removed.iter().filter(|(stamp, _)| *stamp > since) {
            let (uuid, name) = (&record["fields"]["topicUUID"], &record["fields"]["name"]);
            deleted.push(json!(["TopicRecord", {"topicUUID": uuid, "name": name}]));
            for range in record["fields"]["partitions"].as_array().into_iter().flatten() {
                let bound = |name: &str| range[name].as_u64().unwrap_or_default();
                let partition =
                    |id| json!(["PartitionRecord", {"topicUUID": uuid, "partitionId": id}]);
                deleted.extend((bound("first")..=bound("last")).map(partition));
            }
        }
        deleted
    }
}

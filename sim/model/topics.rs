//! Topics in the model.

use serde_json::{Value, json};
use yakt_controller::kafka::protocol::records::{LogRecord, RemoveTopicRecord};
use yakt_metadata::limits::PARTITIONS_CREATED_MAX;
use yakt_metadata::{
    BrokerRef, ConfigChange, ConfigOperation, ConfigResource, CreatePartitions, CreateTopic,
    Layout, Uuid,
};

use super::kafka::records;
use super::{Answer, Model, Placed, Route, envelope};

pub(super) fn record((uuid, name, stamp): &(Uuid, String, u64)) -> Value {
    envelope("TopicRecord", &json!({"topicUUID": uuid, "name": name}), *stamp)
}

impl Model {
    pub fn topic_uuids(&self) -> Vec<Uuid> {
        self.topics.iter().map(|topic| topic.0).collect()
    }

    pub fn topic_names(&self) -> Vec<String> {
        self.topics.iter().map(|topic| topic.1.clone()).collect()
    }

    pub fn topic_name(&self, topic: Uuid) -> Option<String> {
        self.topics.iter().find(|it| it.0 == topic).map(|it| it.1.clone())
    }

    pub(super) fn topic_resource(&self, topic: Uuid) -> Option<ConfigResource> {
        self.topic_name(topic)?.parse().ok().map(ConfigResource::Topic)
    }

    /// The record of the topic with this UUID or name.
    pub fn topic(&self, name: &str) -> Option<Value> {
        let uuid = Uuid::try_parse(name).ok();
        self.topics.iter().find(|topic| Some(topic.0) == uuid || topic.1 == name).map(record)
    }

    pub(super) fn create_topic(&mut self, change: &CreateTopic, placed: &Placed) -> Answer {
        let name = change.name.to_string();
        if self.topics.iter().any(|topic| topic.1 == name) {
            return Err("duplicate_topic");
        }
        if self.topics.iter().any(|topic| topic.0 == change.uuid) {
            return Err("duplicate_uuid");
        }
        let is_plain = change.layout.is_none() && change.configs.is_empty();
        let same = |other: &str| other.replace('.', "_") == name.replace('.', "_");
        if !is_plain && self.topics.iter().any(|topic| same(&topic.1)) {
            return Err("colliding_topic_name");
        }
        let resource = ConfigResource::Topic(change.name.clone());
        let configs: Vec<_> = change
            .configs
            .iter()
            .cloned()
            .map(|(name, value)| ConfigChange { name, operation: ConfigOperation::Set(value) })
            .collect();
        let values = self.next_values(&resource, &configs)?;
        let placement = match &change.layout {
            None => vec![],
            Some(Layout::Assignments(lists)) => {
                let lists = self.check_assignments(lists, None)?;
                self.allow_creation(&name, lists.len(), lists[0].len())?;
                lists
            }
            Some(Layout::Counts { partitions, replication_factor, .. }) => {
                let partitions = partitions.unwrap_or_else(|| self.number("num.partitions"));
                let default = || self.number("default.replication.factor");
                let replicas = replication_factor.map_or_else(default, u32::from);
                self.check_counts(partitions, replicas)?;
                self.allow_creation(&name, partitions as usize, replicas as usize)?;
                self.placement(placed, change.uuid, 0..partitions, replicas)
            }
        };
        let new = (change.uuid, name, self.now);
        let topic = self.write(record(&new), records::topic(&new));
        self.topics.push(new);
        self.set_configs(&resource, values, Route::Http);
        for (id, replicas) in (0..).zip(placement) {
            self.new_partition(change.uuid, id, replicas);
        }
        Ok(Some(topic))
    }

    fn check_assignments(
        &self,
        lists: &[Vec<BrokerRef>],
        count: Option<usize>,
    ) -> Result<Vec<Vec<u32>>, &'static str> {
        let count = count.or(lists.first().map(Vec::len)).ok_or("invalid_partition_count")?;
        let mut placement = vec![];
        for list in lists {
            let mut ids = vec![];
            for broker in list {
                let id = self.live(broker).map_err(|_| "invalid_assignment")?.id;
                if ids.contains(&id) || !self.takes_replicas(id) {
                    return Err("invalid_assignment");
                }
                ids.push(id);
            }
            if ids.is_empty() || ids.len() != count || !ids.iter().any(|id| self.is_active(*id)) {
                return Err("invalid_assignment");
            }
            placement.push(ids);
        }
        Ok(placement)
    }

    fn check_counts(&self, partitions: u32, replicas: u32) -> Result<(), &'static str> {
        let live = self.usable().count();
        if partitions == 0 {
            return Err("invalid_partition_count");
        }
        if partitions as usize > PARTITIONS_CREATED_MAX {
            return Err("too_many_partitions");
        }
        if !self.usable().any(super::brokers::Broker::is_active)
            || !(1..=live).contains(&(replicas as usize))
        {
            return Err("invalid_replication_factor");
        }
        Ok(())
    }

    pub(super) fn create_partitions(
        &mut self,
        change: &CreatePartitions,
        placed: &Placed,
    ) -> Answer {
        if !self.topic_uuids().contains(&change.topic) {
            return Err("unknown_topic");
        }
        let present = self.sizes(change.topic);
        let len = self.partition_count(change.topic);
        if change.count <= len {
            return Err("invalid_partition_count");
        }
        let first = present.last().map_or(0, |(last, _)| last + 1);
        let ids = first..first + change.count - len;
        let replicas = present.first().map(|(_, replicas)| *replicas).filter(|count| *count > 0);
        let placement = match &change.assignments {
            Some(lists) if lists.len() != ids.len() => return Err("invalid_assignment"),
            Some(lists) => {
                let lists = self.check_assignments(lists, replicas)?;
                self.allow_growth(change.topic, lists.len(), lists[0].len())?;
                lists
            }
            None => {
                let default = || self.number("default.replication.factor");
                let replicas =
                    replicas.map_or_else(default, |r| u32::try_from(r).expect("a small number"));
                self.check_counts(change.count - len, replicas)?;
                self.allow_growth(change.topic, ids.len(), replicas as usize)?;
                self.placement(placed, change.topic, ids.clone(), replicas)
            }
        };
        let records: Vec<_> = ids
            .zip(placement)
            .map(|(id, replicas)| self.new_partition(change.topic, id, replicas))
            .collect();
        Ok(records.into_iter().next())
    }

    pub(super) fn delete_topic(&mut self, uuid: Uuid) -> Answer {
        let at = self.topics.iter().position(|topic| topic.0 == uuid).ok_or("unknown_topic")?;
        if self.forbids_deletion() {
            return Err("topic_deletion_disabled");
        }
        if self.has_witness() {
            return Err("policy_violation");
        }
        self.allow_deletion(&self.topics[at].1)?;
        let (_, name, _) = self.topics.remove(at);
        self.drop_configs(&name);
        let mut ranges: Vec<[u32; 2]> = vec![];
        for id in self.drop_partitions(uuid) {
            match ranges.last_mut().filter(|range| range[1] + 1 == id) {
                Some(range) => range[1] = id,
                None => ranges.push([id, id]),
            }
        }
        let ranges: Value =
            ranges.iter().map(|range| json!({"first": range[0], "last": range[1]})).collect();
        let fields = json!({"topicUUID": uuid, "name": name, "partitions": ranges});
        let record = self.write(
            envelope("RemoveTopicRecord", &fields, self.now),
            LogRecord::RemoveTopic(RemoveTopicRecord { id: uuid }),
        );
        self.removed.push((self.now, record.clone().into()));
        Ok(Some(record))
    }
}

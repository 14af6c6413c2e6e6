//! The metadata as a broker has it, after it has replayed Kafka's records.

use std::collections::{BTreeMap, BTreeSet};

use yakt::kraft::kafka::protocol::records::{
    AclRecord, LogRecord, PartitionRecord, RegisterBrokerRecord, ScramRecord, TokenRecord,
};
use yakt::kraft::kafka::protocol::resource::TOPIC;
use yakt::metadata::{QuotaEntity, Uuid};

use crate::metadata::model::Model;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Image {
    pub(super) features: BTreeMap<String, i16>,
    /// The address of each node, by its Kafka id.
    pub(super) voters: BTreeMap<i32, String>,
    /// The ids of Kafka's own controllers that have registered.
    pub(super) controllers: BTreeSet<i32>,
    pub(super) brokers: BTreeMap<i32, RegisterBrokerRecord>,
    pub(super) topics: BTreeMap<Uuid, String>,
    pub(super) partitions: BTreeMap<(Uuid, i32), PartitionRecord>,
    pub(super) configs: BTreeMap<(i8, String, String), String>,
    pub(super) next_producer_id: i64,
    pub(super) acls: BTreeMap<Uuid, AclRecord>,
    pub(super) quotas: BTreeMap<(QuotaEntity, String), u64>,
    pub(super) users: BTreeMap<(String, i8), ScramRecord>,
    pub(super) tokens: BTreeMap<String, TokenRecord>,
}

/// The first level of `metadata.version` at which every broker can read `record`.
const fn first_level(record: &LogRecord) -> i16 {
    match record {
        LogRecord::Partition(_) => 23,
        LogRecord::BrokerWithCordons(_) => 30,
        LogRecord::UnregisterController(_) => 33,
        _ => 21,
    }
}

impl Image {
    /// The image that a broker must have at the model's next offset.
    ///
    /// # Errors
    ///
    /// See [`replay`](Self::replay).
    pub(super) fn of(model: &Model) -> Result<Self, String> {
        let (mut image, mut records) = (Self::default(), model.snapshot());
        // No broker can fetch before the first node has announced itself.
        records.retain(|record| !matches!(record, LogRecord::Voters(it) if it.voters.is_empty()));
        records.into_iter().try_for_each(|record| image.replay(record)).map(|()| image)
    }

    /// Applies a record.
    ///
    /// # Errors
    ///
    /// If the record would stop a real broker, or misdirect its clients.
    pub(super) fn replay(&mut self, record: LogRecord) -> Result<(), String> {
        let is_first =
            matches!(&record, LogRecord::FeatureLevel(it) if it.name == "metadata.version");
        let level = self.features.get("metadata.version").copied();
        if !is_first && record.control_type().is_none() && level < Some(first_level(&record)) {
            return Err(format!("{record:?} comes at metadata.version {level:?}"));
        }
        match record {
            LogRecord::RegisterBroker(it) | LogRecord::BrokerWithCordons(it) => {
                drop(self.brokers.insert(it.broker_id, it));
            }
            LogRecord::UnregisterBroker(it) => {
                let known = self.brokers.remove(&it.broker_id);
                known
                    .filter(|known| known.broker_epoch == it.broker_epoch)
                    .ok_or(format!("{it:?} is unknown"))?;
            }
            LogRecord::Topic(it) => {
                if self.topics.values().any(|name| *name == it.name) {
                    return Err(format!("{it:?} exists already"));
                }
                self.topics.insert(it.id, it.name);
            }
            LogRecord::RemoveTopic(it) => {
                let name = self.topics.remove(&it.id).ok_or(format!("{it:?} is unknown"))?;
                self.partitions.retain(|(topic, _), _| *topic != it.id);
                self.configs.retain(|(kind, owner, _), _| (*kind, owner) != (TOPIC, &name));
            }
            LogRecord::Partition(it) | LogRecord::PartitionWithoutElr(it) => {
                self.replay_partition(it)?;
            }
            LogRecord::Config(it) => match it.value {
                Some(value) => drop(self.configs.insert((it.kind, it.resource, it.name), value)),
                None => drop(self.configs.remove(&(it.kind, it.resource, it.name))),
            },
            LogRecord::FeatureLevel(it) if it.level == 0 => drop(self.features.remove(&it.name)),
            LogRecord::FeatureLevel(it) => drop(self.features.insert(it.name, it.level)),
            LogRecord::ProducerIds(it) => self.next_producer_id = it.next_id,
            LogRecord::Voters(it) => {
                let addrs =
                    it.voters.iter().filter_map(|voter| Some((voter.id, voter.endpoints.first()?)));
                self.voters =
                    addrs.map(|(id, it)| (id, format!("{}:{}", it.host, it.port))).collect();
                if self.voters.is_empty() {
                    return Err("there are no voters".to_owned());
                }
            }
            LogRecord::Acl(it) => {
                if let Some(known) = self.acls.insert(it.id, it) {
                    return Err(format!("{known:?} exists already"));
                }
            }
            LogRecord::RemoveAcl(it) => {
                drop(self.acls.remove(&it.id).ok_or(format!("{it:?} is unknown"))?);
            }
            LogRecord::Quota(it) => {
                let key =
                    (it.entity.into_iter().map(|part| (part.kind, part.name)).collect(), it.name);
                self.quotas.remove(&key);
                self.quotas.extend((!it.removes).then_some((key, it.value_bits.cast_unsigned())));
            }
            LogRecord::Scram(it) => drop(self.users.insert((it.name.clone(), it.mechanism), it)),
            LogRecord::RemoveScram(it) => drop(self.users.remove(&(it.name, it.mechanism))),
            LogRecord::Token(it) => drop(self.tokens.insert(it.id.clone(), it)),
            LogRecord::RemoveToken(it) => drop(self.tokens.remove(&it.id)),
            LogRecord::RegisterController(it) => drop(self.controllers.insert(it.id)),
            LogRecord::UnregisterController(it) => drop(self.controllers.remove(&it.id)),
            LogRecord::NoOp(_)
            | LogRecord::BeginTransaction(_)
            | LogRecord::EndTransaction(_)
            | LogRecord::SnapshotHeader(_)
            | LogRecord::SnapshotFooter(_)
            | LogRecord::KRaftVersion(_) => {}
            other => return Err(format!("only Kafka's own controllers write {other:?}")),
        }
        match self.brokers.keys().find(|id| self.voters.contains_key(id)) {
            Some(id) => Err(format!("a broker and a controller have the id {id}")),
            None => Ok(()),
        }
    }

    fn replay_partition(&mut self, it: PartitionRecord) -> Result<(), String> {
        let before = self.partitions.get(&(it.topic, it.index));
        let fault = if !self.topics.contains_key(&it.topic) {
            "has no topic"
        } else if it.index > 0 && !self.partitions.contains_key(&(it.topic, it.index - 1)) {
            "leaves a gap"
        } else if it.directories.len() != it.replicas.len() {
            "lacks a directory"
        } else if before.is_some_and(|before| before.partition_epoch >= it.partition_epoch) {
            "has no new epoch, so a broker would ignore it"
        } else {
            self.partitions.insert((it.topic, it.index), it);
            return Ok(());
        };
        Err(format!("{it:?} {fault}"))
    }
}

#[cfg(test)]
mod tests {
    use yakt::kraft::kafka::protocol::records::{
        FeatureLevelRecord, RemoveTopicRecord, TopicRecord,
    };

    use super::*;

    #[test]
    fn records_that_would_harm_a_broker_are_refused() {
        let (id, name) = (Uuid::from_u128(7), "t".to_owned());
        let topic = LogRecord::Topic(TopicRecord { name, id });
        let partition = |index| {
            LogRecord::Partition(PartitionRecord { topic: id, index, ..Default::default() })
        };
        let mut image = Image::default();
        assert!(image.replay(topic.clone()).is_err());
        let level = FeatureLevelRecord { name: "metadata.version".to_owned(), level: 25 };
        image.replay(LogRecord::FeatureLevel(level)).unwrap();
        assert!(image.replay(partition(0)).is_err());
        assert!(image.replay(LogRecord::RemoveTopic(RemoveTopicRecord { id })).is_err());
        image.replay(topic.clone()).unwrap();
        assert!(image.replay(topic).is_err() && image.replay(partition(1)).is_err());
        image.replay(partition(0)).unwrap();
        assert!(image.replay(partition(0)).is_err());
    }
}

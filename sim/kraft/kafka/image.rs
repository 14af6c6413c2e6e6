//! The metadata as a broker has it, after it has replayed Kafka's records.

use std::collections::BTreeMap;

use yakt_controller::kafka::protocol::records as wire;
use yakt_controller::kafka::protocol::records::{
    AclRecord, LogRecord, PartitionRecord, RegisterBrokerRecord, ScramRecord, TokenRecord,
};
use yakt_controller::kafka::protocol::resource::TOPIC;
use yakt_controller::kafka::protocol::security::EntityPart;
use yakt_metadata::{QuotaEntity, Uuid};
use yakt_sim_model::Model;

use crate::fleet::wire::Key;

/// The names of the topics with messages begin with this text.
pub(super) const DATA: &str = "data-";

pub(super) fn key(partition: &PartitionRecord) -> Key {
    (partition.topic, partition.index.cast_unsigned())
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Image {
    pub(super) features: BTreeMap<String, i16>,
    /// The address of each node, by its Kafka id.
    pub(super) voters: BTreeMap<i32, String>,
    /// Kafka's own controllers that have registered.
    pub(super) controllers: BTreeMap<i32, wire::RegisterControllerRecord>,
    pub(super) brokers: BTreeMap<i32, RegisterBrokerRecord>,
    pub(super) topics: BTreeMap<Uuid, String>,
    pub(super) partitions: BTreeMap<(Uuid, i32), PartitionRecord>,
    pub(super) configs: BTreeMap<(i8, String, String), String>,
    pub(super) next_producer_id: i64,
    pub(super) acls: BTreeMap<Uuid, AclRecord>,
    pub(super) quotas: BTreeMap<(QuotaEntity, String), u64>,
    pub(super) users: BTreeMap<(String, i8), ScramRecord>,
    pub(super) tokens: BTreeMap<String, TokenRecord>,
    /// The records of the open transaction (KIP-868). They have no effect yet.
    pub(super) transaction: Option<Vec<LogRecord>>,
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
    pub(super) fn of(model: &Model) -> Result<Self, String> {
        // A shadow begins without a level.
        if !model.has_level(1) {
            return Ok(Self::default());
        }
        let (mut image, mut records) = (Self::default(), model.snapshot());
        // No broker can fetch before the first node has announced itself.
        records.retain(|record| !matches!(record, LogRecord::Voters(it) if it.voters.is_empty()));
        records.into_iter().try_for_each(|record| image.replay(record)).map(|()| image)
    }

    pub(super) fn has_level(&self, level: i16) -> bool {
        self.features.get("metadata.version") >= Some(&level)
    }

    pub(super) fn keeps_elr(&self) -> bool {
        self.features.contains_key("eligible.leader.replicas.version")
    }

    pub(super) fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.topics.iter().find(|(_, it)| *it == name).map(|(id, _)| *id)
    }

    /// Whether broker `id` may lead, and may be in an ISR.
    pub(super) fn is_active(&self, id: i32) -> bool {
        self.brokers.get(&id).is_some_and(|it| !it.is_fenced && !it.in_controlled_shutdown)
    }

    /// The form of a partition's record at the present level.
    pub(super) fn partition_form(&self) -> fn(PartitionRecord) -> LogRecord {
        if self.has_level(23) { LogRecord::Partition } else { LogRecord::PartitionWithoutElr }
    }

    /// The record of each object, in the order of a snapshot.
    pub(super) fn records(&self) -> Vec<LogRecord> {
        use LogRecord as R;
        let mut levels = Vec::from_iter(self.features.clone());
        levels.sort_by_key(|(name, _)| name != "metadata.version");
        let broker = if self.has_level(30) { R::BrokerWithCordons } else { R::RegisterBroker };
        let config = |((kind, resource, name), value)| {
            R::Config(wire::ConfigRecord { kind, resource, name, value: Some(value) })
        };
        let quota = |((entity, name), bits): ((QuotaEntity, _), u64)| {
            let entity = entity.into_iter().map(|(kind, name)| EntityPart { kind, name }).collect();
            R::Quota(wire::QuotaRecord {
                entity,
                name,
                value_bits: bits.cast_signed(),
                removes: false,
            })
        };
        let ids = wire::ProducerIdsRecord {
            broker_id: -1,
            broker_epoch: -1,
            next_id: self.next_producer_id,
        };
        let all = self.clone();
        (levels
            .into_iter()
            .map(|(name, level)| R::FeatureLevel(wire::FeatureLevelRecord { name, level })))
        .chain(all.brokers.into_values().map(broker))
        .chain(all.controllers.into_values().map(R::RegisterController))
        .chain(all.topics.into_iter().map(|(id, name)| R::Topic(wire::TopicRecord { name, id })))
        .chain(all.partitions.into_values().map(self.partition_form()))
        .chain(all.configs.into_iter().map(config))
        .chain(all.quotas.into_iter().map(quota))
        .chain((ids.next_id > 0).then_some(R::ProducerIds(ids)))
        .chain(all.acls.into_values().map(R::Acl))
        .chain(all.users.into_values().map(R::Scram))
        .chain(all.tokens.into_values().map(R::Token))
        .collect()
    }

    /// Compares the objects. The error is the first one that `other` has in another form.
    pub(super) fn compare(&self, other: &Self) -> Result<(), String> {
        let (own, other) = (self.records(), other.records());
        let mut pairs = (0..own.len().max(other.len())).map(|at| (own.get(at), other.get(at)));
        pairs
            .find(|it| it.0 != it.1)
            .map_or(Ok(()), |(own, other)| Err(format!("{own:?} in place of {other:?}")))
    }

    /// Applies a record. Records of equal meaning are stored in one form.
    ///
    /// # Errors
    ///
    /// If the record would stop a real broker, or misdirect its clients.
    pub(super) fn replay(&mut self, record: LogRecord) -> Result<(), String> {
        match (record, &mut self.transaction) {
            (LogRecord::BeginTransaction(_), None) => self.transaction = Some(Vec::new()),
            (LogRecord::AbortTransaction(_), Some(_)) => self.transaction = None,
            (LogRecord::EndTransaction(_), Some(_)) => {
                self.transaction.take().into_iter().flatten().try_for_each(|it| self.apply(it))?;
            }
            (record, Some(open)) if record.control_type().is_none() => open.push(record),
            (record, _) => self.apply(record)?,
        }
        Ok(())
    }

    fn apply(&mut self, record: LogRecord) -> Result<(), String> {
        let is_first =
            matches!(&record, LogRecord::FeatureLevel(it) if it.name == "metadata.version");
        let level = self.features.get("metadata.version").copied();
        if !is_first && record.control_type().is_none() && level < Some(first_level(&record)) {
            return Err(format!("{record:?} comes at metadata.version {level:?}"));
        }
        match record {
            LogRecord::FenceBroker(it) => {
                self.broker(it.broker_id, it.broker_epoch)?.is_fenced = true;
            }
            LogRecord::UnfenceBroker(it) => {
                self.broker(it.broker_id, it.broker_epoch)?.is_fenced = false;
            }
            LogRecord::BrokerChange(it) => self.change_broker(it)?,
            LogRecord::PartitionChange(it) => self.change_partition(it)?,
            LogRecord::ClearElr(it) => self.clear_elr(&it.topic),
            LogRecord::RegisterBroker(mut it) | LogRecord::BrokerWithCordons(mut it) => {
                it.features.sort_by(|a, b| a.name.cmp(&b.name));
                drop(self.brokers.insert(it.broker_id, it));
            }
            LogRecord::UnregisterBroker(it) => {
                self.broker(it.broker_id, it.broker_epoch)?;
                self.brokers.remove(&it.broker_id);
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
            LogRecord::RegisterController(mut it) => {
                it.features.sort_by(|a, b| a.name.cmp(&b.name));
                self.controllers.insert(it.id, it);
            }
            LogRecord::UnregisterController(it) => drop(self.controllers.remove(&it.id)),
            LogRecord::NoOp(_) | LogRecord::ZkState(_) => {}
            other if other.control_type().is_some() => {}
            other => return Err(format!("{other:?} is out of order")),
        }
        match self.brokers.keys().find(|id| self.voters.contains_key(id)) {
            Some(id) => Err(format!("a broker and a controller have the id {id}")),
            None => Ok(()),
        }
    }

    fn broker(&mut self, id: i32, epoch: i64) -> Result<&mut RegisterBrokerRecord, String> {
        let known = self.brokers.get_mut(&id).filter(|it| it.broker_epoch == epoch);
        known.ok_or_else(|| format!("broker {id} with the epoch {epoch} is unknown"))
    }

    fn change_broker(&mut self, change: wire::BrokerChangeRecord) -> Result<(), String> {
        let it = self.broker(change.broker_id, change.broker_epoch)?;
        it.is_fenced = if change.fenced == 0 { it.is_fenced } else { change.fenced > 0 };
        it.in_controlled_shutdown |= change.in_controlled_shutdown > 0;
        it.cordoned_dirs = change.cordoned_dirs.or(it.cordoned_dirs.take());
        if !change.log_dirs.is_empty() {
            it.log_dirs = change.log_dirs;
        }
        Ok(())
    }

    fn change_partition(&mut self, change: wire::PartitionChangeRecord) -> Result<(), String> {
        let it = self
            .partitions
            .get(&(change.topic, change.index))
            .ok_or("an unknown partition changes")?
            .clone();
        let is_elected = change.leader != wire::SAME_LEADER;
        self.replay_partition(PartitionRecord {
            replicas: change.replicas.unwrap_or(it.replicas),
            isr: change.isr.unwrap_or(it.isr),
            removing: change.removing.unwrap_or(it.removing),
            adding: change.adding.unwrap_or(it.adding),
            leader: if is_elected { change.leader } else { it.leader },
            recovery_state: Some(change.recovery_state)
                .filter(|it| *it >= 0)
                .unwrap_or(it.recovery_state),
            leader_epoch: it.leader_epoch + i32::from(is_elected),
            partition_epoch: it.partition_epoch + 1,
            directories: change.directories.unwrap_or(it.directories),
            elr: change.elr.or(it.elr),
            last_known_elr: change.last_known_elr.or(it.last_known_elr),
            ..it
        })
    }

    fn clear_elr(&mut self, topic: &str) {
        let all = self.partitions.values_mut();
        for it in all.filter(|it| topic.is_empty() || self.topics[&it.topic] == topic) {
            it.partition_epoch += i32::from(it.elr.take().or(it.last_known_elr.take()).is_some());
        }
    }

    fn replay_partition(&mut self, mut it: PartitionRecord) -> Result<(), String> {
        it.elr.take_if(|ids| ids.is_empty());
        it.last_known_elr.take_if(|ids| ids.is_empty());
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
    use yakt_controller::kafka::protocol::records::{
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

//! The metadata as a broker has it.
//!
//! There are two ways to an [`Image`]: replaying Kafka's records, and reading a node's state. They
//! share no code with the listener, and must agree.

use std::collections::BTreeMap;

use yakt::kraft::kafka::protocol::brokers::BrokerListener;
use yakt::kraft::kafka::protocol::quorum::FeatureLevels;
use yakt::kraft::kafka::protocol::records::{LogRecord, PartitionRecord, RegisterBrokerRecord};
use yakt::metadata::{
    self, BrokerId, BrokerStatus, ClientResource, ConfigResource, QuotaEntity, ScramMechanism,
    SecurityRecord, State, Uuid,
};

/// Kafka's id of a topic as the owner of configs.
const TOPIC: i8 = 2;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Image {
    pub(super) features: BTreeMap<String, i16>,
    /// The address of each controller, by its Kafka id.
    pub(super) voters: BTreeMap<i32, String>,
    pub(super) brokers: BTreeMap<i32, RegisterBrokerRecord>,
    pub(super) topics: BTreeMap<Uuid, String>,
    pub(super) partitions: BTreeMap<(Uuid, i32), PartitionRecord>,
    pub(super) configs: BTreeMap<(i8, String, String), String>,
    next_producer_id: i64,
    /// The numbers and the texts of each ACL.
    acls: BTreeMap<Uuid, ([i8; 4], [String; 3])>,
    quotas: BTreeMap<(QuotaEntity, String), u64>,
    /// The salt and the two keys of each user and mechanism.
    users: BTreeMap<(String, i8), [Vec<u8>; 3]>,
}

fn int(number: impl Into<u32>) -> i32 {
    number.into().cast_signed()
}

fn ints(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().copied().map(int).collect()
}

fn broker(state: &State, broker: &metadata::RegisterBrokerRecord) -> RegisterBrokerRecord {
    let listeners = broker.listeners.iter().map(|it| BrokerListener {
        name: it.name.to_string(),
        host: it.host.to_string(),
        port: it.port.get(),
        protocol: (it.security_protocol.as_str() == "SSL").into(),
    });
    let features = broker.features.iter().map(|(name, it)| FeatureLevels {
        name: name.to_string(),
        min: it.min().cast_signed(),
        max: it.max().cast_signed(),
    });
    RegisterBrokerRecord {
        broker_id: int(broker.broker_id),
        is_migrating: false,
        incarnation: broker.uuid,
        broker_epoch: broker.broker_epoch.get().cast_signed(),
        listeners: listeners.collect(),
        features: features.collect(),
        rack: (!broker.rack_id.as_str().is_empty()).then(|| broker.rack_id.to_string()),
        is_fenced: broker.broker_status == BrokerStatus::Fenced,
        in_controlled_shutdown: broker.in_controlled_shutdown,
        log_dirs: broker.log_dirs.clone(),
        cordoned_dirs: state
            .kafka()
            .and_then(|it| it.cordoned_directories(broker.broker_id))
            .map(Vec::from),
    }
}

/// The partition as a broker should have it.
pub(super) fn partition(state: &State, it: &metadata::PartitionRecord) -> PartitionRecord {
    let leader = it.leader.and_then(|leader| state.broker(&leader.into()));
    let eligible = state.eligible_leaders(&it.topic, it.partition_id);
    PartitionRecord {
        elr: eligible.as_ref().map(|it| ints(&it.replicas)).filter(|it| !it.is_empty()),
        last_known_elr: eligible.and_then(|it| it.last_known).map(|id| vec![int(id)]),
        index: int(it.partition_id),
        topic: it.topic,
        replicas: ints(&it.replicas),
        isr: ints(&it.isr),
        removing: ints(&it.removing),
        adding: ints(&it.adding),
        leader: leader.map_or(-1, |leader| int(leader.fields.broker_id)),
        recovery_state: it.recovering.into(),
        leader_epoch: int(it.leader_epoch),
        partition_epoch: int(it.partition_epoch),
        directories: state.replica_directories(&it.topic, it.partition_id).unwrap_or_default(),
    }
}

impl Image {
    /// The image that a broker should have at the next offset of `state`.
    pub(super) fn of(state: &State) -> Self {
        let levels =
            state.known_features().iter().map(|it| (it.name, state.feature_level(it.name)));
        let levels = levels.filter(|(name, level)| *level > 0 && *name != "kraft.version");
        let voters = state.kafka().into_iter().flat_map(metadata::KafkaMode::controllers);
        let configs = state.configs().map(|config| {
            let (kind, owner) = match &config.fields.resource {
                ConfigResource::Topic(name) => (TOPIC, name.to_string()),
                ConfigResource::Broker(id) => (4, id.map(|id| id.to_string()).unwrap_or_default()),
            };
            let value = config.fields.value.as_ref().map(ToString::to_string).unwrap_or_default();
            ((kind, owner, config.fields.name.to_string()), value)
        });
        let of_clients = state.kafka().into_iter().flat_map(metadata::KafkaMode::client_configs);
        let of_clients = of_clients.map(|(owner, name, value)| {
            let kind = if matches!(owner, ClientResource::Group(_)) { 32 } else { 16 };
            ((kind, owner.name().to_owned(), name.to_string()), value.to_string())
        });
        let partitions = state.partitions().map(|it| partition(state, &it.fields));
        let block = state.producer_id_block();
        let mut image = Self {
            features: levels.map(|(name, level)| (name.to_owned(), level.cast_signed())).collect(),
            voters: voters.map(|it| (int(it.id), format!("{}:{}", it.host, it.port))).collect(),
            brokers: state
                .brokers()
                .map(|it| (int(it.fields.broker_id), broker(state, &it.fields)))
                .collect(),
            topics: state.topics().map(|it| (it.fields.uuid, it.fields.name.to_string())).collect(),
            partitions: partitions.map(|it| ((it.topic, it.index), it)).collect(),
            configs: configs.chain(of_clients).collect(),
            next_producer_id: block.map_or(0, |it| it.fields.next_producer_id.get().cast_signed()),
            ..Self::default()
        };
        state
            .kafka()
            .into_iter()
            .flat_map(metadata::KafkaMode::security_records)
            .for_each(|it| image.add(it));
        image
    }

    fn add(&mut self, record: SecurityRecord) {
        match record {
            SecurityRecord::Acl(it, id, _) => {
                let numbers = [
                    it.resource_type,
                    3 + i8::from(it.is_prefix),
                    it.operation,
                    2 + i8::from(it.allows),
                ];
                self.acls.insert(id, (numbers, [it.name, it.principal, it.host]));
            }
            SecurityRecord::Quota(entity, name, bits) => {
                self.quotas.extend(bits.map(|bits| ((entity, name), bits)));
            }
            SecurityRecord::Scram(name, mechanism, keys) => {
                let keys = keys.map(|it| {
                    [it.salt, it.stored_key.expose().clone(), it.server_key.expose().clone()]
                });
                let number = if mechanism == ScramMechanism::Sha256 { 1 } else { 2 };
                self.users.extend(keys.map(|keys| ((name, number), keys)));
            }
            SecurityRecord::Password(broker, name, value) => {
                let key =
                    (4, broker.map(|id| id.to_string()).unwrap_or_default(), name.to_string());
                self.configs.extend(value.map(|value| (key, value.expose().to_string())));
            }
            other => panic!("the image has no place for {other:?}"),
        }
    }

    /// Applies a record.
    ///
    /// # Errors
    ///
    /// If the record would stop a real broker, or misdirect its clients.
    pub(super) fn replay(&mut self, record: LogRecord) -> Result<(), String> {
        let is_first =
            matches!(&record, LogRecord::FeatureLevel(it) if it.name == "metadata.version");
        if !is_first && record.control_type().is_none() && self.features.is_empty() {
            return Err(format!("{record:?} comes before metadata.version"));
        }
        match record {
            LogRecord::RegisterBroker(it) | LogRecord::BrokerWithCordons(it) => {
                self.brokers.insert(it.broker_id, it);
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
                let numbers = [it.resource_type, it.pattern, it.operation, it.permission];
                let (id, acl) = (it.id, (numbers, [it.name, it.principal, it.host]));
                if self.acls.values().any(|known| *known == acl)
                    || self.acls.insert(id, acl).is_some()
                {
                    return Err(format!("the ACL {id} exists already"));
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
            LogRecord::Scram(it) => {
                let keys = [it.salt, it.stored_key, it.server_key].map(Vec::from);
                self.users.insert((it.name, it.mechanism), keys);
            }
            LogRecord::RemoveScram(it) => drop(self.users.remove(&(it.name, it.mechanism))),
            LogRecord::NoOp(_)
            | LogRecord::Token(_)
            | LogRecord::RemoveToken(_)
            | LogRecord::RegisterController(_)
            | LogRecord::UnregisterController(_)
            | LogRecord::SnapshotHeader(_)
            | LogRecord::SnapshotFooter(_)
            | LogRecord::KRaftVersion(_) => {}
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

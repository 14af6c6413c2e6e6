//! The size of the metadata in memory, and the growth that a command can cause, for the quota.
//!
//! Each object has a fixed price, which includes its index entries. Long texts and lists cost
//! extra. Two parts have limits of their own, and do not count: the deleted topics that diffs show,
//! and the records that are kept for watchers.
//!
//! A command that keeps a full cluster running declares no growth. That includes every change of a
//! broker's status, and the restart of a broker with a session, although both extend the history.
//! Neither does a command that replaces an object by a similar one, such as a new password.

use std::collections::BTreeMap;

use super::config::{config_definition, edit_list};
use super::limits::{PARTITIONS_CREATED_MAX, REPLICAS_MAX};
use super::state::State;
use super::{
    Acl, AlterConfigs, BrokerRef, BrokerStatus, Command, ConfigChange, ConfigName, ConfigOperation,
    ConfigRecord, ConfigResource, ConfigValue, CreatePartitions, CreateTopic, FeatureName,
    KafkaResource, Layout, Listener, PartitionId, PartitionRecord, ReassignPartition,
    RegisterBroker, RegisterBrokerRecord, SecurityRecord, UpdateBroker, Uuid,
};

/// A partition with up to [`USUAL_REPLICAS`] replicas.
const PARTITION_BYTES: usize = 128;
const USUAL_REPLICAS: usize = 3;
/// Each further replica of a partition.
const REPLICA_BYTES: usize = 16;
/// The lists of a partition during a reassignment.
const REASSIGNMENT_BYTES: usize = 384;
/// A topic with a name of ordinary length.
const TOPIC_BYTES: usize = 512;
const PRODUCER_BYTES: usize = 192;
/// An incarnation of a broker, without its lists.
const BROKER_BYTES: usize = 1_024;
/// A listener or a feature of a broker, without its texts.
const ITEM_BYTES: usize = 128;
const LOG_DIR_BYTES: usize = 64;
/// A replica outside the usual directory of its broker.
const MOVED_REPLICA_BYTES: usize = 48;
/// A change of a broker's registration.
const BROKER_CHANGE_BYTES: usize = 256;
/// A config without its value. A resource with a single config has a map of its own.
const CONFIG_BYTES: usize = 1_024;

/// A value of this many bytes may replace any shorter one. Numbers and passwords fit.
const SHORT_VALUE_BYTES: usize = 256;

/// The bytes of a config with a value of `len` bytes. The value counts twice: unlike the other
/// objects, it is as large in a snapshot as in memory.
const fn config_bytes(len: usize) -> usize {
    CONFIG_BYTES + 2 * len
}

/// The growth if a value of `after` bytes replaces one of `before` bytes. A new password or key is
/// often a little longer, so a value may fill its power of two. That bounds the sum of many small
/// steps.
fn replacement_bytes(before: usize, after: usize) -> usize {
    let room = before.max(SHORT_VALUE_BYTES).next_power_of_two();
    if after <= room { 0 } else { config_bytes(after) - config_bytes(before) }
}

fn stored_config_bytes(config: &ConfigRecord) -> usize {
    config_bytes(config.value.as_ref().map_or(0, |value| value.as_str().len()))
}

fn broker_bytes<'a>(
    listeners: &[Listener],
    log_dirs: usize,
    features: impl Iterator<Item = &'a str>,
) -> usize {
    let listeners = listeners.iter().map(|l| l.name.as_str().len() + l.host.as_str().len());
    let texts = listeners.chain(features.map(str::len));
    BROKER_BYTES + log_dirs * LOG_DIR_BYTES + texts.map(|len| ITEM_BYTES + len).sum::<usize>()
}

fn stored_broker_bytes(broker: &RegisterBrokerRecord) -> usize {
    let features = broker.features.keys().map(FeatureName::as_str);
    broker_bytes(&broker.listeners, broker.log_dirs.len(), features)
}

/// The bytes of `count` new partitions. Zero if the command is refused in every state, so that its
/// sender learns the real cause.
fn partitions_bytes(count: usize, replicas: usize) -> usize {
    if count > PARTITIONS_CREATED_MAX || replicas > REPLICAS_MAX {
        return 0;
    }
    count * (PARTITION_BYTES + replicas.saturating_sub(USUAL_REPLICAS) * REPLICA_BYTES)
}

fn assigned_bytes(assignments: &[Vec<BrokerRef>]) -> usize {
    partitions_bytes(assignments.len(), assignments.iter().map(Vec::len).max().unwrap_or(0))
}

/// The size of one state in bytes.
pub(super) struct SizeEstimate<'a>(pub(super) &'a State);

impl SizeEstimate<'_> {
    /// Costs O(brokers + configs + reassignments). A replica beyond the third counts only while it
    /// is in sync, because only those replicas have an index.
    pub(super) fn bytes(&self) -> usize {
        let brokers = self.0.broker_table();
        let partitions = self.0.partition_table();
        let configs = self.0.config_table();
        let in_sync: usize = brokers.by_id().keys().map(|id| partitions.in_sync_count(*id)).sum();
        partitions.len() * PARTITION_BYTES
            + in_sync.saturating_sub(partitions.len() * USUAL_REPLICAS) * REPLICA_BYTES
            + partitions.reassigned().count() * REASSIGNMENT_BYTES
            + self.0.topic_count() * TOPIC_BYTES
            + self.0.producer_count() * PRODUCER_BYTES
            + brokers.all().map(|broker| stored_broker_bytes(&broker.fields)).sum::<usize>()
            + brokers.changes().len() * BROKER_CHANGE_BYTES
            + configs.all().map(|config| stored_config_bytes(&config.fields)).sum::<usize>()
            + (partitions.marks.len() + partitions.full_isrs.len()) * MOVED_REPLICA_BYTES
            + self.0.kafka().map_or(0, |kafka| {
                let texts =
                    kafka.client_configs().map(|(of, _, it)| of.name().len() + it.as_str().len());
                kafka.directories.moved_count() * MOVED_REPLICA_BYTES
                    + texts.map(config_bytes).sum::<usize>()
                    + kafka.registered_controllers().map(SecurityRecord::bytes_of).sum::<usize>()
                    + kafka.security.bytes
            })
    }

    /// The most that `command` adds to [`bytes`](Self::bytes).
    pub(super) fn growth(&self, command: &Command) -> usize {
        let security = self.0.kafka().map(|kafka| &kafka.security);
        match command {
            Command::RegisterBroker(broker) | Command::Register { broker, .. } => {
                self.registration_growth(broker)
            }
            Command::UpdateBroker(update) => self.update_growth(update),
            Command::CreateTopic(topic) => self.topic_growth(topic),
            Command::CreatePartitions(more) => self.partitions_growth(more),
            Command::CreatePartition(partition) => {
                let moves = !partition.adding.is_empty() || !partition.removing.is_empty();
                partitions_bytes(1, partition.replicas.len())
                    + usize::from(moves) * REASSIGNMENT_BYTES
            }
            Command::ReassignPartition(reassign) | Command::ReassignEqually(reassign) => {
                self.reassignment_growth(reassign)
            }
            Command::RegisterProducer(_) => PRODUCER_BYTES,
            Command::AlterConfigs(AlterConfigs { resource, changes }) => {
                self.configs_growth(&KafkaResource::Cluster(resource.clone()), changes, false)
            }
            Command::AlterKafkaConfigs { resource, changes, is_whole }
            | Command::ForwardConfigs { resource, changes, is_whole } => {
                self.configs_growth(resource, changes, *is_whole)
            }
            Command::AlterAcls { acls, exist } => {
                let is_new = |acl: &&Acl| {
                    let known = security.and_then(|it| it.acls_named(acl.resource_type, &acl.name));
                    *exist && !known.is_some_and(|known| known.contains_key(*acl))
                };
                let bytes = |acl| SecurityRecord::bytes_of(&(acl, Uuid::nil()));
                acls.iter().filter(is_new).map(bytes).sum()
            }
            Command::AlterScram { user, changes } => {
                // A new password may come with a longer salt, and for both mechanisms.
                let has = |kind| {
                    security.is_some_and(|it| it.scram.contains_key(&(user.to_owned(), kind)))
                };
                if changes.iter().any(|(mechanism, _)| has(*mechanism)) {
                    return 0;
                }
                let set = changes.iter().filter(|(_, keys)| keys.is_some());
                set.map(|change| SecurityRecord::bytes_of(&(user, change))).sum()
            }
            Command::AlterQuotas { entity, changes } => {
                let has = |name: &String| {
                    security
                        .is_some_and(|it| it.quotas.contains_key(&(entity.clone(), name.clone())))
                };
                let new = changes.iter().filter(|(name, bits)| bits.is_some() && !has(name));
                new.map(|change| SecurityRecord::bytes_of(&(entity, change))).sum()
            }
            Command::CreateToken(token) => SecurityRecord::bytes_of(&(&token.id, token)),
            Command::RegisterController(it) => {
                let is_known =
                    self.0.kafka().is_some_and(|kafka| kafka.registered.contains_key(&it.id));
                if is_known { 0 } else { SecurityRecord::bytes_of(it) }
            }
            Command::UnregisterBroker(_)
            | Command::DeleteTopic(_)
            | Command::FenceBroker(_)
            | Command::UnfenceBroker(_)
            | Command::BeginShutdown(_)
            | Command::AlterPartition(_)
            | Command::ElectLeaders(_)
            | Command::AllocateProducerIds(_)
            | Command::UpdateFeature(_)
            | Command::Cordon { .. }
            | Command::Repair(_)
            | Command::InstallLeaders(_)
            | Command::NoteDivergence(..)
            | Command::UnregisterController(_)
            | Command::AlterToken { .. }
            | Command::SweepTokens { .. }
            | Command::Idle
            | Command::Job(_)
            | Command::RaiseEpoch
            | Command::NoteSnapshot(_)
            | Command::NoteSettings(_)
            | Command::NoteSilences(_)
            | Command::NoteUnreached(_)
            | Command::NoteBroker(..)
            | Command::TurnOnEligible
            | Command::SetElectionRule(_)
            | Command::DismissBroker(_)
            | Command::AlterGuardRails(_)
            | Command::Switch { .. }
            | Command::Found { .. }
            | Command::Announce(_)
            | Command::Retire(_)
            | Command::FailDirectories { .. }
            | Command::AssignDirectories { .. }
            | Command::UpdateFeatures(_) => 0,
        }
    }

    fn registration_growth(&self, broker: &RegisterBroker) -> usize {
        let Some(session) = &broker.session else { return BROKER_BYTES };
        if self.0.broker_table().is_live(broker.broker_id) {
            return 0;
        }
        let features = session.features.keys().map(FeatureName::as_str);
        broker_bytes(&session.listeners, session.log_dirs.len(), features)
    }

    fn update_growth(&self, update: &UpdateBroker) -> usize {
        let before =
            self.0.broker_table().get(&update.broker).map(|broker| broker.fields.broker_status);
        match update.status {
            Some(BrokerStatus::Closed) => 0,
            Some(status) if Some(status) != before => 0,
            _ => BROKER_CHANGE_BYTES,
        }
    }

    fn topic_growth(&self, topic: &CreateTopic) -> usize {
        let in_force = self.0.configs_in_force();
        let partitions = match &topic.layout {
            None => 0,
            Some(Layout::Assignments(assignments)) => assigned_bytes(assignments),
            Some(Layout::Counts { partitions, replication_factor, .. }) => partitions_bytes(
                partitions.unwrap_or_else(|| in_force.default_count("num.partitions")) as usize,
                replication_factor.map_or_else(|| in_force.default_replicas(), usize::from),
            ),
        };
        let configs = topic.configs.iter().map(|(_, value)| config_bytes(value.as_str().len()));
        TOPIC_BYTES + partitions + configs.sum::<usize>()
    }

    fn partitions_growth(&self, more: &CreatePartitions) -> usize {
        if let Some(assignments) = &more.assignments {
            return assigned_bytes(assignments);
        }
        let in_force = self.0.configs_in_force();
        let count = more.count as usize;
        let Some(topic) = self.0.topic_table().number(&more.topic) else {
            // A command under way may create the topic.
            return partitions_bytes(
                count.min(PARTITIONS_CREATED_MAX),
                in_force.default_replicas(),
            );
        };
        let partitions = self.0.partition_table();
        let mut present = partitions.of_topic(topic, PartitionId::MIN).peekable();
        let first = present.peek().map(|(_, slot)| partitions.row(*slot).lists().all.len());
        let replicas =
            first.filter(|count| *count > 0).unwrap_or_else(|| in_force.default_replicas());
        partitions_bytes(count.saturating_sub(present.count()), replicas.min(REPLICAS_MAX))
    }

    /// Another target of the same size for a running move is no growth. Neither is a move that
    /// ends immediately, because it only reorders or drops replicas.
    fn reassignment_growth(&self, change: &ReassignPartition) -> usize {
        let Some(target) = &change.replicas else { return 0 };
        let is_among = |ids: &[_]| {
            let has = |it| self.0.broker(it).is_some_and(|it| ids.contains(&it.fields.broker_id));
            target.iter().all(has)
        };
        let replaces = self.0.partition(&change.topic, change.partition_id).is_some_and(|it| {
            let PartitionRecord { replicas, isr, adding, removing, .. } = &it.fields;
            if adding.is_empty() && removing.is_empty() {
                is_among(if target.len() == replicas.len() { replicas } else { isr })
            } else {
                target.len() + removing.len() <= replicas.len() || is_among(replicas)
            }
        });
        if replaces { 0 } else { REASSIGNMENT_BYTES + target.len() * REPLICA_BYTES }
    }

    /// The values that `resource` has, including secret ones.
    fn stored_configs(&self, resource: &KafkaResource) -> BTreeMap<ConfigName, ConfigValue> {
        match resource {
            KafkaResource::Client(of) => {
                self.0.kafka().map(|it| it.configs_of(of)).unwrap_or_default()
            }
            KafkaResource::Cluster(of) => {
                let secret = self.0.kafka().into_iter().flat_map(|it| &it.security.passwords);
                let secret = secret.filter(|((owner, _), _)| ConfigResource::Broker(*owner) == *of);
                let plain = self.0.configs_of(of).map(|(name, it)| (name.clone(), it.clone()));
                plain
                    .chain(secret.map(|((_, name), it)| (name.clone(), it.expose().clone())))
                    .collect()
            }
        }
    }

    /// A new config takes the place of a dropped one only if the command sets the whole resource.
    /// Otherwise several commands under way could each count on the same deletion.
    fn configs_growth(
        &self,
        resource: &KafkaResource,
        changes: &[ConfigChange],
        is_whole: bool,
    ) -> usize {
        let stored = self.stored_configs(resource);
        let is_dropped = |name: &ConfigName| is_whole && changes.iter().all(|it| it.name != *name);
        let mut dropped =
            stored.iter().filter(|(name, _)| is_dropped(name)).map(|(_, it)| it.as_str());
        let owner_len = if let KafkaResource::Client(of) = resource { of.name().len() } else { 0 };
        let growth = |ConfigChange { name, operation }: &ConfigChange| {
            let before = stored.get(name).map(ConfigValue::as_str);
            let inherited = || {
                let KafkaResource::Cluster(of) = resource else { return None };
                let definition = config_definition(of.resource_type(), name.as_str())?;
                self.0.configs_in_force().value(of, definition).0
            };
            let list = || before.or_else(inherited).unwrap_or_default();
            let len = match operation {
                ConfigOperation::Delete => return 0,
                ConfigOperation::Set(value) => value.as_str().len(),
                ConfigOperation::Append(items) => edit_list(list(), items.as_str(), true).len(),
                ConfigOperation::Subtract(_) => list().len(),
            };
            let replaced = before.or_else(|| dropped.next());
            replaced.map_or(config_bytes(owner_len + len), |it| replacement_bytes(it.len(), len))
        };
        changes.iter().map(growth).sum()
    }
}

#[cfg(test)]
mod tests {
    use yakt_base::machine::{Machine, QUOTA_BYTES, Timestamp};

    use super::*;
    use crate::{BrokerId, Command, DeleteTopic, RackId, RegisterProducer, SecurityProtocol};

    const TOPIC: Uuid = Uuid::from_u128(100);

    fn broker(id: u32) -> BrokerRef {
        BrokerId::try_from(id).unwrap().into()
    }

    fn register(id: u32) -> Command {
        Command::RegisterBroker(RegisterBroker {
            uuid: Uuid::from_u128(id.into()),
            broker_id: BrokerId::try_from(id).unwrap(),
            host: "broker".parse().unwrap(),
            port: "9092".parse().unwrap(),
            security_protocol: SecurityProtocol::default(),
            rack_id: RackId::default(),
            session: None,
        })
    }

    fn update(status: Option<BrokerStatus>) -> Command {
        let (host, port, security_protocol, epoch) = (None, None, None, None);
        let broker = broker(1);
        Command::UpdateBroker(UpdateBroker { broker, host, port, security_protocol, status, epoch })
    }

    fn create(partitions: u32, replicas: u16) -> Command {
        let (partitions, replication_factor) = (Some(partitions), Some(replicas));
        let layout = Some(Layout::Counts { partitions, replication_factor, seed: 0 });
        let configs = vec![("retention.ms".parse().unwrap(), "1000".parse().unwrap())];
        Command::CreateTopic(CreateTopic {
            uuid: TOPIC,
            name: "t".parse().unwrap(),
            layout,
            configs,
        })
    }

    fn alter(name: &str, operation: ConfigOperation) -> Command {
        let changes = vec![ConfigChange { name: name.parse().unwrap(), operation }];
        let resource = ConfigResource::Topic("t".parse().unwrap());
        Command::AlterConfigs(AlterConfigs { resource, changes })
    }

    /// Applies `change`. Returns the declared growth, and the sizes before and after.
    fn apply(state: &mut State, change: &Command) -> [usize; 3] {
        let (growth, before) = (SizeEstimate(state).growth(change), SizeEstimate(state).bytes());
        let now = Timestamp::from_micros(state.last_change().micros() + 1);
        state.apply(now, &change.clone().into()).unwrap();
        [growth, before, SizeEstimate(state).bytes()]
    }

    #[test]
    fn ten_million_partitions_fit_into_the_default_quota() {
        let topics = 100_000 * SizeEstimate(&State::new()).growth(&create(100, 3));
        assert!((topics as u64) < QUOTA_BYTES, "{topics}");
    }

    #[test]
    fn every_kind_of_object_counts_and_no_command_adds_more_than_it_declares() {
        let (topic, partition_id) = (TOPIC, PartitionId::MIN);
        let changes = (1..=7).map(register).chain([
            update(None),
            create(20, 6),
            Command::CreatePartitions(CreatePartitions {
                topic,
                count: 30,
                assignments: None,
                seed: 0,
            }),
            Command::ReassignPartition(ReassignPartition {
                topic,
                partition_id,
                replicas: Some((1..=7).map(broker).collect()),
            }),
            Command::RegisterProducer(RegisterProducer { broker: broker(1), producer_id: None }),
            alter("segment.ms", ConfigOperation::Set("1000000".parse().unwrap())),
            alter("cleanup.policy", ConfigOperation::Append("compact".parse().unwrap())),
        ]);
        let mut state = State::new();
        for change in changes {
            let [growth, before, after] = apply(&mut state, &change);
            assert!(before < after && after <= before + growth, "{change:?}: {before} {after}");
        }
    }

    #[test]
    fn deleting_and_fencing_need_no_room() {
        let mut state = State::new();
        let [_, _, without_topic] = apply(&mut state, &register(1));
        apply(&mut state, &create(100, 1));
        for change in [
            alter("retention.ms", ConfigOperation::Set("999".parse().unwrap())),
            alter("retention.ms", ConfigOperation::Delete),
            Command::DeleteTopic(DeleteTopic { topic: TOPIC }),
        ] {
            let [growth, before, after] = apply(&mut state, &change);
            assert!(growth == 0 && after < before, "{change:?}");
        }
        assert_eq!(SizeEstimate(&state).bytes(), without_topic);
        for status in [BrokerStatus::Fenced, BrokerStatus::Alive, BrokerStatus::Closed] {
            assert_eq!(apply(&mut state, &update(Some(status)))[0], 0, "{status}");
        }
    }

    #[test]
    fn small_steps_cannot_grow_a_value_without_a_limit() {
        let reached = |from| (from..10_000).find(|len| replacement_bytes(*len, len + 1) > 0);
        assert_eq!([0, 256, 1_700].map(reached), [Some(256), Some(256), Some(2_048)]);
    }
}

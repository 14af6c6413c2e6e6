//! Turns the metadata's records into Kafka's, one for one.
//!
//! Kafka's own controller writes changes, such as `PartitionChangeRecord`. A broker also accepts the
//! whole record of an object that it knows. A record that Kafka lacks becomes a `NoOpRecord`.

use std::collections::BTreeMap;

use uuid::Uuid;
use yakt_metadata::{
    Acl, BrokerStatus, ClientConfig, ClientResource, ConfigRecord, ConfigSource, DelegationToken,
    Entry, FeatureName, FeatureRange, KRAFT_VERSION, KafkaController, KafkaVoter, Listener,
    Original, PartitionEntry, Record, RegisterBrokerRecord, ResourceName, ResourceType,
    ScramMechanism, SecurityRecord, State,
};

use super::number::{int, ints, long};
use super::protocol::batch::EncodedRecord;
use super::protocol::brokers::BrokerListener;
use super::protocol::quorum::{Endpoint, FeatureLevels};
use super::protocol::records::{self, Levels, LogRecord, NoOpRecord, Voter, VotersRecord};
use super::protocol::security::{AclBinding, EntityPart, acl};
use super::protocol::{SECURITY_PROTOCOLS, resource};

pub(super) fn original(record: &Original) -> EncodedRecord {
    let Original { control, ends_batch, .. } = *record;
    EncodedRecord { control, value: record.value.expose().clone(), ends_batch }
}

/// A feature's level for Kafka.
pub(super) fn level(level: u16) -> i16 {
    i16::try_from(level).unwrap_or(i16::MAX)
}

/// Kafka's id of the source of a value.
pub(super) const fn source_id(source: ConfigSource) -> i8 {
    match source {
        ConfigSource::Topic => 1,
        ConfigSource::Broker => 2,
        ConfigSource::ClusterDefault => 3,
        ConfigSource::BuiltIn => 5,
    }
}

/// The directory id of a controller. Brokers only show it.
pub(super) const fn directory(controller: &KafkaController) -> Uuid {
    Uuid::from_u64_pair(1, controller.node)
}

pub(super) fn endpoint(controller: &KafkaController) -> Endpoint {
    Endpoint {
        name: controller.listener_name.to_string(),
        host: controller.host.to_string(),
        port: controller.port.get(),
    }
}

pub(super) fn voters<'a>(controllers: impl Iterator<Item = &'a KafkaController>) -> LogRecord {
    let voters = controllers.map(|controller| Voter {
        id: int(controller.id),
        directory: directory(controller),
        endpoints: vec![endpoint(controller)],
        kraft_levels: Levels { min: 0, max: 1 },
    });
    LogRecord::Voters(VotersRecord { version: 0, voters: voters.collect() })
}

pub(super) fn kafka_voters(all: &[KafkaVoter]) -> LogRecord {
    let voters = all.iter().map(|it| Voter {
        id: int(it.id),
        directory: it.directory,
        endpoints: vec![Endpoint {
            name: it.listener_name.to_string(),
            host: it.host.to_string(),
            port: it.port.get(),
        }],
        kraft_levels: Levels { min: 0, max: 1 },
    });
    LogRecord::Voters(VotersRecord { version: 0, voters: voters.collect() })
}

/// The control records that make a quorum dynamic, with these `voters`.
pub(super) fn dynamic_quorum(voters: &LogRecord) -> [EncodedRecord; 2] {
    [&LogRecord::KRaftVersion(records::KRaftVersionRecord { version: 0, level: 1 }), voters]
        .map(EncodedRecord::of)
}

/// Kafka's form of `record`. `state` is from the same time or later.
pub(super) fn record(state: &State, record: Entry) -> LogRecord {
    match record {
        Entry::Plain(record) => plain(state, &record),
        Entry::Partition(entry) => partition(state, &entry),
        Entry::Broker(record, cordoned) => broker(&record.fields, cordoned.as_deref()),
        Entry::Idle => LogRecord::NoOp(NoOpRecord {}),
        Entry::Begin => LogRecord::BeginTransaction(records::TransactionRecord::default()),
        Entry::End => LogRecord::EndTransaction(NoOpRecord {}),
        Entry::Voters(all) => kafka_voters(&all),
        Entry::Inherited(it) => self::record(state, it.0.clone()),
        Entry::Token(it, false) => {
            LogRecord::RemoveToken(records::RemoveTokenRecord { id: it.id.clone() })
        }
        Entry::Token(it, true) => {
            let DelegationToken {
                id,
                owner,
                requester,
                renewers,
                issued_ms,
                expires_ms,
                expires_max_ms,
            } = (*it).clone();
            LogRecord::Token(records::TokenRecord {
                owner,
                requester,
                renewers,
                issued_ms,
                expires_max_ms,
                expires_ms,
                id,
            })
        }
        Entry::Registration(it, false) => {
            LogRecord::UnregisterController(records::UnregisterControllerRecord { id: int(it.id) })
        }
        Entry::Registration(it, true) => {
            LogRecord::RegisterController(records::RegisterControllerRecord {
                id: int(it.id),
                incarnation: it.incarnation,
                can_migrate: false,
                listeners: listeners(&it.listeners),
                features: features(&it.features),
            })
        }
        Entry::Security(record) => security((*record).clone()),
        Entry::Controllers(controllers) => voters(controllers.values()),
        Entry::ClientConfig(config) => {
            let ClientConfig { resource, name, value } = &*config;
            LogRecord::Config(records::ConfigRecord {
                kind: match resource {
                    ClientResource::Group(_) => resource::GROUP,
                    ClientResource::Metrics(_) => resource::CLIENT_METRICS,
                },
                resource: resource.name().to_owned(),
                name: name.to_string(),
                value: value.as_ref().map(ToString::to_string),
            })
        }
    }
}

fn partition(state: &State, entry: &PartitionEntry) -> LogRecord {
    let (row, lists) = (&entry.row, entry.row.lists());
    let versioned =
        if entry.has_elr_fields { LogRecord::Partition } else { LogRecord::PartitionWithoutElr };
    versioned(records::PartitionRecord {
        index: int(row.partition_id()),
        topic: entry.topic.fields.uuid,
        replicas: ints(lists.all),
        isr: ints(&lists.isr),
        removing: ints(lists.removing),
        adding: ints(lists.adding),
        leader: lists.leader.map_or(-1, int),
        recovery_state: lists.recovering.into(),
        leader_epoch: int(row.leader_epoch()),
        partition_epoch: int(row.partition_epoch()),
        elr: Some(ints(lists.elr)).filter(|elr| !elr.is_empty()),
        last_known_elr: lists.last_leader.map(|id| vec![int(id)]),
        directories: state.kafka().map(|kafka| kafka.directories_in(entry)).unwrap_or_default(),
    })
}

#[deny(clippy::wildcard_enum_match_arm, reason = "each new kind of record needs its form here")]
fn plain(state: &State, record: &Record) -> LogRecord {
    match record {
        Record::RegisterBroker(record) => broker(&record.fields, None),
        Record::Topic(topic) => LogRecord::Topic(records::TopicRecord {
            name: topic.fields.name.to_string(),
            id: topic.fields.uuid,
        }),
        Record::RemoveTopic(topic) => {
            LogRecord::RemoveTopic(records::RemoveTopicRecord { id: topic.fields.uuid })
        }
        Record::Config(record) => config(&record.fields),
        Record::ProducerIdBlock(block) => {
            let owner = state.broker(&block.fields.broker.into());
            LogRecord::ProducerIds(records::ProducerIdsRecord {
                broker_id: owner.map_or(-1, |owner| int(owner.fields.broker_id)),
                broker_epoch: long(block.fields.broker_epoch),
                next_id: long(block.fields.next_producer_id),
            })
        }
        // Brokers learn `kraft.version` from a control record.
        Record::FeatureLevel(feature) if feature.fields.name.as_str() != KRAFT_VERSION => {
            LogRecord::FeatureLevel(records::FeatureLevelRecord {
                name: feature.fields.name.to_string(),
                level: level(feature.fields.feature_level),
            })
        }
        Record::FeatureLevel(_)
        | Record::RegistrationChange(_)
        | Record::ProducerIds(_)
        | Record::Partition(_) => LogRecord::NoOp(NoOpRecord {}),
        _ => unreachable!("the lint above demands an arm for each kind"),
    }
}

fn broker(broker: &RegisterBrokerRecord, cordoned: Option<&[Uuid]>) -> LogRecord {
    let (broker_id, broker_epoch) = (int(broker.broker_id), long(broker.broker_epoch));
    if broker.is_closed() {
        return LogRecord::UnregisterBroker(records::UnregisterBrokerRecord {
            broker_id,
            broker_epoch,
        });
    }
    let record = records::RegisterBrokerRecord {
        broker_id,
        is_migrating: false,
        incarnation: broker.uuid,
        broker_epoch,
        listeners: listeners(&broker.listeners),
        features: features(&broker.features),
        rack: Some(broker.rack_id.to_string()).filter(|rack| !rack.is_empty()),
        is_fenced: broker.broker_status == BrokerStatus::Fenced,
        in_controlled_shutdown: broker.in_controlled_shutdown,
        log_dirs: broker.log_dirs.clone(),
        cordoned_dirs: cordoned.map(Vec::from),
    };
    if cordoned.is_some() {
        LogRecord::BrokerWithCordons(record)
    } else {
        LogRecord::RegisterBroker(record)
    }
}

fn listeners(all: &[Listener]) -> Vec<BrokerListener> {
    let listeners = all.iter().map(|listener| {
        let mut protocols = (0..).zip(SECURITY_PROTOCOLS);
        let protocol = protocols.find(|(_, name)| *name == listener.security_protocol.as_str());
        BrokerListener {
            name: listener.name.to_string(),
            host: listener.host.to_string(),
            port: listener.port.get(),
            protocol: protocol.map_or(0, |(id, _)| id),
        }
    });
    listeners.collect()
}

fn features(all: &BTreeMap<FeatureName, FeatureRange>) -> Vec<FeatureLevels> {
    let features = all.iter().map(|(name, range)| FeatureLevels {
        name: name.to_string(),
        min: level(range.min()),
        max: level(range.max()),
    });
    features.collect()
}

fn config(config: &ConfigRecord) -> LogRecord {
    let ResourceName { resource_type, resource_name } = config.resource.clone().into();
    LogRecord::Config(records::ConfigRecord {
        kind: match resource_type {
            ResourceType::Topic => resource::TOPIC,
            ResourceType::Broker => resource::BROKER,
        },
        resource: resource_name,
        name: config.name.to_string(),
        value: config.value.as_ref().map(ToString::to_string),
    })
}

pub(super) fn binding(rule: Acl) -> AclBinding {
    let Acl { resource_type, name, is_prefix, principal, host, operation, allows } = rule;
    let pattern = if is_prefix { acl::PREFIXED } else { acl::LITERAL };
    let permission = if allows { acl::ALLOW } else { acl::DENY };
    AclBinding { resource_type, name, pattern, principal, host, operation, permission }
}

fn security(record: SecurityRecord) -> LogRecord {
    let number = |mechanism| if mechanism == ScramMechanism::Sha256 { 1 } else { 2 };
    match record {
        SecurityRecord::Acl(_, id, false) => LogRecord::RemoveAcl(records::RemoveAclRecord { id }),
        SecurityRecord::Acl(rule, id, true) => {
            let AclBinding { resource_type, name, pattern, principal, host, operation, permission } =
                binding(rule);
            LogRecord::Acl(records::AclRecord {
                id,
                resource_type,
                name,
                pattern,
                principal,
                host,
                operation,
                permission,
            })
        }
        SecurityRecord::Scram(name, mechanism, None) => {
            LogRecord::RemoveScram(records::RemoveScramRecord {
                name,
                mechanism: number(mechanism),
            })
        }
        SecurityRecord::Scram(name, mechanism, Some(keys)) => {
            LogRecord::Scram(records::ScramRecord {
                name,
                mechanism: number(mechanism),
                stored_key: keys.stored_key.expose().clone().into(),
                server_key: keys.server_key.expose().clone().into(),
                salt: keys.salt.into(),
                iterations: int(keys.iterations),
            })
        }
        SecurityRecord::Quota(entity, name, bits) => LogRecord::Quota(records::QuotaRecord {
            entity: entity.into_iter().map(|(kind, name)| EntityPart { kind, name }).collect(),
            name,
            value_bits: bits.unwrap_or(0).cast_signed(),
            removes: bits.is_none(),
        }),
        SecurityRecord::Password(broker, name, value) => LogRecord::Config(records::ConfigRecord {
            kind: resource::BROKER,
            resource: broker.map(|id| id.to_string()).unwrap_or_default(),
            name: name.to_string(),
            value: value.map(|value| value.expose().to_string()),
        }),
    }
}

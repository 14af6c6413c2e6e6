//! The command that a request asks for, according to `docs/api`.
//!
//! The proposer chooses some values of a command, such as a new UUID. They are nil, 0 or empty here.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use yakt_metadata::{
    AllocateProducerIds, AlterConfigs, AlterPartition, BrokerId, BrokerRef, Command, ConfigChange,
    ConfigOperation, CreatePartition, CreatePartitions, CreateTopic, ElectLeaders, Election,
    FEATURES, FeatureRange, Incarnation, IsrMember, Layout, LeaderChoice, ReassignPartition,
    RegisterBroker, RegisterProducer, ResourceName, Session, UnregisterBroker, UpdateBroker,
    UpdateFeature, Uuid,
};
use yakt_sim_engine::record::exchanges::Exchange;

use super::items;

/// The fields of a request, with or without their envelope.
pub(super) fn fields(exchange: &Exchange) -> &Value {
    let body = exchange.request.body.as_ref().unwrap_or(&Value::Null);
    body.get("fields").unwrap_or(body)
}

/// The value of a field. `None` if the field is missing, or contains a placeholder.
pub(super) fn field<T: DeserializeOwned>(fields: &Value, name: &str) -> Option<T> {
    let value = fields.get(name)?;
    // A number may be a text, and a port may be a number.
    let other_form = || match value {
        Value::String(text) => text.parse::<u64>().ok().map(Value::from),
        Value::Number(number) => Some(json!(number.to_string())),
        _ => None,
    };
    T::deserialize(value).ok().or_else(|| T::deserialize(other_form()?).ok())
}

pub(super) fn broker_in_path(text: &str) -> Option<BrokerRef> {
    let id = text.parse::<u32>().ok().and_then(|id| BrokerId::try_from(id).ok());
    id.map(Into::into).or_else(|| Uuid::try_parse(text).ok().map(Into::into))
}

pub(super) fn incarnation(it: &Value) -> Option<Incarnation> {
    Some(Incarnation { broker_id: field(it, "brokerId")?, broker_epoch: field(it, "brokerEpoch")? })
}

/// The command of a write. `None` for other requests, and for a body that lacks a required field.
pub(super) fn of(exchange: &Exchange) -> Option<Command> {
    let it = fields(exchange);
    Some(match exchange.path() {
        "/register_broker" => Command::RegisterBroker(registration(it)?),
        "/update_broker" => Command::UpdateBroker(UpdateBroker {
            broker: field(it, "brokerId").or_else(|| field(it, "internalUUID"))?,
            host: field(it, "brokerHost"),
            port: field(it, "brokerPort"),
            security_protocol: field(it, "securityProtocol"),
            status: field(it, "brokerStatus"),
            epoch: field(it, "epoch"),
        }),
        "/create_topic" => Command::CreateTopic(topic(it)?),
        "/create_partitions" => Command::CreatePartitions(CreatePartitions {
            topic: field(it, "topicUUID")?,
            count: field(it, "partitions")?,
            assignments: field(it, "assignments"),
            seed: 0,
        }),
        "/create_partition" => Command::CreatePartition(partition(it)?),
        "/alter_partition" => Command::AlterPartition(alteration(it)?),
        "/elect_leaders" => Command::ElectLeaders(election(it)?),
        "/reassign_partition" => Command::ReassignPartition(ReassignPartition {
            topic: field(it, "topicUUID")?,
            partition_id: field(it, "partitionId")?,
            replicas: field(it, "replicas"),
        }),
        "/register_producer" => Command::RegisterProducer(RegisterProducer {
            broker: field(it, "brokerId")?,
            producer_id: field(it, "producerId"),
        }),
        "/allocate_producer_ids" => {
            Command::AllocateProducerIds(AllocateProducerIds { broker: incarnation(it)? })
        }
        "/alter_configs" => Command::AlterConfigs(configs(it)?),
        "/update_feature" => Command::UpdateFeature(UpdateFeature {
            name: field(it, "name")?,
            level: field(it, "featureLevel")?,
            allow_downgrade: it["allowDowngrade"] == true,
        }),
        path => {
            let broker = broker_in_path(path.strip_prefix("/unregister_broker/")?)?;
            Command::UnregisterBroker(UnregisterBroker { broker, epoch: None })
        }
    })
}

/// Whether `logged` is the command `asked`, with the proposer's choices filled in.
pub(crate) fn is_meant(asked: &Command, logged: &Command) -> bool {
    if std::mem::discriminant(asked) != std::mem::discriminant(logged) {
        return false;
    }
    let mut logged = logged.clone();
    match (asked, &mut logged) {
        (Command::RegisterBroker(asked), Command::RegisterBroker(logged)) => {
            if asked.uuid.is_nil() {
                logged.uuid = asked.uuid;
            }
            if let (Some(asked), Some(logged)) = (&asked.session, &mut logged.session) {
                logged.replaces = None;
                if asked.log_dirs == [Uuid::nil()] && logged.log_dirs.len() == 1 {
                    logged.log_dirs.clone_from(&asked.log_dirs);
                }
            }
        }
        (Command::CreateTopic(asked), Command::CreateTopic(logged)) => {
            logged.uuid = asked.uuid;
            match (&asked.layout, &mut logged.layout) {
                (_, Some(Layout::Counts { seed, .. })) => *seed = 0,
                (
                    Some(Layout::Counts { partitions, replication_factor, .. }),
                    Some(Layout::Assignments(lists)),
                ) if partitions.is_none_or(|count| count as usize == lists.len())
                    && replication_factor.is_none_or(|factor| {
                        lists.iter().all(|list| list.len() == usize::from(factor))
                    }) =>
                {
                    logged.layout.clone_from(&asked.layout);
                }
                _ => {}
            }
        }
        (Command::CreatePartitions(asked), Command::CreatePartitions(logged)) => {
            logged.seed = 0;
            logged.assignments.take_if(|_| asked.assignments.is_none());
        }
        _ => {}
    }
    *asked == logged
}

fn registration(it: &Value) -> Option<RegisterBroker> {
    let all_features = || {
        let ranges = FEATURES.iter().filter_map(|it| {
            Some((it.name.parse().ok()?, FeatureRange::new(it.level_min, it.level_max).ok()?))
        });
        ranges.collect()
    };
    let session = field(it, "sessionTimeoutMs").map(|timeout| Session {
        timeout,
        listeners: field(it, "listeners").unwrap_or_default(),
        log_dirs: field(it, "logDirs").unwrap_or_else(|| vec![Uuid::nil()]),
        features: field(it, "features").unwrap_or_else(all_features),
        replaces: None,
    });
    Some(RegisterBroker {
        uuid: field(it, "internalUUID").filter(|_| session.is_some()).unwrap_or_default(),
        broker_id: field(it, "brokerId")?,
        host: field(it, "brokerHost")?,
        port: field(it, "brokerPort")?,
        security_protocol: field(it, "securityProtocol").unwrap_or_default(),
        rack_id: field(it, "rackId").unwrap_or_default(),
        session,
    })
}

fn topic(it: &Value) -> Option<CreateTopic> {
    let layout = match (field(it, "partitions"), field(it, "replicationFactor")) {
        (None, None) => field(it, "assignments").map(Layout::Assignments),
        (partitions, replication_factor) => {
            Some(Layout::Counts { partitions, replication_factor, seed: 0 })
        }
    };
    let configs: BTreeMap<_, _> = field(it, "configs").unwrap_or_default();
    let configs = configs.into_iter().collect();
    Some(CreateTopic { uuid: Uuid::nil(), name: field(it, "name")?, layout, configs })
}

fn partition(it: &Value) -> Option<CreatePartition> {
    let leader = match field(it, "leader") {
        Some(broker) => LeaderChoice::Broker(broker),
        None if it["leader"] == "" => LeaderChoice::Nobody,
        None => LeaderChoice::Preferred,
    };
    Some(CreatePartition {
        topic: field(it, "topicUUID")?,
        partition_id: field(it, "partitionId")?,
        replicas: field(it, "replicas").unwrap_or_default(),
        isr: field(it, "ISR"),
        removing: field(it, "removingReplicas").unwrap_or_default(),
        adding: field(it, "addingReplicas").unwrap_or_default(),
        leader,
    })
}

fn alteration(it: &Value) -> Option<AlterPartition> {
    let isr: Vec<BrokerRef> = field(it, "ISR")?;
    Some(AlterPartition {
        topic: field(it, "topicUUID")?,
        partition_id: field(it, "partitionId")?,
        leader: field(it, "brokerId")?,
        broker_epoch: field(it, "brokerEpoch")?,
        leader_epoch: field(it, "leaderEpoch")?,
        partition_epoch: field(it, "partitionEpoch")?,
        isr: isr.into_iter().map(|broker| IsrMember { broker, broker_epoch: None }).collect(),
        recovering: it["recovering"] == true,
    })
}

fn election(it: &Value) -> Option<ElectLeaders> {
    let name = |it: &Value| field(it, "topicUUID").zip(field(it, "partitionId"));
    let is_unclean = it["electionType"] == "UNCLEAN";
    Some(ElectLeaders {
        partitions: items(&it["partitions"]).iter().map(name).collect::<Option<_>>()?,
        election: if is_unclean { Election::Unclean } else { Election::Preferred },
    })
}

fn configs(it: &Value) -> Option<AlterConfigs> {
    let change = |it: &Value| {
        let operation = match it["operation"].as_str()? {
            "SET" => ConfigOperation::Set(field(it, "value")?),
            "APPEND" => ConfigOperation::Append(field(it, "value")?),
            "SUBTRACT" => ConfigOperation::Subtract(field(it, "value")?),
            _ => ConfigOperation::Delete,
        };
        Some(ConfigChange { name: field(it, "name")?, operation })
    };
    let resource = ResourceName {
        resource_type: field(it, "resourceType")?,
        resource_name: field(it, "resourceName")?,
    };
    Some(AlterConfigs {
        resource: resource.try_into().ok()?,
        changes: items(&it["configs"]).iter().map(change).collect::<Option<_>>()?,
    })
}

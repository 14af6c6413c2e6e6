//! The requests that create, grow and delete topics. Each topic is a command of its own, and has its
//! own error code.

use std::collections::BTreeMap;

use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::sharing::step_aside;
use yakt_metadata::limits::PARTITIONS_CREATED_MAX;
use yakt_metadata::{
    Command, ConfigDefinition, ConfigResource, ConfigSource, DeleteTopic, PartitionId, Record,
    Reply, ResourceType, State, Uuid,
};

use super::AdminRequests;
use super::mutations::Meter;
use crate::api::{self, CreateTopicRequest, Replicas};
use crate::kafka::fault::{Fault, verdict};
use crate::kafka::items::{each, remove_repeats, repeated};
use crate::kafka::number::{checked, int, replicas};
use crate::kafka::protocol::admin::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    CreatedConfig, CreatedTopic, DeleteTopicsRequest, DeleteTopicsResponse, DeletedTopic, Growth,
    NamedResult, NewTopic, TopicRef,
};
use crate::kafka::protocol::security::acl;
use crate::kafka::protocol::{METADATA_TOPIC, code};
use crate::kafka::render::source_id;
use crate::kafka::session::Call;
use crate::service::WriteOptions;

/// The first version of `CreateTopics` whose answer lists the configs.
const CONFIGS_VERSION: i16 = 5;

/// The first version of `DeleteTopics` that knows `TOPIC_DELETION_DISABLED`.
const DISABLED_VERSION: i16 = 3;

/// The first versions of the requests that know `THROTTLING_QUOTA_EXCEEDED`.
const STRICT_CREATION: i16 = 6;
const STRICT_GROWTH: i16 = 3;
const STRICT_DELETION: i16 = 5;

fn named_twice() -> Fault {
    Fault::new(code::INVALID_REQUEST, "the request names this topic twice")
}

/// The id of the topic `name`.
pub(super) fn topic_id(state: &State, name: &str) -> Result<Uuid, Fault> {
    let unknown = || {
        Fault::new(code::UNKNOWN_TOPIC_OR_PARTITION, format!("there is no topic {}", quoted(name)))
    };
    state.topic_by_name(name).map(|topic| topic.fields.uuid).ok_or_else(unknown)
}

/// The number of partitions and of replicas that `topic` asks for. -1 stands for the default.
fn counts(state: &State, topic: &NewTopic) -> (i32, i16) {
    let factor = |count: usize| i16::try_from(count).unwrap_or(i16::MAX);
    if let Some(first) = topic.assignments.first() {
        return (
            i32::try_from(topic.assignments.len()).unwrap_or(i32::MAX),
            factor(first.brokers.len()),
        );
    }
    let partitions = Some(topic.partitions).filter(|count| *count != -1);
    let replicas = Some(topic.replication_factor).filter(|count| *count != -1);
    let configs = state.configs_in_force();
    (
        partitions.unwrap_or_else(|| int(configs.default_count("num.partitions"))),
        replicas.unwrap_or_else(|| factor(configs.default_replicas())),
    )
}

/// The request for the service, without configs and partitions.
fn creation(state: &State, topic: &NewTopic) -> Result<CreateTopicRequest, Fault> {
    let name = topic.name.parse().map_err(|error| Fault::new(code::INVALID_TOPIC, error))?;
    if state.topic_by_name(&topic.name).is_some() {
        let message = format!("topic {} already exists", topic.name);
        return Err(Fault::new(code::TOPIC_ALREADY_EXISTS, message));
    }
    Ok(CreateTopicRequest::new(name))
}

/// Adds the configs of `topic` to its `request`.
fn configure(topic: &NewTopic, request: &mut CreateTopicRequest) -> Result<(), Fault> {
    let illegal = |error| Fault::new(code::INVALID_CONFIG, error);
    let configs = topic.configs.iter().map(|config| {
        let missing =
            || Fault::new(code::INVALID_CONFIG, format!("config {} is null", quoted(&config.name)));
        let value = config.value.as_ref().ok_or_else(missing)?;
        Ok((config.name.parse().map_err(illegal)?, value.parse().map_err(illegal)?))
    });
    request.configs = Some(configs.collect::<Result<_, Fault>>()?);
    Ok(())
}

/// Adds the partitions of `topic` to its `request`.
fn lay_out(state: &State, topic: &NewTopic, request: &mut CreateTopicRequest) -> Result<(), Fault> {
    if topic.assignments.is_empty() {
        // The state machine refuses 0 after it has checked the configs.
        let (partitions, factor) = counts(state, topic);
        request.replication_factor = Some(u16::try_from(factor).unwrap_or(0));
        request.partitions = Some(if factor > 0 { checked(partitions).unwrap_or(0) } else { 1 });
        return Ok(());
    }
    if (topic.partitions, topic.replication_factor) != (-1, -1) {
        let message = "with assignments, the partition count and the replication factor must be -1";
        return Err(Fault::new(code::INVALID_REQUEST, message));
    }
    let lists: BTreeMap<_, _> =
        topic.assignments.iter().map(|it| (it.index, &it.brokers)).collect();
    if !lists.keys().copied().eq((0..).take(topic.assignments.len())) {
        let message = "the assignments must name each partition once, from 0 on and without gaps";
        return Err(Fault::new(code::INVALID_REPLICA_ASSIGNMENT, message));
    }
    let lists = lists.into_values().map(|brokers| replicas(brokers).map(Replicas));
    request.assignments = Some(lists.collect::<Result<_, _>>()?);
    Ok(())
}

/// The configs that will be in force for the topic of `request`.
fn configs_in_force(state: &State, request: &CreateTopicRequest) -> Vec<CreatedConfig> {
    let resource = ConfigResource::Topic(request.name.clone());
    let in_force = |definition: &ConfigDefinition| {
        let own = request.configs.as_ref().and_then(|configs| configs.get(definition.name));
        let own = own.map(|value| (Some(value.as_str()), ConfigSource::Topic));
        own.unwrap_or_else(|| state.configs_in_force().value(&resource, definition))
    };
    let listed = state
        .configs_in_force()
        .listed(ResourceType::Topic, |it| in_force(it).1 != ConfigSource::BuiltIn);
    let configs = listed.into_iter().map(|definition| {
        let (value, source) = in_force(definition);
        CreatedConfig {
            name: definition.name.to_owned(),
            value: value.map(str::to_owned),
            source: source_id(source),
            ..CreatedConfig::default()
        }
    });
    configs.collect()
}

/// The name and the id of the topic to delete.
fn doomed(state: &State, topic: &TopicRef) -> Result<(String, Uuid), Fault> {
    match (&topic.name, topic.id) {
        (Some(name), id) if id.is_nil() => Ok((name.clone(), topic_id(state, name)?)),
        (None, id) if !id.is_nil() => {
            let unknown = || Fault::new(code::UNKNOWN_TOPIC_ID, "no topic has this id");
            Ok((state.topic(&id).ok_or_else(unknown)?.fields.name.to_string(), id))
        }
        _ => Err(Fault::new(code::INVALID_REQUEST, "a topic needs either its name or its id")),
    }
}

/// The number of partitions of a topic.
async fn size(state: &State, topic: Uuid) -> usize {
    step_aside(true).await;
    state.partitions_of(&topic, PartitionId::MIN).count()
}

impl<E: Env> AdminRequests<E> {
    fn meter<'a>(&'a self, call: &'a Call<'a>, strict_version: i16) -> Meter<'a, E> {
        let view = self.local.node().image();
        Meter::new(
            &self.buckets,
            view.as_ref().map(|it| &*it.state),
            call,
            call.version >= strict_version,
        )
    }

    pub(in crate::kafka) async fn create_topics(
        &self,
        request: CreateTopicsRequest,
        call: &Call<'_>,
    ) -> CreateTopicsResponse {
        let CreateTopicsRequest { mut topics, validate_only, .. } = request;
        let twice = &remove_repeats(&mut topics, |topic| topic.name.clone());
        // As in Kafka, these topics do not count towards the limit of the request.
        let screened = |topic: &NewTopic| match topic.name.as_str() {
            name if twice.contains(name) => Err(named_twice()),
            METADATA_TOPIC => {
                let message = format!("Kafka reserves the name {METADATA_TOPIC}");
                Err(Fault::new(code::INVALID_REQUEST, message))
            }
            name => {
                let state = &self.local.lead()?.state;
                if self.access.allows_all(state, call, acl::CREATE) {
                    Ok(())
                } else {
                    self.access.authorize(state, call, acl::CREATE, (acl::TOPIC, name))
                }
            }
        };
        let screened: Vec<_> = topics.iter().map(screened).collect();
        let admitted = &self.local.lead().and_then(|view| {
            let counted =
                topics.iter().zip(&screened).filter(|(_, it)| it.is_ok()).map(|(topic, _)| topic);
            let total: u64 =
                counted.map(|it| u64::try_from(counts(&view.state, it).0).unwrap_or(0)).sum();
            let max = PARTITIONS_CREATED_MAX;
            let message = || format!("one request creates at most {max} partitions, not {total}");
            (total <= max as u64)
                .then_some(())
                .ok_or_else(|| Fault::new(code::POLICY_VIOLATION, message()))
        });
        let meter = &self.meter(call, STRICT_CREATION);
        let topics = topics.into_iter().zip(screened).collect();
        let topics = each(topics, |(topic, screened): (NewTopic, _)| async move {
            let created = match admitted.clone().and(screened) {
                Err(fault) => Err(fault),
                Ok(()) => self.create_topic(&topic, validate_only, call, meter).await,
            };
            let (error, message) = verdict(&created);
            CreatedTopic { name: topic.name, error, message, ..created.unwrap_or_default() }
        });
        CreateTopicsResponse { topics: topics.await, throttle_ms: meter.finish() }
    }

    async fn create_topic(
        &self,
        topic: &NewTopic,
        validate_only: bool,
        call: &Call<'_>,
        meter: &Meter<'_, E>,
    ) -> Result<CreatedTopic, Fault> {
        self.local.lead()?;
        let service = self.local.service();
        let create = |request, validate_only| {
            service.create_topic(request, WriteOptions::new(None, validate_only))
        };
        if topic.assignments.is_empty() {
            service.await_defaults(topic.partitions < 0, topic.replication_factor < 0).await;
        }
        let mut view = self.local.lead()?;
        // A deposed leader may still have a topic that was deleted.
        if view.state.topic_by_name(&topic.name).is_some() {
            view = self.local.read().await?;
        }
        let mut request = creation(&view.state, topic)?;
        let configured = configure(topic, &mut request);
        if let Err(fault) = configured.and_then(|()| lay_out(&view.state, topic, &mut request)) {
            // As in Kafka, a fault of the name comes first, and then that of a config.
            request.assignments = Some(Vec::new());
            let earlier = create(request, true).await.err().map(Fault::from);
            return Err(earlier.filter(|it| it.code != code::INVALID_PARTITIONS).unwrap_or(fault));
        }
        let (partitions, replication_factor) = counts(&view.state, topic);
        let may_describe =
            self.access.allows(&view.state, call, acl::DESCRIBE_CONFIGS, (acl::TOPIC, &topic.name));
        let configs =
            (call.version >= CONFIGS_VERSION).then(|| configs_in_force(&view.state, &request));
        drop(view);
        if meter.has_quota() {
            create(request.clone(), true).await?;
            meter.charge(partitions)?;
        }
        let created = create(request, validate_only).await?;
        let id = if let Reply::Record(Record::Topic(topic)) = created {
            topic.fields.uuid
        } else {
            Uuid::nil()
        };
        if !may_describe {
            let config_error = code::TOPIC_AUTHORIZATION_FAILED;
            return Ok(CreatedTopic { id, config_error, ..CreatedTopic::default() });
        }
        Ok(CreatedTopic { id, partitions, replication_factor, configs, ..CreatedTopic::default() })
    }

    pub(in crate::kafka) async fn grow_topics(
        &self,
        request: CreatePartitionsRequest,
        call: &Call<'_>,
    ) -> CreatePartitionsResponse {
        let CreatePartitionsRequest { mut topics, validate_only, .. } = request;
        let twice = &remove_repeats(&mut topics, |topic| topic.name.clone());
        let (view, meter) = (&self.local.read().await, &self.meter(call, STRICT_GROWTH));
        let topics = each(topics, |topic| async move {
            let grown = match view {
                Err(fault) => Err(fault.clone()),
                Ok(_) if twice.contains(&topic.name) => Err(named_twice()),
                Ok(view) => self.grow_topic(&view.state, call, &topic, validate_only, meter).await,
            };
            let (error, message) = verdict(&grown.map_err(Fault::by_name));
            NamedResult { name: topic.name, error, message }
        });
        CreatePartitionsResponse { topics: topics.await, throttle_ms: meter.finish() }
    }

    async fn grow_topic(
        &self,
        state: &State,
        call: &Call<'_>,
        topic: &Growth,
        validate_only: bool,
        meter: &Meter<'_, E>,
    ) -> Result<Reply, Fault> {
        self.access.authorize(state, call, acl::ALTER, (acl::TOPIC, &topic.name))?;
        let (id, count) = (topic_id(state, &topic.name)?, checked(topic.count).unwrap_or(0));
        let mut request = api::CreatePartitionsRequest::new(id, count);
        if let Some(lists) = &topic.assignments {
            let lists = lists.iter().map(|list| replicas(&list.ids).map(Replicas));
            request.assignments = Some(lists.collect::<Result<_, _>>()?);
        }
        if topic.count < 0 {
            let message = format!("the partition count {} is negative", topic.count);
            return Err(Fault::new(code::INVALID_PARTITIONS, message));
        }
        let service = self.local.service();
        if meter.has_quota() {
            service.create_partitions(request.clone(), WriteOptions::new(None, true)).await?;
            meter.charge((count as usize).saturating_sub(size(state, id).await))?;
        }
        Ok(service.create_partitions(request, WriteOptions::new(None, validate_only)).await?)
    }

    /// Like [`doomed`], for a caller with limited rights. It learns whether a topic exists, and the
    /// name of an id, only if it may describe that topic.
    fn deletable(
        &self,
        state: &State,
        call: &Call<'_>,
        topic: &mut TopicRef,
    ) -> Result<(String, Uuid), Fault> {
        if self.access.allows_all(state, call, acl::DELETE) {
            return doomed(state, topic);
        }
        if let Some(name) = topic.name.as_ref().filter(|_| topic.id.is_nil()) {
            self.access.authorize(state, call, acl::DESCRIBE, (acl::TOPIC, name))?;
        }
        let (name, id) = doomed(state, topic)?;
        let allowed = self.access.authorize(state, call, acl::DELETE, (acl::TOPIC, &name));
        if allowed.is_err() && self.access.allows(state, call, acl::DESCRIBE, (acl::TOPIC, &name)) {
            topic.name = Some(name.clone());
        }
        allowed.map(|()| (name, id))
    }

    async fn delete_topic(&self, topic: Uuid, meter: &Meter<'_, E>) -> Result<(), Fault> {
        let change = Command::DeleteTopic(DeleteTopic { topic });
        if meter.has_quota() {
            self.local.write(change.clone(), true).await?;
            meter.charge(size(&self.local.lead()?.state, topic).await)?;
        }
        self.local.write(change, false).await.map(drop)
    }

    pub(in crate::kafka) async fn delete_topics(
        &self,
        request: DeleteTopicsRequest,
        call: &Call<'_>,
    ) -> DeleteTopicsResponse {
        let named =
            request.names.into_iter().map(|name| TopicRef { name: Some(name), id: Uuid::nil() });
        let mut topics: Vec<_> = named.chain(request.topics).collect();
        let key = |topic: &TopicRef| (topic.name.clone(), topic.id);
        let twice = remove_repeats(&mut topics, key);
        let view = self.local.read().await;
        let found = topics.into_iter().map(|mut topic| {
            let deletes = |state: &State| state.configs_in_force().deletes_topics();
            let found = view.clone().and_then(|view| match deletes(&view.state) {
                false => {
                    let is_known = call.version >= DISABLED_VERSION;
                    let code = if is_known {
                        code::TOPIC_DELETION_DISABLED
                    } else {
                        code::INVALID_REQUEST
                    };
                    Err(Fault::new(code, "the config delete.topic.enable is false"))
                }
                true if twice.contains(&key(&topic)) => Err(named_twice()),
                true => self.deletable(&view.state, call, &mut topic),
            });
            (topic, found)
        });
        let mut found: Vec<_> = found.collect();
        // A topic may also be named once by its name, and once by its id.
        let twice = &repeated(found.iter().filter_map(|(_, found)| Some(found.as_ref().ok()?.1)));
        found.retain(|(asked, _)| !twice.contains(&asked.id));
        let meter = &self.meter(call, STRICT_DELETION);
        let topics = each(found, |(asked, found)| async move {
            let deleted = match &found {
                Ok((_, id)) if twice.contains(id) => Err(named_twice()),
                Ok((_, topic)) => self.delete_topic(*topic, meter).await,
                Err(fault) => Err(fault.clone()),
            };
            let deleted = if asked.id.is_nil() { deleted.map_err(Fault::by_name) } else { deleted };
            let (error, message) = verdict(&deleted);
            let (name, id) = found.map_or((asked.name, asked.id), |(name, id)| (Some(name), id));
            DeletedTopic { name, id, error, message }
        });
        DeleteTopicsResponse { topics: topics.await, throttle_ms: meter.finish() }
    }
}

//! The endpoints about topics.

use axum::Json;
use axum::extract::State;
use axum::http::{Method, StatusCode};
use axum::response::Response;
use serde::Deserialize;
use serde_json::{Value, json};
use yakt_base::access::Need;
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::operation::{Api, Operation, Route, TextPath};
use yakt_metadata::RejectionCode::{
    CollidingTopicName, DuplicateTopic, DuplicateUuid, HarmsKafka, InvalidAssignment,
    InvalidConfig, InvalidPartitionCount, InvalidReplicationFactor, PolicyViolation,
    TooManyPartitions, TopicDeletionDisabled, UnknownTopic,
};
use yakt_metadata::{
    Fields, PartitionId, PartitionRecord, Record, Records, RemoveTopicRecord, Stamped, TopicRecord,
};

use super::answer::answer;
use super::extract::{Consistency, PageLimit, PathText, Query};
use super::pages::Pages;
use super::problems::{AMBIGUOUS_TOPIC, code_of};
use super::record::{Body, RecordRequest};
use super::schema::{READ, TopicAndPartitions, TopicList, WRITE};
use super::write::{Bare, Write, changed, creation, replied};
use crate::api::{CreatePartitionsRequest, CreateTopicRequest};
use crate::service::{Service, find_topic};

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(CREATE_TOPIC, create::<E>);
    api.add(GET_TOPIC_BY_NAME, by_name::<E>);
    api.add(GET_TOPICS, list::<E>);
    api.add(DESCRIBE_TOPIC, describe::<E>);
    api.add(CREATE_PARTITIONS, add_partitions::<E>);
    api.add(DELETE_TOPIC, delete::<E>);
}

impl RecordRequest for CreateTopicRequest {
    type Record = TopicRecord;
}

pub const CREATE_TOPIC: Operation<Body<CreateTopicRequest>, Json<Stamped<TopicRecord>>> =
    Operation::new(Route {
        path: "/create_topic",
        role: Need::Write,
        tag: "topics",
        summary: "Create a topic",
        details: "\
    Without `partitions`, `replicationFactor` and `assignments`, the topic has no partitions. Then
    add them one by one with `/create_partition`.",
        status: 201,
        answer: "The record. A majority has it on disk.",
        refusals: &[
            code_of(InvalidPartitionCount),
            code_of(InvalidReplicationFactor),
            code_of(InvalidAssignment),
            code_of(TooManyPartitions),
            code_of(InvalidConfig),
            code_of(PolicyViolation),
            code_of(DuplicateTopic),
            code_of(DuplicateUuid),
            code_of(CollidingTopicName),
            code_of(HarmsKafka),
        ],
        ..WRITE
    });

async fn create<E: Env>(
    State(service): State<Service<E>>,
    Body(request, mut options): Body<CreateTopicRequest>,
) -> Result<Response, Problem> {
    options.validate_only |= request.validate_only == Some(true);
    let status = creation(&options);
    replied(status, service.create_topic(request, options).await?)
}

pub const GET_TOPIC_BY_NAME: Operation<(TextPath, Query<Consistency>), Json<Stamped<TopicRecord>>> =
    Operation::new(Route {
        path: "/get_topic_by_name/{topic_name}",
        parameter: "The topic's name.",
        role: Need::Read,
        tag: "topics",
        summary: "Read a topic",
        answer: "The topic.",
        refusals: &[code_of(UnknownTopic)],
        ..READ
    });

async fn by_name<E: Env>(
    State(service): State<Service<E>>,
    PathText(name): PathText,
    Query(query, ..): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read(&service).await?;
    let topic = image.state.topic_by_name(&name).ok_or_else(|| {
        let detail = format!("there is no topic {}", quoted(&name));
        Problem::new(code_of(UnknownTopic), detail)
    })?;
    answer(StatusCode::OK, &topic)
}

/// The topics to list.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub struct TopicsQuery {
    /// Lists only topics whose names begin with this text.
    prefix: Option<String>,
    /// Lists only topics whose names come after this one: the `next` of the last answer.
    after: Option<String>,
}

pub const GET_TOPICS: Operation<Query<TopicsQuery, PageLimit, Consistency>, TopicList> =
    Operation::new(Route {
        path: "/get_topics",
        role: Need::Read,
        tag: "topics",
        summary: "List topics by name",
        details: "\
    An answer has at most `limit` topics. If there are more, the answer contains `next`. Pass that
    value as `after` to continue.",
        answer: "The topics.",
        ..READ
    });

async fn list<E: Env>(
    State(service): State<Service<E>>,
    Query(TopicsQuery { prefix, after }, PageLimit { limit }, query): Query<
        TopicsQuery,
        PageLimit,
        Consistency,
    >,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&service).await?;
    let (prefix, after) = (prefix.unwrap_or_default(), after.unwrap_or_default());
    let mut topics = image.state.topics_after(&after, &prefix);
    let page: Vec<_> = topics.by_ref().take(limit).cloned().collect();
    let last = page.last().filter(|_| topics.next().is_some());
    let next = last.map_or(Value::Null, |last| json!(last.fields.name));
    let topics = Box::new(page.into_iter().map(Record::from));
    let lists: Vec<(_, Records)> = vec![(TopicRecord::NAME, topics)];
    Pages::of_lists(image.state.last_stamp(), next, lists)?.respond(service.queue()).await
}

/// The partitions to list.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub struct PartitionsQuery {
    /// The first partition to list: the `next` of the last answer. 0 by default.
    #[param(value_type = Option<PartitionId>)]
    first: Option<PartitionId>,
}

pub const DESCRIBE_TOPIC: Operation<
    (TextPath, Query<PartitionsQuery, PageLimit, Consistency>),
    TopicAndPartitions,
> = Operation::new(Route {
    path: "/describe_topic/{topic}",
    parameter: "The topic's `topicUUID` or name. `urn:uuid:UUID` and `name:NAME` say which.",
    role: Need::Read,
    tag: "topics",
    summary: "Read a topic and its partitions",
    details: "\
    An answer has at most `limit` partitions. If there are more, the answer contains `next`. Pass
    that value as `first` to continue.",
    answer: "The topic, and its partitions by number.",
    refusals: &[AMBIGUOUS_TOPIC, code_of(UnknownTopic)],
    ..READ
});

async fn describe<E: Env>(
    State(service): State<Service<E>>,
    PathText(topic): PathText,
    Query(PartitionsQuery { first }, PageLimit { limit }, query): Query<
        PartitionsQuery,
        PageLimit,
        Consistency,
    >,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&service).await?;
    let topic = find_topic(&image.state, &topic)?.clone();
    let uuid = topic.fields.uuid;
    let mut partitions = image.state.partitions_of(&uuid, first.unwrap_or(PartitionId::MIN));
    let page: Vec<_> = partitions.by_ref().take(limit).collect();
    let next = partitions.next().map_or(Value::Null, |next| json!(next.fields.partition_id));
    let (topic, partitions) = ([topic].into_iter(), page.into_iter());
    let lists: Vec<(_, Records)> = vec![
        (TopicRecord::NAME, Box::new(topic.map(Record::from))),
        (PartitionRecord::NAME, Box::new(partitions.map(Record::from))),
    ];
    Pages::of_lists(image.state.last_stamp(), next, lists)?.respond(service.queue()).await
}

pub const CREATE_PARTITIONS: Operation<
    Write<CreatePartitionsRequest>,
    Json<Stamped<PartitionRecord>>,
> = Operation::new(Route {
    path: "/create_partitions",
    role: Need::Write,
    tag: "topics",
    summary: "Add partitions to a topic",
    status: 201,
    answer: "The first new partition. A majority has all of them on disk.",
    refusals: &[
        code_of(InvalidPartitionCount),
        code_of(InvalidReplicationFactor),
        code_of(InvalidAssignment),
        code_of(TooManyPartitions),
        code_of(UnknownTopic),
        code_of(PolicyViolation),
    ],
    ..WRITE
});

async fn add_partitions<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<CreatePartitionsRequest>,
) -> Result<Response, Problem> {
    let status = creation(&options);
    replied(status, service.create_partitions(request, options).await?)
}

pub const DELETE_TOPIC: Operation<(TextPath, Bare), Json<Stamped<RemoveTopicRecord>>> =
    Operation::new(Route {
        path: "/delete_topic/{topic}",
        parameter: "The topic's `topicUUID` or name. `urn:uuid:UUID` and `name:NAME` say which.",
        id: "postDeleteTopic",
        alias: Some((&Method::DELETE, "deleteTopic")),
        role: Need::Write,
        tag: "topics",
        summary: "Delete a topic with its partitions and configs",
        details: "A new topic may have the same name.",
        answer: "The deleted topic. A majority has the change on disk.",
        refusals: &[
            AMBIGUOUS_TOPIC,
            code_of(UnknownTopic),
            code_of(TopicDeletionDisabled),
            code_of(PolicyViolation),
        ],
        ..WRITE
    });

async fn delete<E: Env>(
    State(service): State<Service<E>>,
    PathText(topic): PathText,
    Bare(options): Bare,
) -> Result<Response, Problem> {
    changed(service.delete_topic(&topic, options).await?)
}

//! The endpoints about topics.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use serde::Deserialize;
use serde_json::{Value, json};
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_cluster::http::validation::WITHOUT_BODY;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::{
    Fields, PartitionId, PartitionRecord, Record, Records, RejectionCode, TopicRecord,
};

use super::answer::answer;
use super::extract::{Consistency, PageLimit, PathText, Query};
use super::pages::Pages;
use super::problems::code_of;
use super::problems::{AMBIGUOUS_TOPIC, WRONG_RECORD};
use super::record::{Body, RecordRequest};
use super::schema::{
    PartitionEnvelope, READ, RemovedTopicEnvelope, TopicAndPartitions, TopicEnvelope, TopicList,
    WRITE, rejections,
};
use super::write::{Bare, Write, WriteParams, changed, creation, replied};
use crate::api::{CreatePartitionsRequest, CreateTopicRequest};
use crate::service::{Service, find_topic};

/// Rejections that concern the brokers of new partitions.
const PLACEMENT: [RejectionCode; 5] = [
    RejectionCode::InvalidPartitionCount,
    RejectionCode::InvalidReplicationFactor,
    RejectionCode::InvalidAssignment,
    RejectionCode::TooManyPartitions,
    RejectionCode::PolicyViolation,
];

refusals! {
    CreateRefusals: BODY, [WRONG_RECORD], WRITE,
        rejections(PLACEMENT),
        rejections([
            RejectionCode::DuplicateTopic,
            RejectionCode::DuplicateUuid,
            RejectionCode::CollidingTopicName,
            RejectionCode::InvalidConfig,
            RejectionCode::HarmsKafka,
        ]);
    ByNameRefusals: READ, [Code::INVALID_PATH], rejections([RejectionCode::UnknownTopic]);
    DescribeRefusals: READ, [Code::INVALID_PATH, AMBIGUOUS_TOPIC], rejections([RejectionCode::UnknownTopic]);
    ListRefusals: READ;
    CreatePartitionsRefusals: BODY, WRITE, rejections(PLACEMENT),
        rejections([RejectionCode::UnknownTopic]);
    DeleteRefusals: [Code::INVALID_PATH, AMBIGUOUS_TOPIC], WITHOUT_BODY, WRITE,
        rejections([
            RejectionCode::UnknownTopic,
            RejectionCode::TopicDeletionDisabled,
            RejectionCode::PolicyViolation,
        ]);
}

impl RecordRequest for CreateTopicRequest {
    type Record = TopicRecord;
}

type TopicBody = Body<CreateTopicRequest>;

/// Create a topic
///
/// Without `partitions`, `replicationFactor` and `assignments`, the topic has no partitions. Then
/// add them one by one with `/create_partition`.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/create_topic",
    operation_id = "createTopic",
    tag = "topics",
    params(WriteParams),
    request_body = inline(TopicBody),
    responses(
        (status = 201, description = "The record. A majority has it on disk.", body = TopicEnvelope),
        CreateRefusals,
    )
))]
pub(super) async fn create<E: Env>(
    State(service): State<Service<E>>,
    Body(request, mut options): TopicBody,
) -> Result<Response, Problem> {
    options.validate_only |= request.validate_only == Some(true);
    let status = creation(&options);
    replied(status, service.create_topic(request, options).await?)
}

/// Read a topic
#[cfg_attr(test, utoipa::path(
    get,
    path = "/get_topic_by_name/{topic_name}",
    operation_id = "getTopicByName",
    tag = "topics",
    params(("topic_name" = String, Path, description = "The topic's name."), Consistency),
    responses((status = 200, description = "The topic.", body = TopicEnvelope), ByNameRefusals)
))]
pub(super) async fn by_name<E: Env>(
    State(service): State<Service<E>>,
    PathText(name): PathText,
    Query(query, ..): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read(&service).await?;
    let topic = image.state.topic_by_name(&name).ok_or_else(|| {
        let detail = format!("there is no topic {}", quoted(&name));
        Problem::new(code_of(RejectionCode::UnknownTopic), detail)
    })?;
    answer(StatusCode::OK, &topic)
}

/// The topics to list.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct TopicsQuery {
    /// Lists only topics whose names begin with this text.
    prefix: Option<String>,
    /// Lists only topics whose names come after this one: the `next` of the last answer.
    after: Option<String>,
}

/// List topics by name
///
/// An answer has at most `limit` topics. If there are more, the answer contains `next`. Pass that
/// value as `after` to continue.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/get_topics",
    operation_id = "getTopics",
    tag = "topics",
    params(TopicsQuery, PageLimit, Consistency),
    responses((status = 200, description = "The topics.", body = TopicList), ListRefusals)
))]
pub(super) async fn list<E: Env>(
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
pub(super) struct PartitionsQuery {
    /// The first partition to list: the `next` of the last answer. 0 by default.
    #[param(value_type = Option<PartitionId>)]
    first: Option<PartitionId>,
}

/// Read a topic and its partitions
///
/// An answer has at most `limit` partitions. If there are more, the answer contains `next`. Pass
/// that value as `first` to continue.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/describe_topic/{topic}",
    operation_id = "describeTopic",
    tag = "topics",
    params(
        ("topic" = String, Path, description = "The topic's `topicUUID` or name. `urn:uuid:UUID` and `name:NAME` say which."),
        PartitionsQuery,
        PageLimit,
        Consistency,
    ),
    responses(
        (
            status = 200,
            description = "The topic, and its partitions by number.",
            body = TopicAndPartitions
        ),
        DescribeRefusals,
    )
))]
pub(super) async fn describe<E: Env>(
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

/// Add partitions to a topic
#[cfg_attr(test, utoipa::path(
    post,
    path = "/create_partitions",
    operation_id = "createPartitions",
    tag = "topics",
    params(WriteParams),
    request_body = inline(CreatePartitionsRequest),
    responses(
        (
            status = 201,
            description = "The first new partition. A majority has all of them on disk.",
            body = PartitionEnvelope
        ),
        CreatePartitionsRefusals,
    )
))]
pub(super) async fn add_partitions<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<CreatePartitionsRequest>,
) -> Result<Response, Problem> {
    let status = creation(&options);
    replied(status, service.create_partitions(request, options).await?)
}

/// Delete a topic with its partitions and configs
///
/// A new topic may have the same name.
#[cfg_attr(test, utoipa::path(
    method(delete, post),
    path = "/delete_topic/{topic}",
    operation_id = "deleteTopic",
    tag = "topics",
    params(("topic" = String, Path, description = "The topic's `topicUUID` or name. `urn:uuid:UUID` and `name:NAME` say which."), WriteParams),
    responses(
        (
            status = 200,
            description = "The deleted topic. A majority has the change on disk.",
            body = RemovedTopicEnvelope
        ),
        DeleteRefusals,
    )
))]
pub(super) async fn delete<E: Env>(
    State(service): State<Service<E>>,
    PathText(topic): PathText,
    Bare(options): Bare,
) -> Result<Response, Problem> {
    changed(service.delete_topic(&topic, options).await?)
}

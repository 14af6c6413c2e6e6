//! The endpoints about topics.

use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Node;
use super::answer::answer;
use super::extract::{Consistency, PageLimit, Query, TopicPath};
use super::pages::Pages;
use super::problems::WRONG_RECORD;
use super::record::{Body, RecordRequest};
use super::render_queue::RenderQueue;
use super::schema::{
    PartitionEnvelope, READ, RemovedTopicEnvelope, TopicAndPartitions, TopicEnvelope, TopicList,
    WRITE, rejections,
};
use super::write::{KeyHeader, commit};
use crate::env::{Env, rt};
use crate::http::description::{BODY, refusals};
use crate::http::idempotency::{Key, Keyed};
use crate::http::{Code, Problem};
use crate::kraft::api::{CreatePartitionsRequest, CreateTopicRequest, Replicas};
use crate::kraft::metadata::{
    BrokerRef, Change, CreatePartitions, CreateTopic, DeleteTopic, Fields, Layout, PartitionId,
    PartitionRecord, Record, Records, RejectionCode, Stamped, State as Metadata, TopicRecord, Uuid,
};
use crate::node::{self, REQUEST_DEADLINE};
use crate::quote::quoted;

/// Rejections that concern the brokers of new partitions.
const PLACEMENT: [RejectionCode; 4] = [
    RejectionCode::InvalidPartitionCount,
    RejectionCode::InvalidReplicationFactor,
    RejectionCode::InvalidAssignment,
    RejectionCode::TooManyPartitions,
];

refusals! {
    CreateRefusals: BODY, [WRONG_RECORD], WRITE,
        [Code::STARTING],
        rejections(PLACEMENT),
        rejections([
            RejectionCode::DuplicateTopic,
            RejectionCode::DuplicateUuid,
            RejectionCode::CollidingTopicName,
            RejectionCode::InvalidConfig,
        ]);
    ByNameRefusals: READ, [Code::INVALID_PATH], rejections([RejectionCode::UnknownTopic]);
    ListRefusals: READ;
    CreatePartitionsRefusals: BODY, WRITE, rejections(PLACEMENT),
        rejections([RejectionCode::UnknownTopic]);
    DeleteRefusals: [Code::INVALID_PATH, Code::STARTING], WRITE,
        rejections([RejectionCode::UnknownTopic]);
}

impl RecordRequest for CreateTopicRequest {
    type Record = TopicRecord;
}

type TopicBody = Body<CreateTopicRequest>;

/// The partitions that a request asks for. Generates the random number for their placement.
fn layout<E: Env>(request: &CreateTopicRequest) -> Result<Option<Layout>, Problem> {
    match (&request.assignments, (request.partitions, request.replication_factor)) {
        (None, (None, None)) => Ok(None),
        (None, (partitions, replication_factor)) => {
            Ok(Some(Layout::Counts { partitions, replication_factor, seed: seed::<E>() }))
        }
        (Some(assignments), (None, None)) => Ok(Some(Layout::Assignments(brokers(assignments)))),
        (Some(_), _) => {
            let detail = "assignments: not allowed together with partitions or replicationFactor; \
                          send only one of them";
            Err(Problem::new(Code::INVALID_FIELD, detail))
        }
    }
}

fn brokers(assignments: &[Replicas]) -> Vec<Vec<BrokerRef>> {
    assignments.iter().map(|replicas| replicas.0.clone()).collect()
}

/// A random number for the placement of partitions.
fn seed<E: Env>() -> u64 {
    rt::random_uuid::<E>().as_u64_pair().0
}

/// Create a topic
///
/// Without `partitions`, `replicationFactor` and `assignments`, the topic has no partitions. Then
/// add them one by one with `/create_partition`.
#[utoipa::path(
    post,
    path = "/create_topic",
    operation_id = "createTopic",
    tag = "topics",
    params(KeyHeader),
    request_body = inline(TopicBody),
    responses(
        (status = 201, description = "The record. A majority has it on disk.", body = TopicEnvelope),
        (
            status = 200,
            description = "The record that the topic would have, after `validateOnly`.",
            body = TopicEnvelope
        ),
        CreateRefusals,
    )
)]
pub(super) async fn create<E: Env>(
    State(node): State<Node<E>>,
    Body { request, idempotency }: TopicBody,
) -> Result<Response, Problem> {
    let uuid = rt::time_ordered_uuid(node.env());
    let layout = layout::<E>(&request)?;
    let configs = request.configs.unwrap_or_default().into_iter().collect();
    let change = Change::CreateTopic(CreateTopic { uuid, name: request.name, layout, configs });
    if request.validate_only == Some(true) {
        let image = node.read(node::Consistency::Linearizable, REQUEST_DEADLINE).await?;
        return answer(StatusCode::OK, &image.state.preview(image.state.last_stamp(), &change)?);
    }
    commit(&node, change, idempotency, StatusCode::CREATED).await
}

/// Read a topic
#[utoipa::path(
    get,
    path = "/get_topic_by_name/{topic_name}",
    operation_id = "getTopicByName",
    tag = "topics",
    params(("topic_name" = String, Path, description = "The topic's name."), Consistency),
    responses((status = 200, description = "The topic.", body = TopicEnvelope), ByNameRefusals)
)]
pub(super) async fn by_name<E: Env>(
    State(node): State<Node<E>>,
    TopicPath(name): TopicPath,
    Query(query): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read(&node).await?;
    let topic = image.state.topic_by_name(&name).ok_or_else(|| unknown(&name))?;
    answer(StatusCode::OK, &topic)
}

fn unknown(topic: &str) -> Problem {
    let detail = format!("there is no topic {}", quoted(topic));
    Problem::new(RejectionCode::UnknownTopic.into(), detail)
}

/// The topic with this UUID or name.
fn find<'a>(state: &'a Metadata, topic: &str) -> Option<&'a Stamped<TopicRecord>> {
    let by_uuid = Uuid::try_parse(topic).ok().and_then(|uuid| state.topic(&uuid));
    by_uuid.or_else(|| state.topic_by_name(topic)).map(AsRef::as_ref)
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
#[utoipa::path(
    get,
    path = "/get_topics",
    operation_id = "getTopics",
    tag = "topics",
    params(TopicsQuery, PageLimit, Consistency),
    responses((status = 200, description = "The topics.", body = TopicList), ListRefusals)
)]
pub(super) async fn list<E: Env>(
    State(node): State<Node<E>>,
    Extension(queue): Extension<RenderQueue>,
    Query(TopicsQuery { prefix, after }): Query<TopicsQuery>,
    Query(PageLimit { limit }): Query<PageLimit>,
    Query(query): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&node).await?;
    let (prefix, after) = (prefix.unwrap_or_default(), after.unwrap_or_default());
    let mut topics = image.state.topics_after(&after, &prefix);
    let page: Vec<_> = topics.by_ref().take(limit).cloned().collect();
    let last = page.last().filter(|_| topics.next().is_some());
    let next = last.map_or(Value::Null, |last| json!(last.fields.name));
    let topics = Box::new(page.into_iter().map(Record::from));
    let lists: Vec<(_, Records)> = vec![(TopicRecord::NAME, topics)];
    Pages::of_lists(image.state.last_stamp(), next, lists)?.respond(queue).await
}

/// The partitions to list.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct PartitionsQuery {
    /// The first partition to list: the `next` of the last answer. 0 by default.
    #[param(value_type = Option<PartitionId>)]
    #[serde(default, deserialize_with = "super::extract::number")]
    first: Option<PartitionId>,
}

/// Read a topic and its partitions
///
/// An answer has at most `limit` partitions. If there are more, the answer contains `next`. Pass
/// that value as `first` to continue.
#[utoipa::path(
    get,
    path = "/describe_topic/{topic}",
    operation_id = "describeTopic",
    tag = "topics",
    params(
        ("topic" = String, Path, description = "The topic's `topicUUID` or name."),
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
        ByNameRefusals,
    )
)]
pub(super) async fn describe<E: Env>(
    State(node): State<Node<E>>,
    Extension(queue): Extension<RenderQueue>,
    TopicPath(topic): TopicPath,
    Query(PartitionsQuery { first }): Query<PartitionsQuery>,
    Query(PageLimit { limit }): Query<PageLimit>,
    Query(query): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&node).await?;
    let topic = find(&image.state, &topic).ok_or_else(|| unknown(&topic))?.clone();
    let uuid = topic.fields.uuid;
    let mut partitions = image.state.partitions_of(&uuid, first.unwrap_or(PartitionId::MIN));
    let page: Vec<_> = partitions.by_ref().take(limit).collect();
    let next = partitions.next().map_or(Value::Null, |next| json!(next.fields.partition_id));
    let (topic, partitions) = ([topic].into_iter(), page.into_iter());
    let lists: Vec<(_, Records)> = vec![
        (TopicRecord::NAME, Box::new(topic.map(Record::from))),
        (PartitionRecord::NAME, Box::new(partitions.map(Record::from))),
    ];
    Pages::of_lists(image.state.last_stamp(), next, lists)?.respond(queue).await
}

/// Add partitions to a topic
#[utoipa::path(
    post,
    path = "/create_partitions",
    operation_id = "createPartitions",
    tag = "topics",
    params(KeyHeader),
    request_body = inline(CreatePartitionsRequest),
    responses(
        (
            status = 201,
            description = "The first new partition. A majority has all of them on disk.",
            body = PartitionEnvelope
        ),
        CreatePartitionsRefusals,
    )
)]
pub(super) async fn add_partitions<E: Env>(
    State(node): State<Node<E>>,
    Keyed { request, idempotency }: Keyed<CreatePartitionsRequest>,
) -> Result<Response, Problem> {
    let change = Change::CreatePartitions(CreatePartitions {
        topic: request.topic,
        count: request.partitions,
        assignments: request.assignments.as_deref().map(brokers),
        seed: seed::<E>(),
    });
    commit(&node, change, idempotency, StatusCode::CREATED).await
}

/// Delete a topic with its partitions and configs
///
/// A new topic may have the same name. A body is ignored.
#[utoipa::path(
    method(delete, post),
    path = "/delete_topic/{topic}",
    operation_id = "deleteTopic",
    tag = "topics",
    params(("topic" = String, Path, description = "The topic's `topicUUID` or name."), KeyHeader),
    responses(
        (
            status = 200,
            description = "The deleted topic. A majority has the change on disk.",
            body = RemovedTopicEnvelope
        ),
        DeleteRefusals,
    )
)]
pub(super) async fn delete<E: Env>(
    State(node): State<Node<E>>,
    TopicPath(topic): TopicPath,
    Key(idempotency): Key,
) -> Result<Response, Problem> {
    let begun = rt::now::<E>();
    let image = node.read(node::Consistency::Linearizable, REQUEST_DEADLINE).await?;
    let uuid = match find(&image.state, &topic) {
        Some(topic) => topic.fields.uuid,
        // An earlier request with this key may have deleted the topic. If so, the state machine
        // returns the remembered answer. Otherwise it rejects the nil UUID as an unknown topic.
        None if idempotency.is_some() => Uuid::nil(),
        None => return Err(unknown(&topic)),
    };
    let change = Change::DeleteTopic(DeleteTopic { topic: uuid });
    let left = REQUEST_DEADLINE.saturating_sub(rt::now::<E>() - begun);
    match node.propose(&change, idempotency, left).await? {
        Err(rejection) if rejection.code == RejectionCode::UnknownTopic => Err(unknown(&topic)),
        outcome => answer(StatusCode::OK, &outcome?),
    }
}

//! The endpoints about producer ids.

use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Node;
use super::extract::{Consistency, PageLimit, Query};
use super::pages::Pages;
use super::placeholder::ServerField;
use super::problems::WRONG_RECORD;
use super::record::{Body, RecordRequest};
use super::render_queue::RenderQueue;
use super::schema::{
    ProducerEnvelope, ProducerIdBlockEnvelope, ProducerPage, READ, WRITE, rejections,
};
use super::write::{KeyHeader, commit};
use crate::env::Env;
use crate::http::Problem;
use crate::http::description::{BODY, refusals};
use crate::http::idempotency::Keyed;
use crate::kraft::api::{AllocateProducerIdsRequest, RegisterProducerRequest};
use crate::kraft::metadata::{
    AllocateProducerIds, Change, Fields, Incarnation, ProducerId, ProducerIdBlockRecord,
    ProducerIdsRecord, Record, Records, RegisterProducer, RejectionCode,
};

refusals! {
    RegisterRefusals: BODY, [WRONG_RECORD], WRITE,
        rejections([
            RejectionCode::UnknownBroker,
            RejectionCode::BrokerClosed,
            RejectionCode::DuplicateProducer,
            RejectionCode::ProducerIdsExhausted,
        ]);
    AllocateRefusals: BODY, WRITE,
        rejections([RejectionCode::StaleBrokerEpoch, RejectionCode::ProducerIdsExhausted]);
    ListRefusals: READ;
}

impl RecordRequest for RegisterProducerRequest {
    type Record = ProducerIdsRecord;
    const SERVER_FIELDS: &'static [(&'static str, ServerField)] =
        &[("brokerEpoch", ServerField::Ignored), ("producerId", ServerField::Number)];
}

type RegistrationBody = Body<RegisterProducerRequest>;

/// Give a broker a producer id
#[utoipa::path(
    post,
    path = "/register_producer",
    operation_id = "registerProducer",
    tag = "producers",
    params(KeyHeader),
    request_body = inline(RegistrationBody),
    responses(
        (
            status = 201,
            description = "The record. A majority has it on disk.",
            body = ProducerEnvelope
        ),
        RegisterRefusals,
    )
)]
pub(super) async fn register<E: Env>(
    State(node): State<Node<E>>,
    Body { request, idempotency }: RegistrationBody,
) -> Result<Response, Problem> {
    let change = Change::RegisterProducer(RegisterProducer {
        broker: request.broker_id,
        producer_id: request.producer_id,
    });
    commit(&node, change, idempotency, StatusCode::CREATED).await
}

/// Give a broker a block of 1000 producer ids
///
/// The broker issues these ids itself, without a request for each producer.
#[utoipa::path(
    post,
    path = "/allocate_producer_ids",
    operation_id = "allocateProducerIds",
    tag = "producers",
    params(KeyHeader),
    request_body = inline(AllocateProducerIdsRequest),
    responses(
        (
            status = 201,
            description = "The block. A majority has it on disk.",
            body = ProducerIdBlockEnvelope
        ),
        AllocateRefusals,
    )
)]
pub(super) async fn allocate<E: Env>(
    State(node): State<Node<E>>,
    Keyed { request, idempotency }: Keyed<AllocateProducerIdsRequest>,
) -> Result<Response, Problem> {
    let AllocateProducerIdsRequest { broker_id, broker_epoch } = request;
    let broker = Incarnation { broker_id, broker_epoch };
    let change = Change::AllocateProducerIds(AllocateProducerIds { broker });
    commit(&node, change, idempotency, StatusCode::CREATED).await
}

/// The producers to list.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ListQuery {
    /// Lists only producers with higher ids: the `next` of the last answer.
    #[param(value_type = Option<ProducerId>)]
    #[serde(default, deserialize_with = "super::extract::number")]
    after: Option<ProducerId>,
}

/// List the producers by id
///
/// An answer has at most `limit` producers. If there are more, the answer contains `next`. Pass
/// that value as `after` to continue.
#[utoipa::path(
    get,
    path = "/get_producers",
    operation_id = "getProducers",
    tag = "producers",
    params(ListQuery, PageLimit, Consistency),
    responses((status = 200, description = "The producers.", body = ProducerPage), ListRefusals)
)]
pub(super) async fn list<E: Env>(
    State(node): State<Node<E>>,
    Extension(queue): Extension<RenderQueue>,
    Query(ListQuery { after }): Query<ListQuery>,
    Query(PageLimit { limit }): Query<PageLimit>,
    Query(query): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&node).await?;
    let mut producers = image.state.producers_after(after);
    let page: Vec<_> = producers.by_ref().take(limit).cloned().collect();
    let last = page.last().filter(|_| producers.next().is_some());
    let next = last.map_or(Value::Null, |last| json!(last.fields.producer_id));
    let block = image.state.producer_id_block().cloned();
    let lists: Vec<(_, Records)> = vec![
        (ProducerIdsRecord::NAME, Box::new(page.into_iter().map(Record::from))),
        (ProducerIdBlockRecord::NAME, Box::new(block.into_iter().map(Record::from))),
    ];
    let pages = Pages::of_lists(image.state.last_stamp(), next, lists);
    pages.map_err(|_| Problem::internal())?.respond(queue).await
}

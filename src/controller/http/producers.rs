//! The endpoints about producer ids.

use axum::extract::State;
use axum::response::Response;
use serde::Deserialize;
use serde_json::{Value, json};
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_metadata::{
    Fields, ProducerId, ProducerIdBlockRecord, ProducerIdsRecord, Record, Records, RejectionCode,
};

use super::extract::{Consistency, PageLimit, Query};
use super::owner::check_owner;
use super::pages::Pages;
use super::placeholder::ServerField;
use super::problems::WRONG_RECORD;
use super::record::{Body, RecordRequest};
use super::schema::{
    ProducerEnvelope, ProducerIdBlockEnvelope, ProducerPage, READ, WRITE, rejections,
};
use super::write::{Write, WriteParams, creation, replied};
use crate::api::{AllocateProducerIdsRequest, RegisterProducerRequest};
use crate::service::Service;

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
#[cfg_attr(test, utoipa::path(
    post,
    path = "/register_producer",
    operation_id = "registerProducer",
    tag = "producers",
    params(WriteParams),
    request_body = inline(RegistrationBody),
    responses(
        (
            status = 201,
            description = "The record. A majority has it on disk.",
            body = ProducerEnvelope
        ),
        RegisterRefusals,
    )
))]
pub(super) async fn register<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    Body(request, options): RegistrationBody,
) -> Result<Response, Problem> {
    check_owner(&service, &caller, request.broker_id).await?;
    let status = creation(&options);
    replied(status, service.register_producer(request, options).await?)
}

/// Give a broker a block of 1000 producer ids
///
/// The broker issues these ids itself, without a request for each producer.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/allocate_producer_ids",
    operation_id = "allocateProducerIds",
    tag = "producers",
    params(WriteParams),
    request_body = inline(AllocateProducerIdsRequest),
    responses(
        (
            status = 201,
            description = "The block. A majority has it on disk.",
            body = ProducerIdBlockEnvelope
        ),
        AllocateRefusals,
    )
))]
pub(super) async fn allocate<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    Write(request, options): Write<AllocateProducerIdsRequest>,
) -> Result<Response, Problem> {
    check_owner(&service, &caller, request.broker_id).await?;
    let status = creation(&options);
    replied(status, service.allocate_producer_ids(request, options).await?)
}

/// The producers to list.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ListQuery {
    /// Lists only producers with higher ids: the `next` of the last answer.
    #[param(value_type = Option<ProducerId>)]
    after: Option<ProducerId>,
}

/// List the producers by id
///
/// An answer has at most `limit` producers. If there are more, the answer contains `next`. Pass
/// that value as `after` to continue.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/get_producers",
    operation_id = "getProducers",
    tag = "producers",
    params(ListQuery, PageLimit, Consistency),
    responses((status = 200, description = "The producers.", body = ProducerPage), ListRefusals)
))]
pub(super) async fn list<E: Env>(
    State(service): State<Service<E>>,
    Query(ListQuery { after }, PageLimit { limit }, query): Query<
        ListQuery,
        PageLimit,
        Consistency,
    >,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&service).await?;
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
    pages.map_err(|_| Problem::internal())?.respond(service.queue()).await
}

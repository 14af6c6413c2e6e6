//! The endpoints about producer ids.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use serde::Deserialize;
use serde_json::{Value, json};
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_metadata::RejectionCode::{
    BrokerClosed, DuplicateProducer, ProducerIdsExhausted, StaleBrokerEpoch, UnknownBroker,
};
use yakt_metadata::{
    Fields, ProducerId, ProducerIdBlockRecord, ProducerIdsRecord, Record, Records, Stamped,
};

use super::extract::{Consistency, PageLimit, Query};
use super::owner::check_owner;
use super::pages::Pages;
use super::placeholder::ServerField;
use super::problems::code_of;
use super::record::{Body, RecordRequest};
use super::schema::{ProducerPage, READ, WRITE};
use super::write::{Write, creation, replied};
use crate::api::{AllocateProducerIdsRequest, RegisterProducerRequest};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(REGISTER_PRODUCER, register::<E>);
    api.add(ALLOCATE_PRODUCER_IDS, allocate::<E>);
    api.add(GET_PRODUCERS, list::<E>);
}

impl RecordRequest for RegisterProducerRequest {
    type Record = ProducerIdsRecord;
    const SERVER_FIELDS: &'static [(&'static str, ServerField)] =
        &[("brokerEpoch", ServerField::Ignored), ("producerId", ServerField::Number)];
}

pub const REGISTER_PRODUCER: Operation<
    Body<RegisterProducerRequest>,
    Json<Stamped<ProducerIdsRecord>>,
> = Operation::new(Route {
    path: "/register_producer",
    role: Need::WriteOrBroker,
    tag: "producers",
    summary: "Give a broker a producer id",
    status: 201,
    answer: "The record. A majority has it on disk.",
    refusals: &[
        code_of(UnknownBroker),
        code_of(BrokerClosed),
        code_of(DuplicateProducer),
        code_of(ProducerIdsExhausted),
    ],
    ..WRITE
});

async fn register<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    Body(request, options): Body<RegisterProducerRequest>,
) -> Result<Response, Problem> {
    check_owner(&service, &caller, request.broker_id).await?;
    let status = creation(&options);
    replied(status, service.register_producer(request, options).await?)
}

pub const ALLOCATE_PRODUCER_IDS: Operation<
    Write<AllocateProducerIdsRequest>,
    Json<Stamped<ProducerIdBlockRecord>>,
> = Operation::new(Route {
    path: "/allocate_producer_ids",
    role: Need::Broker,
    tag: "producers",
    summary: "Give a broker a block of 1000 producer ids",
    details: "The broker issues these ids itself, without a request for each producer.",
    status: 201,
    answer: "The block. A majority has it on disk.",
    refusals: &[code_of(StaleBrokerEpoch), code_of(ProducerIdsExhausted)],
    ..WRITE
});

async fn allocate<E: Env>(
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
pub struct ListQuery {
    /// Lists only producers with higher ids: the `next` of the last answer.
    #[param(value_type = Option<ProducerId>)]
    after: Option<ProducerId>,
}

pub const GET_PRODUCERS: Operation<Query<ListQuery, PageLimit, Consistency>, ProducerPage> =
    Operation::new(Route {
        path: "/get_producers",
        role: Need::Read,
        tag: "producers",
        summary: "List the producers by id",
        details: "\
    An answer has at most `limit` producers. If there are more, the answer contains `next`. Pass
    that value as `after` to continue.",
        answer: "The producers.",
        ..READ
    });

async fn list<E: Env>(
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
    Pages::of_lists(image.state.last_stamp(), next, lists)?.respond(service.queue()).await
}

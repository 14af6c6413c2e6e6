//! The endpoints about brokers.

use axum::Json;
use axum::extract::State;
use axum::http::{Method, StatusCode};
use axum::response::Response;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::fields::names_of;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_metadata::RejectionCode::{
    BrokerClosed, DuplicateBroker, DuplicateUuid, HarmsKafka, IllegalStatus, InvalidRegistration,
    StaleEpoch, UnknownBroker, UnsupportedVersion,
};
use yakt_metadata::{
    BrokerRef, Fields, RegisterBrokerRecord, RegistrationChangeBrokerRecord, Stamped,
};

use super::answer::answer;
use super::extract::{BrokerPath, Consistency, Query};
use super::owner::check_owner;
use super::pages::Pages;
use super::placeholder::ServerField;
use super::problems::code_of;
use super::record::{Body, RecordRequest};
use super::schema::{ActiveBrokers, BrokerList, READ, WRITE};
use super::write::{Bare, changed, creation, replied};
use crate::api::{RegisterBrokerRequest, UpdateBrokerRequest};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(REGISTER_BROKER, register::<E>);
    api.add(UPDATE_BROKER, update::<E>);
    api.add(UNREGISTER_BROKER, unregister::<E>);
    api.add(GET_ACTIVE_BROKERS, active::<E>);
    api.add(GET_BROKERS, list::<E>);
    api.add(GET_BROKER_BY_ID, by_id::<E>);
}

impl RecordRequest for RegisterBrokerRequest {
    type Record = RegisterBrokerRecord;
    const SERVER_FIELDS: &'static [(&'static str, ServerField)] =
        &[("internalUUID", ServerField::Uuid)];
}

pub const REGISTER_BROKER: Operation<
    Body<RegisterBrokerRequest>,
    Json<Stamped<RegisterBrokerRecord>>,
> = Operation::new(Route {
    path: "/register_broker",
    role: Need::Broker,
    tag: "brokers",
    summary: "Register a broker",
    details: "\
    The broker is ALIVE immediately. With `sessionTimeoutMs`, it is FENCED until its first
    heartbeat. If the same broker id still has a session, the registration is refused until the
    session is over.",
    status: 201,
    answer: "The record. A majority has it on disk.",
    refusals: &[
        code_of(InvalidRegistration),
        code_of(DuplicateBroker),
        code_of(DuplicateUuid),
        code_of(UnsupportedVersion),
        code_of(HarmsKafka),
    ],
    ..WRITE
});

async fn register<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    Body(request, options): Body<RegisterBrokerRequest>,
) -> Result<Response, Problem> {
    check_owner(&service, &caller, request.broker_id).await?;
    let status = creation(&options);
    replied(status, service.register_broker(request, options).await?)
}

impl RecordRequest for UpdateBrokerRequest {
    type Record = RegistrationChangeBrokerRecord;
    const ONE_OF: &'static [&'static str] = &["brokerId", "internalUUID"];
    const SERVER_FIELDS: &'static [(&'static str, ServerField)] = &[
        ("internalUUID", ServerField::Uuid),
        ("brokerStatus", ServerField::Choice),
        ("epoch", ServerField::Number),
    ];

    fn related() -> &'static [&'static str] {
        names_of::<RegisterBrokerRecord>()
    }
}

pub const UPDATE_BROKER: Operation<
    Body<UpdateBrokerRequest>,
    Json<Stamped<RegistrationChangeBrokerRecord>>,
> = Operation::new(Route {
    path: "/update_broker",
    alias: Some((&Method::PUT, "putBroker")),
    role: Need::Broker,
    tag: "brokers",
    summary: "Change a broker",
    details: "Appends a `RegistrationChangeBrokerRecord`, and raises the broker's epoch by one.",
    answer: "The record. A majority has it on disk.",
    refusals: &[
        code_of(UnknownBroker),
        code_of(BrokerClosed),
        code_of(StaleEpoch),
        code_of(IllegalStatus),
        code_of(HarmsKafka),
    ],
    ..WRITE
});

async fn update<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    Body(request, options): Body<UpdateBrokerRequest>,
) -> Result<Response, Problem> {
    if let Some(broker) = request.broker_id.or(request.uuid.map(BrokerRef::Uuid)) {
        check_owner(&service, &caller, broker).await?;
    }
    changed(service.update_broker(request, options).await?)
}

pub const UNREGISTER_BROKER: Operation<
    (BrokerPath, Bare),
    Json<Stamped<RegistrationChangeBrokerRecord>>,
> = Operation::new(Route {
    path: "/unregister_broker/{broker_id}",
    parameter: "The broker to close.",
    id: "postUnregisterBroker",
    alias: Some((&Method::DELETE, "unregisterBroker")),
    role: Need::Broker,
    tag: "brokers",
    summary: "Unregister a broker",
    details: "\
    The broker becomes CLOSED permanently. It leaves the current snapshot and the ISRs, and stays in
    the complete snapshot. Its id may be registered again.",
    answer: "The record. A majority has it on disk.",
    refusals: &[code_of(UnknownBroker), code_of(BrokerClosed), code_of(HarmsKafka)],
    ..WRITE
});

async fn unregister<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    BrokerPath(broker): BrokerPath,
    Bare(options): Bare,
) -> Result<Response, Problem> {
    check_owner(&service, &caller, broker).await?;
    changed(service.unregister_broker(broker, options).await?)
}

pub const GET_ACTIVE_BROKERS: Operation<Query<Consistency>, ActiveBrokers> =
    Operation::new(Route {
        path: "/get_active_brokers",
        role: Need::Read,
        tag: "brokers",
        summary: "List the brokers whose status is ALIVE",
        answer: "The brokers, by id.",
        ..READ
    });

async fn active<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&service).await?;
    let brokers: Vec<_> =
        image.state.active_brokers().map(|it| image.state.with_cordons(it)).collect();
    let (offset, name) = (image.state.last_stamp(), RegisterBrokerRecord::NAME);
    Pages::of_list(offset, name, brokers.into_iter())?.respond(service.queue()).await
}

pub const GET_BROKERS: Operation<Query<Consistency>, BrokerList> = Operation::new(Route {
    path: "/get_brokers",
    role: Need::Read,
    tag: "brokers",
    summary: "List all brokers except unregistered ones",
    answer: "The brokers, by id.",
    ..READ
});

async fn list<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&service).await?;
    let brokers: Vec<_> = image.state.brokers().map(|it| image.state.with_cordons(it)).collect();
    let (offset, name) = (image.state.last_stamp(), RegisterBrokerRecord::NAME);
    Pages::of_list(offset, name, brokers.into_iter())?.respond(service.queue()).await
}

pub const GET_BROKER_BY_ID: Operation<
    (BrokerPath, Query<Consistency>),
    Json<Stamped<RegisterBrokerRecord>>,
> = Operation::new(Route {
    path: "/get_broker_by_id/{broker_id}",
    parameter: "The broker to read.",
    role: Need::Read,
    tag: "brokers",
    summary: "Read a broker, even an unregistered one",
    answer: "The broker.",
    refusals: &[code_of(UnknownBroker)],
    ..READ
});

async fn by_id<E: Env>(
    State(service): State<Service<E>>,
    BrokerPath(broker): BrokerPath,
    Query(query, ..): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read(&service).await?;
    let record = image.state.broker(&broker);
    let record = record.ok_or_else(|| {
        let detail = format!("there is no broker {broker}");
        Problem::new(code_of(UnknownBroker), detail)
    })?;
    answer(StatusCode::OK, &image.state.with_cordons(record))
}

//! The endpoints about brokers.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use yakt_cluster::env::Env;
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_cluster::http::fields::names_of;
use yakt_cluster::http::validation::WITHOUT_BODY;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::{
    BrokerRef, Fields, RegisterBrokerRecord, RegistrationChangeBrokerRecord, RejectionCode,
};

use super::answer::answer;
use super::extract::{BrokerPath, Consistency, Query};
use super::owner::check_owner;
use super::pages::Pages;
use super::placeholder::ServerField;
use super::problems::WRONG_RECORD;
use super::problems::code_of;
use super::record::{Body, RecordRequest};
use super::schema::{
    ActiveBrokers, BrokerEnvelope, BrokerList, READ, RegistrationChangeEnvelope, WRITE, rejections,
};
use super::write::{Bare, WriteParams, changed, creation, replied};
use crate::api::{RegisterBrokerRequest, UpdateBrokerRequest};
use crate::service::Service;

refusals! {
    RegisterRefusals: BODY, [WRONG_RECORD], WRITE,
        rejections([
            RejectionCode::DuplicateBroker,
            RejectionCode::DuplicateUuid,
            RejectionCode::InvalidRegistration,
            RejectionCode::UnsupportedVersion,
            RejectionCode::HarmsKafka,
        ]);
    UpdateRefusals: BODY, [WRONG_RECORD], WRITE,
        rejections([
            RejectionCode::UnknownBroker,
            RejectionCode::BrokerClosed,
            RejectionCode::StaleEpoch,
            RejectionCode::IllegalStatus,
            RejectionCode::HarmsKafka,
        ]);
    UnregisterRefusals: [Code::INVALID_PATH], WITHOUT_BODY, WRITE,
        rejections([
            RejectionCode::UnknownBroker,
            RejectionCode::BrokerClosed,
            RejectionCode::HarmsKafka,
        ]);
    ActiveRefusals: READ;
    ByIdRefusals: READ, [Code::INVALID_PATH], rejections([RejectionCode::UnknownBroker]);
}

impl RecordRequest for RegisterBrokerRequest {
    type Record = RegisterBrokerRecord;
    const SERVER_FIELDS: &'static [(&'static str, ServerField)] =
        &[("internalUUID", ServerField::Uuid)];
}

type RegistrationBody = Body<RegisterBrokerRequest>;

/// Register a broker
///
/// The broker is ALIVE immediately. With `sessionTimeoutMs`, it is FENCED until its first
/// heartbeat. If the same broker id still has a session, the registration is refused until the
/// session is over.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/register_broker",
    operation_id = "registerBroker",
    tag = "brokers",
    params(WriteParams),
    request_body = inline(RegistrationBody),
    responses(
        (status = 201, description = "The record. A majority has it on disk.", body = BrokerEnvelope),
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

type UpdateBody = Body<UpdateBrokerRequest>;

/// Change a broker
///
/// Appends a `RegistrationChangeBrokerRecord`, and raises the broker's epoch by one.
#[cfg_attr(test, utoipa::path(
    method(post, put),
    path = "/update_broker",
    operation_id = "updateBroker",
    tag = "brokers",
    params(WriteParams),
    request_body = inline(UpdateBody),
    responses(
        (
            status = 200,
            description = "The record. A majority has it on disk.",
            body = RegistrationChangeEnvelope
        ),
        UpdateRefusals,
    )
))]
pub(super) async fn update<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    Body(request, options): UpdateBody,
) -> Result<Response, Problem> {
    if let Some(broker) = request.broker_id.or(request.uuid.map(BrokerRef::Uuid)) {
        check_owner(&service, &caller, broker).await?;
    }
    changed(service.update_broker(request, options).await?)
}

/// Unregister a broker
///
/// The broker becomes CLOSED permanently. It leaves the current snapshot and the ISRs, and stays in
/// the complete snapshot. Its id may be registered again.
#[cfg_attr(test, utoipa::path(
    method(delete, post),
    path = "/unregister_broker/{broker_id}",
    operation_id = "unregisterBroker",
    tag = "brokers",
    params(("broker_id" = BrokerRef, Path, description = "The broker to close."), WriteParams),
    responses(
        (
            status = 200,
            description = "The record. A majority has it on disk.",
            body = RegistrationChangeEnvelope
        ),
        UnregisterRefusals,
    )
))]
pub(super) async fn unregister<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    BrokerPath(broker): BrokerPath,
    Bare(options): Bare,
) -> Result<Response, Problem> {
    check_owner(&service, &caller, broker).await?;
    changed(service.unregister_broker(broker, options).await?)
}

/// List the brokers whose status is ALIVE
#[cfg_attr(test, utoipa::path(
    get,
    path = "/get_active_brokers",
    operation_id = "getActiveBrokers",
    tag = "brokers",
    params(Consistency),
    responses(
        (status = 200, description = "The brokers, by id.", body = ActiveBrokers),
        ActiveRefusals,
    )
))]
pub(super) async fn active<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&service).await?;
    let brokers: Vec<_> =
        image.state.active_brokers().map(|it| image.state.with_cordons(it)).collect();
    let (offset, name) = (image.state.last_stamp(), RegisterBrokerRecord::NAME);
    Pages::of_list(offset, name, brokers.into_iter())?.respond(service.queue()).await
}

/// List all brokers except unregistered ones
#[cfg_attr(test, utoipa::path(
    get,
    path = "/get_brokers",
    operation_id = "getBrokers",
    tag = "brokers",
    params(Consistency),
    responses(
        (status = 200, description = "The brokers, by id.", body = BrokerList),
        ActiveRefusals,
    )
))]
pub(super) async fn list<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&service).await?;
    let brokers: Vec<_> = image.state.brokers().map(|it| image.state.with_cordons(it)).collect();
    let (offset, name) = (image.state.last_stamp(), RegisterBrokerRecord::NAME);
    Pages::of_list(offset, name, brokers.into_iter())?.respond(service.queue()).await
}

/// Read a broker, even an unregistered one
#[cfg_attr(test, utoipa::path(
    get,
    path = "/get_broker_by_id/{broker_id}",
    operation_id = "getBrokerById",
    tag = "brokers",
    params(("broker_id" = BrokerRef, Path, description = "The broker to read."), Consistency),
    responses((status = 200, description = "The broker.", body = BrokerEnvelope), ByIdRefusals)
))]
pub(super) async fn by_id<E: Env>(
    State(service): State<Service<E>>,
    BrokerPath(broker): BrokerPath,
    Query(query, ..): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read(&service).await?;
    let record = image.state.broker(&broker);
    let record = record.ok_or_else(|| {
        let detail = format!("there is no broker {broker}");
        Problem::new(code_of(RejectionCode::UnknownBroker), detail)
    })?;
    answer(StatusCode::OK, &image.state.with_cordons(record))
}

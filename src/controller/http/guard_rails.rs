//! The endpoints about the guard rails.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode::InvalidConfig;
use yakt_metadata::{GuardRails, GuardRailsChange};

use super::extract::{Consistency, Query};
use super::problems::code_of;
use super::schema::{READ, WRITE};
use super::write::Write;
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(DESCRIBE_GUARD_RAILS, describe::<E>);
    api.add(ALTER_GUARD_RAILS, alter::<E>);
}

pub const DESCRIBE_GUARD_RAILS: Operation<Query<Consistency>, Json<GuardRails>> =
    Operation::new(Route {
        path: "/describe_guard_rails",
        role: Need::Read,
        tag: "topics",
        summary: "Show the limits for changes of topics",
        answer: "The guard rails. `null` is off.",
        ..READ
    });

async fn describe<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<GuardRails>, Problem> {
    Ok(Json(query.read(&service).await?.state.guard_rails().clone()))
}

pub const ALTER_GUARD_RAILS: Operation<Write<GuardRailsChange>, ()> = Operation::new(Route {
    path: "/alter_guard_rails",
    role: Need::Admin,
    tag: "topics",
    summary: "Change the limits for changes of topics",
    details: "\
    The limits hold for every caller, over HTTP and through Kafka's brokers. Existing topics stay as
    they are.",
    answer: "A majority has the change on disk.",
    refusals: &[code_of(InvalidConfig), Code::UPGRADE_NEEDED],
    ..WRITE
});

async fn alter<E: Env>(
    State(service): State<Service<E>>,
    Write(change, options): Write<GuardRailsChange>,
) -> Result<StatusCode, Problem> {
    service.alter_guard_rails(change, options).await?;
    Ok(StatusCode::NO_CONTENT)
}

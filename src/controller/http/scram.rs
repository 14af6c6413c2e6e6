//! The endpoints about Kafka's SCRAM users. They work before any broker runs.

use axum::Json;
use axum::extract::State;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Api, JsonList, Operation, Route};
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode::{KafkaModeOff, UnknownCredential};

use super::extract::{Consistency, Query};
use super::problems::code_of;
use super::schema::{READ, WRITE};
use super::write::{Incoming, Write};
use crate::api::{AlterScramUserRequest, ScramUser};
use crate::service::{Service, scram_users};

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(GET_SCRAM_USERS, list::<E>);
    api.add(ALTER_SCRAM_USER, alter::<E>);
}

pub const GET_SCRAM_USERS: Operation<Query<Consistency>, JsonList<ScramUser>> =
    Operation::new(Route {
        path: "/get_scram_users",
        role: Need::Admin,
        tag: "kafka",
        summary: "List Kafka's SCRAM users",
        answer: "The users, by name.",
        ..READ
    });

async fn list<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<Vec<ScramUser>>, Problem> {
    let view = query.read(&service).await?;
    step_aside(true).await;
    Ok(Json(scram_users(&view.state)))
}

pub const ALTER_SCRAM_USER: Operation<Write<AlterScramUserRequest>, ()> = Operation::new(Route {
    path: "/alter_scram_user",
    role: Need::Admin,
    tag: "kafka",
    summary: "Set or delete the password of a SCRAM user",
    details: "\
    The cluster stores salted keys, and not the password. Brokers check their clients with these keys,
    and nodes check SASL PLAIN with them.",
    answer: "A majority has the change on disk.",
    refusals: &[code_of(UnknownCredential), Code::UPGRADE_NEEDED, code_of(KafkaModeOff)],
    ..WRITE
});

async fn alter<E: Env>(
    State(service): State<Service<E>>,
    request: axum::extract::Request,
) -> Result<axum::http::StatusCode, Problem> {
    let (request, options) = Incoming::read_secret::<E>(request, "password").await?.finish()?;
    service.alter_scram_user(request, options).await?;
    Ok(axum::http::StatusCode::NO_CONTENT)
}

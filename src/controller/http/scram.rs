//! The endpoints about Kafka's SCRAM users. They work before any broker runs.

use axum::Json;
use axum::extract::State;
use yakt_cluster::env::Env;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode;

use super::extract::{Consistency, Query};
use super::schema::{READ, WRITE, rejections};
use super::write::{Incoming, WriteParams};
use crate::api::{AlterScramUserRequest, ScramUser};
use crate::service::{Service, scram_users};

refusals! {
    ListRefusals: READ;
    AlterRefusals: BODY, WRITE, [Code::UPGRADE_NEEDED],
        rejections([RejectionCode::KafkaModeOff, RejectionCode::UnknownCredential]);
}

/// List Kafka's SCRAM users
#[cfg_attr(test, utoipa::path(
    get,
    path = "/get_scram_users",
    operation_id = "getScramUsers",
    tag = "kafka",
    params(Consistency),
    responses((status = 200, description = "The users, by name.", body = Vec<ScramUser>), ListRefusals)
))]
pub(super) async fn list<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<Vec<ScramUser>>, Problem> {
    let view = query.read(&service).await?;
    step_aside(true).await;
    Ok(Json(scram_users(&view.state)))
}

/// Set or delete the password of a SCRAM user
///
/// The cluster stores salted keys, and not the password. Brokers check their clients with these keys,
/// and nodes check SASL PLAIN with them.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/alter_scram_user",
    operation_id = "alterScramUser",
    tag = "kafka",
    params(WriteParams),
    request_body = inline(AlterScramUserRequest),
    responses((status = 204, description = "A majority has the change on disk."), AlterRefusals)
))]
pub(super) async fn alter<E: Env>(
    State(service): State<Service<E>>,
    request: axum::extract::Request,
) -> Result<axum::http::StatusCode, Problem> {
    let (request, options) = Incoming::read_secret::<E>(request, "password").await?.finish()?;
    service.alter_scram_user(request, options).await?;
    Ok(axum::http::StatusCode::NO_CONTENT)
}

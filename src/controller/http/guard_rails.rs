//! The endpoints about the guard rails.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use yakt_cluster::env::Env;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::{GuardRails, GuardRailsChange, RejectionCode};

use super::extract::{Consistency, Query};
use super::schema::{READ, WRITE, rejections};
use super::write::{Write, WriteParams};
use crate::service::Service;

refusals! {
    DescribeRefusals: READ;
    AlterRefusals: BODY, WRITE, [Code::UPGRADE_NEEDED], rejections([RejectionCode::InvalidConfig]);
}

/// Show the limits for changes of topics
#[cfg_attr(test, utoipa::path(
    get,
    path = "/describe_guard_rails",
    operation_id = "describeGuardRails",
    tag = "topics",
    params(Consistency),
    responses(
        (status = 200, description = "The guard rails. `null` is off.", body = GuardRails),
        DescribeRefusals,
    )
))]
pub(super) async fn describe<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<GuardRails>, Problem> {
    Ok(Json(query.read(&service).await?.state.guard_rails().clone()))
}

/// Change the limits for changes of topics
///
/// The limits hold for every caller, over HTTP and through Kafka's brokers. Existing topics stay as
/// they are.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/alter_guard_rails",
    operation_id = "alterGuardRails",
    tag = "topics",
    params(WriteParams),
    request_body = inline(GuardRailsChange),
    responses((status = 204, description = "A majority has the change on disk."), AlterRefusals)
))]
pub(super) async fn alter<E: Env>(
    State(service): State<Service<E>>,
    Write(change, options): Write<GuardRailsChange>,
) -> Result<StatusCode, Problem> {
    service.alter_guard_rails(change, options).await?;
    Ok(StatusCode::NO_CONTENT)
}

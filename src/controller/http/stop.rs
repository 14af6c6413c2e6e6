//! `/can_stop_brokers`.

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::description::refusals;
use yakt_metadata::{BrokerId, RejectionCode};

use super::extract::Query;
use super::overview::broker_ids;
use super::schema::{READ, rejections};
use crate::api::{StopAnswer, StopQuestion};
use crate::service::Service;

refusals! {
    StopRefusals: READ, rejections([RejectionCode::UnknownBroker, RejectionCode::NotInControl]);
}

/// The brokers that are to stop.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub(super) struct StopQuery {
    /// The ids of the brokers that would be down at the same time, separated by commas.
    #[param(value_type = String, pattern = "^[0-9]{1,9}(,[0-9]{1,9})*$", example = "1")]
    #[serde(deserialize_with = "broker_ids")]
    brokers: Vec<BrokerId>,
    /// Whether `canStop` ignores the partitions that also fail when all replicas are in sync, such as
    /// those with one replica. `false` by default.
    accept_unavoidable: Option<bool>,
}

/// Ask whether brokers can stop
///
/// The answer names the partitions that would go offline, or refuse writes with `acks=all`. A yes
/// waits for a new heartbeat of every other active broker, for at most 10 s. The read is always
/// linearizable, and reserves nothing.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/can_stop_brokers",
    operation_id = "canStopBrokers",
    tag = "brokers",
    params(StopQuery),
    responses((status = 200, description = "Yes or no: see `canStop`.", body = StopAnswer), StopRefusals)
))]
pub(super) async fn can_stop<E: Env>(
    State(service): State<Service<E>>,
    Query(StopQuery { brokers, accept_unavoidable }, ..): Query<StopQuery>,
) -> Result<Json<StopAnswer>, Problem> {
    let accept_unavoidable = accept_unavoidable.unwrap_or_default();
    Ok(Json(service.can_stop(&StopQuestion { brokers, accept_unavoidable }).await?))
}

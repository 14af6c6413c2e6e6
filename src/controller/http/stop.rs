//! `/can_stop_brokers`.

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_metadata::BrokerId;
use yakt_metadata::RejectionCode::{NotInControl, UnknownBroker};

use super::extract::Query;
use super::overview::broker_ids;
use super::problems::code_of;
use super::schema::READ;
use crate::api::{StopAnswer, StopQuestion};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(CAN_STOP_BROKERS, can_stop::<E>);
}

/// The brokers that are to stop.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub struct StopQuery {
    /// The ids of the brokers that would be down at the same time, separated by commas.
    #[param(value_type = String, pattern = "^[0-9]{1,9}(,[0-9]{1,9})*$", example = "1")]
    #[serde(deserialize_with = "broker_ids")]
    brokers: Vec<BrokerId>,
    /// Whether `canStop` ignores the partitions that also fail when all replicas are in sync, such as
    /// those with one replica. `false` by default.
    accept_unavoidable: Option<bool>,
}

pub const CAN_STOP_BROKERS: Operation<Query<StopQuery>, Json<StopAnswer>> = Operation::new(Route {
    path: "/can_stop_brokers",
    role: Need::Read,
    tag: "brokers",
    summary: "Ask whether brokers can stop",
    details: "\
    The answer names the partitions that would go offline, or refuse writes with `acks=all`. A yes
    waits for a new heartbeat of every other active broker, for at most 10 s. The read is always
    linearizable, and reserves nothing.",
    answer: "Yes or no: see `canStop`.",
    refusals: &[code_of(UnknownBroker), code_of(NotInControl)],
    ..READ
});

async fn can_stop<E: Env>(
    State(service): State<Service<E>>,
    Query(StopQuery { brokers, accept_unavoidable }, ..): Query<StopQuery>,
) -> Result<Json<StopAnswer>, Problem> {
    let accept_unavoidable = accept_unavoidable.unwrap_or_default();
    Ok(Json(service.can_stop(&StopQuestion { brokers, accept_unavoidable }).await?))
}

//! `/plan_repair`, `/repair_partitions` and `/elect_unclean_leaders`.

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use yakt_cluster::env::Env;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_cluster::http::validation::Validation;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::{BrokerId, RejectionCode};

use super::extract::Query;
use super::overview::broker_ids;
use super::schema::{READ, WRITE, rejections};
use super::write::Write;
use crate::api::{
    RepairAnswer, RepairPlan, RepairRequest, UncleanElectionAnswer, UncleanElectionRequest,
};
use crate::service::Service;

refusals! {
    PlanRefusals: READ,
        rejections([
            RejectionCode::UnknownBroker,
            RejectionCode::IllegalStatus,
            RejectionCode::NotInControl,
        ]);
    RepairRefusals: BODY, WRITE, [Code::UPGRADE_NEEDED],
        rejections([
            RejectionCode::UnknownBroker,
            RejectionCode::IllegalStatus,
            RejectionCode::InvalidAssignment,
            RejectionCode::StalePartitionEpoch,
        ]);
    ElectionRefusals: BODY, WRITE, [Code::UPGRADE_NEEDED],
        rejections([
            RejectionCode::UnknownTopic,
            RejectionCode::UnknownPartition,
            RejectionCode::ElectionNotNeeded,
            RejectionCode::EligibleLeaderUnavailable,
        ]);
}

/// The lost brokers.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct LostQuery {
    /// The ids of the brokers whose records are lost for good, separated by commas.
    #[param(value_type = String, pattern = "^[0-9]{1,9}(,[0-9]{1,9})*$")]
    #[serde(deserialize_with = "broker_ids")]
    brokers: Vec<BrokerId>,
}

/// Show what a repair of the offline partitions of lost brokers would lose
///
/// This changes nothing. It refuses a broker that runs.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/plan_repair",
    operation_id = "planRepair",
    tag = "partitions",
    params(LostQuery),
    responses((status = 200, description = "The plan.", body = RepairPlan), PlanRefusals)
))]
pub(super) async fn plan<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<LostQuery>,
) -> Result<Json<RepairPlan>, Problem> {
    Ok(Json(service.plan_repair(&query.brokers).await?))
}

/// Repair the offline partitions of lost brokers
///
/// This gives up the records that `/plan_repair` has shown. One request repairs at most 250
/// partitions. Repeat it while the answer has `more`. It needs no idempotency key, because it
/// skips every partition that has changed since the plan.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/repair_partitions",
    operation_id = "repairPartitions",
    tag = "partitions",
    params(Validation),
    request_body = inline(RepairRequest),
    responses((status = 200, description = "The counts.", body = RepairAnswer), RepairRefusals)
))]
pub(super) async fn repair<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<RepairRequest>,
) -> Result<Json<RepairAnswer>, Problem> {
    Ok(Json(service.repair(request, options.validate_only).await?))
}

/// Give offline partitions the newest logs as leaders, or named replicas
///
/// The other replicas delete the records that the leader lacks. So validate first, and then send the
/// leaders and the `offset` of that answer. Only Kafka's brokers show their logs.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/elect_unclean_leaders",
    operation_id = "electUncleanLeaders",
    tag = "partitions",
    params(Validation),
    request_body = inline(UncleanElectionRequest),
    responses(
        (status = 200, description = "The result of each election.", body = UncleanElectionAnswer),
        ElectionRefusals,
    )
))]
pub(super) async fn elect<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<UncleanElectionRequest>,
) -> Result<Json<UncleanElectionAnswer>, Problem> {
    Ok(Json(service.elect_unclean_leaders(request, options.validate_only).await?))
}

//! The endpoints about jobs and cordons.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::Deserialize;
use yakt_cluster::env::Env;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode::{
    InvalidConfig, InvalidReplicationFactor, JobConflict, PolicyViolation, UnknownBroker,
    UnknownJob, UnknownTopic,
};

use super::extract::{Consistency, Query, exact_id};
use super::problems::of_read;
use super::schema::{READ, WRITE, rejections};
use super::write::{Write, WriteParams};
use crate::api::{AlterJobRequest, CordonBrokersRequest, Job, JobList, StartJobRequest};
use crate::service::Service;

refusals! {
    ListRefusals: READ;
    StartRefusals: BODY, WRITE, [Code::UPGRADE_NEEDED], rejections([
        UnknownBroker, UnknownTopic, InvalidReplicationFactor, InvalidConfig, JobConflict,
        PolicyViolation,
    ]);
    AlterRefusals: BODY, WRITE, [Code::UPGRADE_NEEDED],
        rejections([UnknownJob, JobConflict, InvalidConfig]);
    CordonRefusals: BODY, WRITE, [Code::UPGRADE_NEEDED], rejections([UnknownBroker]);
}

/// The choice of jobs.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct JobQuery {
    /// Only this job, with all its moves in flight.
    #[param(maximum = 9_007_199_254_740_991_i64)]
    #[serde(default, deserialize_with = "exact_id")]
    id: Option<u64>,
}

/// List the jobs and the cordoned brokers
#[cfg_attr(test, utoipa::path(
    get,
    path = "/get_jobs",
    operation_id = "getJobs",
    tag = "jobs",
    params(JobQuery, Consistency),
    responses((status = 200, description = "The jobs.", body = JobList), ListRefusals)
))]
pub(super) async fn list<E: Env>(
    State(service): State<Service<E>>,
    Query(JobQuery { id }, query, ..): Query<JobQuery, Consistency>,
) -> Result<Json<JobList>, Problem> {
    service.jobs(id, query.level()).await.map(Json).map_err(of_read)
}

/// Start a drain, a rebalance, or a change of a replication factor
///
/// The cluster's leader plans the moves, and makes them a few at a time. If an unfinished job has the
/// same goal, it is resumed, and keeps the options that the request omits.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/start_job",
    operation_id = "startJob",
    tag = "jobs",
    params(WriteParams),
    request_body = inline(StartJobRequest),
    responses((status = 200, description = "The job as it is now.", body = Job), StartRefusals)
))]
pub(super) async fn start<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<StartJobRequest>,
) -> Result<Json<Job>, Problem> {
    Ok(Json(service.start_job(request, options).await?))
}

/// Pause, resume or cancel a job, or change its pace
///
/// No move begins after a pause or a cancel. A cancel undoes the moves in flight, except those whose
/// partitions need the new replicas. For a job that has ended, both only clear `blocked`.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/alter_job",
    operation_id = "alterJob",
    tag = "jobs",
    params(WriteParams),
    request_body = inline(AlterJobRequest),
    responses((status = 200, description = "The job as it is now.", body = Job), AlterRefusals)
))]
pub(super) async fn alter<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<AlterJobRequest>,
) -> Result<Json<Job>, Problem> {
    Ok(Json(service.alter_job(request, options).await?))
}

/// Keep new replicas away from brokers, or allow them again
///
/// A cordon belongs to the broker's id, and lasts until it is lifted.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/cordon_brokers",
    operation_id = "cordonBrokers",
    tag = "jobs",
    params(WriteParams),
    request_body = inline(CordonBrokersRequest),
    responses((status = 204, description = "A majority has the change on disk."), CordonRefusals)
))]
pub(super) async fn cordon<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<CordonBrokersRequest>,
) -> Result<StatusCode, Problem> {
    service.cordon_brokers(request, options).await?;
    Ok(StatusCode::NO_CONTENT)
}

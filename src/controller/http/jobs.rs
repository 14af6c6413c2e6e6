//! The endpoints about jobs and cordons.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::Deserialize;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode::{
    InvalidConfig, InvalidReplicationFactor, JobConflict, PolicyViolation, UnknownBroker,
    UnknownJob, UnknownTopic,
};

use super::extract::{Consistency, Query, exact_id};
use super::problems::{code_of, of_read};
use super::schema::{READ, WRITE};
use super::write::Write;
use crate::api::{AlterJobRequest, CordonBrokersRequest, Job, JobList, StartJobRequest};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(GET_JOBS, list::<E>);
    api.add(START_JOB, start::<E>);
    api.add(ALTER_JOB, alter::<E>);
    api.add(CORDON_BROKERS, cordon::<E>);
}

/// The choice of jobs.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub struct JobQuery {
    /// Only this job, with all its moves in flight.
    #[param(maximum = 9_007_199_254_740_991_i64)]
    #[serde(default, deserialize_with = "exact_id")]
    id: Option<u64>,
}

pub const GET_JOBS: Operation<Query<JobQuery, Consistency>, Json<JobList>> =
    Operation::new(Route {
        path: "/get_jobs",
        role: Need::Read,
        tag: "jobs",
        summary: "List the jobs and the cordoned brokers",
        answer: "The jobs.",
        ..READ
    });

async fn list<E: Env>(
    State(service): State<Service<E>>,
    Query(JobQuery { id }, query, ..): Query<JobQuery, Consistency>,
) -> Result<Json<JobList>, Problem> {
    service.jobs(id, query.level()).await.map(Json).map_err(of_read)
}

pub const START_JOB: Operation<Write<StartJobRequest>, Json<Job>> = Operation::new(Route {
    path: "/start_job",
    role: Need::Write,
    tag: "jobs",
    summary: "Start a drain, a rebalance, or a change of a replication factor",
    details: "\
    The cluster's leader plans the moves, and makes them a few at a time. If an unfinished job has the
    same goal, it is resumed, and keeps the options that the request omits.",
    answer: "The job as it is now.",
    refusals: &[
        code_of(InvalidReplicationFactor),
        code_of(InvalidConfig),
        code_of(UnknownBroker),
        code_of(UnknownTopic),
        Code::UPGRADE_NEEDED,
        code_of(JobConflict),
        code_of(PolicyViolation),
    ],
    ..WRITE
});

async fn start<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<StartJobRequest>,
) -> Result<Json<Job>, Problem> {
    Ok(Json(service.start_job(request, options).await?))
}

pub const ALTER_JOB: Operation<Write<AlterJobRequest>, Json<Job>> = Operation::new(Route {
    path: "/alter_job",
    role: Need::Write,
    tag: "jobs",
    summary: "Pause, resume or cancel a job, or change its pace",
    details: "\
    No move begins after a pause or a cancel. A cancel undoes the moves in flight, except those whose
    partitions need the new replicas. For a job that has ended, both only clear `blocked`.",
    answer: "The job as it is now.",
    refusals: &[
        code_of(InvalidConfig),
        code_of(UnknownJob),
        Code::UPGRADE_NEEDED,
        code_of(JobConflict),
    ],
    ..WRITE
});

async fn alter<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<AlterJobRequest>,
) -> Result<Json<Job>, Problem> {
    Ok(Json(service.alter_job(request, options).await?))
}

pub const CORDON_BROKERS: Operation<Write<CordonBrokersRequest>, ()> = Operation::new(Route {
    path: "/cordon_brokers",
    role: Need::Write,
    tag: "jobs",
    summary: "Keep new replicas away from brokers, or allow them again",
    details: "A cordon belongs to the broker's id, and lasts until it is lifted.",
    answer: "A majority has the change on disk.",
    refusals: &[code_of(UnknownBroker), Code::UPGRADE_NEEDED],
    ..WRITE
});

async fn cordon<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<CordonBrokersRequest>,
) -> Result<StatusCode, Problem> {
    service.cordon_brokers(request, options).await?;
    Ok(StatusCode::NO_CONTENT)
}

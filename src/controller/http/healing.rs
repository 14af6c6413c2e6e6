//! The endpoints about healing and disks.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::Deserialize;
use yakt_cluster::env::Env;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode::UnknownBroker;
use yakt_metadata::{PartitionId, Uuid};

use super::extract::{Consistency, Query};
use super::problems::of_read;
use super::schema::{READ, WRITE, rejections};
use super::write::{Write, WriteParams};
use crate::api::{AlterHealingRequest, DiskList, HealingStatus, uuids};
use crate::service::{Service, ServiceError};

refusals! {
    DiskRefusals: READ;
    DescribeRefusals: READ, [Code::UPGRADE_NEEDED];
    AlterRefusals: BODY, WRITE, [Code::UPGRADE_NEEDED], rejections([UnknownBroker]);
}

/// Settings to try.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub(super) struct Trial {
    /// `true` judges as after a request that turns healing on.
    enabled: Option<bool>,
    /// Judges with this wait for a broker that is down.
    #[param(minimum = 1_000, maximum = 604_800_000)]
    after_ms: Option<u32>,
    /// Judges with this limit for the brokers that are down.
    #[param(maximum = 65_535)]
    max_down: Option<u16>,
}

/// A partition that may move.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub(super) struct Candidate {
    /// Lists the brokers that are too full for a partition of the topic with this `topicUUID`.
    #[param(value_type = Option<Uuid>)]
    #[serde(default, rename = "topicUUID", deserialize_with = "uuids::option")]
    topic: Option<Uuid>,
    /// The number of that partition.
    #[param(value_type = Option<u32>)]
    partition_id: Option<PartitionId>,
}

/// Describe the disks of the brokers
///
/// The node asks the active brokers, and waits at most a second for them.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/describe_disks",
    operation_id = "describeDisks",
    tag = "brokers",
    params(Candidate, Consistency),
    responses((status = 200, description = "The log directories.", body = DiskList), DiskRefusals)
))]
pub(super) async fn disks<E: Env>(
    State(service): State<Service<E>>,
    Query(Candidate { topic, partition_id }, query, ..): Query<Candidate, Consistency>,
) -> Result<Json<DiskList>, Problem> {
    if topic.is_some() != partition_id.is_some() {
        let detail = "give both `topicUUID` and `partitionId`, or neither";
        return Err(Problem::new(Code::INVALID_QUERY, detail));
    }
    service.disks(topic.zip(partition_id), query.level()).await.map(Json).map_err(of_read)
}

/// Show the settings of healing, and what it would do now
///
/// This changes nothing. It plans each job that is due, so it costs as much as `/plan_moves`.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/describe_healing",
    operation_id = "describeHealing",
    tag = "jobs",
    params(Trial, Consistency),
    responses((status = 200, description = "The status.", body = HealingStatus), DescribeRefusals)
))]
pub(super) async fn describe<E: Env>(
    State(service): State<Service<E>>,
    Query(Trial { enabled, after_ms, max_down }, query, ..): Query<Trial, Consistency>,
) -> Result<Json<HealingStatus>, Problem> {
    let trial = AlterHealingRequest { enabled, after_ms, max_down, ..Default::default() };
    service.healing(trial, query.level()).await.map(Json).map_err(|error| match error {
        ServiceError::Read(error) => of_read(error),
        ServiceError::Invalid(detail) => Problem::new(Code::INVALID_QUERY, detail),
        other => other.into(),
    })
}

/// Turn healing on or off, change its settings, or mark brokers as in maintenance
///
/// While healing is on, the leader starts jobs by itself: for a broker that stays down, a failed
/// directory, a nearly full disk, and partitions that use too few racks.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/alter_healing",
    operation_id = "alterHealing",
    tag = "jobs",
    params(WriteParams),
    request_body = inline(AlterHealingRequest),
    responses((status = 204, description = "A majority has the change on disk."), AlterRefusals)
))]
pub(super) async fn alter<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<AlterHealingRequest>,
) -> Result<StatusCode, Problem> {
    service.alter_healing(request, options).await?;
    Ok(StatusCode::NO_CONTENT)
}

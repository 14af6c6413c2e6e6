//! The endpoints about healing and disks.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::Deserialize;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode::UnknownBroker;
use yakt_metadata::{PartitionId, Uuid};

use super::extract::{Consistency, Query};
use super::problems::{code_of, of_query, of_read};
use super::schema::{READ, WRITE};
use super::write::Write;
use crate::api::{AlterHealingRequest, DiskList, HealingStatus, uuids};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(DESCRIBE_DISKS, disks::<E>);
    api.add(DESCRIBE_HEALING, describe::<E>);
    api.add(ALTER_HEALING, alter::<E>);
}

/// Settings to try.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub struct Trial {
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
pub struct Candidate {
    /// Lists the brokers that are too full for a partition of the topic with this `topicUUID`.
    #[param(value_type = Option<Uuid>)]
    #[serde(default, rename = "topicUUID", deserialize_with = "uuids::option")]
    topic: Option<Uuid>,
    /// The number of that partition.
    #[param(value_type = Option<u32>)]
    partition_id: Option<PartitionId>,
}

pub const DESCRIBE_DISKS: Operation<Query<Candidate, Consistency>, Json<DiskList>> =
    Operation::new(Route {
        path: "/describe_disks",
        role: Need::Read,
        tag: "brokers",
        summary: "Describe the disks of the brokers",
        details: "The node asks the active brokers, and waits at most a second for them.",
        answer: "The log directories.",
        ..READ
    });

async fn disks<E: Env>(
    State(service): State<Service<E>>,
    Query(Candidate { topic, partition_id }, query, ..): Query<Candidate, Consistency>,
) -> Result<Json<DiskList>, Problem> {
    if topic.is_some() != partition_id.is_some() {
        let detail = "give both `topicUUID` and `partitionId`, or neither";
        return Err(Problem::new(Code::INVALID_QUERY, detail));
    }
    service.disks(topic.zip(partition_id), query.level()).await.map(Json).map_err(of_read)
}

pub const DESCRIBE_HEALING: Operation<Query<Trial, Consistency>, Json<HealingStatus>> =
    Operation::new(Route {
        path: "/describe_healing",
        role: Need::Read,
        tag: "jobs",
        summary: "Show the settings of healing, and what it would do now",
        details: "\
    This changes nothing. It plans each job that is due, so it costs as much as `/plan_moves`.",
        answer: "The status.",
        refusals: &[Code::UPGRADE_NEEDED],
        ..READ
    });

async fn describe<E: Env>(
    State(service): State<Service<E>>,
    Query(Trial { enabled, after_ms, max_down }, query, ..): Query<Trial, Consistency>,
) -> Result<Json<HealingStatus>, Problem> {
    let trial = AlterHealingRequest { enabled, after_ms, max_down, ..Default::default() };
    service.healing(trial, query.level()).await.map(Json).map_err(of_query)
}

pub const ALTER_HEALING: Operation<Write<AlterHealingRequest>, ()> = Operation::new(Route {
    path: "/alter_healing",
    role: Need::Write,
    tag: "jobs",
    summary: "Turn healing on or off, change its settings, or mark brokers as in maintenance",
    details: "\
    While healing is on, the leader starts jobs by itself: for a broker that stays down, a failed
    directory, a nearly full disk, and partitions that use too few racks.",
    answer: "A majority has the change on disk.",
    refusals: &[code_of(UnknownBroker), Code::UPGRADE_NEEDED],
    ..WRITE
});

async fn alter<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<AlterHealingRequest>,
) -> Result<StatusCode, Problem> {
    service.alter_healing(request, options).await?;
    Ok(StatusCode::NO_CONTENT)
}

//! The endpoints about partitions: creation, ISR changes, elections and reassignments.

use axum::extract::{Request, State};
use axum::response::Response;
use serde::Deserialize;
use utoipa::ToSchema;
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_cluster::http::fields::names_of;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::{Fields, PartitionId, PartitionRecord, ReassignPartition, RejectionCode, Uuid};

use super::extract::{Consistency, Query};
use super::owner::check_owner;
use super::pages::Pages;
use super::problems::WRONG_RECORD;
use super::record::{Body, RecordRequest};
use super::schema::{PartitionEnvelope, PartitionList, READ, WRITE, rejections};
use super::write::{Incoming, Write, WriteParams, changed, creation, replied};
use crate::api::{
    AlterPartitionRequest, CreatePartitionRequest, ElectLeadersRequest, Replicas, uuids,
};
use crate::service::Service;

refusals! {
    CreateRefusals: BODY, [WRONG_RECORD], WRITE,
        rejections([
            RejectionCode::InvalidReplicas,
            RejectionCode::InvalidIsr,
            RejectionCode::InvalidLeader,
            RejectionCode::InvalidReassignment,
            RejectionCode::UnknownTopic,
            RejectionCode::UnknownBroker,
            RejectionCode::DuplicatePartition,
            RejectionCode::BrokerClosed,
            RejectionCode::BrokerFenced,
            RejectionCode::PolicyViolation,
            RejectionCode::HarmsKafka,
        ]);
    AlterRefusals: BODY, WRITE,
        rejections([
            RejectionCode::UnknownTopic,
            RejectionCode::UnknownPartition,
            RejectionCode::StaleBrokerEpoch,
            RejectionCode::FutureEpoch,
            RejectionCode::FencedLeaderEpoch,
            RejectionCode::NotLeader,
            RejectionCode::StalePartitionEpoch,
            RejectionCode::InvalidIsr,
            RejectionCode::IneligibleReplica,
            RejectionCode::HarmsKafka,
        ]);
    ElectRefusals: BODY, WRITE,
        rejections([
            RejectionCode::UnknownTopic,
            RejectionCode::UnknownPartition,
            RejectionCode::ElectionNotNeeded,
            RejectionCode::PreferredLeaderUnavailable,
            RejectionCode::EligibleLeaderUnavailable,
            RejectionCode::TooManyPartitions,
        ]);
    ReassignRefusals: BODY, WRITE,
        rejections([
            RejectionCode::UnknownTopic,
            RejectionCode::UnknownPartition,
            RejectionCode::InvalidAssignment,
            RejectionCode::NoReassignment,
            RejectionCode::PolicyViolation,
        ]);
    ReassignmentsRefusals: READ;
}

impl RecordRequest for CreatePartitionRequest {
    type Record = PartitionRecord;
}

type PartitionBody = Body<CreatePartitionRequest>;

/// A request to move a partition.
#[derive(Deserialize, ToSchema)]
#[schema(examples(json!({
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77",
    "partitionId": 0,
    "replicas": [4, 5, 6]
})))]
#[serde(rename_all = "camelCase")]
pub(super) struct ReassignBody {
    /// The topic.
    #[schema(value_type = Uuid)]
    #[serde(rename = "topicUUID", deserialize_with = "uuids::one")]
    topic: Uuid,
    /// The partition.
    partition_id: PartitionId,
    /// The brokers that hold the partition afterwards, the preferred leader first. `null` cancels
    /// the reassignment in progress.
    replicas: Option<Replicas>,
    /// Whether to move it even if that fills a disk, or deletes replicas of an offline partition.
    /// `false` by default.
    force: Option<bool>,
}

/// Create a partition of a topic
#[cfg_attr(test, utoipa::path(
    post,
    path = "/create_partition",
    operation_id = "createPartition",
    tag = "partitions",
    params(WriteParams),
    request_body = inline(PartitionBody),
    responses(
        (
            status = 201,
            description = "The record. A majority has it on disk.",
            body = PartitionEnvelope
        ),
        CreateRefusals,
    )
))]
pub(super) async fn create<E: Env>(
    State(service): State<Service<E>>,
    Body(request, options): PartitionBody,
) -> Result<Response, Problem> {
    let status = creation(&options);
    replied(status, service.create_partition(request, options).await?)
}

/// Change the ISR of a partition
///
/// The leader of a partition sends this when a replica has caught up or fallen behind. The answer
/// is the partition. If the change completes a reassignment, the partition may have another leader.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/alter_partition",
    operation_id = "alterPartition",
    tag = "partitions",
    params(WriteParams),
    request_body = inline(AlterPartitionRequest),
    responses(
        (
            status = 200,
            description = "The partition. A majority has it on disk.",
            body = PartitionEnvelope
        ),
        AlterRefusals,
    )
))]
pub(super) async fn alter<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    Write(request, options): Write<AlterPartitionRequest>,
) -> Result<Response, Problem> {
    check_owner(&service, &caller, request.broker_id).await?;
    changed(service.alter_partition(request, options).await?)
}

/// Elect leaders of partitions
///
/// Partitions that need no election, or have no candidate, stay as they are. The answer is the
/// first partition that changed. If none changed, the answer is the error for the first partition
/// in the request.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/elect_leaders",
    operation_id = "electLeaders",
    tag = "partitions",
    params(WriteParams),
    request_body = inline(ElectLeadersRequest),
    responses(
        (
            status = 200,
            description = "The first partition that changed. A majority has it on disk.",
            body = PartitionEnvelope
        ),
        ElectRefusals,
    )
))]
pub(super) async fn elect<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<ElectLeadersRequest>,
) -> Result<Response, Problem> {
    changed(service.elect_leaders(request, options).await?)
}

/// Move a partition to other brokers
///
/// The new replicas are added first. When all of them are in sync, the old ones are removed.
/// In Kafka mode, a move that would leave less than 5% of a disk free is refused, or cancelled later.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/reassign_partition",
    operation_id = "reassignPartition",
    tag = "partitions",
    params(WriteParams),
    request_body = inline(ReassignBody),
    responses(
        (
            status = 200,
            description = "The partition. A majority has it on disk.",
            body = PartitionEnvelope
        ),
        ReassignRefusals,
    )
))]
pub(super) async fn reassign<E: Env>(
    State(service): State<Service<E>>,
    request: Request,
) -> Result<Response, Problem> {
    let mut write = Incoming::read::<E>(request).await?;
    let known = names_of::<ReassignBody>();
    write.take_validation(known)?;
    write.reading.respell(&mut write.members, known)?;
    // Without `replicas`, the request cancels. So any other name may be meant as the replicas.
    if !write.members.contains_key("replicas")
        && !write.members.contains_key("fields")
        && let Some(other) = write.unknown_name(known)
    {
        let other = quoted(&other);
        let detail = format!(
            "{other} is unknown; did you mean replicas? To cancel a move, send replicas as null"
        );
        return Err(Problem::new(Code::INVALID_FIELD, detail));
    }
    let (ReassignBody { topic, partition_id, replicas, force }, options) = write.finish()?;
    let change = ReassignPartition { topic, partition_id, replicas: replicas.map(|it| it.0) };
    changed(service.reassign_partition(change, force == Some(true), options).await?)
}

/// List the partitions that are being moved
#[cfg_attr(test, utoipa::path(
    get,
    path = "/get_reassignments",
    operation_id = "getReassignments",
    tag = "partitions",
    params(Consistency),
    responses(
        (status = 200, description = "The partitions.", body = PartitionList),
        ReassignmentsRefusals,
    )
))]
pub(super) async fn reassignments<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&service).await?;
    let (offset, partitions) = (image.state.last_stamp(), image.state.reassigned_partitions());
    Pages::of_list(offset, PartitionRecord::NAME, partitions)?.respond(service.queue()).await
}

//! The endpoints about partitions: creation, ISR changes, elections and reassignments.

use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;

use super::Node;
use super::extract::{Consistency, Query};
use super::pages::Pages;
use super::problems::WRONG_RECORD;
use super::record::{Body, RecordRequest};
use super::render_queue::RenderQueue;
use super::schema::{PartitionEnvelope, PartitionList, READ, WRITE, rejections};
use super::write::{KeyHeader, commit};
use crate::env::Env;
use crate::http::description::{BODY, refusals};
use crate::http::idempotency::Keyed;
use crate::http::{Code, Problem};
use crate::kraft::api::{
    AlterPartitionRequest, CreatePartitionRequest, ELECTIONS_MAX, ElectLeadersRequest,
    ElectionType, ReassignPartitionRequest,
};
use crate::kraft::metadata::{
    AlterPartition, Change, CreatePartition, ElectLeaders, Election, Fields, IsrMember,
    PartitionRecord, ReassignPartition, RejectionCode,
};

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
        ]);
    ReassignmentsRefusals: READ;
}

impl RecordRequest for CreatePartitionRequest {
    type Record = PartitionRecord;
}

type PartitionBody = Body<CreatePartitionRequest>;

/// Create a partition of a topic
#[utoipa::path(
    post,
    path = "/create_partition",
    operation_id = "createPartition",
    tag = "partitions",
    params(KeyHeader),
    request_body = inline(PartitionBody),
    responses(
        (
            status = 201,
            description = "The record. A majority has it on disk.",
            body = PartitionEnvelope
        ),
        CreateRefusals,
    )
)]
pub(super) async fn create<E: Env>(
    State(node): State<Node<E>>,
    Body { request, idempotency }: PartitionBody,
) -> Result<Response, Problem> {
    let change = Change::CreatePartition(CreatePartition {
        topic: request.topic,
        partition_id: request.partition_id,
        replicas: request.replicas.unwrap_or_default().0,
        isr: request.isr.map(|isr| isr.0),
        removing: request.removing_replicas.unwrap_or_default().0,
        adding: request.adding_replicas.unwrap_or_default().0,
        leader: request.leader,
    });
    commit(&node, change, idempotency, StatusCode::CREATED).await
}

/// Change the ISR of a partition
///
/// The leader of a partition sends this when a replica has caught up or fallen behind. The answer
/// is the partition. If the change completes a reassignment, the partition may have another leader.
#[utoipa::path(
    post,
    path = "/alter_partition",
    operation_id = "alterPartition",
    tag = "partitions",
    params(KeyHeader),
    request_body = inline(AlterPartitionRequest),
    responses(
        (
            status = 200,
            description = "The partition. A majority has it on disk.",
            body = PartitionEnvelope
        ),
        AlterRefusals,
    )
)]
pub(super) async fn alter<E: Env>(
    State(node): State<Node<E>>,
    Keyed { request, idempotency }: Keyed<AlterPartitionRequest>,
) -> Result<Response, Problem> {
    let isr = request.isr.0.into_iter();
    let change = Change::AlterPartition(AlterPartition {
        topic: request.topic,
        partition_id: request.partition_id,
        leader: request.broker_id,
        broker_epoch: request.broker_epoch,
        leader_epoch: request.leader_epoch,
        partition_epoch: request.partition_epoch,
        isr: isr.map(|broker| IsrMember { broker, broker_epoch: None }).collect(),
        recovering: request.recovering.unwrap_or_default(),
    });
    commit(&node, change, idempotency, StatusCode::OK).await
}

/// Elect leaders of partitions
///
/// Partitions that need no election, or have no candidate, stay as they are. The answer is the
/// first partition that changed. If none changed, the answer is the error for the first partition
/// in the request.
#[utoipa::path(
    post,
    path = "/elect_leaders",
    operation_id = "electLeaders",
    tag = "partitions",
    params(KeyHeader),
    request_body = inline(ElectLeadersRequest),
    responses(
        (
            status = 200,
            description = "The first partition that changed. A majority has it on disk.",
            body = PartitionEnvelope
        ),
        ElectRefusals,
    )
)]
pub(super) async fn elect<E: Env>(
    State(node): State<Node<E>>,
    Keyed { request, idempotency }: Keyed<ElectLeadersRequest>,
) -> Result<Response, Problem> {
    let count = request.partitions.len();
    if !(1..=ELECTIONS_MAX).contains(&count) {
        let detail =
            format!("partitions: {count} partitions, but 1 to {ELECTIONS_MAX} are allowed");
        return Err(Problem::new(Code::INVALID_FIELD, detail));
    }
    let partitions = request.partitions.iter();
    let change = Change::ElectLeaders(ElectLeaders {
        partitions: partitions.map(|name| (name.topic, name.partition_id)).collect(),
        election: match request.election_type {
            ElectionType::Preferred => Election::Preferred,
            ElectionType::Unclean => Election::Unclean,
        },
    });
    commit(&node, change, idempotency, StatusCode::OK).await
}

/// Move a partition to other brokers
///
/// The new replicas are added first. When all of them are in sync, the old ones are removed.
#[utoipa::path(
    post,
    path = "/reassign_partition",
    operation_id = "reassignPartition",
    tag = "partitions",
    params(KeyHeader),
    request_body = inline(ReassignPartitionRequest),
    responses(
        (
            status = 200,
            description = "The partition. A majority has it on disk.",
            body = PartitionEnvelope
        ),
        ReassignRefusals,
    )
)]
pub(super) async fn reassign<E: Env>(
    State(node): State<Node<E>>,
    Keyed { request, idempotency }: Keyed<ReassignPartitionRequest>,
) -> Result<Response, Problem> {
    let change = Change::ReassignPartition(ReassignPartition {
        topic: request.topic,
        partition_id: request.partition_id,
        replicas: request.replicas.map(|replicas| replicas.0),
    });
    commit(&node, change, idempotency, StatusCode::OK).await
}

/// List the partitions that are being moved
#[utoipa::path(
    get,
    path = "/get_reassignments",
    operation_id = "getReassignments",
    tag = "partitions",
    params(Consistency),
    responses(
        (status = 200, description = "The partitions.", body = PartitionList),
        ReassignmentsRefusals,
    )
)]
pub(super) async fn reassignments<E: Env>(
    State(node): State<Node<E>>,
    Extension(queue): Extension<RenderQueue>,
    Query(query): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&node).await?;
    let (offset, partitions) = (image.state.last_stamp(), image.state.reassigned_partitions());
    Pages::of_list(offset, PartitionRecord::NAME, partitions)?.respond(queue).await
}

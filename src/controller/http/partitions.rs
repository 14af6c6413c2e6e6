//! The endpoints about partitions: creation, ISR changes, elections and reassignments.

use axum::Json;
use axum::extract::{Request, State};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::access::Need;
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::fields::names_of;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode::{
    BrokerClosed, BrokerFenced, DuplicatePartition, ElectionNotNeeded, EligibleLeaderUnavailable,
    FencedLeaderEpoch, FutureEpoch, HarmsKafka, IneligibleReplica, InvalidAssignment, InvalidIsr,
    InvalidLeader, InvalidReassignment, InvalidReplicas, NoReassignment, NotLeader,
    PolicyViolation, PreferredLeaderUnavailable, StaleBrokerEpoch, StalePartitionEpoch,
    TooManyPartitions, UnknownBroker, UnknownPartition, UnknownTopic,
};
use yakt_metadata::{Fields, PartitionId, PartitionRecord, ReassignPartition, Stamped, Uuid};

use super::extract::{Consistency, Query};
use super::owner::check_owner;
use super::pages::Pages;
use super::problems::code_of;
use super::record::{Body, RecordRequest};
use super::schema::{PartitionList, READ, WRITE};
use super::write::{Incoming, Write, changed, creation, replied};
use crate::api::{
    AlterPartitionRequest, CreatePartitionRequest, ElectLeadersRequest, Replicas, uuids,
};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(CREATE_PARTITION, create::<E>);
    api.add(ALTER_PARTITION, alter::<E>);
    api.add(ELECT_LEADERS, elect::<E>);
    api.add(REASSIGN_PARTITION, reassign::<E>);
    api.add(GET_REASSIGNMENTS, reassignments::<E>);
}

impl RecordRequest for CreatePartitionRequest {
    type Record = PartitionRecord;
}

/// A request to move a partition.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "topicUUID": "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77",
    "partitionId": 0,
    "replicas": [4, 5, 6]
})))]
#[serde(rename_all = "camelCase")]
pub struct ReassignBody {
    /// The topic.
    #[schema(value_type = Uuid)]
    #[serde(rename = "topicUUID", deserialize_with = "uuids::one")]
    pub topic: Uuid,
    /// The partition.
    pub partition_id: PartitionId,
    /// The brokers that hold the partition afterwards, the preferred leader first. `null` cancels
    /// the reassignment in progress.
    pub replicas: Option<Replicas>,
    /// Whether to move it even if that fills a disk, or deletes replicas of an offline partition.
    /// `false` by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub force: Option<bool>,
}

pub const CREATE_PARTITION: Operation<
    Body<CreatePartitionRequest>,
    Json<Stamped<PartitionRecord>>,
> = Operation::new(Route {
    path: "/create_partition",
    role: Need::Write,
    tag: "partitions",
    summary: "Create a partition of a topic",
    status: 201,
    answer: "The record. A majority has it on disk.",
    refusals: &[
        code_of(InvalidReplicas),
        code_of(InvalidIsr),
        code_of(InvalidLeader),
        code_of(InvalidReassignment),
        code_of(UnknownTopic),
        code_of(UnknownBroker),
        code_of(DuplicatePartition),
        code_of(BrokerClosed),
        code_of(BrokerFenced),
        code_of(PolicyViolation),
        code_of(HarmsKafka),
    ],
    ..WRITE
});

async fn create<E: Env>(
    State(service): State<Service<E>>,
    Body(request, options): Body<CreatePartitionRequest>,
) -> Result<Response, Problem> {
    let status = creation(&options);
    replied(status, service.create_partition(request, options).await?)
}

pub const ALTER_PARTITION: Operation<Write<AlterPartitionRequest>, Json<Stamped<PartitionRecord>>> =
    Operation::new(Route {
        path: "/alter_partition",
        role: Need::Broker,
        tag: "partitions",
        summary: "Change the ISR of a partition",
        details: "\
    The leader of a partition sends this when a replica has caught up or fallen behind. The answer
    is the partition. If the change completes a reassignment, the partition may have another leader.",
        answer: "The partition. A majority has it on disk.",
        refusals: &[
            code_of(InvalidIsr),
            code_of(UnknownTopic),
            code_of(UnknownPartition),
            code_of(StaleBrokerEpoch),
            code_of(FutureEpoch),
            code_of(FencedLeaderEpoch),
            code_of(NotLeader),
            code_of(StalePartitionEpoch),
            code_of(IneligibleReplica),
            code_of(HarmsKafka),
        ],
        ..WRITE
    });

async fn alter<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    Write(request, options): Write<AlterPartitionRequest>,
) -> Result<Response, Problem> {
    check_owner(&service, &caller, request.broker_id).await?;
    changed(service.alter_partition(request, options).await?)
}

pub const ELECT_LEADERS: Operation<Write<ElectLeadersRequest>, Json<Stamped<PartitionRecord>>> =
    Operation::new(Route {
        path: "/elect_leaders",
        role: Need::Write,
        tag: "partitions",
        summary: "Elect leaders of partitions",
        details: "\
    Partitions that need no election, or have no candidate, stay as they are. The answer is the
    first partition that changed. If none changed, the answer is the error for the first partition
    in the request.",
        answer: "The first partition that changed. A majority has it on disk.",
        refusals: &[
            code_of(TooManyPartitions),
            code_of(UnknownTopic),
            code_of(UnknownPartition),
            code_of(ElectionNotNeeded),
            code_of(PreferredLeaderUnavailable),
            code_of(EligibleLeaderUnavailable),
        ],
        ..WRITE
    });

async fn elect<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<ElectLeadersRequest>,
) -> Result<Response, Problem> {
    changed(service.elect_leaders(request, options).await?)
}

pub const REASSIGN_PARTITION: Operation<Write<ReassignBody>, Json<Stamped<PartitionRecord>>> =
    Operation::new(Route {
        path: "/reassign_partition",
        role: Need::Write,
        tag: "partitions",
        summary: "Move a partition to other brokers",
        details: "\
    The new replicas are added first. When all of them are in sync, the old ones are removed.
    In Kafka mode, a move that would leave less than 5% of a disk free is refused, or cancelled later.",
        answer: "The partition. A majority has it on disk.",
        refusals: &[
            code_of(InvalidAssignment),
            code_of(UnknownTopic),
            code_of(UnknownPartition),
            code_of(NoReassignment),
            code_of(PolicyViolation),
        ],
        ..WRITE
    });

async fn reassign<E: Env>(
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

pub const GET_REASSIGNMENTS: Operation<Query<Consistency>, PartitionList> = Operation::new(Route {
    path: "/get_reassignments",
    role: Need::Read,
    tag: "partitions",
    summary: "List the partitions that are being moved",
    answer: "The partitions.",
    ..READ
});

async fn reassignments<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Response, Problem> {
    let image = query.read_with_time(&service).await?;
    let (offset, partitions) = (image.state.last_stamp(), image.state.reassigned_partitions());
    Pages::of_list(offset, PartitionRecord::NAME, partitions)?.respond(service.queue()).await
}

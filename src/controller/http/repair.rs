//! `/plan_repair`, `/repair_partitions` and `/elect_unclean_leaders`.

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::BrokerId;
use yakt_metadata::RejectionCode::{
    ElectionNotNeeded, EligibleLeaderUnavailable, IllegalStatus, InvalidAssignment, NotInControl,
    StalePartitionEpoch, UnknownBroker, UnknownPartition, UnknownTopic,
};

use super::extract::Query;
use super::overview::broker_ids;
use super::problems::code_of;
use super::schema::{READ, WRITE};
use super::write::Write;
use crate::api::{
    RepairAnswer, RepairPlan, RepairRequest, UncleanElectionAnswer, UncleanElectionRequest,
};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(PLAN_REPAIR, plan::<E>);
    api.add(REPAIR_PARTITIONS, repair::<E>);
    api.add(ELECT_UNCLEAN_LEADERS, elect::<E>);
}

/// The lost brokers.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub struct LostQuery {
    /// The ids of the brokers whose records are lost for good, separated by commas.
    #[param(value_type = String, pattern = "^[0-9]{1,9}(,[0-9]{1,9})*$")]
    #[serde(deserialize_with = "broker_ids")]
    brokers: Vec<BrokerId>,
}

pub const PLAN_REPAIR: Operation<Query<LostQuery>, Json<RepairPlan>> = Operation::new(Route {
    path: "/plan_repair",
    role: Need::Read,
    tag: "partitions",
    summary: "Show what a repair of the offline partitions of lost brokers would lose",
    details: "This changes nothing. It refuses a broker that runs.",
    answer: "The plan.",
    refusals: &[code_of(UnknownBroker), code_of(IllegalStatus), code_of(NotInControl)],
    ..READ
});

async fn plan<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<LostQuery>,
) -> Result<Json<RepairPlan>, Problem> {
    Ok(Json(service.plan_repair(&query.brokers).await?))
}

pub const REPAIR_PARTITIONS: Operation<Write<RepairRequest>, Json<RepairAnswer>> =
    Operation::new(Route {
        path: "/repair_partitions",
        role: Need::Write,
        is_keyed: false,
        tag: "partitions",
        summary: "Repair the offline partitions of lost brokers",
        details: "\
    This gives up the records that `/plan_repair` has shown. One request repairs at most 250
    partitions. Repeat it while the answer has `more`. It needs no idempotency key, because it
    skips every partition that has changed since the plan.",
        answer: "The counts.",
        refusals: &[
            code_of(InvalidAssignment),
            code_of(UnknownBroker),
            Code::UPGRADE_NEEDED,
            code_of(IllegalStatus),
            code_of(StalePartitionEpoch),
        ],
        ..WRITE
    });

async fn repair<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<RepairRequest>,
) -> Result<Json<RepairAnswer>, Problem> {
    Ok(Json(service.repair(request, options.validate_only).await?))
}

pub const ELECT_UNCLEAN_LEADERS: Operation<
    Write<UncleanElectionRequest>,
    Json<UncleanElectionAnswer>,
> = Operation::new(Route {
    path: "/elect_unclean_leaders",
    role: Need::Write,
    is_keyed: false,
    tag: "partitions",
    summary: "Give offline partitions the newest logs as leaders, or named replicas",
    details: "\
    The other replicas delete the records that the leader lacks. So validate first, and then send the
    leaders and the `offset` of that answer. Only Kafka's brokers show their logs.",
    answer: "The result of each election.",
    refusals: &[
        code_of(UnknownTopic),
        code_of(UnknownPartition),
        Code::UPGRADE_NEEDED,
        code_of(ElectionNotNeeded),
        code_of(EligibleLeaderUnavailable),
    ],
    ..WRITE
});

async fn elect<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<UncleanElectionRequest>,
) -> Result<Json<UncleanElectionAnswer>, Problem> {
    Ok(Json(service.elect_unclean_leaders(request, options.validate_only).await?))
}

//! `/describe_health` and `/plan_moves`.

use axum::Json;
use axum::extract::State;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::description::refusals;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::{BrokerId, JobScope, RejectionCode};

use super::extract::{Consistency, Query};
use super::problems::of_read;
use super::schema::{READ, rejections};
use crate::api::{Health, MovePlan};
use crate::service::{Service, ServiceError};

refusals! {
    HealthRefusals: READ;
    PlanRefusals: READ, [super::problems::AMBIGUOUS_TOPIC], rejections([
        RejectionCode::UnknownBroker,
        RejectionCode::UnknownTopic,
        RejectionCode::InvalidReplicationFactor,
        RejectionCode::PolicyViolation,
    ]);
}

/// The goal of a plan.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub(super) struct PlanQuery {
    /// The ids of the brokers to empty, separated by commas. Without it, the plan evens out the
    /// active brokers.
    #[param(value_type = Option<String>, pattern = "^[0-9]{1,9}(,[0-9]{1,9})*$")]
    #[serde(default, deserialize_with = "broker_ids")]
    drain: Vec<BrokerId>,
    /// Plans only for these replicas. `racks` goes without `drain`, and the others need it.
    #[param(inline)]
    scope: Option<JobScope>,
    /// The name or UUID of a topic whose replication factor is to change. `urn:uuid:UUID` and
    /// `name:NAME` say which.
    topic: Option<String>,
    /// That topic's new number of replicas.
    #[param(minimum = 1, maximum = 64)]
    replication_factor: Option<u16>,
}

pub(super) fn broker_ids<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<BrokerId>, D::Error> {
    let id = |text: &str| {
        let digits = Some(text).filter(|it| it.bytes().all(|byte| byte.is_ascii_digit()));
        let id = digits.and_then(|it| BrokerId::try_from(it.parse::<u32>().ok()?).ok());
        id.ok_or_else(|| D::Error::custom(format!("{} is not the id of a broker", quoted(text))))
    };
    String::deserialize(deserializer)?.split(',').map(id).collect()
}

/// Count the brokers and partitions that need attention
///
/// This is cheap in a cluster of any size. `/get_partitions` lists the partitions. For the warnings,
/// the node waits at most a second for the brokers' disks.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/describe_health",
    operation_id = "describeHealth",
    tag = "partitions",
    params(Consistency),
    responses((status = 200, description = "The counts.", body = Health), HealthRefusals)
))]
pub(super) async fn health<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<Health>, Problem> {
    service.health(query.level()).await.map(Json).map_err(of_read)
}

/// Plan the moves that empty some brokers, even out the brokers, or change a replication factor
///
/// This changes nothing. Give each move to `/reassign_partition`, a few at a time. A plan spreads
/// each partition over the racks, and then evens out the replicas and first replicas of each topic.
/// If the brokers report their sizes, it fills their disks to even shares, and leaves 10% of each disk free.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/plan_moves",
    operation_id = "planMoves",
    tag = "partitions",
    params(PlanQuery, Consistency),
    responses((status = 200, description = "The plan.", body = MovePlan), PlanRefusals)
))]
pub(super) async fn plan<E: Env>(
    State(service): State<Service<E>>,
    Query(goal, query, ..): Query<PlanQuery, Consistency>,
) -> Result<Json<MovePlan>, Problem> {
    let planned = match (goal.topic, goal.replication_factor) {
        (None, None) => match goal.scope {
            None => service.plan_moves(&goal.drain, query.level()).await,
            Some(scope) => service.plan_scoped(scope, &goal.drain, query.level()).await,
        },
        (Some(topic), Some(factor)) if goal.drain.is_empty() && goal.scope.is_none() => {
            service.plan_replication(&topic, factor, query.level()).await
        }
        _ => {
            let detail = "send topic and replicationFactor together, and without drain and scope";
            return Err(Problem::new(Code::INVALID_QUERY, detail));
        }
    };
    planned.map(Json).map_err(|error| match error {
        ServiceError::Read(error) => of_read(error),
        ServiceError::Invalid(detail) => Problem::new(Code::INVALID_QUERY, detail),
        other => other.into(),
    })
}

//! `/describe_health` and `/plan_moves`.

use axum::Json;
use axum::extract::State;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use yakt_base::access::Need;
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode::{
    InvalidReplicationFactor, PolicyViolation, UnknownBroker, UnknownTopic,
};
use yakt_metadata::{BrokerId, JobScope};

use super::extract::{Consistency, Query};
use super::problems::{AMBIGUOUS_TOPIC, code_of, of_query, of_read};
use super::schema::READ;
use crate::api::{Health, MovePlan};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(DESCRIBE_HEALTH, health::<E>);
    api.add(PLAN_MOVES, plan::<E>);
}

/// The goal of a plan.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub struct PlanQuery {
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

pub const DESCRIBE_HEALTH: Operation<Query<Consistency>, Json<Health>> = Operation::new(Route {
    path: "/describe_health",
    role: Need::Read,
    tag: "partitions",
    summary: "Count the brokers and partitions that need attention",
    details: "\
    This is cheap in a cluster of any size. `/get_partitions` lists the partitions. For the warnings,
    the node waits at most a second for the brokers' disks.",
    answer: "The counts.",
    ..READ
});

async fn health<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<Health>, Problem> {
    service.health(query.level()).await.map(Json).map_err(of_read)
}

pub const PLAN_MOVES: Operation<Query<PlanQuery, Consistency>, Json<MovePlan>> =
    Operation::new(Route {
        path: "/plan_moves",
        role: Need::Read,
        tag: "partitions",
        summary: "\
    Plan the moves that empty some brokers, even out the brokers, or change a replication factor",
        details: "\
    This changes nothing. Give each move to `/reassign_partition`, a few at a time. A plan spreads
    each partition over the racks, and then evens out the replicas and first replicas of each topic.
    If the brokers report their sizes, it fills their disks to even shares, and leaves 10% of each disk free.",
        answer: "The plan.",
        refusals: &[
            AMBIGUOUS_TOPIC,
            code_of(InvalidReplicationFactor),
            code_of(UnknownBroker),
            code_of(UnknownTopic),
            code_of(PolicyViolation),
        ],
        ..READ
    });

async fn plan<E: Env>(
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
    planned.map(Json).map_err(of_query)
}

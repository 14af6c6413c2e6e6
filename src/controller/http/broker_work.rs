//! `/describe_brokers`: each broker's partition counts, and the age of its last heartbeat.

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use utoipa::ToSchema;
use yakt_base::access::Need;
use yakt_base::machine::Timestamp;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_metadata::BrokerId;

use super::extract::{Consistency, Query};
use super::problems::of_read;
use super::schema::READ;
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(DESCRIBE_BROKERS, describe::<E>);
}

/// The load on the brokers that are not closed.
#[derive(Serialize, ToSchema)]
#[schema(examples(json!({
    "offset": 1_766_016_000.25,
    "brokers": [{ "brokerId": 1, "leads": 12, "inSync": 36, "silentMs": 840 }]
})))]
pub struct BrokerWork {
    /// The cluster time of the answer.
    offset: Timestamp,
    /// The brokers, by id.
    brokers: Vec<Work>,
}

/// The load on a broker.
#[derive(Serialize, ToSchema)]
#[schema(examples(json!({ "brokerId": 1, "leads": 12, "inSync": 36, "silentMs": 840 })))]
#[serde(rename_all = "camelCase")]
pub(super) struct Work {
    /// The broker.
    broker_id: BrokerId,
    /// The number of partitions that it leads.
    leads: usize,
    /// The number of partitions whose ISR contains the broker, including those that it leads.
    in_sync: usize,
    /// Milliseconds since its last heartbeat. A new leader of the cluster may count fewer.
    /// `null` if the broker has no session, or if it is fenced and has sent no heartbeat to this
    /// leader.
    #[schema(required = true)]
    silent_ms: Option<u64>,
    /// Whether an operator has cordoned it. Absent otherwise.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    cordoned: bool,
}

pub const DESCRIBE_BROKERS: Operation<Query<Consistency>, Json<BrokerWork>> =
    Operation::new(Route {
        path: "/describe_brokers",
        role: Need::Read,
        tag: "brokers",
        summary: "Describe the load on the brokers",
        details: "\
    This shows how many partitions each broker leads, and when its last heartbeat arrived. With
    `consistency=stale`, `silentMs` is `null` if no leader can be reached.",
        answer: "The brokers.",
        ..READ
    });

async fn describe<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<BrokerWork>, Problem> {
    let (offset, loads) = service.describe_brokers(query.level()).await.map_err(of_read)?;
    let brokers = loads.into_iter().map(|load| Work {
        broker_id: load.broker_id,
        leads: load.leads,
        in_sync: load.in_sync,
        cordoned: load.is_cordoned,
        silent_ms: load.silence.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX)),
    });
    Ok(Json(BrokerWork { offset, brokers: brokers.collect() }))
}

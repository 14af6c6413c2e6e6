//! `/describe_brokers`: each broker's partition counts, and the age of its last heartbeat.

use axum::Json;
use axum::extract::State;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::operation::{Api, Operation, Route};

use super::extract::{Consistency, Query};
use super::problems::of_read;
use super::schema::READ;
use crate::api::BrokerWork;
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(DESCRIBE_BROKERS, describe::<E>);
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
    service.describe_brokers(query.level()).await.map(Json).map_err(of_read)
}

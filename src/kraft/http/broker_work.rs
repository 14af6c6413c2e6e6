//! `/describe_brokers`: each broker's partition counts, and the age of its last heartbeat.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use futures_util::future::join;
use serde::Serialize;
use utoipa::ToSchema;

use super::Node;
use super::extract::{Consistency, Query};
use super::schema::READ;
use crate::env::Env;
use crate::http::Problem;
use crate::http::description::refusals;
use crate::kraft::controller;
use crate::kraft::metadata::{BrokerId, Timestamp};
use crate::node::REQUEST_DEADLINE;

/// How long a request for stale data waits for the leader's answer.
const STALE_LIMIT: Duration = Duration::from_millis(300);

refusals! {
    DescribeRefusals: READ;
}

/// The load on the brokers that are not closed.
#[derive(Serialize, ToSchema)]
#[schema(examples(json!({
    "offset": 1_766_016_000.25,
    "brokers": [{ "brokerId": 1, "leads": 12, "inSync": 36, "silentMs": 840 }]
})))]
pub(super) struct BrokerWork {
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
    /// Milliseconds since its last heartbeat. A new leader of the cluster counts from its election.
    /// `null` if the broker has no session, or if it is fenced and has sent no heartbeat to this
    /// leader.
    #[schema(required = true)]
    silent_ms: Option<u64>,
}

/// Describe the load on the brokers
///
/// This shows how many partitions each broker leads, and when its last heartbeat arrived. With
/// `consistency=stale`, `silentMs` is `null` if no leader can be reached.
#[utoipa::path(
    get,
    path = "/describe_brokers",
    operation_id = "describeBrokers",
    tag = "brokers",
    params(Consistency),
    responses((status = 200, description = "The brokers.", body = BrokerWork), DescribeRefusals)
)]
pub(super) async fn describe<E: Env>(
    State(node): State<Node<E>>,
    Query(query): Query<Consistency>,
) -> Result<Json<BrokerWork>, Problem> {
    let limit = if query.is_stale() { STALE_LIMIT } else { REQUEST_DEADLINE };
    let (silences, image) =
        join(controller::silences(&node, limit), query.read_with_time(&node)).await;
    let silences = match silences {
        Err(_) if query.is_stale() => BTreeMap::new(),
        silences => silences?,
    };
    let image = image?;
    let state = &image.state;
    let brokers = state.brokers().map(|broker| {
        let broker_id = broker.fields.broker_id;
        let silence =
            silences.get(&broker_id).filter(|_| broker.fields.session_timeout_ms.is_some());
        Work {
            broker_id,
            leads: state.partitions_led_by(broker_id),
            in_sync: state.partitions_in_sync_on(broker_id),
            silent_ms: silence
                .map(|silence| u64::try_from(silence.as_millis()).unwrap_or(u64::MAX)),
        }
    });
    Ok(Json(BrokerWork { offset: state.last_stamp(), brokers: brokers.collect() }))
}

//! The endpoint for the heartbeats of brokers.

use axum::Json;
use axum::extract::State;
use yakt_cluster::audit::Visit;
use yakt_cluster::env::Env;
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_cluster::http::validation::Validation;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode;

use super::owner::check_owner;
use super::schema::rejections;
use super::write::Write;
use crate::api::{HeartbeatAnswer, HeartbeatRequest};
use crate::service::Service;

refusals! {
    HeartbeatRefusals: BODY, [Code::INVALID_QUERY, Code::INVALID_IDEMPOTENCY_KEY, Code::INTERNAL, Code::NO_LEADER, Code::STARTING],
        rejections([RejectionCode::StaleBrokerEpoch, RejectionCode::HarmsKafka, RejectionCode::NotInControl]);
}

/// Renew a broker's session
///
/// A broker sends this several times in each session timeout. A newly registered broker becomes
/// ALIVE with its first heartbeat after it has caught up. If the heartbeats stop, the broker is
/// fenced. For a controlled shutdown, a broker sends `wantShutDown` until `shouldShutDown` is true.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/broker_heartbeat",
    operation_id = "brokerHeartbeat",
    tag = "brokers",
    params(Validation),
    request_body = inline(HeartbeatRequest),
    responses(
        (status = 200, description = "The state of the broker.", body = HeartbeatAnswer),
        HeartbeatRefusals,
    )
))]
pub(super) async fn heartbeat<E: Env>(
    State(service): State<Service<E>>,
    caller: Principal,
    Write(request, options): Write<HeartbeatRequest>,
) -> Result<Json<HeartbeatAnswer>, Problem> {
    check_owner(&service, &caller, request.broker_id).await?;
    // Heartbeats would fill the audit log. The history has their effects.
    if let Some(visit) = Visit::current() {
        visit.note_audited();
    }
    Ok(Json(service.heartbeat(request, options).await?))
}

//! The endpoint for the heartbeats of brokers.

use axum::Json;
use axum::extract::State;

use super::owner::check_owner;
use super::schema::rejections;
use super::write::Write;
use crate::audit::Visit;
use crate::env::Env;
use crate::http::access::Principal;
use crate::http::description::{BODY, refusals};
use crate::http::validation::Validation;
use crate::http::{Code, Problem};
use crate::kraft::api::{HeartbeatAnswer, HeartbeatRequest};
use crate::kraft::metadata::RejectionCode;
use crate::kraft::service::Service;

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

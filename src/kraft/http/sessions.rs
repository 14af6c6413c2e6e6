//! Broker sessions: building the session for a registration, and handling heartbeats.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;

use super::Node;
use super::schema::rejections;
use crate::env::{Env, rt};
use crate::http::body::Plain;
use crate::http::description::{BODY, refusals};
use crate::http::{Code, Problem};
use crate::kraft::api::{HeartbeatAnswer, HeartbeatRequest, RegisterBrokerRequest};
use crate::kraft::controller::{self, HeartbeatError};
use crate::kraft::metadata::{FEATURES, FeatureName, FeatureRange, RejectionCode, Session};
use crate::node::REQUEST_DEADLINE;

refusals! {
    HeartbeatRefusals: BODY, [Code::INTERNAL, Code::NO_LEADER, Code::STARTING],
        rejections([RejectionCode::StaleBrokerEpoch]);
}

/// The session that a broker registers. `None` for a broker without heartbeats. Asks the leader
/// whether an earlier incarnation of the broker may be replaced.
pub(super) async fn session<E: Env>(
    node: &Node<E>,
    request: &RegisterBrokerRequest,
) -> Result<Option<Session>, Problem> {
    let Some(timeout) = request.session_timeout_ms else { return Ok(None) };
    Ok(Some(Session {
        timeout,
        listeners: request.listeners.clone().unwrap_or_default(),
        log_dirs: request.log_dirs.clone().unwrap_or_else(|| vec![rt::random_uuid::<E>()]),
        features: request.features.clone().unwrap_or_else(all_features),
        replaces: controller::expired_session(node, request.broker_id, REQUEST_DEADLINE).await?,
    }))
}

/// Every level of every feature.
fn all_features() -> BTreeMap<FeatureName, FeatureRange> {
    let features = FEATURES.iter().filter_map(|feature| {
        let range = FeatureRange::new(feature.level_min, feature.level_max).ok()?;
        Some((feature.name.parse().ok()?, range))
    });
    features.collect()
}

/// Renew a broker's session
///
/// A broker sends this several times in each session timeout. A newly registered broker becomes
/// ALIVE with its first heartbeat after it has caught up. If the heartbeats stop, the broker is
/// fenced. For a controlled shutdown, a broker sends `wantShutDown` until `shouldShutDown` is true.
#[utoipa::path(
    post,
    path = "/broker_heartbeat",
    operation_id = "brokerHeartbeat",
    tag = "brokers",
    request_body = inline(HeartbeatRequest),
    responses(
        (status = 200, description = "The state of the broker.", body = HeartbeatAnswer),
        HeartbeatRefusals,
    )
)]
pub(super) async fn heartbeat<E: Env>(
    State(node): State<Node<E>>,
    Plain(request): Plain<HeartbeatRequest>,
) -> Result<Json<HeartbeatAnswer>, Problem> {
    match controller::heartbeat(&node, request, REQUEST_DEADLINE).await {
        Ok(answer) => Ok(Json(answer)),
        Err(HeartbeatError::Refused(rejection)) => Err(rejection.into()),
        Err(HeartbeatError::NoAnswer(error)) => Err(error.into()),
    }
}

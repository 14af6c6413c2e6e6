//! The endpoint for the heartbeats of brokers.

use axum::Json;
use axum::extract::State;
use yakt_base::access::Need;
use yakt_cluster::audit::Visit;
use yakt_cluster::env::Env;
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::operation::{Api, Operation, POST, Route};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode::{HarmsKafka, NotInControl, StaleBrokerEpoch};

use super::owner::check_owner;
use super::problems::code_of;
use super::write::Write;
use crate::api::{HeartbeatAnswer, HeartbeatRequest};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(BROKER_HEARTBEAT, heartbeat::<E>);
}

pub const BROKER_HEARTBEAT: Operation<Write<HeartbeatRequest>, Json<HeartbeatAnswer>> =
    Operation::new(Route {
        path: "/broker_heartbeat",
        role: Need::Broker,
        tag: "brokers",
        summary: "Renew a broker's session",
        details: "\
    A broker sends this several times in each session timeout. A newly registered broker becomes
    ALIVE with its first heartbeat after it has caught up. If the heartbeats stop, the broker is
    fenced. For a controlled shutdown, a broker sends `wantShutDown` until `shouldShutDown` is true.",
        answer: "The state of the broker.",
        refusals: &[
            Code::INVALID_IDEMPOTENCY_KEY,
            code_of(StaleBrokerEpoch),
            code_of(HarmsKafka),
            code_of(NotInControl),
            Code::INTERNAL,
            Code::NO_LEADER,
            Code::STARTING,
        ],
        ..POST
    });

async fn heartbeat<E: Env>(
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

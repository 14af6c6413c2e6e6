//! The endpoints that move a cluster between Kafka's controllers and YAKt.

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use utoipa::ToSchema;
use yakt_cluster::env::Env;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_cluster::http::validation::WITHOUT_BODY;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::{BrokerId, RejectionCode};

use super::schema::{WRITE, rejections};
use super::write::{Bare, Write, WriteParams};
use crate::api::{ExportedController, KafkaMigration};
use crate::service::Service;

const REJECTIONS: [RejectionCode; 2] = [RejectionCode::HarmsKafka, RejectionCode::KafkaModeOff];

refusals! {
    BareRefusals: WITHOUT_BODY, WRITE, [Code::UPGRADE_NEEDED], rejections(REJECTIONS);
    BodyRefusals: BODY, WRITE, [Code::UPGRADE_NEEDED], rejections(REJECTIONS);
}

/// Returns the lead to Kafka's controllers.
#[derive(Deserialize, ToSchema)]
#[schema(examples(json!({ "controllers": [100, 101, 102] })))]
pub(super) struct HandBackRequest {
    /// The ids of the new voters. By default, the former voters and all controllers that observe.
    controllers: Option<Vec<BrokerId>>,
}

/// Freezes the cluster for an export.
#[derive(Deserialize, ToSchema)]
#[schema(examples(json!({ "controllers": [{
    "id": 100, "directory": "3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10", "host": "10.0.1.1", "port": "9093"
}] })))]
pub(super) struct FreezeRequest {
    /// The voters of the export.
    #[schema(min_items = 1, max_items = 64)]
    controllers: Vec<ExportedController>,
}

/// Retires signposts.
#[derive(Deserialize, ToSchema)]
#[schema(examples(json!({ "controllers": [100] })))]
pub(super) struct RetireRequest {
    /// Their ids.
    #[schema(min_items = 1, max_items = 64)]
    controllers: Vec<BrokerId>,
}

/// Confirms that processes of Kafka have ended.
#[derive(Deserialize, ToSchema)]
#[schema(examples(json!({ "ids": [100] })))]
pub(super) struct ConfirmStoppedRequest {
    /// The ids of the controllers and brokers.
    #[schema(min_items = 1, max_items = 64)]
    ids: Vec<BrokerId>,
}

/// Begin to take over from Kafka's controllers
///
/// The leader checks first. The `detail` of `harms_kafka` has one obstacle per line, with its repair.
/// `/describe_kafka` shows the outcome: the phase `leading` without `absentBrokers`, or `shadow` with
/// a `setback`. In a restored cluster, this confirms that YAKt still leads.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/take_over_kafka",
    operation_id = "takeOverKafka",
    tag = "kafka",
    params(WriteParams),
    responses(
        (status = 200, description = "The present state of the move.", body = KafkaMigration),
        BareRefusals,
    )
))]
pub(super) async fn take_over<E: Env>(
    State(service): State<Service<E>>,
    Bare(options): Bare,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.take_over_kafka(options).await?))
}

/// Begin to return the lead to Kafka's controllers
///
/// The new voters must be observing this cluster. It becomes their shadow.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/hand_back_kafka",
    operation_id = "handBackKafka",
    tag = "kafka",
    params(WriteParams),
    request_body = HandBackRequest,
    responses(
        (status = 200, description = "The present state of the move.", body = KafkaMigration),
        BodyRefusals,
    )
))]
pub(super) async fn hand_back<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<HandBackRequest>,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.hand_back_kafka(request.controllers.unwrap_or_default(), options).await?))
}

/// Stop all changes, for an export
///
/// `yakt kafka export` calls this. The cluster becomes a shadow once the export runs.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/freeze_kafka",
    operation_id = "freezeKafka",
    tag = "kafka",
    params(WriteParams),
    request_body = FreezeRequest,
    responses(
        (status = 200, description = "The present state of the move.", body = KafkaMigration),
        BodyRefusals,
    )
))]
pub(super) async fn freeze<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<FreezeRequest>,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.freeze_kafka(request.controllers, options).await?))
}

/// Lift the freeze of an unused export
///
/// This is refused if a controller is seen running on the export. None may ever run on it.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/thaw_kafka",
    operation_id = "thawKafka",
    tag = "kafka",
    params(WriteParams),
    responses(
        (status = 200, description = "The present state of the move.", body = KafkaMigration),
        BareRefusals,
    )
))]
pub(super) async fn thaw<E: Env>(
    State(service): State<Service<E>>,
    Bare(options): Bare,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.thaw_kafka(options).await?))
}

/// Retire old controllers as signposts
///
/// This is refused for a running one that a broker is known to need.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/retire_signposts",
    operation_id = "retireSignposts",
    tag = "kafka",
    params(WriteParams),
    request_body = RetireRequest,
    responses(
        (status = 200, description = "The present state of the move.", body = KafkaMigration),
        BodyRefusals,
    )
))]
pub(super) async fn retire<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<RetireRequest>,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.retire_signposts(request.controllers, options).await?))
}

/// Confirm that processes for which a takeover waits have ended
///
/// A controller then gets all records without a proof of the seal, and a broker is fenced.
/// The leader calls each process first, and refuses if one runs. A false confirmation that it cannot
/// detect can allow a second leader, or lose messages.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/confirm_stopped",
    operation_id = "confirmStopped",
    tag = "kafka",
    params(WriteParams),
    request_body = ConfirmStoppedRequest,
    responses(
        (status = 200, description = "The present state of the move.", body = KafkaMigration),
        BodyRefusals,
    )
))]
pub(super) async fn confirm_stopped<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<ConfirmStoppedRequest>,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.confirm_stopped(request.ids, options).await?))
}

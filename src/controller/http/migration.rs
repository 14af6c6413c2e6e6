//! The endpoints that move a cluster between Kafka's controllers and YAKt.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Api, NamedBody, Operation, Route};
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::BrokerId;
use yakt_metadata::RejectionCode::{HarmsKafka, KafkaModeOff};

use super::problems::code_of;
use super::schema::WRITE;
use super::write::{Bare, Write};
use crate::api::{ExportedController, KafkaMigration};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(TAKE_OVER_KAFKA, take_over::<E>);
    api.add(HAND_BACK_KAFKA, hand_back::<E>);
    api.add(FREEZE_KAFKA, freeze::<E>);
    api.add(THAW_KAFKA, thaw::<E>);
    api.add(RETIRE_SIGNPOSTS, retire::<E>);
    api.add(CONFIRM_STOPPED, confirm_stopped::<E>);
}

/// Returns the lead to Kafka's controllers.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "controllers": [100, 101, 102] })))]
pub struct HandBackRequest {
    /// The ids of the new voters. By default, the former voters and all controllers that observe.
    pub controllers: Option<Vec<BrokerId>>,
}

/// Freezes the cluster for an export.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "controllers": [{
    "id": 100, "directory": "3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10", "host": "10.0.1.1", "port": "9093"
}] })))]
pub struct FreezeRequest {
    /// The voters of the export.
    #[schema(min_items = 1, max_items = 64)]
    pub controllers: Vec<ExportedController>,
}

/// Retires signposts.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "controllers": [100] })))]
pub struct RetireRequest {
    /// Their ids.
    #[schema(min_items = 1, max_items = 64)]
    pub controllers: Vec<BrokerId>,
}

/// Confirms that processes of Kafka have ended.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "ids": [100] })))]
pub struct ConfirmStoppedRequest {
    /// The ids of the controllers and brokers.
    #[schema(min_items = 1, max_items = 64)]
    pub ids: Vec<BrokerId>,
}

pub const TAKE_OVER_KAFKA: Operation<Bare, Json<KafkaMigration>> = Operation::new(Route {
    path: "/take_over_kafka",
    role: Need::Admin,
    tag: "kafka",
    summary: "Begin to take over from Kafka's controllers",
    details: "\
    The leader checks first. The `detail` of `harms_kafka` has one obstacle per line, with its repair.
    `/describe_kafka` shows the outcome: the phase `leading` without `absentBrokers`, or `shadow` with
    a `setback`. In a restored cluster, this confirms that YAKt still leads.",
    answer: "The present state of the move.",
    refusals: &[Code::UPGRADE_NEEDED, code_of(HarmsKafka), code_of(KafkaModeOff)],
    ..WRITE
});

async fn take_over<E: Env>(
    State(service): State<Service<E>>,
    Bare(options): Bare,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.take_over_kafka(options).await?))
}

pub const HAND_BACK_KAFKA: Operation<NamedBody<HandBackRequest>, Json<KafkaMigration>> =
    Operation::new(Route {
        path: "/hand_back_kafka",
        role: Need::Admin,
        tag: "kafka",
        summary: "Begin to return the lead to Kafka's controllers",
        details: "The new voters must be observing this cluster. It becomes their shadow.",
        answer: "The present state of the move.",
        refusals: &[Code::UPGRADE_NEEDED, code_of(HarmsKafka), code_of(KafkaModeOff)],
        ..WRITE
    });

async fn hand_back<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<HandBackRequest>,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.hand_back_kafka(request.controllers.unwrap_or_default(), options).await?))
}

pub const FREEZE_KAFKA: Operation<NamedBody<FreezeRequest>, Json<KafkaMigration>> = Operation::new(
    Route {
        path: "/freeze_kafka",
        role: Need::Admin,
        tag: "kafka",
        summary: "Stop all changes, for an export",
        details: "`yakt kafka export` calls this. The cluster becomes a shadow once the export runs.",
        answer: "The present state of the move.",
        refusals: &[Code::UPGRADE_NEEDED, code_of(HarmsKafka), code_of(KafkaModeOff)],
        ..WRITE
    },
);

async fn freeze<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<FreezeRequest>,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.freeze_kafka(request.controllers, options).await?))
}

pub const THAW_KAFKA: Operation<Bare, Json<KafkaMigration>> = Operation::new(Route {
    path: "/thaw_kafka",
    role: Need::Admin,
    tag: "kafka",
    summary: "Lift the freeze of an unused export",
    details: "\
    This is refused if a controller is seen running on the export. None may ever run on it.",
    answer: "The present state of the move.",
    refusals: &[Code::UPGRADE_NEEDED, code_of(HarmsKafka), code_of(KafkaModeOff)],
    ..WRITE
});

async fn thaw<E: Env>(
    State(service): State<Service<E>>,
    Bare(options): Bare,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.thaw_kafka(options).await?))
}

pub const RETIRE_SIGNPOSTS: Operation<NamedBody<RetireRequest>, Json<KafkaMigration>> =
    Operation::new(Route {
        path: "/retire_signposts",
        role: Need::Admin,
        tag: "kafka",
        summary: "Retire old controllers as signposts",
        details: "This is refused for a running one that a broker is known to need.",
        answer: "The present state of the move.",
        refusals: &[Code::UPGRADE_NEEDED, code_of(HarmsKafka), code_of(KafkaModeOff)],
        ..WRITE
    });

async fn retire<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<RetireRequest>,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.retire_signposts(request.controllers, options).await?))
}

pub const CONFIRM_STOPPED: Operation<NamedBody<ConfirmStoppedRequest>, Json<KafkaMigration>> =
    Operation::new(Route {
        path: "/confirm_stopped",
        role: Need::Admin,
        tag: "kafka",
        summary: "Confirm that processes for which a takeover waits have ended",
        details: "\
    A controller then gets all records without a proof of the seal, and a broker is fenced.
    The leader calls each process first, and refuses if one runs. A false confirmation that it cannot
    detect can allow a second leader, or lose messages.",
        answer: "The present state of the move.",
        refusals: &[Code::UPGRADE_NEEDED, code_of(HarmsKafka), code_of(KafkaModeOff)],
        ..WRITE
    });

async fn confirm_stopped<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<ConfirmStoppedRequest>,
) -> Result<Json<KafkaMigration>, Problem> {
    Ok(Json(service.confirm_stopped(request.ids, options).await?))
}

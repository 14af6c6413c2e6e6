//! The endpoints about Kafka mode.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use yakt_cluster::env::Env;
use yakt_cluster::http::description::refusals;
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::http::validation::WITHOUT_BODY;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::{DelegationToken, KafkaMode, RejectionCode};

use super::extract::{Consistency, Query};
use super::problems::of_read;
use super::schema::{FeatureEnvelope, READ, WRITE, rejections};
use super::write::{Bare, WriteParams, changed};
use crate::api::KafkaStatus;
use crate::service::Service;

refusals! {
    DescribeRefusals: READ;
    EnableRefusals: WITHOUT_BODY, WRITE, [Code::UPGRADE_NEEDED], rejections([RejectionCode::KafkaModeOff]);
}

/// Show whether and how the cluster serves Kafka's brokers
#[cfg_attr(test, utoipa::path(
    get,
    path = "/describe_kafka",
    operation_id = "describeKafka",
    tag = "kafka",
    params(Consistency),
    responses((status = 200, description = "Kafka mode.", body = KafkaStatus), DescribeRefusals)
))]
pub(super) async fn describe<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<KafkaStatus>, Problem> {
    service.kafka_status(query.level()).await.map(Json).map_err(of_read)
}

/// Turn Kafka mode on for good
///
/// The asked node must run with `--kafka`. `/describe_kafka` lists the obstacles in the metadata.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/enable_kafka",
    operation_id = "enableKafka",
    tag = "kafka",
    params(WriteParams),
    responses(
        (
            status = 200,
            description = "The feature `kraft.version`. A majority has the change on disk.",
            body = FeatureEnvelope
        ),
        EnableRefusals,
    )
))]
pub(super) async fn enable<E: Env>(
    State(service): State<Service<E>>,
    Bare(options): Bare,
) -> Result<Response, Problem> {
    changed(service.enable_kafka(options).await?)
}

/// List Kafka's delegation tokens
///
/// The answer has no passwords. An expired token stays until the next removal, by default for up to
/// an hour.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/get_delegation_tokens",
    operation_id = "getDelegationTokens",
    tag = "kafka",
    params(Consistency),
    responses(
        (status = 200, description = "The tokens, by id.", body = Vec<DelegationToken>),
        DescribeRefusals,
    )
))]
pub(super) async fn tokens<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<Vec<DelegationToken>>, Problem> {
    let view = query.read(&service).await?;
    step_aside(true).await;
    Ok(Json(
        view.state.kafka().into_iter().flat_map(KafkaMode::delegation_tokens).cloned().collect(),
    ))
}

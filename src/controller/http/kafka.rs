//! The endpoints about Kafka mode.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Api, JsonList, Operation, Route};
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::RejectionCode::KafkaModeOff;
use yakt_metadata::{DelegationToken, FeatureLevelRecord, KafkaMode, Stamped};

use super::extract::{Consistency, Query};
use super::problems::{code_of, of_read};
use super::schema::{READ, WRITE};
use super::write::{Bare, changed};
use crate::api::KafkaStatus;
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(DESCRIBE_KAFKA, describe::<E>);
    api.add(ENABLE_KAFKA, enable::<E>);
    api.add(GET_DELEGATION_TOKENS, tokens::<E>);
}

pub const DESCRIBE_KAFKA: Operation<Query<Consistency>, Json<KafkaStatus>> =
    Operation::new(Route {
        path: "/describe_kafka",
        role: Need::Read,
        tag: "kafka",
        summary: "Show whether and how the cluster serves Kafka's brokers",
        answer: "Kafka mode.",
        ..READ
    });

async fn describe<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<KafkaStatus>, Problem> {
    service.kafka_status(query.level()).await.map(Json).map_err(of_read)
}

pub const ENABLE_KAFKA: Operation<Bare, Json<Stamped<FeatureLevelRecord>>> =
    Operation::new(Route {
        path: "/enable_kafka",
        role: Need::Admin,
        tag: "kafka",
        summary: "Turn Kafka mode on for good",
        details: "\
    The asked node must run with `--kafka`. `/describe_kafka` lists the obstacles in the metadata.",
        answer: "The feature `kraft.version`. A majority has the change on disk.",
        refusals: &[Code::UPGRADE_NEEDED, code_of(KafkaModeOff)],
        ..WRITE
    });

async fn enable<E: Env>(
    State(service): State<Service<E>>,
    Bare(options): Bare,
) -> Result<Response, Problem> {
    changed(service.enable_kafka(options).await?)
}

pub const GET_DELEGATION_TOKENS: Operation<Query<Consistency>, JsonList<DelegationToken>> =
    Operation::new(Route {
        path: "/get_delegation_tokens",
        role: Need::Admin,
        tag: "kafka",
        summary: "List Kafka's delegation tokens",
        details: "\
    The answer has no passwords. An expired token stays until the next removal, by default for up to
    an hour.",
        answer: "The tokens, by id.",
        ..READ
    });

async fn tokens<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<Vec<DelegationToken>>, Problem> {
    let view = query.read(&service).await?;
    step_aside(true).await;
    Ok(Json(
        view.state.kafka().into_iter().flat_map(KafkaMode::delegation_tokens).cloned().collect(),
    ))
}

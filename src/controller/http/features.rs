//! The endpoints about the levels of features.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::access::Need;
use yakt_base::machine::Timestamp;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_metadata::RejectionCode::{LossyDowngrade, UnsupportedVersion};
use yakt_metadata::{FeatureLevelRecord, Stamped};

use super::extract::{Consistency, Query};
use super::problems::code_of;
use super::schema::{READ, WRITE};
use super::write::{Write, changed};
use crate::api::{FeatureDescription, UpdateFeatureRequest};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(UPDATE_FEATURE, update::<E>);
    api.add(GET_FEATURES, list::<E>);
}

pub const UPDATE_FEATURE: Operation<
    Write<UpdateFeatureRequest>,
    Json<Stamped<FeatureLevelRecord>>,
> = Operation::new(Route {
    path: "/update_feature",
    role: Need::Admin,
    tag: "features",
    summary: "Set the level at which the cluster uses a feature",
    details: "Every broker with a session must support the level.",
    answer: "The feature. A majority has the change on disk.",
    refusals: &[code_of(UnsupportedVersion), code_of(LossyDowngrade)],
    ..WRITE
});

async fn update<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<UpdateFeatureRequest>,
) -> Result<Response, Problem> {
    changed(service.update_feature(request, options).await?)
}

/// The features that this release supports.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "offset": 1_766_016_000.25,
    "features": [{ "name": "transaction.version", "featureLevel": 2, "min": 1, "max": 2 }]
})))]
pub struct Features {
    /// The cluster time of the answer.
    offset: Timestamp,
    /// The features, sorted by name.
    pub features: Vec<FeatureDescription>,
}

pub const GET_FEATURES: Operation<Query<Consistency>, Json<Features>> = Operation::new(Route {
    path: "/get_features",
    role: Need::Read,
    tag: "features",
    summary: "List the features and their levels",
    answer: "The features.",
    ..READ
});

async fn list<E: Env>(
    State(service): State<Service<E>>,
    Query(query, ..): Query<Consistency>,
) -> Result<Json<Features>, Problem> {
    let image = query.read_with_time(&service).await?;
    let features = image.state.known_features().iter().map(|feature| FeatureDescription {
        name: feature.name.to_owned(),
        feature_level: image.state.feature_level(feature.name),
        min: feature.level_min,
        max: feature.level_max,
    });
    Ok(Json(Features { offset: image.state.last_stamp(), features: features.collect() }))
}

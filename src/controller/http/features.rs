//! The endpoints about the levels of features.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use serde::Serialize;
use utoipa::ToSchema;
use yakt_base::machine::Timestamp;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::description::{BODY, refusals};
use yakt_metadata::RejectionCode;

use super::extract::{Consistency, Query};
use super::schema::{FeatureEnvelope, READ, WRITE, rejections};
use super::write::{Write, WriteParams, changed};
use crate::api::{FeatureDescription, UpdateFeatureRequest};
use crate::service::Service;

refusals! {
    UpdateRefusals: BODY, WRITE,
        rejections([RejectionCode::UnsupportedVersion, RejectionCode::LossyDowngrade]);
    ListRefusals: READ;
}

/// Set the level at which the cluster uses a feature
///
/// Every broker with a session must support the level.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/update_feature",
    operation_id = "updateFeature",
    tag = "features",
    params(WriteParams),
    request_body = inline(UpdateFeatureRequest),
    responses(
        (
            status = 200,
            description = "The feature. A majority has the change on disk.",
            body = FeatureEnvelope
        ),
        UpdateRefusals,
    )
))]
pub(super) async fn update<E: Env>(
    State(service): State<Service<E>>,
    Write(request, options): Write<UpdateFeatureRequest>,
) -> Result<Response, Problem> {
    changed(service.update_feature(request, options).await?)
}

/// The features that this release supports.
#[derive(Serialize, ToSchema)]
#[schema(examples(json!({
    "offset": 1_766_016_000.25,
    "features": [{ "name": "transaction.version", "featureLevel": 2, "min": 1, "max": 2 }]
})))]
pub(super) struct Features {
    /// The cluster time of the answer.
    offset: Timestamp,
    /// The features, sorted by name.
    features: Vec<FeatureDescription>,
}

/// List the features and their levels
#[cfg_attr(test, utoipa::path(
    get,
    path = "/get_features",
    operation_id = "getFeatures",
    tag = "features",
    params(Consistency),
    responses((status = 200, description = "The features.", body = Features), ListRefusals)
))]
pub(super) async fn list<E: Env>(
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

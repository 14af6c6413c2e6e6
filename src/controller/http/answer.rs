//! Answers that contain one record.

use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use serde::Serialize;
use yakt_cluster::http::Problem;

/// A buffer of this many bytes is large enough for most records.
const USUAL_BYTES: usize = 512;

/// Answers with `record` as JSON.
///
/// Most requests end here. axum's `Json` is slower, because it begins with a buffer that is too
/// small for any record.
pub(super) fn answer(status: StatusCode, record: &impl Serialize) -> Result<Response, Problem> {
    let mut json = Vec::with_capacity(USUAL_BYTES);
    serde_json::to_writer(&mut json, record).map_err(|_| Problem::internal())?;
    let mut response = Response::new(Body::from(json));
    *response.status_mut() = status;
    let content_type = const { HeaderValue::from_static("application/json") };
    response.headers_mut().insert(header::CONTENT_TYPE, content_type);
    Ok(response)
}

//! Answers that are streams of Server-Sent Events.

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::json;

use super::problem::Problem;

pub(super) const MEDIA_TYPE: &str = "text/event-stream";

/// The answer with the events in `body`. Its headers keep caches and proxies from holding events
/// back. By default, nginx waits until a buffer is full.
pub fn stream(body: Body) -> Response {
    let head = [
        (header::CONTENT_TYPE, MEDIA_TYPE),
        (header::CACHE_CONTROL, "no-store"),
        (HeaderName::from_static("x-accel-buffering"), "no"),
    ];
    (head.map(|(name, value)| (name, HeaderValue::from_static(value))), body).into_response()
}

/// The answer to a request for a stream that fails with `problem`.
///
/// A browser's `EventSource` gives up for good at any status but 200. So if the request accepts only
/// events, a 503 becomes a stream with one event, `end`. The browser then connects again.
pub fn refusal(request: &HeaderMap, problem: Problem) -> Response {
    let is_event_source = request.get(header::ACCEPT).is_some_and(|accept| accept == MEDIA_TYPE);
    if !is_event_source || json!(problem)["status"] != StatusCode::SERVICE_UNAVAILABLE.as_u16() {
        return problem.into_response();
    }
    stream(format!("retry: 1000\n{}", end(&problem)).into())
}

/// The last message of a stream that cannot go on at this node.
pub(crate) fn end(problem: &Problem) -> String {
    let data = json!({ "reason": problem.detail(), "code": problem.code_name() });
    format!("event: end\ndata: {data}\n\n")
}

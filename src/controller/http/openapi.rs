//! The description of the API (`/openapi.json`), and a page that shows it (`/docs`).
//!
//! Nodes serve the file `openapi.json`, which `generator` makes from the code.

use axum::http::request::Parts;
use axum::response::{Html, Response};
use yakt_cluster::http::description::refusals;
use yakt_cluster::http::{Code, docs};

refusals! {
    AnyPath: [Code::METHOD_NOT_ALLOWED];
}

/// The `OpenAPI` 3.1 description of [`router`](super::router)'s endpoints, as JSON.
pub fn openapi() -> &'static str {
    include_str!("openapi.json")
}

/// Describe the API
#[cfg_attr(test, utoipa::path(
    get,
    path = "/openapi.json",
    operation_id = "openapi",
    tag = "node",
    responses((status = 200, description = "This document.", body = Object), AnyPath)
))]
pub(super) async fn document(head: Parts) -> Response {
    docs::document(openapi().into(), &head.extensions)
}

/// Show the API as a page
///
/// The page needs no network besides this node.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/docs",
    operation_id = "docs",
    tag = "node",
    responses(
        (status = 200, description = "The page.", body = String, content_type = "text/html"),
        AnyPath,
    )
))]
pub(super) async fn page() -> Html<&'static str> {
    docs::PAGE
}

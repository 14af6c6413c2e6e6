//! The description of the API (`/openapi.json`), and a page that shows it (`/docs`).
//!
//! Nodes serve the file `openapi.json`, which `generator` makes from the operations.

use axum::http::request::Parts;
use axum::response::{Html, Response};
use serde_json::Value;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::docs;
use yakt_cluster::http::operation::{Api, GET, Operation, Route};

use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(OPENAPI, document);
    api.add(DOCS, page);
}

/// The `OpenAPI` 3.1 description of [`router`](super::router)'s endpoints, as JSON.
pub fn openapi() -> &'static str {
    include_str!("openapi.json")
}

pub const OPENAPI: Operation<(), Value> = Operation::new(Route {
    path: "/openapi.json",
    id: "openapi",
    role: Need::Read,
    summary: "Describe the API",
    answer: "This document.",
    ..GET
});

async fn document(head: Parts) -> Response {
    docs::document(openapi().into(), &head.extensions)
}

pub const DOCS: Operation<(), String> = Operation::new(Route {
    path: "/docs",
    role: Need::Read,
    summary: "Show the API as a page",
    details: "The page needs no network besides this node.",
    answer: "The page.",
    media: "text/html",
    ..GET
});

async fn page() -> Html<&'static str> {
    docs::PAGE
}

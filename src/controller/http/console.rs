//! The [console] with the views of the metadata.

use axum::extract::State;
use axum::http::request::Parts;
use axum::response::Response;
use serde_json::json;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::console;
use yakt_cluster::http::operation::{Api, Draft, GET, NoBody, Operation, Output, Route};

use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(CONSOLE, page::<E>);
    api.add(console::CONSOLE_FILE, console::file);
}

/// A page with an `ETag`.
pub struct CachedPage;

impl Output for CachedPage {
    type Value = NoBody;

    fn describe(draft: &mut Draft) {
        String::describe(draft);
        let description = "The page still has the `ETag` in `If-None-Match`.";
        *draft.response(304) = json!({ "description": description });
    }
}

pub const CONSOLE: Operation<(), CachedPage> = Operation::new(Route {
    path: "/",
    id: "console",
    role: Need::Nothing,
    summary: "Show the console",
    details: "\
    The console is a page about the cluster and its metadata. It needs no network besides the nodes.",
    answer: "The page.",
    media: "text/html",
    ..GET
});

async fn page<E: Env>(State(service): State<Service<E>>, head: Parts) -> Response {
    console::page("metadata", &service.node().status(), &head)
}

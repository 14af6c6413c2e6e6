//! The [console] with the views of the metadata.

use axum::extract::State;
use axum::http::request::Parts;
use axum::response::Response;
use yakt_cluster::env::Env;
use yakt_cluster::http::description::refusals;
use yakt_cluster::http::{Code, console};

use crate::service::Node;

refusals! {
    AnyPath: [Code::METHOD_NOT_ALLOWED];
}

/// Show the console
///
/// The console is a page about the cluster and its metadata. It needs no network besides the nodes.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/",
    operation_id = "console",
    tag = "node",
    responses(
        (status = 200, description = "The page.", body = String, content_type = "text/html"),
        (status = 304, description = "The page still has the `ETag` in `If-None-Match`."),
        AnyPath,
    )
))]
pub(super) async fn page<E: Env>(State(node): State<Node<E>>, head: Parts) -> Response {
    console::page("metadata", &node.status(), &head)
}

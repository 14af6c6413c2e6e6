//! The routes from which `yakt report` collects its file.

use axum::Json;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use yakt_base::machine::Machine;

use super::description::refusals;
use super::{Code, Problem};
use crate::env::Env;
use crate::node::{Node, STORED_BYTES_MAX};

refusals! {
    ReportRefusals: [Code::METHOD_NOT_ALLOWED];
    DataRefusals: [Code::MACHINE_FAULT, Code::NOT_NOW, Code::OVERLOADED, Code::STARTING];
}

/// Show this node's part of a report
///
/// The answer has the node's versions, settings, status, recent events and log lines. It needs no
/// leader. Any release may change its form, so use `yakt report`.
#[utoipa::path(
    get,
    path = "/cluster/report",
    operation_id = "report",
    tag = "node",
    responses((status = 200, description = "The node's part.", body = Object), ReportRefusals)
)]
pub(super) async fn show<E: Env, M: Machine>(State(node): State<Node<E, M>>) -> impl IntoResponse {
    ([(header::CACHE_CONTROL, "no-store")], Json(node.report()))
}

/// Download this node's snapshot and committed log
///
/// The answer needs no leader. Like a backup, it contains secrets, which `yakt report` removes. Any
/// release may change its form. The answer is 503 `not_now` if the data exceed 128 MiB.
#[utoipa::path(
    get,
    path = "/cluster/report/data",
    operation_id = "reportData",
    tag = "node",
    responses(
        (status = 200, description = "The data.", content_type = "application/octet-stream"),
        DataRefusals,
    )
)]
pub(super) async fn data<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
) -> Result<impl IntoResponse, Problem> {
    let bytes = node.stored_data().await?.ok_or_else(|| {
        let mib = STORED_BYTES_MAX >> 20;
        Problem::new(Code::NOT_NOW, format!("the snapshot and the log exceed {mib} MiB"))
    })?;
    Ok(([(header::CACHE_CONTROL, "no-store")], bytes))
}

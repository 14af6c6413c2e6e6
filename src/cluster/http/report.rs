//! The routes from which `yakt report` collects its file.

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use serde_json::Value;
use yakt_base::access::Need;

use super::operation::{Api, GET, Operation, Route};
use super::{Code, Problem};
use crate::env::Env;
use crate::node::{AnyNode, STORED_BYTES_MAX};

pub(super) fn add_to<E: Env>(api: &mut impl Api<AnyNode<E>>) {
    api.add(REPORT, show::<E>);
    api.add(REPORT_DATA, data::<E>);
}

pub const REPORT: Operation<(), Value> = Operation::new(Route {
    path: "/cluster/report",
    id: "report",
    role: Need::Admin,
    summary: "Show this node's part of a report",
    details: "\
    The answer has the node's versions, settings, status, recent events and log lines. It needs no
    leader. Any release may change its form, so use `yakt report`.",
    answer: "The node's part.",
    ..GET
});

async fn show<E: Env>(State(node): State<AnyNode<E>>) -> impl IntoResponse {
    ([(header::CACHE_CONTROL, "no-store")], Json(node.report()))
}

pub const REPORT_DATA: Operation<(), Bytes> = Operation::new(Route {
    path: "/cluster/report/data",
    id: "reportData",
    role: Need::Admin,
    summary: "Download this node's snapshot and committed log",
    details: "\
    The answer needs no leader. Like a backup, it contains secrets, which `yakt report` removes. Any
    release may change its form. The answer is 503 `not_now` if the data exceed 128 MiB.",
    answer: "The data.",
    refusals: &[Code::MACHINE_FAULT, Code::NOT_NOW, Code::OVERLOADED, Code::STARTING],
    ..GET
});

async fn data<E: Env>(State(node): State<AnyNode<E>>) -> Result<impl IntoResponse, Problem> {
    let bytes = node.stored_data().await?.ok_or_else(|| {
        let mib = STORED_BYTES_MAX >> 20;
        Problem::new(Code::NOT_NOW, format!("the snapshot and the log exceed {mib} MiB"))
    })?;
    Ok(([(header::CACHE_CONTROL, "no-store")], bytes))
}

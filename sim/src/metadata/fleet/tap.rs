//! Measures how much of the HTTP contract a fleet covers. The unit is a *point*, such as an
//! operation or an error code.
//!
//! The brokers and most clients of the fleet use the library's client, which records no requests.
//! So the nodes note each request and its answer.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use http_body_util::BodyExt;
use hyper::body::Frame;
use serde_json::Value;
use yakt::sync::Mutex;

use crate::metadata::contract;
use crate::record::exchanges::Exchange;
use crate::record::probes;
use crate::record::request::{self, Answer};

/// Largest size of an answer with an error.
const ERROR_BYTES_MAX: usize = 1 << 20;

/// Wraps `routes` in a layer that counts the covered points.
pub(super) fn counted(routes: Router) -> Router {
    routes.layer(from_fn(note))
}

async fn note(request: Request, next: Next) -> Response {
    let (head, body) = request.into_parts();
    let target = head.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
    let key = head.headers.get("idempotency-key").and_then(|key| key.to_str().ok());
    let mut asked = request::Request::get(target);
    asked.key = key.map(str::to_owned);
    asked.method = head.method.clone();
    // Copy the body while the node streams it.
    let copy = Arc::new(Mutex::new(Vec::new()));
    let body = body.map_frame({
        let copy = Arc::clone(&copy);
        move |frame: Frame<Bytes>| {
            copy.lock().extend(frame.data_ref().into_iter().flatten());
            frame
        }
    });
    let answer = next.run(Request::from_parts(head, Body::new(body))).await;
    asked.body = serde_json::from_slice(&copy.lock()).ok();
    let (head, mut body) = answer.into_parts();
    let mut problem = Value::Null;
    // Only errors are read: a success may be a stream without an end.
    if !head.status.is_success()
        && let Ok(bytes) = to_bytes(std::mem::take(&mut body), ERROR_BYTES_MAX).await
    {
        problem = serde_json::from_slice(&bytes).unwrap_or_default();
        body = bytes.into();
    }
    let answer = Answer { status: head.status, body: problem };
    let exchange = Exchange {
        client: String::new(),
        addr: String::new(),
        request: asked,
        begun: 0,
        ended: Some(0),
        connection: None,
        answer: Some(Ok(answer)),
    };
    probes::reach_points(contract::reached(&[exchange]));
    Response::from_parts(head, body)
}

//! Requests that the endpoints refuse, and bytes from the network that must not harm a node.
//!
//! | file | subject |
//! |---|---|
//! | `bodies` | bodies that are not the expected JSON |
//! | `heads` | wrong hosts, methods, paths and queries |
//! | `keys` | wrong and reused idempotency keys |
//! | `objects` | requests that conflict with the current metadata |
//! | `bytes` | invalid bytes on the HTTP port and the Raft port |
//! | `endpoints` | the endpoints that take a body, with bad values for each field |
//!
//! At the end, every test checks that every node is healthy and accepts a write.

use std::net::SocketAddr;

use serde_json::json;

use crate::client::{Connection, PATIENCE, Response};
use crate::shared::{Shared, topic};

mod bodies;
mod bytes;
mod endpoints;
mod heads;
mod keys;
mod objects;

/// Checks that `answer` is a problem with this status and code (RFC 9457).
#[track_caller]
fn assert_problem(answer: &Response, status: u16, code: &str) {
    let of = format!("{} {}", answer.status, answer.text());
    assert_eq!(answer.status, status, "{of}");
    assert_eq!(answer.header("content-type"), Some("application/problem+json"), "{of}");
    let problem = answer.json();
    assert_eq!((&problem["status"], &problem["code"]), (&json!(status), &json!(code)), "{of}");
    assert!(problem["type"].is_string() && problem["title"].is_string(), "{of}");
    assert!(problem["detail"].as_str().is_some_and(|detail| !detail.is_empty()), "{of}");
}

/// Checks that every node is healthy and accepts writes.
fn assert_all_well(shared: &Shared) {
    for node in shared.cluster().nodes() {
        assert_eq!(node.status("/healthz"), 200, "node {}", node.id);
        topic(node.http);
    }
}

fn exchange(addr: SocketAddr, bytes: &[u8]) -> Response {
    let mut connection = Connection::open(addr, PATIENCE).expect("a connection");
    connection.exchange(bytes, PATIENCE).expect("an answer")
}

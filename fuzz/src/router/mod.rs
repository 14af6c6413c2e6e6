//! Sends an HTTP request to the leader of a cluster of one, which has some brokers and topics.
//!
//! The input is the request as HTTP/1.1 sends it, without the version: `METHOD TARGET`, lines of
//! `NAME: VALUE`, an empty line and the body. `NOW` in the target stands for the latest metadata
//! offset, because a poll with `?wait=` blocks only at that offset. These claims must hold:
//!
//! - The node answers with a status that `/openapi.json` describes for this path and method. The
//!   status is below 500, because the only node of a cluster always has a majority.
//! - An answer with a status of 400 or more has an `application/problem+json` body with a `code`.
//! - Every answer ends, except a stream of events.
//! - The node continues to run, and its state satisfies all invariants.

use std::cell::RefCell;

use axum::body::Body;
use axum::http::{HeaderMap, Method, Request, StatusCode};

use self::contract::Contract;
use self::host::Host;

mod contract;
pub mod host;

/// The `Host` header of a request whose input has none.
const DEFAULT_HOST: &str = "node";

/// The placeholder for the latest offset.
const NOW: &str = "NOW";

thread_local! {
    /// The node that answered the last request, if that request wrote nothing to the log.
    ///
    /// Starting a node takes about 5 ms, but the target runs thousands of requests a second. Most
    /// are reads or are refused, so the node is reused. It is replaced after a successful heartbeat
    /// or any write to the log, even of a rejected command. Each input therefore finds the same
    /// metadata. Only the virtual time and random numbers may differ, such as the UUIDs of new
    /// objects.
    static HOST: RefCell<Option<Host>> = const { RefCell::new(None) };

    /// The description of the API.
    static CONTRACT: Contract = Contract::read();
}

/// Runs the target.
///
/// # Panics
///
/// When a claim does not hold.
pub fn run(data: &[u8]) {
    let Some(mut request) = parse(data) else { return };
    // The slot stays empty while the node answers. So a node that panicked answers no further
    // requests.
    let host = HOST.take().unwrap_or_else(Host::start);
    let target = request.uri().to_string();
    if target.contains(NOW)
        && let Ok(uri) = target.replace(NOW, &host.offset()).parse()
    {
        *request.uri_mut() = uri;
    }
    let shown = format!("{} {}", request.method(), request.uri());
    let (method, path) = (request.method().clone(), request.uri().path().to_owned());
    let sent = request.headers().clone();
    let (status, headers, body) = host.ask(request);
    assert!(status.as_u16() < 500, "{shown}: {status} {body:?}");
    if status.as_u16() >= 400 {
        check_problem(&shown, &method, status, &headers, &body);
    }
    if !is_refused_on_any_path(&method, &sent, status, &body) {
        CONTRACT.with(|contract| contract.check(&method, &path, status));
    }
    host.check();
    // A heartbeat changes the sessions in the leader's memory, even if it writes nothing.
    let is_heartbeat = path == "/broker_heartbeat" && status.is_success();
    if !host.has_written() && !is_heartbeat {
        HOST.set(Some(host));
    }
}

/// The operations of `/openapi.json` that no input covers, such as `GET /cluster`.
#[must_use]
pub fn uncovered(inputs: &[&[u8]]) -> Vec<String> {
    let requests: Vec<_> = inputs.iter().copied().filter_map(parse).collect();
    CONTRACT.with(|contract| contract.uncovered(&requests))
}

/// Whether the answer refuses the `Host` or `Origin` header. Such a refusal is possible on every
/// path, so `/openapi.json` does not list it under each one.
fn is_refused_on_any_path(
    method: &Method,
    sent: &HeaderMap,
    status: StatusCode,
    body: &[u8],
) -> bool {
    let has_code = |code: &str| {
        serde_json::from_slice::<serde_json::Value>(body).is_ok_and(|json| json["code"] == code)
    };
    match status {
        StatusCode::BAD_REQUEST => {
            let hosts = sent.get_all("host");
            let is_default = hosts.iter().count() == 1 && sent["host"] == DEFAULT_HOST;
            // The answer to a HEAD request has no body, so its code is unknown.
            !is_default && (method == Method::HEAD || has_code("invalid_host"))
        }
        StatusCode::FORBIDDEN => {
            method == Method::HEAD
                || has_code("unknown_host")
                || (method != Method::GET
                    && sent.contains_key("origin")
                    && has_code("cross_origin"))
        }
        _ => false,
    }
}

fn check_problem(shown: &str, method: &Method, status: StatusCode, head: &HeaderMap, body: &[u8]) {
    let kind = head.get("content-type").and_then(|kind| kind.to_str().ok());
    assert_eq!(kind, Some("application/problem+json"), "{shown}: {status} {body:?}");
    if method == Method::HEAD {
        return;
    }
    let problem: serde_json::Value = serde_json::from_slice(body).expect("a problem is JSON");
    assert!(problem["code"].is_string(), "{shown}: {problem} has no code");
    assert_eq!(problem["status"], status.as_u16(), "{shown}");
}

fn parse(data: &[u8]) -> Option<Request<Body>> {
    let (head, body) = match data.windows(2).position(|window| window == b"\n\n") {
        Some(end) => (&data[..end], &data[end + 2..]),
        None => (data, &[][..]),
    };
    let mut lines = head.split(|byte| *byte == b'\n');
    let mut start = lines.next()?.splitn(2, |byte| *byte == b' ');
    let mut request = Request::builder().method(start.next()?).uri(start.next()?);
    for line in lines {
        let colon = line.iter().position(|byte| *byte == b':')?;
        request = request.header(&line[..colon], line[colon + 1..].trim_ascii());
    }
    if !request.headers_ref()?.contains_key("host") {
        request = request.header("host", DEFAULT_HOST);
    }
    request.body(Body::from(body.to_vec())).ok()
}

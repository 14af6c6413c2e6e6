//! Requests of clients, and the answers of servers.

use hyper::body::Bytes;
use hyper::{Method, StatusCode};
use serde_json::Value;

/// The answer of a server.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    /// The status.
    pub status: StatusCode,
    /// The body: a string if it is not JSON, `Null` if there is none.
    pub body: Value,
}

impl Answer {
    /// An answer, for a test of a checker.
    #[must_use]
    pub const fn new(status: StatusCode, body: Value) -> Self {
        Self { status, body }
    }
}

/// The reason why there is no answer. The server may have processed a request that was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoAnswer {
    /// There was no connection, so the request was not sent.
    NotSent,
    /// The request was sent. Then the connection broke, or the client's timeout expired.
    Lost,
}

/// A request.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// GET, POST, …
    pub method: Method,
    /// Path and query.
    pub path: String,
    /// The JSON body, if any.
    pub body: Option<Value>,
    /// The `Idempotency-Key`, if any.
    pub key: Option<String>,
    /// A raw body, which replaces the JSON body.
    pub raw: Option<Raw>,
    /// The expected refusal, if the request breaks the contract on purpose.
    pub refusal: Option<Refusal>,
    /// The `Accept-Encoding`, if any. Callers receive the decoded answer.
    pub accept_encoding: Option<&'static str>,
    /// The operation of this request, for services whose checkers need it.
    pub operation: Option<Value>,
}

/// A body that may be anything, not only JSON.
#[derive(Clone, PartialEq, Eq)]
pub struct Raw {
    /// The `Content-Type`, if any.
    pub content_type: Option<&'static str>,
    /// The bytes that are sent.
    pub bytes: Bytes,
}

impl std::fmt::Debug for Raw {
    /// Prints only the length: the body may be too large for a report.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} bytes of {:?}", self.bytes.len(), self.content_type)
    }
}

/// The error that the API must return for an invalid request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The status.
    pub status: StatusCode,
    /// The `code` field of the error body.
    pub code: &'static str,
    /// The part of the system that refuses the request.
    pub by: Refuser,
}

/// The part of the system that refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refuser {
    /// The node that receives the request. It needs no other node to decide, so the refusal is the
    /// only valid answer.
    Door,
    /// The cluster, which may be unavailable.
    Cluster,
    /// The cluster, if its idempotency table still contains the request's key.
    Memory,
}

impl Request {
    /// GET `path`.
    pub fn get(path: impl Into<String>) -> Self {
        Self {
            method: Method::GET,
            path: path.into(),
            body: None,
            key: None,
            raw: None,
            refusal: None,
            accept_encoding: None,
            operation: None,
        }
    }

    /// POST `body` to `path`.
    pub fn post(path: impl Into<String>, body: Value) -> Self {
        Self { method: Method::POST, body: Some(body), ..Self::get(path) }
    }

    /// DELETE `path`.
    pub fn delete(path: impl Into<String>) -> Self {
        Self { method: Method::DELETE, ..Self::get(path) }
    }

    /// Adds an `Idempotency-Key`.
    #[must_use]
    pub fn keyed(self, key: impl Into<String>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Replaces the body with raw bytes, which need not be JSON.
    #[must_use]
    pub fn raw(self, content_type: Option<&'static str>, bytes: impl Into<Bytes>) -> Self {
        Self { body: None, raw: Some(Raw { content_type, bytes: bytes.into() }), ..self }
    }
}

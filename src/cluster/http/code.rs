//! The error codes of the HTTP API: the name, the status and the meaning of each.
//!
//! This list is the source for both the error responses and the API's description.

use axum::http::StatusCode;

/// An error code. Its name is stable across releases. A service may define codes of its own.
///
/// ```
/// # use yakt_cluster::yakt;
/// use axum::http::StatusCode;
/// use yakt::http::{Code, Problem};
///
/// const LOCK_HELD: Code = Code::new("lock_held", StatusCode::CONFLICT, "The lock has an owner.");
/// let problem = Problem::new(LOCK_HELD, "client 7 has the lock");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Code {
    /// The value of a problem's field `code`, such as `no_leader`.
    pub name: &'static str,
    /// The status of answers with this code.
    pub status: StatusCode,
    /// A sentence for the API's description.
    pub meaning: &'static str,
}

impl Code {
    /// A code of your own service.
    pub const fn new(name: &'static str, status: StatusCode, meaning: &'static str) -> Self {
        Self { name, status, meaning }
    }
}

macro_rules! codes {
    ($($(#[doc = $meaning:literal])+ $code:ident = $name:literal, $status:ident;)+) => {
        impl Code {
            $(
                $(#[doc = $meaning])+
                pub const $code: Self = Self {
                    name: $name,
                    status: StatusCode::$status,
                    meaning: concat!($($meaning),+).trim_ascii_start(),
                };
            )+

            /// The codes that do not depend on the state machine.
            pub const BUILT_IN: &[Self] = &[$(Self::$code),+];
        }
    };
}

codes! {
    /// The request's line or one of its headers is not valid HTTP/1.1. Every path may return this
    /// code.
    MALFORMED_HEAD = "malformed_head", BAD_REQUEST;
    /// The request has no Host header, more than one, or one that is not HOST or HOST:PORT. Every
    /// path may return this code.
    INVALID_HOST = "invalid_host", BAD_REQUEST;
    /// The body is not JSON.
    MALFORMED_JSON = "malformed_json", BAD_REQUEST;
    /// An object in the body has a key twice.
    DUPLICATE_KEY = "duplicate_key", BAD_REQUEST;
    /// The connection ended before the end of the body.
    INCOMPLETE_BODY = "incomplete_body", BAD_REQUEST;
    /// The body is not a JSON object.
    INVALID_BODY = "invalid_body", BAD_REQUEST;
    /// A field is missing, has the wrong type, or is out of range.
    INVALID_FIELD = "invalid_field", BAD_REQUEST;
    /// The parameter in the path has a value outside of its limits.
    INVALID_PATH = "invalid_path", BAD_REQUEST;
    /// A parameter in the query has a value outside of its limits.
    INVALID_QUERY = "invalid_query", BAD_REQUEST;
    /// The Idempotency-Key is empty, too long, repeated, or contains characters that are not
    /// allowed.
    INVALID_IDEMPOTENCY_KEY = "invalid_idempotency_key", BAD_REQUEST;
    /// The port needs HTTPS. Every path may return this code.
    TLS_REQUIRED = "tls_required", BAD_REQUEST;
    /// The node needs a token or a client certificate. Every path that is not open may return this
    /// code.
    UNAUTHENTICATED = "unauthenticated", UNAUTHORIZED;
    /// The token is unknown, expired or revoked. Every path that is not open may return this code.
    INVALID_TOKEN = "invalid_token", UNAUTHORIZED;
    /// The client certificate is expired, revoked, or of another authority. Every path that is not
    /// open may return this code.
    INVALID_CERTIFICATE = "invalid_certificate", UNAUTHORIZED;
    /// The caller's role does not allow the request. Every path that is not open may return this
    /// code.
    FORBIDDEN = "forbidden", FORBIDDEN;
    /// The change came from a web page of another origin. Every endpoint that makes a change may
    /// return this code.
    CROSS_ORIGIN = "cross_origin", FORBIDDEN;
    /// A browser sent the request under a host name that the node does not know. Every path may
    /// return this code.
    UNKNOWN_HOST = "unknown_host", FORBIDDEN;
    /// The API has no such path.
    UNKNOWN_ENDPOINT = "unknown_endpoint", NOT_FOUND;
    /// The cluster has no node with that id.
    UNKNOWN_MEMBER = "unknown_member", NOT_FOUND;
    /// No node with this id has reported a loss or a difference.
    UNKNOWN_WITNESS = "unknown_witness", NOT_FOUND;
    /// No token has that name.
    UNKNOWN_TOKEN = "unknown_token", NOT_FOUND;
    /// The path does not accept that method.
    METHOD_NOT_ALLOWED = "method_not_allowed", METHOD_NOT_ALLOWED;
    /// The body did not arrive in time.
    REQUEST_TIMEOUT = "request_timeout", REQUEST_TIMEOUT;
    /// The Idempotency-Key was used with another request.
    IDEMPOTENCY_KEY_REUSED = "idempotency_key_reused", CONFLICT;
    /// A token has that name already, the cluster has 1000 tokens, or the token to resume is revoked.
    TOKEN_CONFLICT = "token_conflict", CONFLICT;
    /// The checks cannot be enforced yet; the detail has the reason. Nothing was changed.
    NOT_SECURED = "not_secured", CONFLICT;
    /// The node is the last voter of its cluster.
    LAST_VOTER = "last_voter", CONFLICT;
    /// The node does not vote yet.
    NOT_A_VOTER = "not_a_voter", CONFLICT;
    /// A member lacks the newest version, or holds the active one. Nothing was changed.
    OUTDATED_MEMBER = "outdated_member", CONFLICT;
    /// The change needs a version that the cluster has not activated yet. Nothing was changed.
    UPGRADE_NEEDED = "upgrade_needed", CONFLICT;
    /// The change could make the state larger than its quota. Nothing was changed. Every endpoint
    /// that adds to the state may return this code.
    QUOTA_EXCEEDED = "quota_exceeded", CONFLICT;
    /// The entry cannot be skipped; the detail has the reason. Nothing was changed.
    NOT_SKIPPABLE = "not_skippable", CONFLICT;
    /// The body has more than 65536 bytes.
    BODY_TOO_LARGE = "body_too_large", PAYLOAD_TOO_LARGE;
    /// The Content-Type is not application/json, or the Content-Encoding is not identity.
    UNSUPPORTED_MEDIA_TYPE = "unsupported_media_type", UNSUPPORTED_MEDIA_TYPE;
    /// The request's line and headers have more than 16384 bytes, or there are more than 100
    /// headers. Every path may return this code.
    HEAD_TOO_LARGE = "head_too_large", REQUEST_HEADER_FIELDS_TOO_LARGE;
    /// The node has a bug.
    INTERNAL = "internal", INTERNAL_SERVER_ERROR;
    /// No leader could be reached, or the node is stopping. Nothing was changed.
    NO_LEADER = "no_leader", SERVICE_UNAVAILABLE;
    /// The leader refuses the change for now; the detail has the reason. Nothing was changed.
    NOT_NOW = "not_now", SERVICE_UNAVAILABLE;
    /// Too many requests are in progress, or no connection is free. Nothing was changed.
    OVERLOADED = "overloaded", SERVICE_UNAVAILABLE;
    /// The node has not joined its cluster yet.
    STARTING = "starting", SERVICE_UNAVAILABLE;
    /// The node knows no leader, or lags behind it.
    NOT_READY = "not_ready", SERVICE_UNAVAILABLE;
    /// A bug in the state machine prevents the request on this node. Nothing was changed. Every
    /// endpoint that uses the state may return this code.
    MACHINE_FAULT = "machine_fault", SERVICE_UNAVAILABLE;
    /// The change may have been made, or may still be made.
    OUTCOME_UNKNOWN = "outcome_unknown", GATEWAY_TIMEOUT;
}

//! The error codes of the HTTP API: the name, the status and the meaning of each.
//!
//! This list is the source for both the error responses and the API's description.

use axum::http::StatusCode;

#[cfg(feature = "metadata")]
use crate::metadata::{RejectionCode, RejectionKind};

/// An error code. Its name is stable across releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Code {
    pub(super) name: &'static str,
    pub(super) status: StatusCode,
    /// A sentence for the API's description.
    pub(super) meaning: &'static str,
}

macro_rules! codes {
    ($($(#[doc = $meaning:literal])+ $code:ident = $name:literal, $status:ident;)+) => {
        impl Code {
            $(
                $(#[doc = $meaning])+
                pub(super) const $code: Self = Self {
                    name: $name,
                    status: StatusCode::$status,
                    meaning: concat!($($meaning),+).trim_ascii_start(),
                };
            )+

            /// Every code that is not a rejection by a state machine.
            const OWN: &[Self] = &[$(Self::$code),+];
        }
    };
}

codes! {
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
    /// The `name` in the envelope is not the record that the endpoint accepts.
    WRONG_RECORD = "wrong_record", BAD_REQUEST;
    /// A field is missing, has the wrong type, or is out of range.
    INVALID_FIELD = "invalid_field", BAD_REQUEST;
    /// The parameter in the path has a value outside of its limits.
    INVALID_PATH = "invalid_path", BAD_REQUEST;
    /// A parameter in the query has a value outside of its limits.
    INVALID_QUERY = "invalid_query", BAD_REQUEST;
    /// The Idempotency-Key is empty, too long, repeated, or contains characters that are not
    /// allowed.
    INVALID_IDEMPOTENCY_KEY = "invalid_idempotency_key", BAD_REQUEST;
    /// The change came from a web page of another origin. Every endpoint that makes a change may
    /// return this code.
    CROSS_ORIGIN = "cross_origin", FORBIDDEN;
    /// The API has no such path.
    UNKNOWN_ENDPOINT = "unknown_endpoint", NOT_FOUND;
    /// The cluster has no node with that id.
    UNKNOWN_MEMBER = "unknown_member", NOT_FOUND;
    /// The path does not accept that method.
    METHOD_NOT_ALLOWED = "method_not_allowed", METHOD_NOT_ALLOWED;
    /// The body did not arrive in time.
    REQUEST_TIMEOUT = "request_timeout", REQUEST_TIMEOUT;
    /// The Idempotency-Key was used with another request.
    IDEMPOTENCY_KEY_REUSED = "idempotency_key_reused", CONFLICT;
    /// The node is the last voter of its cluster.
    LAST_VOTER = "last_voter", CONFLICT;
    /// The node does not vote yet.
    NOT_A_VOTER = "not_a_voter", CONFLICT;
    /// The body has more than 65536 bytes.
    BODY_TOO_LARGE = "body_too_large", PAYLOAD_TOO_LARGE;
    /// The Content-Type is not application/json, or the Content-Encoding is not identity.
    UNSUPPORTED_MEDIA_TYPE = "unsupported_media_type", UNSUPPORTED_MEDIA_TYPE;
    /// The node has a bug.
    INTERNAL = "internal", INTERNAL_SERVER_ERROR;
    /// No leader could be reached. Nothing was changed.
    NO_LEADER = "no_leader", SERVICE_UNAVAILABLE;
    /// The leader refuses the change for now; the detail has the reason. Nothing was changed.
    NOT_NOW = "not_now", SERVICE_UNAVAILABLE;
    /// Too many requests are in progress, or no connection is free. Nothing was changed.
    OVERLOADED = "overloaded", SERVICE_UNAVAILABLE;
    /// The node has not joined its cluster yet.
    STARTING = "starting", SERVICE_UNAVAILABLE;
    /// The node knows no leader, or lags behind it.
    NOT_READY = "not_ready", SERVICE_UNAVAILABLE;
    /// The change may have been made, or may still be made.
    OUTCOME_UNKNOWN = "outcome_unknown", GATEWAY_TIMEOUT;
}

impl Code {
    /// Every code, by status.
    pub(super) fn all() -> Vec<Self> {
        let mut codes = Self::OWN.to_vec();
        #[cfg(feature = "metadata")]
        codes.extend(RejectionCode::ALL.iter().copied().map(Self::from));
        codes.sort_by_key(|code| code.status);
        codes
    }
}

#[cfg(feature = "metadata")]
impl From<RejectionCode> for Code {
    fn from(code: RejectionCode) -> Self {
        let status = match code.kind() {
            RejectionKind::NotFound => StatusCode::NOT_FOUND,
            RejectionKind::Conflict => StatusCode::CONFLICT,
            RejectionKind::Invalid => StatusCode::BAD_REQUEST,
        };
        Self { name: code.as_str(), status, meaning: code.meaning() }
    }
}

#[cfg(all(test, feature = "metadata"))]
mod tests {
    use super::*;

    const OPERATIONS: &str = include_str!("../../docs/operations.md");

    /// The statuses and codes in the table under "HTTP errors". A row without a status continues
    /// the status above it.
    fn documented() -> Vec<(u16, &'static str)> {
        let (_, table) =
            OPERATIONS.split_once("| status | code | cause |").expect("the table of codes");
        let mut status = 0;
        let mut codes = Vec::new();
        for row in table.trim_start().lines().skip(1).take_while(|line| line.starts_with('|')) {
            let columns: Vec<_> = row.split('|').map(str::trim).collect();
            status = columns[1].parse().unwrap_or(status);
            codes.extend(columns[2].split('`').skip(1).step_by(2).map(|code| (status, code)));
        }
        codes.sort_unstable();
        codes
    }

    #[test]
    fn the_documents_list_every_code() {
        let mut codes: Vec<_> =
            Code::all().iter().map(|code| (code.status.as_u16(), code.name)).collect();
        codes.sort_unstable();
        assert_eq!(documented(), codes);
    }
}

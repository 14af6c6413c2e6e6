//! Errors of the client.

use serde::Deserialize;

/// The reason why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The cluster refused the last attempt, so this attempt changed nothing.
    ///
    /// If the client retried a request without an idempotency key, an earlier attempt may have
    /// taken effect. For example, a repeated removal of a member is refused.
    #[error("{detail} ({code})")]
    #[non_exhaustive]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The machine-readable error code. `/docs` has a list of all codes.
        code: String,
        /// The human-readable message.
        detail: String,
    },
    /// No node served the request. Nothing was changed.
    #[error("no node served the request: {0}")]
    NoAnswer(String),
    /// No node confirmed the change. It may have taken effect, or may still do so.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    /// No node has a certificate that this client accepts. Nothing was changed.
    #[error("{0}")]
    Untrusted(String),
    /// The request was not sent, because its path is malformed or its body cannot be serialized.
    #[error("invalid request: {0}")]
    InvalidRequest(String),
    /// The response could not be parsed. The server may not be a `yakt` node.
    #[error("the answer is not in YAKt's format: {0}")]
    Invalid(String),
}

impl ClientError {
    /// The error code of a refused request.
    pub fn code(&self) -> Option<&str> {
        match self {
            Self::Refused { code, .. } => Some(code),
            _ => None,
        }
    }

    /// Whether another attempt, perhaps at another node, may succeed.
    #[doc(hidden)]
    pub const fn is_transient(&self) -> bool {
        match self {
            // The node had no leader, or the request timed out.
            Self::Refused { status, .. } => matches!(status, 408 | 503 | 504),
            Self::NoAnswer(_) | Self::Unknown(_) | Self::Untrusted(_) => true,
            Self::InvalidRequest(_) | Self::Invalid(_) => false,
        }
    }

    /// The error message, without the prefix that `Display` adds to `NoAnswer` and `Unknown`.
    pub(crate) fn into_reason(self) -> String {
        match self {
            Self::NoAnswer(reason) | Self::Unknown(reason) => reason,
            other => other.to_string(),
        }
    }

    /// The error in the body of an answer with this status.
    #[doc(hidden)]
    pub fn of_answer(status: u16, body: &[u8]) -> Self {
        /// RFC 9457.
        #[derive(Deserialize)]
        struct Problem {
            code: String,
            detail: String,
        }
        match serde_json::from_slice(body) {
            Ok(Problem { code, detail }) => Self::Refused { status, code, detail },
            Err(_) if matches!(status, 502..=504) => {
                Self::NoAnswer(format!("a proxy answers {status}"))
            }
            Err(_) if status == 404 => Self::Invalid(
                "status 404 without an error code; if the node's routes have a prefix, give the \
                 address as HOST:PORT/PREFIX"
                    .to_owned(),
            ),
            Err(_) => Self::Invalid(format!("status {status} without an error code")),
        }
    }
}

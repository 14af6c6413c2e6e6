//! Errors as RFC 9457 problem details. This module maps the errors of a node to HTTP.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use utoipa::ToSchema;

use super::code::Code;
use crate::node::{
    BackupError, DismissError, MemberError, ProposeError, ReadError, SkipError, SnapshotError,
    UpgradeError,
};

/// Seconds after which a client should try again. An election has usually ended by then.
pub(super) const RETRY_AFTER_SECONDS: &str = "1";

/// A refused or failed request, as RFC 9457 problem details.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[schema(examples(json!({
    "type": "about:blank",
    "title": "Bad Request",
    "status": 400,
    "code": "invalid_field",
    "detail": "node: 0 is not a node id (1 or more)"
})))]
pub struct Problem {
    /// Always the same. The `code` identifies the error.
    #[schema(pattern = "^about:blank$")]
    r#type: &'static str,
    /// The name of the status.
    title: &'static str,
    /// The HTTP status.
    status: u16,
    /// The error, for programs. Stable across releases.
    code: &'static str,
    /// The error, for people.
    detail: String,
}

impl Problem {
    /// An error of your own service, in the same form as the errors of a node. Programs recognise
    /// the error by its `code`, and people read its `detail`.
    ///
    /// ```
    /// # use yakt_cluster::yakt;
    /// use axum::http::StatusCode;
    /// use axum::response::IntoResponse;
    /// use yakt::http::Problem;
    ///
    /// let problem = Problem::custom(StatusCode::CONFLICT, "lock_held", "client 7 has the lock");
    /// let answer = problem.into_response();
    /// assert_eq!(answer.status(), 409);
    /// assert_eq!(answer.headers()["content-type"], "application/problem+json");
    /// ```
    pub fn custom(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Self {
        Self {
            r#type: "about:blank",
            title: status.canonical_reason().unwrap_or("Error"),
            status: status.as_u16(),
            code,
            detail: detail.into(),
        }
    }

    /// An error with the name and the status of `code`.
    pub fn new(code: Code, detail: impl Into<String>) -> Self {
        Self::custom(code.status, code.name, detail)
    }

    /// The body of the answer.
    pub(super) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// The bytes of a whole answer that ends its connection, for use without hyper.
    pub(super) fn to_last_answer(&self) -> Vec<u8> {
        let (Self { status, title, .. }, body) = (self, self.to_json());
        let retry = if *status == StatusCode::SERVICE_UNAVAILABLE {
            format!("retry-after: {RETRY_AFTER_SECONDS}\r\n")
        } else {
            String::new()
        };
        let head = format!(
            "HTTP/1.1 {status} {title}\r\ncontent-type: application/problem+json\r\n\
             {retry}connection: close\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        [head.into_bytes(), body].concat()
    }

    pub(super) fn starting() -> Self {
        Self::new(Code::STARTING, "this node has not joined its cluster yet; try again later")
    }

    fn no_leader() -> Self {
        let detail = "no leader could be reached; nothing was changed; try again later";
        Self::new(Code::NO_LEADER, detail)
    }

    /// Clients treat this like a missing leader: they try again, or ask another node.
    pub(crate) fn stopping() -> Self {
        Self::new(Code::NO_LEADER, "this node is stopping; nothing was changed; ask another node")
    }

    /// A bug in the node. Its log has the details.
    pub fn internal() -> Self {
        Self::new(Code::INTERNAL, "the node failed to answer, which is a bug; see its log")
    }

    #[doc(hidden)]
    pub fn detail(&self) -> &str {
        &self.detail
    }

    #[doc(hidden)]
    pub const fn code_name(&self) -> &'static str {
        self.code
    }
}

impl From<ProposeError> for Problem {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NoLeader => Self::no_leader(),
            ProposeError::Stopping => Self::stopping(),
            ProposeError::Overloaded => {
                let detail =
                    "too many requests are in progress; nothing was changed; try again later";
                Self::new(Code::OVERLOADED, detail)
            }
            ProposeError::KeyReused => Self::new(
                Code::IDEMPOTENCY_KEY_REUSED,
                "this Idempotency-Key was sent with another request; use a new key for each change",
            ),
            ProposeError::Invalid(reason) => {
                tracing::error!(reason, "a command was not proposed");
                Self::internal()
            }
            ProposeError::TooNew { .. }
            | ProposeError::FormatTooOld { .. }
            | ProposeError::UnknownToLeader(_) => {
                Self::new(Code::UPGRADE_NEEDED, error.to_string())
            }
            // Another node may take the write, or may have taken an earlier attempt.
            ProposeError::TooOld(reason) => Self::new(Code::NO_LEADER, reason),
            ProposeError::MachineFault(reason) => Self::new(Code::MACHINE_FAULT, reason),
            // Any other code would tell the caller that nothing was changed.
            ProposeError::OutputLost(_) | ProposeError::KeyForgotten => {
                Self::new(Code::OUTCOME_UNKNOWN, error.to_string())
            }
            ProposeError::QuotaExceeded { .. } => Self::new(
                Code::QUOTA_EXCEEDED,
                format!(
                    "{error}; nothing was changed; delete what is no longer needed, or restart \
                     every node with a larger --quota"
                ),
            ),
            ProposeError::Unknown => Self::new(
                Code::OUTCOME_UNKNOWN,
                "the change may have been made, or may still be made; if the request had an \
                 Idempotency-Key, send it again with the same key; otherwise, read the record first",
            ),
        }
    }
}

impl From<ReadError> for Problem {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NoLeader => {
                Self::new(Code::NO_LEADER, "no leader could be reached; try again later")
            }
            ReadError::Starting => Self::starting(),
            ReadError::Stopping => Self::stopping(),
            ReadError::MachineFault => Self::new(Code::MACHINE_FAULT, error.to_string()),
        }
    }
}

impl From<MemberError> for Problem {
    fn from(error: MemberError) -> Self {
        match error {
            MemberError::UnknownMember(id) => {
                let detail = format!("the cluster has no node {id}; /cluster lists its nodes");
                Self::new(Code::UNKNOWN_MEMBER, detail)
            }
            MemberError::LastVoter(_) => Self::new(Code::LAST_VOTER, error.to_string()),
            MemberError::NotVoter(id) => {
                let detail = format!("node {id} does not vote yet, and only a voter can lead");
                Self::new(
                    Code::NOT_A_VOTER,
                    format!("{detail}; try again later, or promote it if it is a non-voter"),
                )
            }
            MemberError::NoLeader => Self::no_leader(),
            MemberError::NotNow(reason) => {
                Self::new(Code::NOT_NOW, format!("{reason}; nothing was changed"))
            }
            MemberError::Unknown => Self::new(
                Code::OUTCOME_UNKNOWN,
                "the change may have been made, or may still be made; see /cluster, or send it again",
            ),
            MemberError::Starting => Self::starting(),
        }
    }
}

impl From<SnapshotError> for Problem {
    fn from(error: SnapshotError) -> Self {
        match error {
            SnapshotError::Unknown => Self::new(Code::OUTCOME_UNKNOWN, error.to_string()),
            SnapshotError::Starting => Self::starting(),
            SnapshotError::MachineFault => Self::new(Code::MACHINE_FAULT, error.to_string()),
        }
    }
}

impl From<SkipError> for Problem {
    fn from(error: SkipError) -> Self {
        match error {
            SkipError::Refused(reason) => Self::new(Code::NOT_SKIPPABLE, reason),
            SkipError::NoLeader => Self::no_leader(),
            SkipError::Unknown => MemberError::Unknown.into(),
        }
    }
}

impl From<DismissError> for Problem {
    fn from(error: DismissError) -> Self {
        match error {
            DismissError::Unknown(_) => Self::new(Code::UNKNOWN_WITNESS, error.to_string()),
            DismissError::Read(error) => error.into(),
            DismissError::Propose(error) => error.into(),
        }
    }
}

impl From<UpgradeError> for Problem {
    fn from(error: UpgradeError) -> Self {
        match error {
            UpgradeError::Outdated(reason) => Self::new(Code::OUTDATED_MEMBER, reason),
            UpgradeError::NotNow(reason) => MemberError::NotNow(reason).into(),
            UpgradeError::Panicked(_) => Self::new(Code::OUTCOME_UNKNOWN, error.to_string()),
            UpgradeError::NoLeader => Self::no_leader(),
            UpgradeError::Unknown => MemberError::Unknown.into(),
            UpgradeError::Starting => Self::starting(),
        }
    }
}

impl From<BackupError> for Problem {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::Read(error) => error.into(),
            BackupError::Busy => Self::new(Code::OVERLOADED, error.to_string()),
            BackupError::Failed(reason) => Self::new(Code::MACHINE_FAULT, reason),
        }
    }
}

/// Marks an answer that refuses its caller, and has the reason for the audit log.
#[derive(Clone)]
pub(super) struct Refusal(pub(super) String);

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, self.to_json()).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        if matches!(status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT) {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static(RETRY_AFTER_SECONDS));
        }
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(
                header::WWW_AUTHENTICATE,
                HeaderValue::from_static("Bearer realm=\"yakt\""),
            );
        }
        if matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            response.extensions_mut().insert(Refusal(self.detail));
        }
        response
    }
}

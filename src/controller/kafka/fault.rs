//! Maps errors to Kafka's codes.

use yakt_cluster::node::{ProposeError, ReadError};
use yakt_metadata::Rejection;

use super::protocol::code;
use crate::service::ServiceError;

/// The error of a request, or of one of its items.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) code: i16,
    pub(super) message: String,
}

impl Fault {
    pub(super) fn new(code: i16, message: impl std::fmt::Display) -> Self {
        Self { code, message: message.to_string() }
    }

    /// Nothing was changed. A broker or admin client looks up the leader, and asks again.
    pub(super) fn not_controller() -> Self {
        Self::new(code::NOT_CONTROLLER, "this node is not the active controller")
    }

    /// This fault for a request that names a topic by its name, not by its id.
    pub(super) fn by_name(self) -> Self {
        match self.code {
            code::UNKNOWN_TOPIC_ID => Self { code: code::UNKNOWN_TOPIC_OR_PARTITION, ..self },
            _ => self,
        }
    }

    /// Whether it says nothing about the request itself.
    pub(super) const fn is_transient(&self) -> bool {
        matches!(self.code, code::NOT_CONTROLLER | code::REQUEST_TIMED_OUT)
    }
}

/// The error code and the message for `result`.
pub(super) fn verdict<T>(result: &Result<T, Fault>) -> (i16, Option<String>) {
    result.as_ref().map_or_else(|it| (it.code, Some(it.message.clone())), |_| (code::NONE, None))
}

impl From<Rejection> for Fault {
    fn from(rejection: Rejection) -> Self {
        Self { code: rejection.code.kafka_code(), message: rejection.message }
    }
}

impl From<ReadError> for Fault {
    fn from(error: ReadError) -> Self {
        Self::new(code::NOT_CONTROLLER, error)
    }
}

impl From<ServiceError> for Fault {
    fn from(error: ServiceError) -> Self {
        let error = match error {
            ServiceError::Invalid(reason) | ServiceError::Ambiguous(reason) => {
                return Self::new(code::INVALID_REQUEST, reason);
            }
            ServiceError::Rejected(rejection) => return rejection.into(),
            ServiceError::Read(error) => return error.into(),
            ServiceError::Propose(error) => error,
        };
        let code = match error {
            ProposeError::NoLeader
            | ProposeError::Stopping
            | ProposeError::TooOld(_)
            | ProposeError::MachineFault(_) => code::NOT_CONTROLLER,
            ProposeError::Overloaded
            | ProposeError::Unknown
            | ProposeError::KeyForgotten
            | ProposeError::OutputLost(_) => code::REQUEST_TIMED_OUT,
            ProposeError::QuotaExceeded { .. } | ProposeError::Invalid(_) => code::POLICY_VIOLATION,
            ProposeError::TooNew { .. } | ProposeError::UnknownToLeader(_) => {
                code::UNSUPPORTED_VERSION
            }
            _ => code::UNKNOWN_SERVER_ERROR,
        };
        Self::new(code, error)
    }
}

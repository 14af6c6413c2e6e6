//! The errors of operations.

use yakt_cluster::node::{ProposeError, ReadError};
use yakt_metadata::Rejection;

use crate::leader::HeartbeatError;

/// The reason why an operation has no result. Only [`ProposeError::Unknown`] and
/// [`ProposeError::OutputLost`] may follow a change.
#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    /// The request contradicts itself. The text begins with the name of the field.
    #[error("{0}")]
    Invalid(String),
    /// A text in the request names two objects.
    #[error("{0}")]
    Ambiguous(String),
    /// The request contradicts the metadata or one of its rules.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The cluster did not confirm the change.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The metadata could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl From<HeartbeatError> for ServiceError {
    fn from(error: HeartbeatError) -> Self {
        match error {
            HeartbeatError::Refused(rejection) => rejection.into(),
            HeartbeatError::NoAnswer(error) => error.into(),
        }
    }
}

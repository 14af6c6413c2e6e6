//! Data that is intact, but that this program cannot read.

use crate::codec::{DecodeError, UnsupportedVersion};

/// The reason why a program cannot read intact data. Another program can.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Incompatible {
    /// The version of the data is outside the range of the program.
    #[error(transparent)]
    Version(#[from] UnsupportedVersion),
    /// The version fits, but the types of the machine do not.
    #[error(
        "{what} is intact, but this program's state machine cannot read it ({reason}). It belongs \
         to another service, or the machine's types were changed without raising Machine::VERSION"
    )]
    Form {
        /// The snapshot, or a log entry.
        what: String,
        /// The error of the decoder.
        reason: String,
    },
}

impl Incompatible {
    /// The error for `what`, whose checksum is correct.
    pub(crate) fn of(what: String, error: DecodeError) -> Self {
        match error {
            DecodeError::Unsupported(version) => Self::Version(version),
            DecodeError::Corrupt { reason } => Self::Form { what, reason },
            DecodeError::NewerVersion { .. } => Self::Form { what, reason: error.to_string() },
        }
    }
}

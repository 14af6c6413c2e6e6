//! Data that is intact, but that this program cannot read.

use yakt_base::codec::{DecodeError, UnsupportedVersion};
use yakt_base::program_name::PROGRAM;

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
         to another service, or the machine's types were changed without raising Machine::VERSION; \
         start the program that has written it"
    )]
    Form {
        /// The snapshot, or a log entry.
        what: String,
        /// The error of the decoder.
        reason: String,
    },
    /// The program replays the log to another result than the directory has stored.
    #[error(
        "this program replays the log to another {what} at entry {index} than this node had before. \
         The data is intact. If this program is new, start the previous one, and give a new rule or \
         field a new Machine::VERSION. If it is the same, look for a clock, a hash map's order or \
         `#[serde(skip)]`. If it is the right one, as in a rollback, see `{PROGRAM} accept --help`"
    )]
    #[non_exhaustive]
    OtherResult {
        /// The entry at which the difference shows. Its cause may be an earlier one.
        index: u64,
        /// `output` or `state`.
        what: &'static str,
    },
    /// The program's machine panics at a log entry.
    #[error("this program's machine panics at entry {index}: {text}")]
    #[non_exhaustive]
    Panic {
        /// The entry.
        index: u64,
        /// The message of the panic.
        text: String,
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

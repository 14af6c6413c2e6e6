//! Converts redb's errors and panics into errors of this crate.

use std::io;

use crate::env;
use crate::raft::open_error::OpenError;

/// Runs `work`, and reports a panic as damage of the file. redb panics if a file that it reads
/// violates certain assertions.
///
/// A panic may leave redb's state inconsistent, but that state is never used again. The node
/// refuses a file that does not open, and stops after a failed commit.
pub(crate) fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, OpenError> {
    env::catch_panic(work)
        .map_err(|panic| OpenError::Corrupt(format!("the storage engine panicked: {panic}")))
}

/// Converts an error that redb returned while opening or reading a file.
pub(super) fn open_error(error: impl Into<redb::Error>) -> OpenError {
    match error.into() {
        // redb reports a missing or truncated database this way.
        redb::Error::Io(error)
            if matches!(
                error.kind(),
                io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
            ) =>
        {
            OpenError::Corrupt(error.to_string())
        }
        redb::Error::Io(error) => OpenError::Io(error),
        error @ redb::Error::PreviousIo => OpenError::Io(io::Error::other(error)),
        error => OpenError::Corrupt(error.to_string()),
    }
}

/// Converts a redb error into the I/O error that openraft expects.
pub(super) fn io_error(error: impl Into<redb::Error>) -> io::Error {
    match error.into() {
        redb::Error::Io(error) => error,
        error => io::Error::other(error),
    }
}

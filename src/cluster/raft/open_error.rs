//! Why a data directory cannot be used.

use std::io;

use serde::de::DeserializeOwned;
use yakt_base::codec::{self, DecodeError, Version};
use yakt_base::machine::predecessor;

use super::breach::REPLACE;
use super::types::NodeId;

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// Another node has the directory open, in this process or another one.
    #[error("the data directory is in use by another process")]
    InUse,
    /// A file was not written by YAKt, or is damaged.
    #[error("the data is damaged or not YAKt's: {0}")]
    Corrupt(String),
    /// A newer version of YAKt wrote the data.
    #[error("the data was written by a newer version of YAKt: {0}")]
    Newer(String),
    /// The directory belongs to another node.
    #[error("the data directory belongs to node {found}, not to node {asked}")]
    OtherNode {
        /// The node that the directory belongs to.
        found: NodeId,
        /// The node that tried to open it.
        asked: NodeId,
    },
    /// An earlier run found that the directory lacks acknowledged entries: see
    /// [`Breach::Lost`](super::breach::Breach::Lost). That run marked the directory, because only
    /// the leader that received the acknowledgements can detect the loss.
    #[error(
        "this directory lacks entries that the node had acknowledged, as an earlier run found. {REPLACE}. \
         To use the directory nevertheless, delete its file yakt.claimed"
    )]
    Condemned,
    /// A restore into the directory was interrupted.
    #[error("the restore of a backup into this directory did not finish; run it again")]
    Unfinished,
    /// The file system failed.
    #[error("cannot use the data directory: {0}")]
    Io(#[source] io::Error),
}

impl From<io::Error> for OpenError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            // See `Env::open_disk`.
            io::ErrorKind::WouldBlock => Self::InUse,
            _ => Self::Io(error),
        }
    }
}

/// Decodes a value that was read from the disk. `name` identifies the value in error messages.
/// Except for log entries, the values of format 1 have the same layout as those of format 4.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8], name: &str) -> Result<T, OpenError> {
    let decoded = if predecessor::owns(bytes) {
        predecessor::decode(bytes)
    } else {
        codec::decode_versioned(bytes)
    };
    decoded.map_err(|error| OpenError::of(name, &error))
}

impl OpenError {
    pub(super) fn missing_log() -> Self {
        Self::Corrupt("the log is missing, although the directory belongs to a node".to_owned())
    }

    /// The error for the value `name`, which cannot be decoded.
    pub(super) fn of(name: &str, error: &DecodeError) -> Self {
        match error {
            DecodeError::Corrupt { .. } => Self::Corrupt(format!("{name}: {error}")),
            DecodeError::NewerVersion { .. } | DecodeError::Unsupported(_) => {
                let newest = Version::FORMAT_NEWEST;
                Self::Newer(format!("{name}: {error}; its newest format is {newest}"))
            }
        }
    }
}

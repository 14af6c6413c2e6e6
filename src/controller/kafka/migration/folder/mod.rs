//! Reads and writes the folders in which Kafka's controllers and brokers keep the metadata.
//!
//! ```text
//! Kafka's folder, YAKt's node or backup ─▶ Source ─▶ Rescue ─▶ the first node of a cluster
//!                                                       │
//!                                    a frozen cluster ──┴────▶ Export ─▶ Kafka's folders
//! ```
//!
//! The caller opens the files. This module serves the `yakt` command, and semantic versioning does
//! not cover it.

use std::fmt::Display;
use std::io;

use bytes::Bytes;

mod export;
mod log;
mod rescue;
mod source;

pub use self::export::{Controller, Export, escape_property};
pub(super) use self::rescue::check_returned;
pub use self::rescue::{Part, Rescue};
pub use self::source::Source;

/// The folder of the metadata, inside a log directory.
pub const METADATA_FOLDER: &str = "__cluster_metadata-0";

/// The file with the ids of the cluster and of the node. It lies beside [`METADATA_FOLDER`].
pub const META_PROPERTIES: &str = "meta.properties";

/// The file with the latest epoch that the node has heard of.
const QUORUM_STATE: &str = "quorum-state";

/// Returns the content of [`META_PROPERTIES`], or of a file in [`METADATA_FOLDER`].
pub type ReadFile<'a> = &'a dyn Fn(&str) -> io::Result<Bytes>;

/// The reason why a folder is refused. It quotes no value of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadFile {
    /// The name of the file. Empty if the cause is in no single file.
    pub name: String,
    /// The cause.
    pub cause: String,
}

impl BadFile {
    fn new(name: &str, cause: impl Display) -> Self {
        Self { name: name.to_owned(), cause: cause.to_string() }
    }
}

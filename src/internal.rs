//! The private items that the simulator, the tests, the benchmarks and the fuzzer use.
//!
//! Each module here has the name of the module that defines its items. Any release may change them.

#[cfg(feature = "http")]
pub mod app {
    pub use crate::app::events::is_shown;
}

pub mod codec {
    #[cfg(feature = "inspect")]
    pub use crate::codec::tagged::shown;
    pub use crate::codec::{FORMAT_VERSION, decode_versioned, encode_versioned, encoded_len};
}

#[cfg(feature = "http")]
pub mod http {
    #[cfg(feature = "inspect")]
    pub use crate::http::access::simulated::believe;

    pub const BODY_BYTES_MAX: usize = crate::http::BODY_BYTES_MAX;
}

#[cfg(feature = "kafka")]
pub mod kafka {
    pub use crate::kraft::kafka::{
        Authorizer, ID_OFFSET, KafkaOptions, KafkaRelease, PrincipalRules, folder, inspect,
        protocol, run,
    };
}

#[cfg(feature = "metadata")]
pub mod kraft {
    pub use crate::kraft::http::{openapi, router};
    pub use crate::kraft::service::Node;
}

pub mod machine {
    pub use crate::machine::internal::*;
}

#[cfg(feature = "metadata")]
pub mod metadata {
    // The simulator has a `Command` of its own.
    pub use crate::kraft::metadata::internal::{Command as KafkaChange, *};
    pub use crate::kraft::metadata::limits::{
        EPOCH_MAX, HISTORY_WINDOW, PARTITIONS_CREATED_MAX, REPLICAS_MAX, TOPIC_NAME_CHARS_MAX,
    };
}

pub mod node {
    pub use crate::node::internal::*;
}

pub mod probe {
    pub use crate::probe::{Probes, install};
}

pub mod raft {
    pub use crate::raft::{
        Ballot, EntryId, Leader, LogEntry, Membership, Payload, Peer, Reply, SharedProposal,
        SnapshotMeta, TypeConfig, config, network, observe, storage, wire,
    };
}

#[cfg(feature = "http")]
pub mod recovery {
    pub use crate::recovery::report::{AskedNode, Excerpt, RecordedCommand, Report};
}

pub mod transport {
    pub use crate::transport::Transport;
    #[cfg(feature = "authority")]
    pub use crate::transport::cluster_key::ClusterKey;
    pub use crate::transport::internal::*;
}

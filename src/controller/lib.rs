//! The controller of a Kafka cluster: a node with the metadata as its machine. This crate is a part
//! of `yakt`, which exports its documented names.
//!
//! # A map of the code
//!
//! Each module imports only those below it.
//!
//! | module | content |
//! |---|---|
//! | [`client`] | a client of the HTTP API |
//! | [`kafka`] | the front end for Kafka's protocol, and migrations |
//! | [`http`] | the HTTP front end: it parses a request, calls the service, and renders the answer |
//! | [`service`] | the operations and the feed of records, for every front end |
//! | `leader` | the leader's duties: broker sessions and elections |
//! | `mover` | the next step of a drain, a rebalance or a change of a replication factor |
//! | [`api`] | the requests of the operations |
//! | [`dates`] | dates as people type them |

#![allow(missing_docs, reason = "most public names are only for the other crates")]

pub mod api;
pub mod client;
pub mod dates;
pub mod http;
pub mod kafka;
mod leader;
mod mover;
#[cfg(test)]
mod recorded_frames;
pub mod service;

/// The paths of the crate `yakt`, for the examples in doc comments.
#[doc(hidden)]
pub mod yakt {
    pub use yakt_cluster::yakt::*;
    pub use yakt_metadata as metadata;

    pub use crate::{api, client};
}

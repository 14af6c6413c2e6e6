//! A node that replicates any state machine, with its HTTP server and its client. This crate is a
//! part of `yakt`, which exports its documented names.
//!
//! # A map of the code
//!
//! Each module imports only those below it.
//!
//! | module | content |
//! |---|---|
//! | [`remote`] | a client that finds a node, fails over and retries |
//! | [`app`] | a service: a machine with queries and timers, and its routes |
//! | [`server`] | a whole server: a node and its HTTP routes |
//! | [`http`] | HTTP for any machine's service |
//! | [`recovery`] | backups, and the directories of stopped nodes |
//! | [`node`] | one member of a cluster: start, membership, writes, reads, leadership |
//! | [`raft`] | openraft with storage (a journal and a redb file) and a network (framed postcard) |
//! | [`transport`] | accepting and dialling, TLS, and the caller of a connection |
//! | [`metrics`] | histograms, and the text for Prometheus |
//! | [`audit`] | the author of the present request, and the lines for its changes |
//! | [`env`](mod@env) | the only access to network, clock, disk, randomness and tasks |
//! | [`quiet`] | a rate limit for repeated log lines |
//!
//! `raft` stores and sends commands as bytes, which only the machine interprets.
//!
//! # Determinism
//!
//! No module outside `env` may call tokio's runtime, `std::time`, `std::fs` or a random number
//! generator. `clippy.toml` lists the forbidden functions, and `cargo clippy` enforces the list.

#![allow(missing_docs, reason = "most public names are only for the other crates")]
// The build of the workspace has all features, so it reports the code that no feature uses.
#![cfg_attr(
    not(all(feature = "program", feature = "inspect")),
    allow(dead_code, unreachable_pub, unused_imports, reason = "other features use these items")
)]

#[cfg(feature = "http")]
pub mod app;
#[cfg(feature = "http")]
pub mod audit;
pub mod env;
#[cfg(test)]
mod fixture;
#[cfg(feature = "http")]
pub mod http;
pub mod metrics;
pub mod node;
pub mod quiet;
pub mod raft;
pub mod recovery;
#[cfg(feature = "http")]
pub mod remote;
#[cfg(feature = "http")]
pub mod server;
pub mod transport;

/// The paths of the crate `yakt`, for the examples in doc comments.
#[cfg(feature = "http")]
#[doc(hidden)]
pub mod yakt {
    pub use yakt_base::*;

    pub use crate::app::App;
    pub use crate::remote::{Remote, connection as client};
    pub use crate::*;
}

//! The metadata quorum of a Kafka-like cluster.
//!
//! Each module imports only those below it:
//!
//! | module | content |
//! |---|---|
//! | [`client`] | a client of the HTTP API |
//! | [`http`] | the HTTP front end: it parses a request, calls the service, and renders the answer |
//! | `kafka` | the same for Kafka's protocol, with the feature `kafka` |
//! | [`service`] | the operations and the feed of records, for every front end |
//! | [`controller`] | the leader's duties: broker sessions and elections |
//! | `mover` | the next step of a drain, a rebalance or a change of a replication factor |
//! | [`api`] | the requests of the operations |
//! | [`metadata`] | the state machine |
//! | `dates` | dates as people type them |

pub mod api;
pub mod client;
pub(crate) mod controller;
pub(crate) mod dates;
pub(crate) mod http;
#[cfg(feature = "kafka")]
pub(crate) mod kafka;
pub mod metadata;
pub(crate) mod mover;
pub(crate) mod service;

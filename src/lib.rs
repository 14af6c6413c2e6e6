//! YAKt replicates a deterministic state machine on several nodes, through Raft.
//!
//! To build a replicated service, implement [`Machine`](machine::Machine) and [`App`]. `yakt::main`
//! then is its program, and [`Remote`] its client. `examples/app` is a lock service with its
//! simulation in a hundred lines. One level lower, a program runs a [`Node`](node::Node) itself.
//! YAKt's own machine is the metadata of a Kafka-like cluster: brokers, topics, partitions and
//! producers ([`metadata`]).
//!
//! A node is generic over its environment, [`Env`](env::Env): network, time, disk and randomness.
//! The same node runs in two environments:
//!
//! - [`TokioEnv`](env::TokioEnv) has real sockets, the system clock and files. The `yakt` binary
//!   uses it.
//! - `yakt_sim::SimEnv`, in the package `yakt-sim`, has a simulated network, disk and clock, for a
//!   cluster in one process. One seed determines everything that happens in the cluster. Tests use
//!   this environment; the library never links it.
//!
//! # A map of the code
//!
//! | module | content |
//! |---|---|
//! | `internal` | private items for the simulator, the tests and the fuzzer |
//! | `cli` | the command line of every service, and of `yakt` |
//! | [`config`] | the flags, environment variables and TOML file of a node, and its log |
//! | `kraft` | the metadata service: its state machine, its operations, their HTTP API, a client |
//! | [`remote`] | a client that finds a node, fails over and retries |
//! | [`app`] | a service: a machine with queries and timers, and its routes |
//! | [`server`] | a whole server: a node and its HTTP routes |
//! | [`http`] | HTTP for any machine's service |
//! | [`recovery`] | backups, and the directories of stopped nodes |
//! | [`node`] | one member of a cluster: start, membership, writes, reads, leadership |
//! | `raft` | openraft with storage (a journal and a redb file) and a network (framed postcard) |
//! | [`machine`] | state machines, with cluster time, idempotency and history |
//! | [`transport`] | accepting and dialling, TLS, and the caller of a connection |
//! | [`metrics`] | histograms, and the text for Prometheus |
//! | `audit` | the author of the present request, and the lines for its changes |
//! | [`access`] | roles and secrets |
//! | `codec` | the encoding of stored and sent values: a format version and postcard |
//! | [`env`](mod@env) | the only access to network, clock, disk, randomness and tasks |
//! | `probe` | `sometimes!` and `buggify!`, for simulations of a service |
//! | `program_name` | the name of the running program, for messages |
//! | `quiet` | a rate limit for repeated log lines |
//! | `quote` | quotes of clients' texts, for messages |
//!
//! Each module imports only those below it. All modules use network, disk and clock through `env`.
//! `raft` stores and sends commands as bytes, which only the machine interprets.
//!
//! A write takes these steps:
//!
//! 1. `kraft::http` parses the request, and `kraft::service` makes a `Change` of it.
//! 2. [`node::Node::propose`] passes the change to the leader, and `raft` stores it on the disks
//!    of a majority.
//! 3. Every node applies the change with [`Machine::apply`](machine::Machine::apply). The output is
//!    the answer to the client.
//!
//! Reads call [`node::Node::read`]. A linearizable read waits until this node has applied every
//! entry that was committed when the read began.
//!
//! # Features
//!
//! These features are on by default. A service needs only `app`, or `http` with its own `main`:
//!
//! ```toml
//! yakt = { version = "0.6", default-features = false, features = ["app"] }
//! ```
//!
//! | feature | adds | needs |
//! |---|---|---|
//! | `http` | [`App`], [`Remote`], [`http`] and [`server`] | |
//! | `metadata` | [`api`], [`client`] and [`metadata`] | `http` |
//! | `compression` | gzip and zstd for the answers of the metadata's API | `metadata` |
//! | `kafka` | a controller listener for Kafka's brokers | `metadata` |
//! | `tls` | TLS for all listeners and clients, with rustls and ring | |
//! | `authority` | a small certificate authority | `tls` |
//! | `config` | [`config`] | `http`, `tls` |
//! | `app` | [`main`] and [`Program`]: the command line of a service | `authority`, `config` |
//! | `cli` | the `yakt` command | `app`, `kafka` |
//!
//! The feature `inspect` gives checkers access to a node's Raft, log and steps. The simulator turns
//! it on. Semantic versioning does not cover it.
//!
//! # Determinism
//!
//! No module outside `env` may call tokio's runtime, `std::time`, `std::fs` or a random number
//! generator. `clippy.toml` lists the forbidden functions, and `cargo clippy` enforces the list.

// The build of the workspace has all features, so it reports the code that no feature uses.
#![cfg_attr(
    not(all(feature = "cli", feature = "compression", feature = "inspect")),
    allow(dead_code, unreachable_pub, unused_imports, reason = "other features use these items")
)]
#![cfg_attr(docsrs, feature(doc_cfg))]

pub mod access;
#[cfg(feature = "http")]
pub mod app;
#[cfg(feature = "http")]
mod audit;
#[cfg(feature = "app")]
mod cli;
mod codec;
#[cfg(feature = "config")]
pub mod config;
pub mod env;
#[cfg(feature = "http")]
pub mod http;
#[cfg(feature = "inspect")]
#[doc(hidden)]
pub mod internal;
#[cfg(feature = "metadata")]
mod kraft;
pub mod machine;
pub mod metrics;
pub mod node;
#[doc(hidden)]
pub mod probe;
mod program_name;
mod quiet;
#[cfg(feature = "http")]
mod quote;
mod raft;
pub mod recovery;
#[cfg(feature = "http")]
pub mod remote;
#[cfg(feature = "http")]
pub mod server;
pub mod transport;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub use self::cli::main_of_yakt;
// `program!` needs these in every service, which has no `internal`.
#[cfg(feature = "app")]
#[doc(hidden)]
pub use self::cli::traits::{Plain, Traits};
#[cfg(feature = "app")]
pub use self::cli::{Program, main};
#[cfg(feature = "http")]
pub use self::{app::App, remote::Remote};

#[cfg(feature = "metadata")]
pub use self::kraft::{api, client, metadata};

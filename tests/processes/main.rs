//! Tests the built binary, as real processes with real sockets and disks.
//!
//! These tests cover the effects that simulations cannot show: those of `kill -9`, SIGTERM, command
//! lines, directories and bytes from the network. No test checks speed. Waits are long enough for a
//! busy machine.
//!
//! | file | subject |
//! |---|---|
//! | `contract` | the answers of the endpoints |
//! | `templates` | requests with placeholders in the server's fields |
//! | `input` | other spellings, unknown names, and `validateOnly` |
//! | `bad_input` | refused requests, and bytes that must not harm a node |
//! | `retries` | the owners of idempotency keys, late retries, and names that look like UUIDs |
//! | `large` | answers that a node renders and sends in several pieces |
//! | `connections` | connections that use up descriptors, slots or memory |
//! | `limits` | the quota, clean stops under load, host names of browsers |
//! | `failures` | killed, stopped and restarted nodes |
//! | `members` | removed, replaced and moved nodes; transferred leadership |
//! | `peers` | unreachable peers, and peers that are known by name |
//! | `ensemble` | mistakes in `-e`, and ports in use |
//! | `growth` | clusters that grow node by node |
//! | `operation` | signals, removed nodes under `yakt up`, advertised addresses |
//! | `directories` | directories that a node refuses |
//! | `releases` | directories and programs of earlier releases |
//! | `upgrades` | the activation without a command, and holds |
//! | `recorded` | the directories, backups and fetched bytes of pinned releases |
//! | `tails` | the five directories of each release whose logs end at different entries |
//! | `replacements` | new passwords, configs and rules with a full quota |
//! | `recovery` | backups, restores and recoveries |
//! | `histories` | directories restored from older copies, and offsets of another history |
//! | `identity` | copied directories, moved addresses, a first node that lost its directory |
//! | `fleet` | brokers with sessions, their partitions, and watchers |
//! | `watches` | watchers of a cut-off node, and places from another history |
//! | `replicas` | placement, moves, elections, repeated registrations and shutdowns |
//! | `kafka` | Kafka mode, and bad frames on its listener |
//! | `kafka_folders` | imports and exports of Kafka's folders |
//! | `migration` | the checks, commands and problems of a takeover, a handback and a freeze |
//! | `security` | certificates, tokens, and every route and Kafka request with every role |
//! | `settings` | flags, variables and files; one command line for all nodes; JSON logs |
//! | `tools` | the commands of operators, on the cluster of `yakt up --demo` |
//! | `machines` | networks that drop packets, wrong clocks, and ports beyond loopback; needs root |
//! | `readme` | the commands of the README |
//! | `command_line` | `yakt up`, `yakt status`, `yakt bench`, bad flags |
//!
//! `cargo test` runs the main paths. The other tests are ignored as "tier 2", and `.ci/run processes`
//! runs them.
//!
//! Tests run at the same time, and so may several runs of this binary: see [`scratch`]. No process
//! outlives the test that started it.

#![expect(clippy::disallowed_methods, reason = "it tests real processes")]

mod bad_input;
#[path = "../manual/blocks.rs"]
mod blocks;
mod busy_disk;
#[allow(dead_code, reason = "benches/failover.rs uses the rest")]
mod change_history;
mod client;
mod cluster;
mod command_line;
mod configs;
mod connections;
mod contract;
mod directories;
mod ensemble;
mod failures;
mod fleet;
mod formats;
mod growth;
mod healing;
mod health;
mod histories;
mod identity;
mod input;
mod jobs;
mod kafka;
mod kafka_client;
mod kafka_folders;
mod kafka_log;
mod kafka_settings;
mod kafka_views;
mod large;
mod limits;
mod machines;
mod members;
mod migration;
mod name_server;
mod namespaces;
mod operation;
mod peers;
mod plans;
mod procedure;
mod readme;
mod recorded;
mod recovery;
mod releases;
mod replacements;
mod replicas;
mod report;
mod retries;
mod safety;
mod scratch;
mod security;
mod settings;
mod shared;
#[path = "../manual/shell.rs"]
mod shell;
mod tails;
mod templates;
mod tools;
mod upgrades;
mod watches;
mod writers;

use std::ffi::OsString;
use std::path::Path;
use std::sync::LazyLock;

use cluster::Cluster;

const FORMATS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/formats");

/// The binary under test. `YAKT_PROGRAM` selects another one by its absolute path, such as the one
/// that `cargo install` builds.
fn yakt() -> &'static Path {
    static PROGRAM: LazyLock<OsString> = LazyLock::new(|| {
        std::env::var_os("YAKT_PROGRAM").unwrap_or_else(|| env!("CARGO_BIN_EXE_yakt").into())
    });
    Path::new(&*PROGRAM)
}

/// The parent of scratch directories. It is on the disk of cargo's target directory, not in memory.
fn scratch_dir() -> &'static Path {
    Path::new(env!("CARGO_TARGET_TMPDIR"))
}

/// A cluster of five nodes, all of them ready voters.
fn five() -> Cluster {
    Cluster::start(yakt(), scratch_dir(), 5)
}

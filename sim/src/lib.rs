//! Simulates YAKt nodes in a world in which one seed determines every event.
//!
//! [`check!`] runs a [`yakt::App`] under random faults, and [`script!`] under those that you choose.
//!
//! To simulate any other service, implement [`Subject`] and call [`main`]. [`tests!`] makes `cargo
//! test` run the scenarios. [`subject`] has an example.
//!
//! A node is generic over [`yakt::env::Env`], and [`SimEnv`] implements that trait on [madsim]. The
//! node's own code runs unchanged. Network, disk, clock, randomness and scheduling are simulated,
//! and a scenario can inject faults into each of them.
//!
//! # Building
//!
//! This crate needs `rustflags = ["--cfg", "madsim"]` under `[build]` in `.cargo/config.toml`.
//!
//! The default feature `metadata` adds the simulation of YAKt's metadata service and of Kafka. Your
//! own service builds much sooner with `default-features = false`.
//!
//! # A map of the code
//!
//! Each module is a layer, and imports only modules below it in this table. `sim/tests/layers.rs`
//! checks the imports. The modules without a link are private.
//!
//! | module | subject |
//! |---|---|
//! | `internal` | private items for the macros, the program `sim` and the tests |
//! | `metadata` | YAKt's metadata service, as a system under test |
//! | `script` | scripted tests of an `App`: [`Sim`] |
//! | `app` | an `App` as a system under test, for [`check!`] |
//! | `suite` | the scenarios, as tests for `cargo test` |
//! | [`subject`] | your own service, as a system under test |
//! | `cli` | the command line |
//! | `runner` | starts each run in its own process, and summarizes the failures of many runs |
//! | `report` | a run as an HTML page |
//! | `play` | scenarios, and the checks at the end of a run |
//! | `faults` | schedules of faults: generated from a seed, run and shrunk |
//! | `load` | clients and their plans |
//! | `cluster` | the nodes of a service as processes, and their faults |
//! | `check` | the checkers for any service |
//! | `incident` | a report or a backup of a real cluster, from which runs start |
//! | `record` | requests, answers, coverage sites and the result of a run |
//! | `world` | hosts with disks, clocks and a network, without any notion of a cluster |
//!
//! The checkers are below the cluster in this table, because they never query a node. They judge
//! only the steps, states and answers that they receive. Three traits describe a service under
//! test, each in the layer that uses it: `cluster::service::Service`, `load::Clients` and
//! `play::scenario::System`.
//!
//! # Determinism
//!
//! The same seed gives the same run, byte for byte: two runs of a seed have the same
//! [`Trace::hash`]. Determinism needs **one operating system process for each simulation**, because
//! tokio seeds the random numbers of `watch` and `select!` from process-global counters. Within its
//! process, a simulation needs its own thread, because madsim seeds the thread's hash maps.
//!
//! # Not simulated
//!
//! All hosts share one correct monotonic clock. Only wall clocks can be wrong. Bandwidth is
//! unlimited. Computation takes no virtual time.

#![cfg_attr(
    not(feature = "metadata"),
    allow(
        dead_code,
        unreachable_pub,
        reason = "the scenarios of the metadata service use the rest"
    )
)]

#[doc(hidden)]
mod app;
mod check;
mod cli;
mod cluster;
#[doc(hidden)]
mod faults;
mod incident;
#[doc(hidden)]
pub mod internal;
mod load;
#[cfg(feature = "metadata")]
mod metadata;
mod play;
mod record;
mod report;
mod runner;
mod script;
pub mod subject;
mod suite;
mod world;

#[doc(no_inline)]
pub use proptest;

#[doc(inline)]
pub use self::{
    record::exchanges::Effect,
    record::request::{Answer, Request},
    script::{Attempt, Sim, SimSetup},
    subject::{Call, Previous, Subject},
    world::clock::HostClock,
    world::disk::{CrashMode, CrashReport, FaultKind, SimDisk, SimFile},
    world::env::SimEnv,
    world::net::{Network, SimListener, SimStream},
    world::rng::SeededRng,
    world::runtime::{SimRuntime, simulate},
    world::trace::Trace,
    world::{World, WorldConfig},
};

/// The complete `main` function of a program that simulates `subject`. Its `--help` lists the
/// commands.
///
/// ```no_run
/// # fn simulate(lock_service: impl yakt_sim::Subject) -> std::process::ExitCode {
/// yakt_sim::main(lock_service)
/// # }
/// ```
#[must_use]
pub fn main(subject: impl Subject) -> std::process::ExitCode {
    let program = std::env::current_exe();
    let command = program.map_or_else(|_| "PROGRAM".into(), |path| path.display().to_string());
    let system = subject::system(subject, command);
    runner::child(system).unwrap_or_else(|| cli::main(system, &[]))
}

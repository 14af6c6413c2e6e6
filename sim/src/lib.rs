//! Simulates YAKt nodes in a world in which one seed determines every event.
//!
//! [`check!`] runs a `yakt::App` under random faults, and [`script!`] under those that you choose.
//!
//! To simulate any other service, implement [`Subject`] and call [`main`]. [`tests!`] makes `cargo
//! test` run the scenarios. [`subject`](yakt_sim_engine::subject) has an example.
//!
//! A node is generic over `yakt::env::Env`, and [`SimEnv`] implements that trait on madsim. The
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

#[doc(no_inline)]
pub use proptest;
pub use yakt_sim_engine::record::exchanges::Effect;
pub use yakt_sim_engine::record::request::{Answer, Request};
pub use yakt_sim_engine::script::{Attempt, Sim, SimSetup};
pub use yakt_sim_engine::subject::{Call, Previous, Subject};
pub use yakt_sim_engine::world::clock::HostClock;
pub use yakt_sim_engine::world::disk::{CrashMode, CrashReport, FaultKind, SimDisk, SimFile};
pub use yakt_sim_engine::world::env::SimEnv;
pub use yakt_sim_engine::world::net::{Network, SimListener, SimStream};
pub use yakt_sim_engine::world::rng::SeededRng;
pub use yakt_sim_engine::world::runtime::{SimRuntime, simulate};
pub use yakt_sim_engine::world::trace::Trace;
pub use yakt_sim_engine::world::{World, WorldConfig};
pub use yakt_sim_engine::{check_app as check, script_app as script, tests};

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
    use yakt_sim_engine::subject::adapter;
    use yakt_sim_engine::{cli, runner};

    let program = std::env::current_exe();
    let command = program.map_or_else(|_| "PROGRAM".into(), |path| path.display().to_string());
    let system = adapter::system(subject, command);
    runner::child(system).unwrap_or_else(|| cli::main(system, &[]))
}

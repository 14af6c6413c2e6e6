//! Runs every scenario of the metadata service with several seeds, and every schedule in
//! `tests/schedules/`. Each run is a separate process.
//!
//! - `cargo test --test simulations NAME` selects scenarios.
//! - `YAKT_SEED=N` runs exactly one seed.
//! - `YAKT_SEEDS=N` sets the number of seeds for each scenario, and `YAKT_SEED_BASE=N` sets the
//!   first seed. Scenarios with long runs take a fifth of them.
//!
//! Without a `NAME`, only the scenarios in [`MAIN`] run. The other scenarios, the schedules and the
//! [`PROGRAMS`] are tier 2, and show as ignored.
//!
//! See also `sim/engine/suite.rs`.
//!
//! Each schedule in `tests/schedules/` is a saved run that exposes a bug. The bug is either fixed,
//! or is a deliberately planted bug that few seeds trigger (see `sim/bugs`). All schedules must
//! pass on the unmodified code. `cargo sim shrink` creates such files.

use std::io;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::Arc;

use libtest_mimic::{Arguments, Failed, Trial};
use yakt_sim_engine::play;
use yakt_sim_engine::runner::{Piece, Seeds, child};
use yakt_sim_engine::suite::{Suite, is_long, schedules};
use yakt_sim_kraft::SYSTEM;

/// As in the program `sim`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The directory of the schedules.
const SCHEDULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/schedules");

/// The number of seeds for each scenario. A fixed seed only repeats a known run, so CI sweeps fresh
/// ones instead.
const SEEDS: u64 = 1;

/// A long run takes about as much time as this many others.
const LONG_RUN: u64 = 5;

/// The scenarios of a plain `cargo test`.
const MAIN: [&str; 9] = [
    "elect_write_read",
    "leader_kills",
    "partitions",
    "total_crash",
    "ten_minutes",
    "swarm",
    "fleet",
    "kafka",
    "takeover",
];

/// The test programs that a plain `cargo test` does not even build, and cargo's flag for each.
const PROGRAMS: [(&str, &str); 4] = [
    ("doc", "--doc"),
    ("lock_service", "--test=lock_service"),
    ("manual", "--test=manual"),
    ("simulator", "--test=simulator"),
];

fn main() -> ExitCode {
    if let Some(exit) = child(SYSTEM) {
        return exit;
    }
    let arguments = Arguments::from_args();
    match trials(arguments.filter.is_none()) {
        Ok(trials) => libtest_mimic::run(&arguments, trials).exit_code(),
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// All tests. With `only_main`, those of tier 2 are ignored.
fn trials(only_main: bool) -> io::Result<Vec<Trial>> {
    let suite = Arc::new(Suite::new(SYSTEM)?);
    let mut trials = Vec::new();
    for path in schedules(Path::new(SCHEDULES))? {
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let suite = suite.clone();
        trials.push(Trial::test(format!("schedule::{name}"), move || Ok(suite.replay(&path)?)));
    }
    for piece in play::of(SYSTEM).into_iter().map(Piece::Scenario) {
        let suite = suite.clone();
        let all = Seeds::from_env(SEEDS);
        let seeds = if is_long(piece) { all.at_most(all.count.div_ceil(LONG_RUN)) } else { all };
        trials.push(Trial::test(piece.name(), move || Ok(suite.play_seeds(piece, seeds)?)));
    }
    let with_tier = |trial: Trial| {
        let is_ignored = only_main && !MAIN.contains(&trial.name());
        trial.with_ignored_flag(is_ignored)
    };
    let programs = PROGRAMS.map(|(name, flag)| {
        Trial::test(format!("program::{name}"), move || test_program(flag)).with_ignored_flag(true)
    });
    Ok(trials.into_iter().map(with_tier).chain(programs).collect())
}

/// Builds and runs the tests that cargo's `flag` selects.
#[expect(clippy::disallowed_methods, reason = "it starts cargo")]
fn test_program(flag: &str) -> Result<(), Failed> {
    let mut cargo = Command::new(env!("CARGO"));
    // Build scripts watch the variables that cargo has set for this program, and would run again.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"].iter().any(|it| text.starts_with(it)) {
            cargo.env_remove(&name);
        }
    }
    let status = cargo.current_dir("..").args(["test", flag]).status()?;
    if status.success() { Ok(()) } else { Err(format!("again: cargo test {flag}").into()) }
}

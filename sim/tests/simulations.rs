//! Runs every scenario of the metadata service with several seeds, and every schedule in
//! `tests/schedules/`. Each run is a separate process.
//!
//! - `cargo test --test simulations NAME` selects scenarios.
//! - `YAKT_SEED=N` runs exactly one seed.
//! - `YAKT_SEEDS=N` sets the number of seeds for each scenario, and `YAKT_SEED_BASE=N` sets the
//!   first seed. Scenarios with long runs take a fifth of them.
//!
//! See also `yakt_sim::suite`.
//!
//! Each schedule in `tests/schedules/` is a saved run that exposes a bug. The bug is either fixed,
//! or is a deliberately planted bug that few seeds trigger (see `sim/bugs`). All schedules must
//! pass on the unmodified code. `cargo sim shrink` creates such files.

use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use libtest_mimic::{Arguments, Trial};
use yakt_sim::metadata::SYSTEM;
use yakt_sim::play;
use yakt_sim::runner::{Piece, Seeds, child};
use yakt_sim::suite::{Suite, is_long, schedules};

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

fn main() -> ExitCode {
    if let Some(exit) = child(SYSTEM) {
        return exit;
    }
    let arguments = Arguments::from_args();
    match trials() {
        Ok(trials) => libtest_mimic::run(&arguments, trials).exit_code(),
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn trials() -> io::Result<Vec<Trial>> {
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
    Ok(trials)
}

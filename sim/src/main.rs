//! `cargo sim` simulates YAKt's metadata service. `cargo sim bugs` measures whether the simulator
//! catches known bugs.
//!
//! See `cargo sim --help`. For each run, this program starts itself again as a child process.

use std::process::ExitCode;

use clap::{Args, FromArgMatches};
use yakt_sim_engine::cli::{self, Extra};
use yakt_sim_engine::runner::child;
use yakt_sim_kraft::SYSTEM;

mod bugs;

/// A run allocates many futures and messages, so the speed of the allocator matters.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let bugs = Extra {
        command: bugs::Args::augment_args(clap::Command::new("bugs")),
        run: |matches| {
            let args = bugs::Args::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
            bugs::run(&args)
        },
    };
    child(SYSTEM).unwrap_or_else(|| cli::main(SYSTEM, &[bugs]))
}

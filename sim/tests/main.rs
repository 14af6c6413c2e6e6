//! Tests of the simulator that start nodes or processes, and tests of the library that need
//! simulated time.

#[allow(dead_code, reason = "other tests use the rest")]
#[path = "../../tests/manual/blocks.rs"]
mod blocks;
mod bugs;
mod check;
mod cluster;
mod command_line;
mod elections;
mod env_contract;
mod founding;
mod full_quota;
mod guarantees;
mod incident;
mod layers;
mod limits;
#[allow(unreachable_pub, reason = "it is the library of another crate")]
#[path = "../../examples/app/src/lib.rs"]
mod locks;
mod names;
mod play;
mod quiet;
mod recovery;
mod report;
mod rivals;
mod runner;
mod scripts;
mod subject;
mod tenants;
mod time_limits;
mod watches;
mod workload;

/// As in the program `sim`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

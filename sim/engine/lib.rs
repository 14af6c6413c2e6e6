//! The simulated world, the faults, the checkers and the runs for any service. This crate is a part
//! of `yakt-sim`, which exports its documented names.
//!
//! # A map of the code
//!
//! Each module is a layer, and imports only modules below it in this table. `sim/tests/layers.rs`
//! checks the imports.
//!
//! | module | subject |
//! |---|---|
//! | `script` | scripted tests of an `App`: `Sim` |
//! | `app` | an `App` as a system under test, for `check!` |
//! | `suite` | the scenarios, as tests for `cargo test` |
//! | `subject` | your own service, as a system under test |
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

#![allow(missing_docs, reason = "most public names are only for the other crates")]

pub mod app;
pub mod check;
pub mod cli;
pub mod cluster;
pub mod faults;
#[cfg(test)]
mod fixture;
pub mod incident;
pub mod load;
pub mod play;
pub mod record;
pub mod report;
pub mod runner;
pub mod script;
pub mod subject;
pub mod suite;
pub mod world;

/// The paths of the crate `yakt_sim`, for the examples in doc comments.
#[doc(hidden)]
pub mod yakt_sim {
    pub use crate::script::Sim;
    pub use crate::world::{World, WorldConfig, env::SimEnv, runtime::simulate};
    pub use crate::{check_app as check, script_app as script, tests};
}

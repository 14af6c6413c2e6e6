//! The private items that the macros, the program `sim` and the tests use.
//!
//! Each module here has the name of the layer that defines its items. Any release may change them.

pub mod app {
    pub use crate::app::{Check, Place, Plain, Simulation};
}

pub mod check {
    pub use crate::check::judge::machine;
    pub use crate::check::liveness::RECOVERY_LIMIT;
}

pub mod cli {
    pub use crate::cli::output::{print_error, print_json, print_line};
    pub use crate::cli::text::duration;
    pub use crate::cli::{Extra, main};
}

pub mod cluster {
    pub use crate::cluster::Cluster;
}

pub mod faults {
    pub use crate::faults::stage::play;
    pub use crate::faults::{Fault, Planned, Schedule, Settings, Target};
}

pub mod load {
    pub use crate::load::client::Client;
    pub use crate::load::workload::Workload;
}

#[cfg(feature = "metadata")]
pub mod metadata {
    pub use crate::metadata::contract::SEEDS;
    pub use crate::metadata::workload::plan::Shape;
    pub use crate::metadata::{MetadataService, Routes, SYSTEM};
}

pub mod play {
    pub use crate::play::run::Run;
    pub use crate::play::scenario::{Scenario, Script, Scripted, Sut, start_from};
    pub use crate::play::{Wants, find, of, play};
}

pub mod record {
    pub use crate::record::coverage::{Coverage, Site};
    pub use crate::record::hosts::{NODES, host, http};
    pub use crate::record::recorder::Recorder;
    pub use crate::record::recording::{RecordedEvent, RecordedVerdict, Recording};
    pub use crate::record::steps::StepKind;
    pub use crate::record::{Broken, Outcome, Verdict, Violation};
}

pub mod report {
    pub use crate::report::render;
}

pub mod runner {
    pub use crate::runner::selftest::Selftest;
    pub use crate::runner::sweep::{Event, Stopped};
    pub use crate::runner::{
        End, FinishedRun, Kind, Piece, Plan, Runner, Seeds, Sweep, Wants, Work, child,
    };
}

pub mod subject {
    pub use crate::subject::adapter::system;
}

pub mod suite {
    pub use crate::suite::{Suite, is_long, schedules};
}

pub mod world {
    pub use crate::world::trace::fnv1a;
}

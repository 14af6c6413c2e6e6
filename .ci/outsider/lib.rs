//! Compiles the metadata service as a crate of its own. So `cargo lint` fails if the service uses
//! an item that the library does not export.

#![allow(warnings, reason = "the same files are linted as a part of the library")]

pub use yakt::*;

/// The names of release 0.1.0 are not a part of the service.
mod compat {
    pub mod metadata {}
    pub mod metadata_limits {}
}

#[path = "../../src/kraft/mod.rs"]
pub mod kraft;

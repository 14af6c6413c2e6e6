//! Compiles the metadata service as a crate of its own. So `cargo lint` fails if the service uses
//! an item that the library does not export.

#![allow(warnings, reason = "the same files are linted as a part of the library")]

pub use yakt::*;

/// The names of release 0.1.0 are not a part of the service.
mod compat {
    pub mod metadata {}
    pub mod metadata_limits {}
}

#[path = "../../src/api/mod.rs"]
pub mod api;
#[path = "../../src/client/mod.rs"]
pub mod client;
#[path = "../../src/controller/mod.rs"]
pub mod controller;
#[path = "../../src/metadata/mod.rs"]
pub mod metadata;

#[path = "../../src/http"]
pub mod http {
    pub use yakt::http::*;

    pub mod metadata;
    pub use metadata::{Node, openapi, router};
}

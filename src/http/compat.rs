//! The constants of release 0.1.0 that today's code does not need.

#![allow(missing_docs, reason = "each item names its replacement")]

#[deprecated(note = "use `node::HTTP_CONNECTIONS_MAX`")]
pub const CONNECTIONS_MAX: usize = crate::node::HTTP_CONNECTIONS_MAX;

#[cfg(feature = "metadata")]
#[deprecated(note = "use the function `openapi`")]
pub const OPENAPI: &str = include_str!("../kraft/http/openapi.json");

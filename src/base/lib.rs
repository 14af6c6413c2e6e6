//! State machines and their encoding. This crate is a part of `yakt`, which exports its documented
//! names.
//!
//! It depends on no runtime, and does no I/O. So a machine that needs only this crate cannot reach
//! the network.
//!
//! # A map of the code
//!
//! Each module imports only those below it.
//!
//! | module | content |
//! |---|---|
//! | [`machine`] | state machines, with cluster time, idempotency and history |
//! | [`redact`] | takes secrets out of a report |
//! | [`access`] | roles and secrets |
//! | [`author`] | the sender of a request |
//! | [`codec`] | the encoding of stored and sent values: a format version and postcard |
//! | [`caught`] | panics that a node survives |
//! | [`ids`] | node ids and terms |
//! | [`probe`] | `sometimes!` and `buggify!`, for simulations of a service |
//! | [`program_name`] | the name of the running program, for messages |
//! | [`quote`] | quotes of clients' texts, for messages |

#![allow(missing_docs, reason = "most public names are only for the other crates")]

pub mod access;
pub mod author;
pub mod caught;
pub mod codec;
pub mod ids;
pub mod machine;
pub mod probe;
pub mod program_name;
pub mod quote;
pub mod redact;

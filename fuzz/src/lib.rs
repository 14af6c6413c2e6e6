//! The fuzz targets.
//!
//! | target | input | claim |
//! |---|---|---|
//! | [`codec`] | one encoded value | decoding never panics; a decoded value can be encoded |
//! | [`commands`] | a sequence of commands | the metadata behaves like its model |
//! | [`folder`] | the files of Kafka's metadata | an accepted state is sound, and survives an export |
//! | [`frames`] | the bytes of a connection | the messages do not depend on how the bytes arrive |
//! | [`kafka`] | requests in Kafka's protocol | each gets its answer, and brokers can read the result |
//! | [`recovery`] | writes, crashes and damage | no acknowledged write is lost silently |
//! | [`router`] | an HTTP request | `/openapi.json` describes the answer |
//!
//! `fuzz/run` builds and runs them, on stable Rust. It uses no address sanitizer, because that
//! needs a nightly compiler, and this project forbids `unsafe`.
//!
//! `corpus/` contains the seeds. After a change of a format, `cargo run --example seeds` in this
//! directory writes them again.

pub mod codec;
pub mod commands;
pub mod folder;
pub mod frames;
pub mod kafka;
pub mod recovery;
pub mod router;
